//! Plans a run against existing servers, whose nodes are known only after the first contact.

use std::sync::Arc;
use std::time::Duration;

use network::address::MAX_NODES;
use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::clients::connect_limit;
use targets::endpoints::Endpoints;
use targets::target::Contact;

use super::connections::{self, Counts};
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;

/// Whether planning may contact existing servers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Servers {
    Contact,
    /// Assumes one node for each `--endpoint`.
    Assume,
    /// Assumes that discovery will find as many nodes as a run can have.
    AssumeMany,
}

/// Returns a target that connects to running servers of the same system.
pub(crate) fn target(
    target: &dyn Adapter,
    addresses: &[String],
    seed: u64,
) -> Result<Arc<dyn Adapter>, PlanError> {
    let Some(kind) = target.about().endpoint_kind else {
        let name = target.name();
        return Err(PlanError::Bad(format!("--endpoint supports redis, redis-lock and etcd, not {name}")));
    };
    let is_redlock = target.name() == targets::redis_lock::NAME && target.about().has_independent_servers;
    let target = Endpoints::new(kind, addresses, seed).map_err(|error| PlanError::Bad(error.to_string()))?;
    let target = target.with_resolved_secrets();
    Ok(Arc::new(if is_redlock { target.with_redlock() } else { target }))
}

/// Returns the time limit for a client's connection.
pub(super) fn connect_timeout(args: &RunArgs) -> Result<Duration, PlanError> {
    match args.connect_timeout {
        Some(limit) if limit > args.op_timeout.mul_f64(0.75) => Err(PlanError::Bad(format!(
            "--connect-timeout: connecting is part of an operation, and can take three quarters of its time; \
             raise --op-timeout to at least {}ms",
            (limit.as_micros() * 4).div_ceil(3000)
        ))),
        Some(limit) => Ok(limit),
        None if args.endpoint.is_empty() => Ok(connect_limit::for_nodes(args.op_timeout)),
        None => Ok(connect_limit::for_endpoints(args.op_timeout)),
    }
}

/// Contacts the servers, and counts their connections. Those beyond the maximum number of nodes are used, but are no client's home.
pub(super) fn contact(
    target: &dyn Adapter,
    options: &TargetOptions,
    connect_timeout: Duration,
) -> Result<(Contact, Counts), PlanError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime =
        runtime.map_err(|error| PlanError::Bad(format!("cannot contact the endpoints: {error}")))?;
    let contact =
        runtime.block_on(connect_limit::scope(connect_timeout, target.existing_servers().connect(options)));
    let footprint = contact.is_ok().then(|| target.existing_servers().footprint(options)).flatten();
    let counts = footprint.map(|it| runtime.block_on(connections::count(&it))).unwrap_or_default();
    // A name lookup that timed out may still be blocking a thread.
    runtime.shutdown_timeout(Duration::from_millis(100));
    let contact =
        contact.map_err(|error| PlanError::Bad(results::text::visible(&error.reason).to_string()))?;
    let mut contact = contact.unwrap_or_default();
    contact.addresses.truncate(MAX_NODES);
    Ok((contact, counts))
}
