//! Former names in the formats, invariants and registry.

pub(crate) mod formats {
    #[deprecated(note = "use `charset`")]
    pub use crate::formats::charset as encoding;
}

pub(crate) mod invariants {
    #[deprecated(note = "use `CounterBounds`")]
    pub type Counter = crate::invariants::CounterBounds;
    #[deprecated(note = "use `PerKeyChecker`")]
    pub type PerKey = crate::invariants::PerKeyChecker;
    #[deprecated(note = "use `WatchDelivery`")]
    pub type Watch = crate::invariants::WatchDelivery;
    #[deprecated(note = "use `FinalSet`")]
    pub use crate::invariants::FinalSet as Set;
    #[deprecated(note = "use `SetGuarantee`")]
    pub use crate::invariants::SetGuarantee as SetPromise;
    use crate::{Budget, CheckResult, History};

    impl crate::invariants::Composition {
        #[doc(hidden)]
        #[deprecated(note = "use `results`")]
        pub fn judgements(&self, history: &History, budget: &Budget<'_>) -> Vec<(String, CheckResult)> {
            self.results(history, budget)
        }
    }
}

#[cfg(feature = "jsonl")]
pub(crate) mod jsonl {
    #[deprecated(note = "use `TruncatedTail`")]
    pub use crate::jsonl::TruncatedTail as TornTail;
}
