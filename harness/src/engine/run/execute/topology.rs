//! Says and records how the clients reach the servers, and spreads the workload over the shards.

use results::internal::ConnectionsEvent;
use results::text::visible;

use super::Phases;
use crate::engine::load::Renewal;
use crate::engine::run::shards::Spread;
use crate::faults::runner::record_event;

impl Phases<'_> {
    pub(super) async fn note_topology(&self) {
        if let Some(reading) = &self.plan.reading {
            self.progress.println(&visible(reading));
        }
        if !self.plan.endpoints.is_empty() {
            record_event(self.recorder, &self.connections());
        }
        if let Some(spread) = Spread::of(self.plan, self.cluster, self.recorder).await {
            self.spread.get_or_init(|| spread);
        }
    }

    fn connections(&self) -> ConnectionsEvent {
        let renewing = Renewal::of(self.plan).clients();
        let fronts = self.plan.fronts.clone();
        let addresses = if fronts.is_empty() { self.plan.endpoints.len() } else { fronts.len() };
        // A client of etcd keeps to its member, and one of Redis finds the primary.
        let find_primary = fronts.is_empty() && self.plan.target.name() != "etcd";
        let has_entrances = renewing.len() < addresses && (addresses == 1 || !fronts.is_empty());
        ConnectionsEvent {
            renewing_reach_all: find_primary || renewing.len() >= addresses,
            unwatched_entrances: self
                .plan
                .nodes
                .iter()
                .take(addresses)
                .filter(|_| has_entrances)
                .cloned()
                .collect(),
            fronts,
            renewing,
        }
    }

    pub(super) fn warn_of_demoted_connection(&self) {
        if self.plan.target.inspection().has_demoted_connection() {
            let warning = "a kept connection stayed on a demoted server, and its writes got READONLY; make the balancer \
                           close such connections, or the application connect anew after that error";
            self.progress.warn(self.recorder, warning);
        }
    }
}
