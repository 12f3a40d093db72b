//! The time limit for opening a connection, including TLS and login.
//!
//! The limit belongs to the task of a client, so that it reaches every protocol and lock below it.

use std::time::Duration;

use async_trait::async_trait;
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use super::error::ClientError;

/// The lowest limit that is chosen automatically.
const MINIMUM: Duration = Duration::from_millis(500);

tokio::task_local! {
    static LIMIT: Duration;
}

/// Returns the default for servers that the harness starts. It leaves time to try other nodes.
pub fn for_nodes(op_timeout: Duration) -> Duration {
    (op_timeout / 4).max(MINIMUM)
}

/// Returns the default for existing servers, where TLS and login take several long round trips.
pub fn for_endpoints(op_timeout: Duration) -> Duration {
    (op_timeout / 2).max(MINIMUM)
}

/// Runs `future` with `limit` for the connections that it opens.
pub fn scope<F: Future>(limit: Duration, future: F) -> impl Future<Output = F::Output> {
    LIMIT.scope(limit, future)
}

/// Returns a client whose operations keep the limit of the current [`scope`].
pub fn inherit(client: Box<dyn Client>) -> Box<dyn Client> {
    match chosen() {
        Some(limit) => Box::new(Limited { client, limit }),
        None => client,
    }
}

/// Returns the limit of the current scope, if there is one.
pub(crate) fn chosen() -> Option<Duration> {
    LIMIT.try_with(|limit| *limit).ok()
}

pub(crate) fn current() -> Duration {
    chosen().unwrap_or(MINIMUM)
}

/// Awaits a connection to `server` for at most the current limit.
pub(crate) async fn within<T>(
    server: &str,
    connecting: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let limit = current();
    tokio::time::timeout(limit, connecting).await.unwrap_or_else(|_| Err(exceeded(server, limit)))
}

pub(crate) fn exceeded(server: &str, limit: Duration) -> ClientError {
    let reason = format!("cannot connect to {server} within {} ms", limit.as_millis());
    ClientError::unsent(reason).with_code(model::answer::CONNECT_TIMEOUT)
}

struct Limited {
    client: Box<dyn Client>,
    limit: Duration,
}

#[async_trait]
impl Perform for Limited {
    async fn perform(&mut self, op: &Op) -> Outcome {
        scope(self.limit, self.client.invoke_with_cause(op)).await
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.client)
    }
}
