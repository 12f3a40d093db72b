//! Checks that a consumer group processes every message, and optionally only once.
//!
//! Without transactions, a member has processed what it has received. With them, only what a transaction commits
//! counts, because the results of an aborted one are discarded.

mod tally;

use std::collections::{BTreeMap, HashMap, HashSet};

use checkers::evidence::Finding;
use checkers::model::DecodeError;
use checkers::{Budget, CheckResult, Checker, Evidence, History};

use super::torn::{Reads, Witness};
use tally::{Key, Sighting, Tally};

const NAME: &str = "consumer-group";
const MAX_REPORTED: usize = 8;

/// What a consumer group promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    AtLeastOnce,
    Once,
}

impl Group {
    /// The values of the option `promise`.
    pub(crate) const PROMISES: &[(&str, Group)] = &[("group", Group::AtLeastOnce), ("once", Group::Once)];
}

impl Checker for Group {
    fn name(&self) -> &str {
        NAME
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        Tally::of(history).map(drop)
    }

    fn needs_the_end(&self) -> bool {
        true
    }

    fn check(&self, history: &History, _: &Budget<'_>) -> CheckResult {
        let tally = match Tally::of(history) {
            Ok(tally) => tally,
            Err(error) => return CheckResult::unknown(NAME, error.problem),
        };
        let repeated = if *self == Group::Once { repeated(history, &tally) } else { Vec::new() };
        let Missed { skipped, doubtful, waiting } = missed(history, &tally);
        let findings = repeated.into_iter().chain(skipped).chain(without_results(history, &tally));
        let evidence: Vec<_> = findings.map(Evidence::Finding).collect();
        let doubt = match () {
            () if !evidence.is_empty() => return CheckResult::invalid(NAME, evidence),
            () if tally.processed.is_empty() => "the consumer group processed no message".to_owned(),
            () if doubtful > 0 => format!(
                "the group passed over {doubtful} messages, which a poll with an unknown outcome may have taken"
            ),
            () if waiting > 0 && tally.is_drained => format!(
                "{waiting} messages had not reached the consumer group at the end; look for a stuck rebalance, and \
                 keep the session timeout of its members below 10 s"
            ),
            () => return CheckResult::valid(NAME).with("processed_count", tally.processed.len()),
        };
        CheckResult::unknown(NAME, doubt)
    }
}

fn finding(history: &History, problem: &str, sentence: String, both: [&Sighting<'_>; 2]) -> Finding {
    let calls: Vec<usize> = both.iter().flat_map(|it| [Some(it.call), it.witness]).flatten().collect();
    Finding::new(history, problem, sentence, &calls).about(history, both[0].key.to_value(), false)
}

fn repeated(history: &History, tally: &Tally<'_>) -> Vec<Finding> {
    let mut firsts = HashMap::new();
    let pairs = tally.processed.iter().filter_map(|again| {
        let first: &Sighting<'_> = firsts.entry((again.key, again.message)).or_insert(again);
        (first.call != again.call).then_some((first, again))
    });
    let describe = |(first, again): (&Sighting<'_>, &Sighting<'_>)| {
        let sentence = format!(
            "the transactions at events {} and {} both committed message {} of key {} for the consumer group",
            history.origin(first.call),
            history.origin(again.call),
            first.message,
            first.key.to_value(),
        );
        finding(history, "processed-twice", sentence, [first, again])
    };
    pairs.take(MAX_REPORTED).map(describe).collect()
}

/// What the group has processed of each log, by offset.
fn processed_logs<'t, 'h>(tally: &'t Tally<'h>) -> HashMap<Key<'h>, BTreeMap<i64, &'t Sighting<'h>>> {
    let mut logs: HashMap<_, BTreeMap<_, _>> = HashMap::new();
    for it in &tally.processed {
        logs.entry(it.key).or_default().extend(it.offset.map(|offset| (offset, it)));
    }
    logs
}

/// Finds a transaction with an unknown outcome whose offsets the group has committed, and whose messages are missing.
fn without_results(history: &History, tally: &Tally<'_>) -> Option<Finding> {
    if tally.in_open_transactions.is_empty() || tally.has_unknown_poll {
        return None;
    }
    let mut takers: HashMap<_, usize> = HashMap::new();
    for it in tally.processed.iter().chain(&tally.maybe_processed) {
        *takers.entry((it.key, it.message)).or_default() += 1;
    }
    let logs = processed_logs(tally);
    let reads = Reads::of(history)?;
    let mut alone = tally.in_open_transactions.iter().filter(|it| takers[&(it.key, it.message)] == 1);
    alone.find_map(|taken| {
        let (_, later) = logs.get(&taken.key)?.range(taken.offset?.checked_add(1)?..).next()?;
        let reason = format!(
            "only it consumed message {}, and the group had passed that at event {}",
            taken.message,
            history.origin(later.call)
        );
        let witness = Witness { call: later.call, at: later.call, reason };
        reads
            .missing_part(history, taken.call, &witness)
            .or_else(|| unpolled_part(history, tally, taken, &witness))
    })
}

/// Like [`Reads::missing_part`], for Jepsen's format. Nobody has polled any message of this transaction.
fn unpolled_part(
    history: &History,
    tally: &Tally<'_>,
    taken: &Sighting<'_>,
    witness: &Witness,
) -> Option<Finding> {
    let (missing, later, sender) = tally.parts.passed(taken.call, history.partner(witness.call)?)?;
    let sentence = format!(
        "the transaction at event {} has committed, because {}, but its message {} was never polled, although a later \
         one was",
        history.origin(taken.call),
        witness.reason,
        missing.message,
    );
    let finding = Finding::new(history, "lost", sentence, &[taken.call, witness.call, sender, later.call]);
    Some(finding.about(history, missing.key.to_value(), false))
}

/// The messages that the group has not processed.
#[derive(Default)]
struct Missed {
    /// The first few that it has passed over.
    skipped: Vec<Finding>,
    doubtful: usize,
    /// The acknowledged ones after its last message.
    waiting: usize,
}

fn missed(history: &History, tally: &Tally<'_>) -> Missed {
    let logs = processed_logs(tally);
    let all = tally.processed.iter().chain(&tally.maybe_processed);
    let mut settled: HashSet<_> = all.map(|it| (it.key, it.message)).collect();
    let mut missed = Missed::default();
    // A sighting with an offset can prove more, so it comes first.
    let placed = tally.stored.iter().filter(|it| it.offset.is_some());
    for stored in placed.chain(tally.stored.iter().filter(|it| it.offset.is_none())) {
        if !settled.insert((stored.key, stored.message)) {
            continue;
        }
        let log = logs.get(&stored.key).zip(stored.offset);
        match log.and_then(|(log, offset)| Some((offset, log.range(offset.checked_add(1)?..).next()?))) {
            None => missed.waiting += usize::from(tally.acknowledged.contains(&(stored.key, stored.message))),
            Some(_) if tally.has_unknown_poll => missed.doubtful += 1,
            Some(_) if missed.skipped.len() == MAX_REPORTED => {}
            Some((offset, (later_offset, later))) => {
                let sentence = format!(
                    "the consumer group never processed message {} at offset {offset} of key {}, although it \
                     processed offset {later_offset} at event {}",
                    stored.message,
                    stored.key.to_value(),
                    history.origin(later.call),
                );
                missed.skipped.push(finding(history, "group-skip", sentence, [stored, later]));
            }
        }
    }
    missed
}

#[cfg(test)]
mod tests;
