//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob. [`sim`] is a
//! whole former module.
#![allow(deprecated, missing_docs)]

pub mod sim;

pub(crate) mod sim_names {
    #[deprecated(note = "use `LinkConditions`")]
    pub type Weather = crate::sim::LinkConditions;
    #[deprecated(note = "use `Startup`")]
    pub type Birth<'a> = crate::sim::Startup<'a>;
    #[deprecated(note = "use `ClientEvent`")]
    pub use crate::sim::ClientEvent as Happened;
    #[deprecated(note = "use `CrashKind`")]
    pub use crate::sim::CrashKind as Death;
    #[deprecated(note = "use `scenario`")]
    pub use crate::sim::scenario as world;
}

pub(crate) mod scenario_names {
    #[deprecated(note = "use `Scenario`")]
    pub type Rules = crate::sim::scenario::Scenario;
    #[deprecated(note = "use `ClientAdapter`")]
    pub type Language<C> = crate::sim::scenario::ClientAdapter<C>;
    #[deprecated(note = "use `Simulation`")]
    pub type World<C> = crate::sim::scenario::Simulation<C>;

    impl<C: crate::Core<Write = crate::Write>> World<C> {
        #[doc(hidden)]
        #[deprecated(note = "use `run`")]
        pub fn live(&mut self) -> &str {
            self.run()
        }
    }
}

pub(crate) mod failpoints {
    #[deprecated(note = "use `FailpointCommand`")]
    pub use crate::failpoints::FailpointCommand as Order;
    #[deprecated(note = "use `FailpointId`")]
    pub use crate::failpoints::FailpointId as Place;

    impl<P: Place> crate::failpoints::Failpoints<P> {
        #[doc(hidden)]
        #[deprecated(note = "use `hit`")]
        pub fn pass(&self, failpoint: P) {
            self.hit(failpoint);
        }
    }
}

pub(crate) mod server {
    #[deprecated(note = "use `NodeArgs`")]
    pub type Place = crate::server::NodeArgs;

    impl crate::server::NodeArgs {
        #[doc(hidden)]
        #[deprecated(note = "use `initial_identity`")]
        pub fn newborn(&self) -> Result<crate::Identity, crate::identity::BadNodeName> {
            self.initial_identity()
        }
    }
}

pub(crate) mod wire {
    #[deprecated(note = "use `Encodable`")]
    pub use crate::wire::Encodable as Parcel;
    #[deprecated(note = "use `decode_prefix`")]
    pub use crate::wire::decode_prefix as beginning;
}

impl crate::NodeId {
    #[doc(hidden)]
    #[deprecated(note = "use `with_suffix`")]
    pub fn marked(&self, mark: u32) -> Result<Self, crate::identity::BadNodeName> {
        self.with_suffix(mark)
    }
}
