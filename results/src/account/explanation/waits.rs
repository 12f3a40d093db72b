//! Says what the wait for missing data means for a result.

use super::record::Record;
use super::{Explanation, Outcome};
use crate::record::final_wait::{FinalWaitEvent, Unproven};
use crate::record::parts::StuckPartEvent;
use crate::text::words::sentence;

const LONGER_WAIT: &str = "If the system only needs more time, such as for a redelivery timeout, raise \
                           --recovery-limit or set `redelivers_within` in its target file.";
/// A built-in client on containers has no target file.
const LONGER_WAIT_FOR_SERVERS: &str = "If the servers only need more time, raise --recovery-limit.";

/// Adds the wait to an explanation that depends on it.
pub(super) fn amend(record: &Record<'_>, explanation: &mut Explanation) {
    let Some(wait) = FinalWaitEvent::of(record.log) else { return };
    let withdrawn = record.results.checkers.0.iter().find_map(|(_, result)| Unproven::of_result(result));
    let has_crash = record.log.crashes.iter().any(|crash| crash.excuse.is_none());
    let has_jobs = record.results.checker("jobs").is_some();
    let names_part = record.log.first::<StuckPartEvent>().is_some();
    let has_only_servers = record.deployment.is_some() && record.plan.roles.iter().all(|role| !role.is_own);
    let longer_wait = if has_only_servers || !record.plan.endpoints.is_empty() {
        LONGER_WAIT_FOR_SERVERS
    } else {
        LONGER_WAIT
    };
    match explanation.outcome {
        Outcome::Violation if rests_on(&wait, record, explanation) => explanation.notes.push(format!(
            "Data that arrives later would change this result: the run {} for {:.1} s, and nothing arrived in \
             the last {:.1} s. {longer_wait}",
            if has_jobs { "waited" } else { "kept reading" },
            wait.seconds,
            wait.quiet_seconds
        )),
        Outcome::NotRecovered if wait.delivery_stopped && !names_part => {
            "Delivery stopped".clone_into(&mut explanation.title);
            let stop = match has_jobs {
                true => "The system accepted jobs after healing, but no worker started any of them",
                false => {
                    "The system answered its clients, but delivered no element that was sent after healing"
                }
            };
            explanation.sentence =
                format!("{stop}. Nothing arrived in the last {:.1} s of the run.", wait.quiet_seconds);
            explanation.advise(&format!(
                "Check that the consumers still run, and that they reconnect. {longer_wait}"
            ));
        }
        Outcome::Unknown if wait.unproven() == Some(Unproven::StillProgressing) && !has_crash => {
            "No verdict: the system was still catching up".clone_into(&mut explanation.title);
            explanation.sentence = sentence(&wait.reason(Unproven::StillProgressing));
            explanation.advise("Run again with a longer --recovery-limit, or with a lower --rate.");
        }
        Outcome::Unknown if withdrawn == Some(Unproven::NoDelivery) && !has_crash => {
            "No verdict: the service did not deliver in time".clone_into(&mut explanation.title);
            explanation.sentence = sentence(&wait.reason(Unproven::NoDelivery));
            explanation.advise("Read the logs of the workers.");
        }
        _ => explanation.notes.extend(withdrawn.map(|why| sentence(&wait.reason(why)))),
    }
}

fn rests_on(wait: &FinalWaitEvent, record: &Record<'_>, explanation: &Explanation) -> bool {
    let Some(shown) = &explanation.evidence else { return false };
    let evidence = record.results.checker(&shown.checker).and_then(|result| result.evidence.get(shown.index));
    evidence.is_some_and(|evidence| wait.could_refute(record.log, &shown.checker, evidence))
}
