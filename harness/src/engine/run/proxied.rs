//! Sends the connections of workload clients through the proxy.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Process;
use targets::proxy::Proxy;
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::engine::load::OpenClient;

/// Returns an opener whose clients use `proxy`, if there is one.
pub(super) fn through(
    proxy: Option<&Arc<Proxy>>,
    concurrency: u32,
    inner: Arc<dyn OpenClient>,
) -> Arc<dyn OpenClient> {
    match proxy {
        Some(proxy) => Arc::new(ProxiedClients { inner, proxy: Arc::clone(proxy), concurrency }),
        None => inner,
    }
}

struct ProxiedClients {
    inner: Arc<dyn OpenClient>,
    proxy: Arc<Proxy>,
    concurrency: u32,
}

#[async_trait]
impl OpenClient for ProxiedClients {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let thread = process.number().map_or(0, |number| number % self.concurrency.max(1));
        let inner = self.proxy.scope(thread, self.inner.open(home, process)).await?;
        Ok(Box::new(ProxiedClient { inner, proxy: Arc::clone(&self.proxy), thread }))
    }
}

struct ProxiedClient {
    inner: Box<dyn Client>,
    proxy: Arc<Proxy>,
    thread: u32,
}

#[async_trait]
impl Perform for ProxiedClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        self.proxy.scope(self.thread, self.inner.invoke_with_cause(op)).await
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.inner)
    }
}
