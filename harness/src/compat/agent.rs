//! Former names of the agent and of partitions.

pub(crate) mod nemesis {
    #[deprecated(note = "use `net::Partition`")]
    pub use network::Partition as Grudge;

    #[deprecated(note = "use `net`")]
    pub mod grudge {
        pub use network::{
            CLIENTS, Partition as Grudge, PartitionError as GrudgeError, client_name, client_number,
        };
    }
}
