//! Says and records how the clients reach the servers, and spreads the workload over the shards.

use results::internal::ConnectionsEvent;
use results::text::visible;

use super::Phases;
use crate::engine::run::load::Renewal;
use crate::engine::run::shards::Spread;
use crate::faults::runner::record_event;

impl Phases<'_> {
    pub(super) async fn note_topology(&self) {
        if let Some(reading) = &self.plan.reading {
            self.progress.println(&visible(reading));
        }
        if !self.plan.endpoints.is_empty() {
            let renewing = Renewal::of(self.plan).clients();
            record_event(self.recorder, &ConnectionsEvent { fronts: self.plan.fronts.clone(), renewing });
        }
        if let Some(spread) = Spread::of(self.plan, self.cluster, self.recorder).await {
            self.spread.get_or_init(|| spread);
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
