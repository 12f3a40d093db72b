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

pub(crate) mod functions {
    #[deprecated(note = "use `restore_clock`")]
    pub use crate::agent::restore_clock as mend_clock;
    #[deprecated(note = "use `run`")]
    pub use crate::agent::run as live;
}
