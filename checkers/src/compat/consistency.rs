//! Former names in the transaction, sequential and staleness checkers.

pub(crate) mod transactions {
    use crate::History;
    use crate::model::DecodeError;
    use crate::transactions::consistency::{Anomaly, ConsistencyModel};
    use crate::transactions::history::TxnHistory;
    use crate::transactions::{Guarantee, Holds};

    #[deprecated(note = "use `Guarantee`")]
    pub type Promise = Guarantee;

    impl Guarantee {
        #[doc(hidden)]
        #[deprecated(note = "use `uncheckable_models`")]
        pub fn beyond_judging(&self) -> Vec<ConsistencyModel> {
            self.uncheckable_models()
        }
    }

    impl Anomaly {
        #[doc(hidden)]
        #[deprecated(note = "use `is_inconclusive`")]
        pub fn is_doubt(self) -> bool {
            self.is_inconclusive()
        }
    }

    impl TxnHistory {
        #[doc(hidden)]
        #[deprecated(note = "use `validate`")]
        pub fn understands(history: &History, holds: Holds) -> Result<(), DecodeError> {
            Self::validate(history, holds)
        }
    }
}

pub(crate) mod models {
    #[deprecated(note = "use `ConsistencyModel`")]
    pub use crate::transactions::consistency::ConsistencyModel as Model;
}
