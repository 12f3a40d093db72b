//! Validates every client's answers against their requests before they are recorded.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::{Checker, Process, answers};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op, Workload};

use super::OpenClient;

type Checkers = Arc<[Box<dyn Checker>]>;

/// Wraps a client or client factory and turns mismatched answers into `info`.
struct Compared<T> {
    inner: T,
    checkers: Checkers,
}

/// Applies the rules of the workload's checkers to the clients of `opener`.
pub(crate) fn compared(workload: &dyn Workload, opener: impl OpenClient + 'static) -> Arc<dyn OpenClient> {
    Arc::new(Compared { inner: opener, checkers: workload.checkers().into() })
}

#[async_trait]
impl<T: OpenClient> OpenClient for Compared<T> {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let inner = self.inner.open(home, process).await?;
        Ok(Box::new(Compared { inner, checkers: Arc::clone(&self.checkers) }))
    }
}

#[async_trait]
impl Perform for Compared<Box<dyn Client>> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let outcome = self.inner.invoke_with_cause(op).await;
        if let Outcome::Ok(answer) = &outcome
            && let Err(mismatch) = answers::compare(&self.checkers, &op.f, &op.value, answer)
        {
            return Outcome::mistake(mismatch);
        }
        outcome
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.inner)
    }
}

#[cfg(test)]
mod tests {
    use checkers::Value;
    use workloads::register::Register;

    use workloads::Outcome;

    use super::*;

    struct Constant;

    #[async_trait]
    impl Client for Constant {
        async fn invoke(&mut self, _: &Op) -> Outcome {
            Outcome::Ok(Value::pair("r1", 1))
        }
    }

    #[tokio::test]
    async fn an_answer_about_another_key_or_value_is_info() {
        let inner: Box<dyn Client> = Box::new(Constant);
        let mut client = Compared { inner, checkers: Register::default().checkers().into() };
        for (key, value, mismatched) in [("r1", 1, false), ("r2", 1, true), ("r1", 2, true)] {
            let outcome = client.invoke(&Op::new("write", Value::pair(key, value))).await;
            assert_eq!(matches!(outcome, Outcome::Info(_)), mismatched, "{outcome:?}");
        }
    }
}
