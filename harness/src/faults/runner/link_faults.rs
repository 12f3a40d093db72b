//! Tracks the active `network` faults and applies their combined link conditions and holds.

use std::collections::BTreeMap;
use std::sync::Arc;

use machines::nodes::links::{Hold, LinkCheck, LinkConditions, LinkError, LinkHolds, Links};
use network::Conditions;
use results::nemesis::NO_EFFECT;
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;

use super::outcome::{Healing, Injection};
use crate::faults::kinds::network::{hold, links};
use crate::faults::schedule::Step;

const PROBE_MISMATCH: &str = "the probe results do not match the link conditions";

/// The fault of one step.
struct Active {
    links: Vec<(String, String)>,
    conditions: Conditions,
    /// Takes the place of the conditions.
    hold: Option<Hold>,
}

/// The link conditions of the active steps.
pub(super) struct LinkFaults {
    pub(super) links: Arc<dyn Links>,
    steps: Mutex<BTreeMap<u64, Active>>,
    has_independent_servers: bool,
}

impl LinkFaults {
    pub(super) fn new(links: Arc<dyn Links>, has_independent_servers: bool) -> Self {
        LinkFaults { links, steps: Mutex::default(), has_independent_servers }
    }

    /// Applies the step's variety to the links of the `affected` nodes.
    pub(super) async fn begin(
        &self,
        step: &Step,
        affected: &[String],
        names: &[String],
        conditions: Conditions,
    ) -> Injection {
        let id = step.id;
        let variety = &step.fault.kind();
        let mut links = links(variety, affected, names);
        links.retain(|(from, to)| step.has_link(from, to));
        if links.is_empty() {
            return Injection::Skipped("there is no link between nodes to degrade".to_owned());
        }
        let mut steps = self.steps.lock().await;
        steps.insert(id, Active { links, conditions, hold: hold(variety, &conditions) });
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
                let counted = ["counted_while_held", "counted_while_bad"]
                    .into_iter()
                    .find_map(|field| evidence[field]["frames"].as_object())
                    .filter(|_| steps.is_empty());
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

    async fn apply(&self, steps: &BTreeMap<u64, Active>) -> Result<LinkCheck, LinkError> {
        let (mut all, mut holds) = (LinkConditions::new(), LinkHolds::new());
        for step in steps.values() {
            for link in step.links.iter().cloned() {
                if let Some(hold) = step.hold {
                    let worst = holds.entry(link).or_default();
                    *worst = worst.and(hold);
                } else {
                    let worst = all.entry(link).or_default();
                    *worst = worst.and(&step.conditions);
                }
            }
        }
        self.links.degrade(&all, &holds).await
    }
}
