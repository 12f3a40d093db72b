//! Words what a run has excused, but its reader should still know.

use std::collections::BTreeMap;

use super::Outage;
use crate::judgement::exits::Exit;
use crate::judgement::observation::{ExcuseRule, Observation, ObservationKind};
use crate::record::nemesis::NemesisLog;
use crate::text::words::{clean, counted, distinct, list};

const MAX_MESSAGE_BYTES: usize = 200;
const MAX_NODES: usize = 4;

/// Counts the excused exits, errors in logs and outages that no fault explains.
pub(super) fn count(observations: &[Observation], outages: &[Outage], log: &NemesisLog) -> Option<String> {
    let mut parts = Vec::new();
    let exits: Vec<&Observation> =
        observations.iter().filter(|it| it.kind == ObservationKind::Exit && is_without_fault(it)).collect();
    if !exits.is_empty() {
        let nodes = distinct(exits.iter().filter_map(|exit| exit.node.clone()));
        let place = if nodes.len() > MAX_NODES { counted(nodes.len() as u64, "node") } else { list(&nodes) };
        parts.push(format!("{} of {}", counted(exits.len() as u64, "restart"), clean(&place, 100)));
    }
    // The lines of a log have no times, so any fault may explain them.
    // The end of the run causes one I/O error in a part whose dependency it stops first.
    let is_repeated_io = |it: &Observation| it.is_excused_by(ExcuseRule::IoError) && it.count > 1;
    let is_logged = |it: &&Observation| is_repeated_io(it) || it.is_excused_by(ExcuseRule::Handled);
    let errors: u64 = observations.iter().filter(is_logged).map(|it| it.count).sum();
    if errors > 0 && log.attempts.is_empty() {
        parts.push(counted(errors, "logged exception"));
    }
    let outages = outages.iter().filter(|outage| outage.is_without_fault()).count();
    if outages > 0 {
        parts.push(counted(outages as u64, "outage"));
    }
    (!parts.is_empty()).then(|| list(&parts))
}

fn is_without_fault(exit: &Observation) -> bool {
    exit.is_excused_by(ExcuseRule::RestartPolicy) || exit.is_excused_by(ExcuseRule::LogIgnore)
}

/// Warns of each node that ended with a panic or an uncaught exception when it lost a connection.
pub(super) fn connection_panics(exits: &[Exit<'_>]) -> Vec<String> {
    let mut by_node: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for exit in exits {
        let has_lost_dependency =
            exit.excuse.as_ref().is_some_and(|excuse| excuse.rule == ExcuseRule::LostDependency);
        if let Some(words) = exit.last_words.as_ref().filter(|_| has_lost_dependency) {
            by_node.entry(&exit.crash.node).or_insert((0, &words.message)).0 += 1;
        }
    }
    let warning = |(node, (count, message)): (&str, (u64, &str))| {
        let times = if count == 1 { "once".to_owned() } else { counted(count, "time") };
        format!(
            "{} crashed {times} on a connection error while a dependency was unavailable, and was restarted: {}",
            clean(node, 60),
            clean(message, MAX_MESSAGE_BYTES)
        )
    };
    by_node.into_iter().map(warning).collect()
}
