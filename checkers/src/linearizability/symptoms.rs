//! What a violation of registers looks like, by the names that people have for it.
//!
//! That no order explains a history is a proof; what went wrong in the system is an interpretation of it. These
//! symptoms are looked for where a register was found not to be linearizable, and decide nothing. Each is a
//! violation by itself, so that a healthy register has none.
//!
//! | symptom | meaning |
//! |---|---|
//! | `unwritten-value` | a read of a value that nobody has written yet |
//! | `aborted-read` | a read of a value whose write had failed |
//! | `lost-update` | two compare-and-sets from one value, each of which succeeded |
//! | `non-monotonic-read` | a value was there for certain, then another one was seen, then the first one again |
//! | `lost-write` | a read of an old value after a newer one had been there for certain, which nobody ever sees again; others who read before the next write see nothing newer either |
//! | `stale-read` | the same, but somebody does; or nobody else looked |

use std::collections::{HashMap, HashSet};

use super::symptom_text::{Anomaly, Newer, Occurrence};
use crate::encoding::ValueRef;
use crate::evidence::Finding;
use crate::hash::FastHash;
use crate::history::{History, OpStatus};
use crate::value::Value;

/// What to name first: nothing else explains the first two, and of those that are equally frequent the last says least.
const ORDER: [&str; 6] =
    ["unwritten-value", "aborted-read", "lost-update", "lost-write", "stale-read", "non-monotonic-read"];
/// How many values are named that a read could have found.
const MAX_CANDIDATES: usize = 8;

/// A symptom of a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Symptom {
    /// Its name, of those in the table above.
    pub name: &'static str,
    /// How often it was met.
    pub count: usize,
    /// Where it shows first, in words, with the operations that show it.
    pub example: Finding,
    /// The read that the example is about, by the position of its invocation, if it is one.
    pub read: Option<usize>,
    /// What it may have found instead, for a checker to try; the newest first.
    pub candidates: Vec<Value>,
    /// How many more there are.
    pub more_candidates: usize,
    /// The registers that have it, in no order; nil for the one that there is.
    pub registers: Vec<Value>,
}

/// What is known of one value of a register.
#[derive(Default)]
struct Written {
    /// Where its write began; absent for one that nobody wrote.
    call: Option<usize>,
    /// Where it was answered, if it was.
    ret: Option<usize>,
    failed: bool,
    /// How many compare-and-sets from it succeeded, and the first two of them.
    replaced: usize,
    replacers: [usize; 2],
    /// Where the first look at it ended, and where the last began.
    first_seen: Option<usize>,
    last_seen: Option<usize>,
}

/// A value that somebody found in a register.
struct Seen<'h> {
    value: &'h [u8],
    process: u32,
    call: usize,
    ret: usize,
}

#[derive(Default)]
struct Register<'h> {
    values: HashMap<&'h [u8], Written, FastHash>,
    seen: Vec<Seen<'h>>,
    /// A value was written twice, or what was there in the beginning was written: then nobody can tell which
    /// write a read has seen.
    ambiguous: bool,
}

/// The symptoms of a history of `read`, `write` and `cas`, those first that leave no doubt, then the most frequent.
/// `keyed` says whether every value is `[key, value]`. Nothing for any other history, nor for registers where a value
/// is written twice.
pub fn register_symptoms(history: &History, keyed: bool) -> Vec<Symptom> {
    let Some(registers) = registers(history, keyed) else { return Vec::new() };
    let mut by_name: HashMap<&'static str, (usize, &[u8], Occurrence), FastHash> = HashMap::default();
    let mut affected: HashMap<&'static str, HashSet<&[u8], FastHash>, FastHash> = HashMap::default();
    for (key, register) in registers.iter().filter(|(_, register)| !register.ambiguous) {
        for occurrence in register.occurrences() {
            let (count, first_key, first) =
                by_name.entry(occurrence.anomaly.name()).or_insert((0, *key, occurrence));
            *count += 1;
            affected.entry(occurrence.anomaly.name()).or_default().insert(*key);
            if occurrence.at < first.at {
                (*first_key, *first) = (*key, occurrence);
            }
        }
    }
    let mut symptoms: Vec<Symptom> = by_name
        .into_iter()
        .map(|(name, (count, key, occurrence))| {
            let read = match occurrence.anomaly {
                Anomaly::Old { read, .. }
                | Anomaly::Unwritten { read }
                | Anomaly::AbortedRead { read, .. } => Some(read),
                Anomaly::LostUpdate { .. } | Anomaly::NonMonotonic { .. } => None,
            };
            // What a compare-and-set has found decided on what it did.
            let read = read.filter(|read| history.event(*read).f.as_str() == "read");
            let mut candidates = read.map_or(Vec::new(), |read| registers[key].candidates(read));
            let more_candidates = candidates.len().saturating_sub(MAX_CANDIDATES);
            candidates.truncate(MAX_CANDIDATES);
            let example = occurrence.describe(history, keyed.then(|| ValueRef::new(key)));
            let value = |key: &[u8]| if keyed { ValueRef::new(key).to_value() } else { Value::Nil };
            let registers = affected[name].iter().map(|key| value(key)).collect();
            Symptom { name, count, example, read, candidates, more_candidates, registers }
        })
        .collect();
    symptoms.sort_by_key(|symptom| {
        let rank = ORDER.iter().position(|name| *name == symptom.name);
        (rank >= Some(2), std::cmp::Reverse(symptom.count), rank)
    });
    symptoms
}

type Registers<'h> = HashMap<&'h [u8], Register<'h>, FastHash>;

/// What is known of each register; `None` for a history that is of something else.
fn registers(history: &History, keyed: bool) -> Option<Registers<'_>> {
    let mut registers = Registers::default();
    for operation in history.operations() {
        let argument = operation.invocation.value;
        let (key, value) = if keyed {
            let (key, value) = argument.as_pair()?;
            (key.as_bytes(), value)
        } else {
            (&[][..], argument)
        };
        let register = registers.entry(key).or_default();
        let (call, ret, status) = (operation.call, operation.ret(), operation.status());
        let (found, written) = match operation.invocation.f.as_str() {
            "read" => {
                let answer = operation.completion.map(|(_, event)| event.value);
                let answer = if keyed { answer.and_then(|pair| Some(pair.as_pair()?.1)) } else { answer };
                (answer, None)
            }
            "write" => (None, Some(value)),
            "cas" => {
                let (from, to) = value.as_pair()?;
                (Some(from), Some(to))
            }
            _ => return None,
        };
        if let Some(found) = found.filter(|_| status == OpStatus::Ok) {
            let (value, ret) = (found.as_bytes(), ret.unwrap_or(call));
            let entry = register.values.entry(value).or_default();
            if written.is_some() {
                if let Some(slot) = entry.replacers.get_mut(entry.replaced) {
                    *slot = call;
                }
                entry.replaced += 1;
            }
            entry.first_seen = Some(entry.first_seen.map_or(ret, |first| first.min(ret)));
            entry.last_seen = entry.last_seen.max(Some(call));
            let process = operation.process().number().unwrap_or(u32::MAX);
            register.seen.push(Seen { value, process, call, ret });
        }
        if let Some(written) = written {
            register.ambiguous |= written.is_nil();
            let entry = register.values.entry(written.as_bytes()).or_default();
            register.ambiguous |= entry.call.replace(call).is_some();
            entry.failed = status == OpStatus::Fail;
            entry.ret = ret.filter(|_| status == OpStatus::Ok);
        }
    }
    Some(registers)
}

/// From a moment on a value had certainly been there.
#[derive(Clone, Copy)]
struct Confirmed<'h> {
    value: &'h [u8],
    /// The moment.
    at: usize,
    /// Where its write had begun.
    call: usize,
    /// Since when it is certain.
    since: usize,
    /// Who has seen it, if that is why.
    seen_by: Option<usize>,
}

/// The newest of which somebody knew, and the newest of which anybody else did.
#[derive(Clone, Copy, Default)]
struct Newest {
    first: Option<(usize, u32)>,
    other: Option<(usize, u32)>,
}

impl Newest {
    fn add(&mut self, call: usize, process: u32) {
        match self.first {
            Some((known, by)) if by == process => self.first = Some((known.max(call), by)),
            Some((known, _)) if known >= call => {
                self.other = self.other.filter(|(best, _)| *best >= call).or(Some((call, process)));
            }
            before => (self.first, self.other) = (Some((call, process)), before),
        }
    }

    fn of_others(&self, process: u32) -> Option<usize> {
        [self.first, self.other].into_iter().flatten().find(|(_, by)| *by != process).map(|(call, _)| call)
    }
}

impl<'h> Register<'h> {
    fn occurrences(&self) -> Vec<Occurrence> {
        let mut occurrences = Vec::new();
        for written in self.values.values().filter(|written| written.replaced > 1) {
            let [one, other] = written.replacers;
            occurrences.push(Occurrence { at: one.max(other), anomaly: Anomaly::LostUpdate { one, other } });
        }
        occurrences.extend(self.non_monotonic_read());
        let newest = self.newest();
        let later = self.seen_later();
        for (seen, later) in self.seen.iter().zip(later) {
            let written = &self.values[seen.value];
            let (read, at) = (seen.call, seen.ret);
            let unwritten = written.call.is_none_or(|call| seen.ret < call);
            if unwritten && !ValueRef::new(seen.value).is_nil() {
                occurrences.push(Occurrence { at, anomaly: Anomaly::Unwritten { read } });
                continue;
            }
            if let (true, Some(write)) = (written.failed, written.call) {
                occurrences.push(Occurrence { at, anomaly: Anomaly::AbortedRead { write, read } });
                continue;
            }
            let before = newest.partition_point(|confirmed| confirmed.at < seen.call);
            let Some(confirmed) = before.checked_sub(1).map(|at| newest[at]) else { continue };
            // What was there from the beginning was there before everything.
            let end = match (written.call, written.ret) {
                (None, _) => 0,
                (Some(_), Some(ret)) => ret,
                (Some(_), None) => continue,
            };
            if end < confirmed.call || written.call.is_none() {
                let comes_again = self.values[confirmed.value].last_seen.is_some_and(|last| last > seen.call);
                let is_lost = !comes_again && later.is_some_and(|newest| newest < confirmed.call);
                let newer =
                    Newer { write: confirmed.call, since: confirmed.since, seen_by: confirmed.seen_by };
                occurrences.push(Occurrence {
                    at,
                    anomaly: Anomaly::Old { older: written.call, newer, read, is_lost },
                });
            }
        }
        occurrences
    }

    /// Whether what was found had been written, and not in vain.
    fn is_sound(&self, seen: &Seen<'_>) -> bool {
        let written = &self.values[seen.value];
        written.call.is_some_and(|call| call < seen.ret) && !written.failed
    }

    /// For each moment at which something was certain, the value whose write had begun last.
    fn newest(&self) -> Vec<Confirmed<'h>> {
        let written =
            self.values.iter().filter(|(_, written)| !written.failed).filter_map(|(value, written)| {
                let (call, ret) = written.call.zip(written.ret)?;
                Some(Confirmed { value, at: ret, call, since: ret, seen_by: None })
            });
        let seen = self.seen.iter().filter(|seen| self.is_sound(seen)).filter_map(|seen| {
            let call = self.values[seen.value].call?;
            Some(Confirmed {
                value: seen.value,
                at: seen.ret,
                call,
                since: seen.ret,
                seen_by: Some(seen.call),
            })
        });
        let mut newest: Vec<Confirmed<'h>> = written.chain(seen).collect();
        newest.sort_unstable_by_key(|confirmed| (confirmed.at, confirmed.call));
        for at in 1..newest.len() {
            if newest[at - 1].call >= newest[at].call {
                newest[at] = Confirmed { at: newest[at].at, ..newest[at - 1] };
            }
        }
        newest
    }

    /// For each look at the register, what others saw who looked after it and before anything new was written: where
    /// the newest write had begun of which they saw something, 0 for the beginning; `None` if nobody else looked.
    fn seen_later(&self) -> Vec<Option<usize>> {
        let mut changes: Vec<usize> = self.values.values().filter_map(|written| written.call).collect();
        changes.sort_unstable();
        let mut later = vec![None; self.seen.len()];
        let (mut interval, mut newest) = (usize::MAX, Newest::default());
        for (at, seen) in self.seen.iter().enumerate().rev() {
            let own = changes.partition_point(|change| *change < seen.call);
            if own != interval {
                (interval, newest) = (own, Newest::default());
            }
            later[at] = newest.of_others(seen.process);
            newest.add(self.values[seen.value].call.unwrap_or(0), seen.process);
        }
        later
    }

    /// A value that was seen again after another one, if there is one; the first of them.
    fn non_monotonic_read(&self) -> Option<Occurrence> {
        // Who had seen a value first, and who began to see it last, by the ends and beginnings of their looks.
        let mut times: HashMap<&'h [u8], (&Seen<'h>, &Seen<'h>), FastHash> = HashMap::default();
        for seen in self.seen.iter().filter(|seen| self.is_sound(seen)) {
            let (first, last) = times.entry(seen.value).or_insert((seen, seen));
            *first = if seen.ret < first.ret { seen } else { *first };
            *last = if seen.call > last.call { seen } else { *last };
        }
        let back = times.iter().filter_map(|(value, (first, last))| {
            let written = &self.values[value];
            // It was there when its write was over, also if nobody had seen it.
            let by_write = written.ret.filter(|ret| *ret < first.ret);
            let confirmed = by_write.unwrap_or(first.ret);
            let before = if by_write.is_some() { written.call? } else { first.call };
            let after = self.seen.partition_point(|seen| seen.call < confirmed);
            let between = self.seen[after..].iter().take_while(|seen| seen.call < last.call);
            let other = between.into_iter().filter(|seen| self.is_sound(seen)).find(|seen| {
                // Then what was seen instead must not be something older.
                let is_newer = self.values[seen.value].call > written.call;
                seen.value != *value && seen.ret < last.call && (seen.call >= first.ret || is_newer)
            })?;
            let anomaly = Anomaly::NonMonotonic { before, other: other.call, again: last.call };
            Some(Occurrence { at: last.ret, anomaly })
        });
        back.min_by_key(|occurrence| occurrence.at)
    }

    /// The values that may have been there during a look, the newest first; for somebody to try. What an answered write
    /// had replaced before is not among them.
    fn candidates(&self, read: usize) -> Vec<Value> {
        let Some(observation) = self.seen.iter().find(|seen| seen.call == read) else { return Vec::new() };
        let settled =
            self.values.values().filter(|written| written.ret.is_some_and(|ret| ret < observation.call));
        let latest = settled.filter_map(|written| written.call).max();
        let may_be = |written: &Written| {
            let replaced = written.ret.is_some_and(|ret| Some(ret) < latest);
            !written.failed && !replaced && written.call.is_some_and(|call| call < observation.ret)
        };
        let written =
            self.values.iter().filter(|(value, written)| **value != observation.value && may_be(written));
        let mut written: Vec<_> = written.map(|(value, written)| (written.call, *value)).collect();
        written.sort_unstable_by_key(|(call, _)| std::cmp::Reverse(*call));
        let written = written.into_iter().map(|(_, value)| ValueRef::new(value).to_value());
        // What was there in the beginning is so until something else is.
        let untouched = latest.is_none().then_some(Value::Nil);
        written
            .chain(untouched.filter(|value| *value != ValueRef::new(observation.value).to_value()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jsonl::{self, TornTail};
    use crate::linearizability::possible_answers;

    /// A history of `(process, type, f, value)`, the values of one register.
    fn symptoms(events: &[(u32, &str, &str, &str)]) -> Vec<&'static str> {
        let line = |(at, (process, kind, f, value)): (usize, &(u32, &str, &str, &str))| {
            format!(
                "{{\"time\":{at},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":[\"r\",{value}]}}\n"
            )
        };
        let lines: String = events.iter().enumerate().map(line).collect();
        let history = jsonl::read(lines.as_bytes(), TornTail::Refuse).unwrap().history;
        register_symptoms(&history, true).into_iter().map(|symptom| symptom.name).collect()
    }

    const ONE_THEN_TWO: [(u32, &str, &str, &str); 4] = [
        (0, "invoke", "write", "1"),
        (0, "ok", "write", "1"),
        (0, "invoke", "write", "2"),
        (0, "ok", "write", "2"),
    ];

    fn read(value: &'static str) -> [(u32, &'static str, &'static str, &'static str); 2] {
        [(1, "invoke", "read", "null"), (1, "ok", "read", value)]
    }

    #[test]
    fn an_old_value_is_stale_if_the_new_one_is_seen_later_and_a_loss_if_not() {
        assert_eq!(symptoms(&[&ONE_THEN_TWO[..], &read("2")].concat()), Vec::<&str>::new());
        assert_eq!(symptoms(&[&ONE_THEN_TWO[..], &read("1")].concat()), ["stale-read"]);
        assert_eq!(symptoms(&[&ONE_THEN_TWO[..], &read("1"), &read("2")].concat()), ["stale-read"]);
        let other = [(2, "invoke", "read", "null"), (2, "ok", "read", "1")];
        let never_seen = [&ONE_THEN_TWO[..], &read("1"), &other, &read("null")].concat();
        assert_eq!(symptoms(&never_seen)[0], "lost-write");
        let back = [&ONE_THEN_TWO[..], &read("1"), &read("2"), &read("1")].concat();
        assert!(symptoms(&back).contains(&"non-monotonic-read"));
        // The first write was over before the second value was seen, though nobody had seen the first one.
        let second = [(2, "invoke", "write", "2")];
        let open = [&ONE_THEN_TWO[..1], &second, &ONE_THEN_TWO[1..2], &read("2"), &read("1")].concat();
        assert_eq!(symptoms(&open), ["non-monotonic-read"]);
    }

    #[test]
    fn what_failed_must_not_be_read_and_a_value_be_replaced_once() {
        let failed = [(0, "invoke", "write", "1"), (0, "fail", "write", "1")];
        assert_eq!(symptoms(&[&failed[..], &read("1")].concat()), ["aborted-read"]);
        let cas = |to: &'static str| [(0, "invoke", "cas", to), (0, "ok", "cas", to)];
        assert_eq!(
            symptoms(&[&ONE_THEN_TWO[..2], &cas("[1,2]"), &cas("[1,3]")].concat()),
            ["lost-update", "stale-read"]
        );
    }

    #[test]
    fn a_value_that_is_seen_again_was_not_lost_whoever_else_looked() {
        let again = [
            &ONE_THEN_TWO[..],
            &read("1"),
            &read("1"),
            &[(0, "invoke", "write", "3")],
            &[(2, "invoke", "read", "null"), (2, "ok", "read", "2")],
        ];
        assert!(!symptoms(&again.concat()).contains(&"lost-write"));
    }

    #[test]
    fn what_nobody_wrote_and_what_failed_explain_the_rest() {
        assert_eq!(symptoms(&[&ONE_THEN_TWO[..], &read("9")].concat()), ["unwritten-value"]);
        let failed = [
            &ONE_THEN_TWO[..2],
            &[(0, "invoke", "write", "2")],
            &read("2"),
            &[(0, "fail", "write", "2")],
            &read("1"),
            &read("1"),
        ];
        assert_eq!(symptoms(&failed.concat()), ["aborted-read"]);
        // Whoever writes what was there in the beginning makes it ambiguous.
        let emptied = [(0, "invoke", "write", "null"), (0, "ok", "write", "null")];
        let cas = |to: &'static str| [(0, "invoke", "cas", to), (0, "ok", "cas", to)];
        assert!(symptoms(&[&cas("[null,1]")[..], &emptied, &cas("[null,2]")].concat()).is_empty());
    }

    #[test]
    fn what_could_have_been_read_was_not_replaced_either() {
        let lines: String = [
            (0, "invoke", "write", "1"),
            (0, "ok", "write", "1"),
            (2, "invoke", "write", "3"),
            (1, "invoke", "read", "null"),
            (1, "ok", "read", "3"),
            (0, "invoke", "write", "7"),
            (0, "ok", "write", "7"),
            (3, "invoke", "write", "8"),
            (1, "invoke", "read", "null"),
            (1, "ok", "read", "1"),
        ]
        .iter()
        .enumerate()
        .map(|(at, (process, kind, f, value))| {
            format!("{{\"time\":{at},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n")
        })
        .collect();
        let history = jsonl::read(lines.as_bytes(), TornTail::Refuse).unwrap().history;
        let stale = &register_symptoms(&history, false)[0];
        assert_eq!((stale.name, stale.read), ("stale-read", Some(8)));
        assert_eq!(stale.candidates, [8, 7, 3].map(Value::from));
        let checker = crate::linearizability::Linearizability::new(crate::models::CasRegister::default());
        let budget = crate::Budget::default();
        let possible = possible_answers(&history, &checker, 8, None, &stale.candidates, &budget);
        assert_eq!(possible, [8, 7].map(Value::from), "3 had been replaced");
    }

    #[test]
    fn what_failed_was_never_there_and_the_beginning_may_last() {
        let lines = r#"{"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"time":1,"process":2,"type":"invoke","f":"write","value":9}
{"time":2,"process":3,"type":"invoke","f":"cas","value":[9,5]}
{"time":3,"process":1,"type":"invoke","f":"read","value":null}
{"time":4,"process":1,"type":"ok","f":"read","value":1}
{"time":5,"process":0,"type":"fail","f":"write","value":1}
{"time":6,"process":2,"type":"fail","f":"write","value":9}
{"time":7,"process":3,"type":"info","f":"cas","value":[9,5]}
"#;
        let history = jsonl::read(lines.as_bytes(), TornTail::Refuse).unwrap().history;
        let found = &register_symptoms(&history, false)[0];
        assert_eq!((found.name, found.read), ("aborted-read", Some(3)));
        let checker = crate::linearizability::Linearizability::new(crate::models::CasRegister::default());
        let possible =
            possible_answers(&history, &checker, 3, None, &found.candidates, &crate::Budget::default());
        assert_eq!(possible, [Value::Nil], "{:?}", found.candidates);
    }

    #[test]
    fn what_was_found_before_it_was_written_is_what_is_wrong() {
        let early = [&ONE_THEN_TWO[..2], &read("2"), &read("1"), &ONE_THEN_TWO[2..]].concat();
        assert_eq!(symptoms(&early), ["unwritten-value"]);
    }

    /// A register that mostly behaves, with up to three clients at once: `(process, type, f, value)` per line.
    fn random(draw: &mut impl FnMut(usize) -> usize) -> String {
        let (mut open, mut lines, mut next) = ([None, None, None], String::new(), 1);
        let mut written: Vec<Option<usize>> = vec![None];
        let text = |value: Option<usize>| value.map_or("null".to_owned(), |value| value.to_string());
        for time in 0..6 + draw(14) {
            let process = draw(3);
            let mut line = |kind: &str, f: &str, value: &str| {
                lines += &format!(
                    "{{\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
                );
            };
            // Mostly the newest value, so that many histories are in order.
            let found = written[written.len() - 1 - draw(4).saturating_sub(2).min(written.len() - 1)];
            match open[process].take() {
                None => {
                    let (f, value) = match draw(3) {
                        0 => ("read", "null".to_owned()),
                        1 => ("write", next.to_string()),
                        _ => ("cas", format!("[{},{next}]", text(found))),
                    };
                    line("invoke", f, &value);
                    if f != "read" {
                        written.push(Some(next));
                        next += 1;
                    }
                    open[process] = Some((f, value));
                }
                Some(("read", _)) => line("ok", "read", &text(found)),
                Some((f, value)) => line(if draw(5) == 0 { "fail" } else { "ok" }, f, &value),
            }
        }
        lines
    }

    #[test]
    fn a_healthy_register_has_no_symptoms() {
        use crate::linearizability::Linearizability;
        use crate::models::CasRegister;
        use crate::{Budget, Checker, Verdict};
        let mut state = 7u64;
        let mut draw = |below: usize| {
            // Knuth's constants; the upper bits are the good ones.
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % below
        };
        let (mut valid, mut named, mut invalid) = (0, 0, 0);
        for _ in 0..20_000 {
            let lines = random(&mut draw);
            let history = jsonl::read(lines.as_bytes(), TornTail::Refuse).unwrap().history;
            let checker = Linearizability::new(CasRegister::default());
            let found = register_symptoms(&history, false);
            match checker.check(&history, &Budget::default()).verdict {
                Verdict::Valid => {
                    valid += 1;
                    assert!(found.is_empty(), "{found:?}\n{lines}");
                }
                Verdict::Invalid => {
                    invalid += 1;
                    named += usize::from(!found.is_empty());
                }
                Verdict::Unknown => {}
            }
        }
        assert!(valid > 2_000 && invalid > 2_000 && named * 2 > invalid, "{valid} {invalid} {named}");
    }
}
