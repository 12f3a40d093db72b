//! Former names in the models, histories and the linearizability checker.

pub(crate) mod encoding {
    #[deprecated(note = "use `OpenCollection`")]
    pub use crate::encoding::OpenCollection as Begun;
}

pub(crate) mod model {
    #[deprecated(note = "use `SearchHints`")]
    pub type Foresight<S> = crate::model::SearchHints<S>;
    #[deprecated(note = "use `DeadStates`")]
    pub use crate::model::DeadStates as Hopeless;
    #[deprecated(note = "use `StateDependence`")]
    pub use crate::model::StateDependence as Blindness;

    impl<S> crate::model::DeadStates<S> {
        #[doc(hidden)]
        #[deprecated(note = "use `contains`")]
        pub fn is(&self, state: &S) -> bool {
            self.contains(state)
        }
    }
}

#[cfg(feature = "linearizability")]
pub(crate) mod built_in {
    #[deprecated(note = "use `AnyValue`")]
    pub use crate::models::AnyValue as Thing;
    #[deprecated(note = "use `PersistentMap`")]
    pub use crate::models::PersistentMap as Shared;
}

#[cfg(feature = "linearizability")]
pub(crate) mod linearizability {
    #[deprecated(note = "use `Counterexample`")]
    pub type Smallest = crate::linearizability::Counterexample;
    #[deprecated(note = "use `Transition`")]
    pub type WayOn<S> = crate::linearizability::Transition<S>;
    #[deprecated(note = "use `checkers::fast_linearizability`")]
    pub use crate::fast_linearizability as special;
    #[deprecated(note = "use `shrink`")]
    pub use crate::linearizability::shrink as smallest;
}

pub(crate) mod special {
    #[deprecated(note = "use `SpecialResult`")]
    pub use crate::fast_linearizability::SpecialResult as Special;
}

pub(crate) mod fifo_queue {
    #[deprecated(note = "use `QueueAction`")]
    pub use crate::fast_linearizability::fifo_queue::QueueAction as QueueAct;
}

pub(crate) mod register {
    #[deprecated(note = "use `Action`")]
    pub use crate::fast_linearizability::register::Action as Act;
}

pub(crate) mod set {
    #[deprecated(note = "use `SetAction`")]
    pub use crate::fast_linearizability::set::SetAction as SetAct;
}
