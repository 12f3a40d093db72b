//! A client that responds immediately, for measuring the overhead of the runner.

use async_trait::async_trait;

use crate::client::{Client, Op, Outcome};

/// Completes every operation with `ok` and its own argument. It provides no consistency.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopClient;

#[async_trait]
impl Client for NoopClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        Outcome::Ok(op.value.clone())
    }
}
