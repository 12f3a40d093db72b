//! Finds and names the faults around a moment. The words state an order in time, never a cause.

use checkers::internal::cold;

use super::record::Record;
use super::{RelatedFault, Relation};
use crate::account::holder_stall::HolderStall;
use crate::record::fault_classes::{Class, Effect};
use crate::record::nemesis::active::FAULT_LOOKBACK;
use crate::record::nemesis::network_call::CaughtCall;
use crate::record::nemesis::{Attempt, Outcome};
use crate::text::visible;
use crate::text::words::{counted, distinct, duration, list, moment};

const MAX_FAULTS: usize = 20;
const MAX_IN_SENTENCE: usize = 2;
const MAX_NODES: usize = 3;
/// The fault that ended a service can be dated this long after the last success, in ns.
const CONFIRMATION: u64 = 500_000_000;

/// The faults that are related to an interval, the most relevant first.
#[derive(Default)]
pub(super) struct Faults<'a>(pub(super) Vec<(&'a Attempt, Relation)>);

pub(super) fn injected<'a>(record: &Record<'a>) -> impl Iterator<Item = &'a Attempt> + use<'a> {
    record.log.attempts.iter().filter(|attempt| attempt.outcome != Outcome::Skipped)
}

pub(super) fn healed_at(attempt: &Attempt) -> Option<u64> {
    attempt.heal.as_ref().filter(|heal| heal.healed).map(|heal| heal.time)
}

impl<'a> Faults<'a> {
    /// Returns the faults that were active between `from` and `to`, or else shortly before. `time` is
    /// the moment, which is later than `to` for a loss that only the final read proves.
    pub(super) fn around(record: &Record<'a>, from: u64, to: u64, time: u64) -> Self {
        let related = injected(record).filter(|attempt| attempt.time <= to).filter_map(|attempt| {
            let relation = match healed_at(attempt).unwrap_or(u64::MAX) {
                end if end >= time => Relation::During,
                end if end >= from => Relation::Between,
                end if from - end <= FAULT_LOOKBACK => Relation::Before,
                _ => return None,
            };
            Some((attempt, relation))
        });
        let related: Vec<(&Attempt, Relation)> = related.collect();
        let rolls = related.iter().filter(|(it, _)| it.class == "rolling");
        let rolls: Vec<Option<i64>> = rolls.map(|(it, _)| it.id).collect();
        let related = related.into_iter().filter(|(it, _)| !it.is_part_of_roll() || !rolls.contains(&it.id));
        let (mut before, mut active): (Vec<_>, Vec<_>) = related.partition(|(_, it)| *it == Relation::Before);
        cold::sort_by_key(&mut active, |(_, relation)| *relation != Relation::During);
        before.reverse();
        Faults(if active.is_empty() { before } else { active })
    }

    /// Returns the faults that were healed last before `time`, however long ago that was.
    pub(super) fn latest(record: &Record<'a>, time: u64) -> Self {
        let healed = injected(record).filter_map(healed_at).filter(|healed| *healed <= time).max();
        healed.map(|healed| Self::around(record, healed, healed, time)).unwrap_or_default().before()
    }

    /// Returns the faults under which lasting failures began at `time`, or else those that were healed last.
    pub(super) fn leading_to(record: &Record<'a>, time: u64) -> Self {
        let mut faults = Self::around(record, time, time.saturating_add(CONFIRMATION), time);
        if faults.0.iter().all(|(_, relation)| *relation == Relation::Before) {
            return Self::latest(record, time);
        }
        // The system kept serving under the faults that began long before.
        cold::sort_by_key(&mut faults.0, |(attempt, _)| attempt.time.abs_diff(time));
        faults
    }

    fn before(self) -> Self {
        Faults(self.0.into_iter().map(|(attempt, _)| (attempt, Relation::Before)).collect())
    }

    /// Returns the faults that an explanation lists.
    pub(super) fn of_listed(record: &Record<'a>, listed: &[RelatedFault]) -> Self {
        let attempt = |fault: &RelatedFault| injected(record).find(|it| it.position == fault.position);
        Faults(listed.iter().filter_map(|fault| Some((attempt(fault)?, fault.relation))).collect())
    }

    pub(super) fn listed(&self, record: &Record<'_>) -> Vec<RelatedFault> {
        let listed = self.0.iter().take(MAX_FAULTS).map(|&(attempt, relation)| RelatedFault {
            position: attempt.position,
            class: record.shown(&attempt.class),
            label: label(record, &record.log.whole(attempt)),
            from: attempt.time,
            to: healed_at(attempt),
            relation,
        });
        listed.collect()
    }

    /// Returns the end of a title, such as `during a partition that cut off n4`.
    pub(super) fn phrase(&self, record: &Record<'_>) -> Option<String> {
        self.named(record).map(|(when, names)| format!("{when} {names}"))
    }

    /// Like [`Faults::phrase`], for a state that outlasted the faults.
    pub(super) fn phrase_after(&self, record: &Record<'_>) -> Option<String> {
        self.named(record).map(|(_, names)| format!("after {names}"))
    }

    /// Returns the fault that a title names.
    pub(super) fn first(&self) -> Option<&'a Attempt> {
        self.0.iter().map(|(attempt, _)| *attempt).find(|attempt| attempt.outcome == Outcome::Installed)
    }

    /// Returns the preposition and the names.
    fn named(&self, record: &Record<'_>) -> Option<(&'static str, String)> {
        let confirmed = || self.0.iter().filter(|(attempt, _)| attempt.outcome == Outcome::Installed);
        let (first, relation) = confirmed().next()?;
        let is_instant = first.is_power_failure() || Effect::of(&first.class) == Effect::Stops;
        let when = if *relation == Relation::During && !is_instant { "during" } else { "after" };
        let name = noun(record, first);
        // With different faults, naming only one would suggest that it is the cause.
        let differs =
            confirmed().any(|(other, it)| (when == "after" || it == relation) && noun(record, other) != name);
        if !differs {
            return Some((when, name.to_string()));
        }
        // The count agrees with that of `sentence`.
        Some((when, format!("{name}, and {}", counted(self.0.len() as u64 - 1, "other fault"))))
    }

    /// Names the faults with their times, or says that there was none at `time`.
    pub(super) fn sentence(&self, record: &Record<'_>, time: Option<u64>) -> Option<String> {
        let timed = |attempt: &Attempt| {
            let is_frozen = attempt.heal.is_none() && record.results.stopped_at_proof();
            let open = if is_frozen { " until the run stopped" } else { ", healing not confirmed" };
            let end = healed_at(attempt).map_or(open.to_owned(), |end| format!(" to {}", moment(end)));
            let name = label(record, &record.log.whole(attempt));
            let shape = time.and_then(|time| shape_at(record, attempt, time)).unwrap_or_default();
            format!("{name}, from {}{end}{shape}", moment(attempt.time))
        };
        let Some(&(_, relation)) = self.0.first() else {
            // Other tools record their faults in other ways.
            record.log.phases.first()?;
            let Some(first) = injected(record).next() else {
                return Some("No fault was injected.".to_owned());
            };
            let time = time?;
            return Some(
                match injected(record).filter(|it| it.time <= time).max_by_key(|it| healed_at(it)) {
                    Some(last) => format!("No fault was active. The last one was {}.", timed(last)),
                    None => format!("The first fault was recorded later: {}.", timed(first)),
                },
            );
        };
        let mut named: Vec<String> = self.0.iter().take(MAX_IN_SENTENCE).map(|(it, _)| timed(it)).collect();
        if self.0.len() > named.len() {
            named.push(format!("and {} more", self.0.len() - named.len()));
        }
        let when = match relation {
            _ if self.0.iter().any(|(_, other)| *other != relation) => "around that time",
            Relation::During => "at that time",
            Relation::Between => "in between",
            Relation::Before => "before that",
        };
        let subject =
            if self.0.len() == 1 { format!("fault {when} was") } else { format!("faults {when} were") };
        Some(format!("The {subject} {}.", named.join("; ")))
    }

    /// Like [`Faults::sentence`], but begins with the stall of a lock holder.
    pub(super) fn sentence_with_stall(
        &self,
        record: &Record<'_>,
        time: Option<u64>,
        stall: HolderStall,
    ) -> String {
        let stalled = format!(
            "Client {} stalled from {} to {}, for longer than its lease of {}.",
            record.clients().number(stall.process),
            moment(record.history.event(stall.from).time),
            moment(record.history.event(stall.to).time),
            duration(stall.lease)
        );
        match self.sentence(record, time) {
            None => stalled,
            Some(_) if injected(record).next().is_none() => format!("{stalled} No other fault was injected."),
            Some(others) => format!("{stalled} {others}"),
        }
    }

    /// Returns each kind of fault once, as its class and a label without nodes.
    pub(super) fn kinds(&self) -> Vec<(&'a str, String)> {
        distinct(self.0.iter().map(|&(attempt, _)| (attempt.class.as_str(), kind(attempt))))
    }
}

/// Says which nodes a moving partition had cut off last at `time`.
fn shape_at(record: &Record<'_>, attempt: &Attempt, time: u64) -> Option<String> {
    let shape = record.log.shapes(attempt).into_iter().rfind(|shape| shape.time <= time)?;
    let nodes = record.shown(&affected(record, &shape, 2 * MAX_NODES)?);
    let end = healed_at(&shape).map(|end| format!(" to {}", moment(end))).unwrap_or_default();
    Some(format!(", which cut off {nodes} from {}{end}", moment(shape.time)))
}

fn kind(attempt: &Attempt) -> String {
    // Outside partitions, these say how the nodes were chosen, and `kill (majority): n1` confuses.
    let is_selector =
        |kind: &str| attempt.class != "partition" && ["one", "minority", "majority", "all"].contains(&kind);
    let kind = attempt.kind.as_ref().filter(|kind| !is_selector(kind));
    kind.map_or(attempt.class.clone(), |kind| format!("{} ({kind})", attempt.class))
}

/// Names the affected nodes, or counts them if there are more than `most`.
fn affected(record: &Record<'_>, attempt: &Attempt, most: usize) -> Option<String> {
    let mut nodes = attempt.naming_client(record.clients()).affected();
    cold::sort_by(&mut nodes, |a, b| (a.len(), a).cmp(&(b.len(), b)));
    match nodes.len() {
        0 => None,
        count if count > 1 && count == record.nodes() => Some("all nodes".to_owned()),
        count if count > most => Some(format!("{count} nodes")),
        _ => Some(list(&nodes)),
    }
}

pub(super) fn label(record: &Record<'_>, attempt: &Attempt) -> String {
    let verb = if attempt.class == "partition" { " cut off" } else { "" };
    let nodes = affected(record, attempt, 2 * MAX_NODES).map(|nodes| format!(": {nodes}{verb}"));
    let doubt = if attempt.outcome == Outcome::Indeterminate { " (indeterminate)" } else { "" };
    let call = CaughtCall::of(attempt).map(|call| format!(", {}", visible(&call.to_string())));
    let change = Some(attempt.clock_change())
        .filter(|it| !it.is_empty())
        .map(|it| format!(",{it}"))
        .unwrap_or_default();
    record.shown(&format!("{}{}{change}{doubt}", kind(attempt), nodes.unwrap_or_default()))
        + &call.unwrap_or_default()
}

fn noun(record: &Record<'_>, attempt: &Attempt) -> String {
    let other = format!("the fault {}", kind(attempt));
    // In a ring, bridge or moving partition, no node is cut off from the rest all the time.
    let splits = matches!(
        attempt.kind.as_deref(),
        Some("one" | "primaries" | "majority" | "halves" | "minority-third" | "primary-minority")
    );
    let (noun, link) = match Class::named(&attempt.class) {
        _ if attempt.is_power_failure() => ("a power failure", "on"),
        _ if attempt.cuts_only_clients() => return "a client partition".to_owned(),
        Some(class) if attempt.class == "partition" && !splits => return class.noun.to_owned(),
        Some(class) => (class.noun, class.link),
        None if attempt.class == "restart" => ("a restart", "of"),
        None if attempt.class == "reconnect" => ("a reset of the connections", "to"),
        None => (other.as_str(), "on"),
    };
    let link = attempt.value["process"].as_str().map_or(link.to_owned(), |name| format!("{link} {name} on"));
    let nodes = affected(record, attempt, MAX_NODES).map(|nodes| format!(" {link} {nodes}"));
    record.shown(&format!("{noun}{}", nodes.unwrap_or_default()))
}
