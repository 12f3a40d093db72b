//! Many services exit when a dependency is unavailable, and leave the rest to their restart policy. That is no failure,
//! even as a panic, if it is a connection error in a fault on that dependency or in the recovery from it.

use super::recovery;
use super::restart_policy::Ending;
use crate::judgement::disturbances::{recovery_limit, span_of};
use crate::judgement::observation::{Excuse, ExcuseRule};
use crate::record::fault_classes::Effect;
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Attempt, Crash, NemesisLog, Outcome};
use crate::record::server_reports::last_words::LastWords;
use crate::record::stored_plan::StoredPlan;

/// A process can notice a fault or an exit this long before the run has recorded it, in ns.
const REPORT_LAG: u64 = 1_000_000_000;

/// Judges the exits of one run.
pub(crate) struct Dependencies<'a> {
    log: &'a NemesisLog,
    plan: &'a StoredPlan,
    /// How each of the log's crashes ended.
    endings: &'a [Ending],
    /// When the run healed its faults, if the system did not recover from them.
    lasting_outage: Option<u64>,
}

impl<'a> Dependencies<'a> {
    pub(crate) fn new(log: &'a NemesisLog, plan: &'a StoredPlan, endings: &'a [Ending]) -> Self {
        let has_failed = recovery::recorded(log).recovered == Some(false);
        Dependencies { log, plan, endings, lasting_outage: log.start_of(phase::HEAL).filter(|_| has_failed) }
    }

    /// Judges the crash at `index`, which a restart policy has answered.
    pub(crate) fn excuse(&self, index: usize, last_words: Option<&LastWords>) -> Option<Excuse> {
        let crash = &self.log.crashes[index];
        let ending = self.endings[index];
        if !matches!(ending, Ending::LostConnection | Ending::GaveUp) {
            return None;
        }
        // The record does not say whether this part or its dependency is the one that does not work again.
        if self.lasting_outage.is_some_and(|healed| crash.time >= healed) {
            return Some(ExcuseRule::PartOfOutage.because("it belongs to the failure `not-recovered`"));
        }
        let named = self.nodes_of(&last_words.map(LastWords::refusing_hosts).unwrap_or_default());
        let is_dependency =
            |node: &String| *node != crash.node && (named.is_empty() || named.contains(&node));
        if let Some(fault) = self.fault(crash, is_dependency) {
            let reason = format!("a dependency was unavailable during or after {}", fault.label());
            return Some(ExcuseRule::LostDependency.because(reason));
        }
        // Workers that give up in turn do not explain each other.
        if ending == Ending::GaveUp {
            return None;
        }
        let other = self.exit(index, is_dependency)?;
        Some(ExcuseRule::LostDependency.because(format!("{} had exited", other.node)))
    }

    /// Excuses a connection error while the run itself started or stopped the servers.
    pub(crate) fn excuse_outside_run(&self, index: usize) -> Option<Excuse> {
        let crash = &self.log.crashes[index];
        let has_begun = |phase| self.log.start_of(phase).is_some_and(|start| start <= crash.time);
        let reason = match self.endings[index] {
            Ending::LostConnection if has_begun(phase::DONE) => "the run was stopping the servers",
            Ending::LostConnection if crash.is_of_client() && !has_begun(phase::LOAD) => {
                "the servers were starting"
            }
            _ => return None,
        };
        Some(ExcuseRule::LostDependency.because(reason))
    }

    /// Returns the nodes that have these host names. A role is a name for all its nodes.
    fn nodes_of(&self, hosts: &[&str]) -> Vec<&'a String> {
        let roles = self.plan.roles.iter().filter(|role| hosts.contains(&role.name.as_str()));
        let nodes = self.plan.nodes.iter().filter(|node| hosts.contains(&node.as_str()));
        roles.flat_map(|role| &role.nodes).chain(nodes).collect()
    }

    /// Returns the latest fault that may have separated the process from a dependency.
    fn fault(&self, crash: &Crash, is_dependency: impl Fn(&String) -> bool) -> Option<&'a Attempt> {
        let limit = recovery_limit(self.plan);
        let begun = self.log.attempts.partition_point(|it| it.time <= crash.time.saturating_add(REPORT_LAG));
        self.log.attempts[..begun].iter().rfind(|attempt| {
            // A process that was cut off or paused loses its connections too, but one that was killed has none.
            let hits_process =
                attempt.nodes.contains(&crash.node) && Effect::of(&attempt.class) != Effect::Stops;
            let is_anywhere =
                attempt.nodes.is_empty() && (crash.is_of_client() || !attempt.cuts_only_clients());
            attempt.outcome != Outcome::Skipped
                && crash.time <= *span_of(attempt, limit).end()
                && (hits_process || is_anywhere || attempt.nodes.iter().any(&is_dependency))
        })
    }

    /// Returns a recent exit of a dependency.
    fn exit(&self, index: usize, is_dependency: impl Fn(&String) -> bool) -> Option<&'a Crash> {
        let crashes = &self.log.crashes;
        let time = crashes[index].time;
        let since = time.saturating_sub(recovery_limit(self.plan));
        let earlier = (0..index).rev().take_while(|at| crashes[*at].time >= since);
        let later =
            (index + 1..crashes.len()).take_while(|at| crashes[*at].time <= time.saturating_add(REPORT_LAG));
        // Two lost connections must not excuse each other.
        let later = later.filter(|at| self.endings[*at] != Ending::LostConnection);
        earlier
            .chain(later)
            .map(|at| &crashes[at])
            .find(|other| !other.is_of_client() && is_dependency(&other.node))
    }
}
