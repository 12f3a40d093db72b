//! Fits the clients of a run into the free connections of servers that have other users.

use futures_util::future::join_all;
use machines::backend::attached::Allowance;
use results::internal::Limit;
use results::internal::thresholds::steady::FURTHER_CONNECTIONS;
use results::text::visible;
use targets::endpoints::Footprint;
use targets::internal::{Connections, NoCount};
use targets::target::Contact;
use workloads::{Capability, Workload};

use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;

/// The clients that connect anew. A server can count the old connection and the new one.
pub(crate) const RENEWING_CLIENTS: u32 = 2;
/// Two gauges and the list of keys keep a connection each. Two more serve the short requests: probes of commands,
/// roles and versions, discovery and drills.
const HARNESS_CONNECTIONS: u32 = 5;
/// A single client races with no other, so a run does not choose that by itself.
const MIN_CLIENTS: u32 = 2;
/// The most clients by default where a limit is unknown: two that keep their connections, and two that renew them.
const FEW_CLIENTS: u32 = MIN_CLIENTS + RENEWING_CLIENTS;

/// The most connections that a run has to one server at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    per_client: u32,
    besides: u32,
}

/// A server whose free connections are too few for the planned clients.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.refusal())]
pub(crate) struct Shortage {
    server: String,
    connections: Connections,
    needed: u64,
    /// The most clients that fit.
    clients: u32,
}

/// The connections of each server, by its address.
pub(crate) type Counts = Vec<(String, Result<Connections, NoCount>)>;

/// Asks every server to which the run connects.
pub(crate) async fn count(footprint: &Footprint) -> Counts {
    let gauges = footprint.connection_gauges().into_iter().chain(footprint.sentinel_gauges());
    join_all(gauges.map(|mut gauge| async move { (gauge.address().to_owned(), gauge.read().await) })).await
}

/// Returns a server whose limit on connections is unknown.
pub(crate) fn hidden(counts: &Counts) -> Option<&str> {
    // Proxies such as twemproxy close the connection that asks.
    let has_count = counts.iter().any(|(_, count)| count.is_ok());
    let found = counts.iter().find(|(_, count)| match count {
        Err(NoCount::Withheld | NoCount::Full) => true,
        Err(NoCount::Down) => !has_count,
        Err(NoCount::Unsupported) | Ok(_) => false,
    });
    found.map(|(server, _)| server.as_str())
}

/// Returns the number of clients for servers with these `counts`. Only the default number is lowered.
///
/// # Errors
/// Fails if a given number does not fit, or hardly any client does.
pub(super) fn fitted(
    args: &RunArgs,
    mut planned: u32,
    demand: Demand,
    counts: &Counts,
    contact: &mut Contact,
) -> Result<u32, PlanError> {
    if args.containers.allow.contains(&Allowance::Overfill) {
        return Ok(planned);
    }
    // A front can have a limit of its own, which no server shows.
    let fronts = contact.fronts.len() as u32;
    if !args.has_concurrency() && (fronts > 0 || hidden(counts).is_some()) {
        planned = planned.min(FEW_CLIENTS.max(2 * fronts));
    }
    let Some(shortage) = demand.shortage(planned, counts) else { return Ok(planned) };
    if args.has_concurrency() || shortage.clients < MIN_CLIENTS {
        return Err(PlanError::Bad(shortage.to_string()));
    }
    contact.warnings.push(format!(
        "the run uses {} clients instead of {planned}, to leave most free connections to other applications: {}",
        shortage.clients,
        shortage.state()
    ));
    Ok(shortage.clients)
}

impl Demand {
    pub(super) fn of(workload: &dyn Workload, limits: &[Limit]) -> Self {
        // Each lock has a connection of its own, and so have the final reads of a replica.
        let further = workload.requires().iter().map(|needed| match needed {
            Capability::Lock | Capability::ReplicaReads => 1,
            Capability::NamedLocks => 3,
            _ => 0,
        });
        let of_steady_client = if super::steady::is_needed_for(limits) { FURTHER_CONNECTIONS } else { 0 };
        Demand {
            per_client: 1 + further.sum::<u32>(),
            besides: HARNESS_CONNECTIONS + RENEWING_CLIENTS + of_steady_client,
        }
    }

    pub(crate) fn of_clients(self, clients: u32) -> u64 {
        u64::from(clients) * u64::from(self.per_client) + u64::from(self.besides)
    }

    /// Returns the tightest server on which `clients` would not leave more than half of the free connections.
    pub(crate) fn shortage(self, clients: u32, counts: &Counts) -> Option<Shortage> {
        let known = counts.iter().filter_map(|(server, count)| Some((server, count.ok()?)));
        let (server, connections) = known.min_by_key(|(_, connections)| connections.free())?;
        let share = connections.free().saturating_sub(1) / 2;
        let fitting = share.saturating_sub(self.besides.into()) / u64::from(self.per_client);
        let fitting = u32::try_from(fitting).ok().filter(|fitting| *fitting < clients)?;
        Some(Shortage {
            server: server.clone(),
            connections,
            needed: self.of_clients(clients),
            clients: fitting,
        })
    }
}

impl Shortage {
    fn state(&self) -> String {
        let Connections { used, limit, setting } = self.connections;
        format!("{} has {used} of {limit} connections in use ({setting})", visible(&self.server))
    }

    fn refusal(&self) -> String {
        let fewer = match self.clients {
            0 => String::new(),
            clients => format!("use --concurrency {clients}, or "),
        };
        format!(
            "{}, and this run needs up to {} more. It takes less than half of the free ones, so that other \
             applications can still connect; {fewer}raise the limit to {}. {}",
            self.state(),
            self.needed,
            self.connections.used.saturating_add(2 * self.needed + 1),
            Allowance::Overfill.offer()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_leaves_most_free_connections_of_the_tightest_server() {
        let demand = Demand { per_client: 2, besides: 7 };
        for (free, fitting) in [(0, Some(0)), (18, Some(0)), (19, Some(1)), (38, Some(5)), (39, None)] {
            let with = |free| Ok(Connections { used: 50, limit: 50 + free, setting: "maxclients" });
            let counts =
                [with(u64::MAX - 50), with(free), Err(NoCount::Withheld)].map(|it| (String::new(), it));
            assert_eq!(demand.shortage(6, &counts.to_vec()).map(|it| it.clients), fitting, "{free} free");
        }
    }
}
