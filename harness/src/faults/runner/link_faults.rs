//! Tracks the active `network` faults and applies their combined link conditions.

use std::collections::BTreeMap;
use std::sync::Arc;

use machines::nodes::links::{LinkCheck, LinkConditions, LinkError, Links};
use network::Conditions;
use results::nemesis::NO_EFFECT;
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use super::outcome::{Healing, Injection};

const PROBE_MISMATCH: &str = "the probe results do not match the link conditions";

/// The link conditions of the active steps.
pub(super) struct LinkFaults {
    links: Arc<dyn Links>,
    steps: Mutex<BTreeMap<u64, LinkConditions>>,
    has_independent_servers: bool,
}

impl LinkFaults {
    pub(super) fn new(links: Arc<dyn Links>, has_independent_servers: bool) -> Self {
        LinkFaults { links, steps: Mutex::default(), has_independent_servers }
    }

    /// Applies `conditions` to all links from and to the `affected` nodes.
    pub(super) async fn begin(
        &self,
        id: u64,
        affected: &[String],
        names: &[String],
        conditions: Conditions,
    ) -> Injection {
        let links = names.iter().flat_map(|from| names.iter().map(move |to| (from, to)));
        let degraded =
            links.filter(|(from, to)| from != to && (affected.contains(from) || affected.contains(to)));
        let link_conditions: LinkConditions =
            degraded.map(|(from, to)| ((from.clone(), to.clone()), conditions)).collect();
        if link_conditions.is_empty() {
            return Injection::Skipped("there is no link between nodes to degrade".to_owned());
        }
        let mut steps = self.steps.lock().await;
        steps.insert(id, link_conditions);
        match self.apply(&steps).await {
            Ok(check) if check.holds => Injection::Installed(check.evidence),
            Ok(check) => Injection::Indeterminate(PROBE_MISMATCH.to_owned(), check.evidence),
            Err(LinkError::Cannot(reason)) => {
                steps.remove(&id);
                Injection::Skipped(reason)
            }
            Err(LinkError::Failed(reason)) => Injection::Indeterminate(reason, Json::Null),
        }
    }

    /// Removes the link conditions of a step.
    pub(super) async fn end(&self, id: u64) -> Healing {
        let mut steps = self.steps.lock().await;
        steps.remove(&id);
        match self.apply(&steps).await {
            Ok(LinkCheck { holds: true, mut evidence }) => {
                // Only local links count frames. On other backends, rely on what the target declares.
                let counted =
                    evidence["counted_while_bad"]["frames"].as_object().filter(|_| steps.is_empty());
                if counted.map_or(self.has_independent_servers, serde_json::Map::is_empty) {
                    evidence[NO_EFFECT] = json!("the servers sent nothing over the affected links");
                }
                Healing::done(evidence)
            }
            Ok(check) => Healing::indeterminate(PROBE_MISMATCH, check.evidence),
            Err(LinkError::Cannot(reason) | LinkError::Failed(reason)) => {
                Healing::indeterminate(&reason, Json::Null)
            }
        }
    }

    /// Removes all link conditions.
    pub(super) async fn end_all(&self) -> Result<LinkCheck, LinkError> {
        let mut steps = self.steps.lock().await;
        steps.clear();
        self.apply(&steps).await
    }

    async fn apply(&self, steps: &BTreeMap<u64, LinkConditions>) -> Result<LinkCheck, LinkError> {
        let mut all = LinkConditions::new();
        for (link, conditions) in steps.values().flatten() {
            let worst = all.entry(link.clone()).or_default();
            *worst = worst.and(conditions);
        }
        self.links.change_weather(&all).await
    }
}
