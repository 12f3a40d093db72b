//! Guarantees that hold within the session of one client process (Terry et al., "Session Guarantees for Weakly
//! Consistent Replicated Data", 1994). They need no order between the operations of different clients.

use std::collections::{BTreeMap, HashMap, HashSet};

use checkers::answers::Mismatch;
use checkers::evidence::Finding;
use checkers::exercise::{Accesses, Exercise};
use checkers::initial::State;
use checkers::invariants::FinalSet;
use checkers::model::DecodeError;
use checkers::{
    Budget, CheckResult, Checker, Evidence, History, OpStatus, Operation, Process, Staleness, ValueRef,
    registry,
};

const ALGORITHM: &str = "sessions";
const MAX_FINDINGS: usize = 8;

fn conclude(findings: Vec<Finding>, reads: usize, exercise: Exercise) -> CheckResult {
    match (findings.is_empty(), reads) {
        (true, 0) => CheckResult::unknown(ALGORITHM, "no read succeeded"),
        (true, _) => exercise.qualify(CheckResult::valid(ALGORITHM)),
        (false, _) => CheckResult::invalid(
            ALGORITHM,
            findings.into_iter().take(MAX_FINDINGS).map(Evidence::Finding).collect(),
        ),
    }
}

/// Returns the position and the value of an `ok`. Without invocations, it may have come after any other event.
fn answer<'h>(history: &History, operation: &Operation<'h>) -> Option<(usize, ValueRef<'h>)> {
    let (ret, event) = operation.completion.filter(|_| operation.status() == OpStatus::Ok)?;
    Some((if history.completions_only() { usize::MAX } else { ret }, event.value))
}

/// A client never reads a write that it has overwritten: one that it had read or made before its own acknowledged
/// write. Values may repeat, and writing null deletes. A read may return a list of concurrent values.
pub(crate) struct ReadYourWrites;

/// What one client knows of one key.
#[derive(Default)]
struct Session<'h> {
    /// Its last acknowledged write, and the value of that write.
    last_write: Option<usize>,
    written: Option<ValueRef<'h>>,
    met: HashMap<ValueRef<'h>, Met>,
}

/// The writes of one value that a client has made or read.
#[derive(Clone, Copy)]
struct Met {
    /// The least number of them.
    writes: usize,
    /// The last operation that showed the value.
    call: usize,
}

impl<'h> Session<'h> {
    /// Explains a read of `value` by one of its `writes` writes, or returns false if all are overwritten.
    fn read(&mut self, value: ValueRef<'h>, call: usize, writes: usize) -> bool {
        // Before the first write, null may be the initial state, which uses up no delete.
        if value.is_nil() && self.last_write.is_none() {
            return true;
        }
        let met = self.met.get(&value).copied();
        let is_current =
            self.written == Some(value) || met.is_some_and(|met| Some(met.call) > self.last_write);
        let needed = met.map_or(0, |met| met.writes) + usize::from(!is_current);
        if needed <= writes {
            self.met.insert(value, Met { writes: needed, call });
        }
        needed <= writes
    }

    fn write(&mut self, value: ValueRef<'h>, call: usize) {
        let writes = self.met.get(&value).map_or(0, |met| met.writes) + 1;
        self.met.insert(value, Met { writes, call });
        (self.last_write, self.written) = (Some(call), Some(value));
    }
}

/// An operation on a register.
struct Request<'h> {
    key: ValueRef<'h>,
    compared: Option<ValueRef<'h>>,
    written: Option<ValueRef<'h>>,
}

fn request<'h>(operation: &Operation<'h>) -> Option<Request<'h>> {
    let (key, value) = operation.invocation.value.as_pair()?;
    let (compared, written) = match operation.invocation.f.as_str() {
        "read" | "get" => (None, None),
        "cas" => value.as_pair().unzip(),
        _ => (None, Some(value)),
    };
    Some(Request { key, compared, written })
}

impl Checker for ReadYourWrites {
    fn name(&self) -> &str {
        "read-your-writes"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        registry::linearizable_by_name("per-key-cas-register").map_or(Ok(()), |it| it.understands(history))
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        Staleness::default().compare_answer(f, request, answer)
    }

    fn check(&self, history: &History, _budget: &Budget<'_>) -> CheckResult {
        if let Err(error) = self.understands(history) {
            return CheckResult::unknown(ALGORITHM, error.to_string());
        }
        // The invocations of the writes that may have stored each value.
        let mut writes: HashMap<(ValueRef<'_>, ValueRef<'_>), Vec<usize>> = HashMap::new();
        for operation in history.operations().filter(|it| it.status() != OpStatus::Fail) {
            if let Some(Request { key, written: Some(value), .. }) = request(&operation) {
                writes.entry((key, value)).or_default().push(operation.call);
            }
        }
        let mut sessions: HashMap<(Process, ValueRef<'_>), Session<'_>> = HashMap::new();
        let (mut accesses, mut findings, mut reads) = (Accesses::new(history), Vec::new(), 0);
        for operation in history.operations() {
            let (Some(Request { key, compared, written }), Some((ret, answer))) =
                (request(&operation), answer(history, &operation))
            else {
                continue;
            };
            let (call, process) = (operation.call, operation.process());
            let begun =
                |value| writes.get(&(key, value)).map_or(0, |all| all.partition_point(|at| *at < ret));
            let session = sessions.entry((process, key)).or_default();
            if let Some(value) = written {
                // A cas that compares with its own new value cannot have found its own write.
                if let Some(from) = compared {
                    session.read(from, call, begun(from).saturating_sub(usize::from(from == value)));
                }
                session.write(value, call);
                if !value.is_nil() {
                    accesses.change(key, call);
                }
                continue;
            }
            reads += 1;
            accesses.read(key, call, ret);
            let found = answer.as_pair().map_or(ValueRef::NIL, |(_, found)| found);
            let mut values: Vec<_> = match found.as_list() {
                Some(concurrent) if begun(found) == 0 => concurrent.collect(),
                _ => vec![found],
            };
            if values.is_empty() {
                values.push(ValueRef::NIL);
            }
            for value in values {
                if session.read(value, call, begun(value)) {
                    if !value.is_nil() {
                        accesses.saw_change();
                    }
                } else if findings.len() < MAX_FINDINGS {
                    let met = session.met.get(&value).map(|met| met.call);
                    let (anomaly, what, before) = match met.is_some() || value.is_nil() {
                        true => ("stale-read", "it had overwritten itself", [met, session.last_write]),
                        false => ("unwritten-value", "no write can have stored", [None, None]),
                    };
                    let calls: Vec<usize> = before.into_iter().flatten().chain([call]).collect();
                    let sentence = format!("process {process} read {value} from {key}, which {what}");
                    findings.push(Finding::new(history, anomaly, sentence, &calls).about(
                        history,
                        key.to_value(),
                        true,
                    ));
                }
            }
        }
        conclude(findings, reads, accesses.exercise())
    }
}

/// A read of a set that has an element also has its causes: all that the same client had added or read before.
/// No read has an element that was not added.
pub(crate) struct CausalOrder;

/// The elements that a client has met: in order, each with the operation that showed it, and as a set.
type Past<'h> = (Vec<(ValueRef<'h>, usize)>, HashSet<ValueRef<'h>>);

/// The first add of an element that did not fail.
struct Add {
    call: usize,
    process: Process,
    /// The number of elements that its client had met. It is 0 if the element was added again.
    causes: usize,
}

impl Checker for CausalOrder {
    fn name(&self) -> &str {
        "causal-order"
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        FinalSet.understands(history)?;
        let mut reads = history.operations().filter(|it| it.invocation.f != "add");
        let is_odd = |found: ValueRef<'_>| !found.is_nil() && found.as_list().is_none();
        match reads.find(|it| answer(history, it).is_some_and(|(_, found)| is_odd(found))) {
            Some(read) => Err(DecodeError {
                position: history.origin(read.ret().unwrap_or(read.call)),
                problem: "`read` needs a list of elements as its answer".to_owned(),
            }),
            None => Ok(()),
        }
    }

    fn state(&self) -> Option<State> {
        FinalSet.state()
    }

    fn check(&self, history: &History, _budget: &Budget<'_>) -> CheckResult {
        if let Err(error) = self.understands(history) {
            return CheckResult::unknown(ALGORITHM, error.to_string());
        }
        let mut pasts: HashMap<Process, Past<'_>> = HashMap::new();
        let (mut adds, mut failed) = (HashMap::<ValueRef<'_>, Add>::new(), HashMap::new());
        let (mut reads, mut repeated, mut accesses) = (Vec::new(), None, Accesses::new(history));
        for operation in history.operations() {
            let (call, process, element) = (operation.call, operation.process(), operation.invocation.value);
            let (met, is_met) = pasts.entry(process).or_default();
            let mut meet =
                |met: &mut Vec<_>, element| met.extend(is_met.insert(element).then_some((element, call)));
            match (operation.invocation.f == "add", operation.status(), answer(history, &operation)) {
                (true, OpStatus::Fail, _) => _ = failed.insert(element, call),
                (true, _, answer) => {
                    let add = adds.entry(element).or_insert(Add { call, process, causes: met.len() });
                    if add.call != call {
                        (add.causes, repeated) = (0, Some(element));
                    }
                    if answer.is_some() {
                        meet(met, element);
                        accesses.change((), call);
                    }
                }
                (false, _, Some((ret, found))) => {
                    found.as_list().into_iter().flatten().for_each(|element| meet(met, element));
                    accesses.read((), call, ret);
                    reads.push((call, ret, found));
                }
                (false, _, None) => {}
            }
        }
        let broken = |(read, ret, found): &(usize, usize, ValueRef<'_>)| {
            // A client's latest element has all the causes of its earlier ones.
            let mut latest: BTreeMap<Process, (&Add, ValueRef<'_>)> = BTreeMap::new();
            let mut present = HashSet::new();
            for element in found.as_list().into_iter().flatten() {
                let Some(add) = adds.get(&element).filter(|add| add.call < *ret) else {
                    let add = failed.get(&element).copied();
                    let what = if add.is_some() { "whose add failed" } else { "which no client had added" };
                    let calls: Vec<usize> = add.into_iter().chain([*read]).collect();
                    return Some(Finding::new(
                        history,
                        "unexpected",
                        format!("a read has {element}, {what}"),
                        &calls,
                    ));
                };
                if !present.insert(element) && repeated.is_none() {
                    let sentence = format!("a read has {element} more than once");
                    return Some(Finding::new(history, "duplicated", sentence, &[add.call, *read]));
                }
                let entry = latest.entry(add.process).or_insert((add, element));
                if (add.causes, add.call) > (entry.0.causes, entry.0.call) {
                    *entry = (add, element);
                }
            }
            latest.into_iter().find_map(|(process, (add, element))| {
                let (cause, met) = pasts[&process].0[..add.causes].iter().find(|(cause, _)| !present.contains(cause))?;
                let sentence = format!("a read has {element} but not {cause}, which the client that added {element} had seen before");
                Some(Finding::new(history, "broken-link", sentence, &[*met, add.call, *read]))
            })
        };
        let findings: Vec<_> = reads.iter().filter_map(broken).take(MAX_FINDINGS).collect();
        if let Some(element) = repeated.filter(|_| findings.is_empty()) {
            let reason =
                format!("{element} was added twice, so its causes are unknown; add each element once");
            return CheckResult::unknown(ALGORITHM, reason);
        }
        conclude(findings, reads.len(), accesses.exercise())
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Event, EventType, Value, Verdict};

    use super::*;

    /// Checks operations that follow each other, each `process f value` with the value as JSON.
    fn verdict(checker: &dyn Checker, operations: &str) -> Verdict {
        let events = operations.split("; ").flat_map(|operation| {
            let [process, f, value] = operation.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("{operation}")
            };
            let (f, end) = f.strip_suffix('!').map_or((f, EventType::Ok), |f| (f, EventType::Fail));
            let (process, value): (_, Value) =
                (Process::client(process.parse().unwrap()).unwrap(), serde_json::from_str(value).unwrap());
            let request = match (f, value.as_pair()) {
                ("read", Some((key, _))) if *key == "k" || *key == "j" => Value::pair(key.clone(), ()),
                ("read", _) => Value::Nil,
                _ => value.clone(),
            };
            [(EventType::Invoke, request), (end, value)]
                .map(|(kind, value)| Event::new(0, process, kind, f, value))
        });
        checker.check(&History::new(events).unwrap(), &Budget::default()).verdict
    }

    #[test]
    fn only_a_clients_own_write_makes_a_read_stale() {
        for (operations, expected) in [
            (
                r#"0 write ["k",1]; 1 write ["k",2]; 0 read ["k",2]; 0 read ["k",1]; 2 read ["k",null]"#,
                Verdict::Valid,
            ),
            (r#"0 write ["k",1]; 1 write ["k",2]; 1 read ["k",[1,2]]; 0 read ["j",null]"#, Verdict::Valid),
            (r#"0 write ["k",1]; 0 write! ["k",2]; 0 read ["k",1]"#, Verdict::Valid),
            (r#"0 write ["k",1]; 0 read ["k",null]"#, Verdict::Invalid),
            (r#"0 write ["k",1]; 0 cas ["k",[1,2]]; 0 read ["k",1]"#, Verdict::Invalid),
            (r#"1 write ["k",1]; 0 read ["k",1]; 0 write ["k",2]; 0 read ["k",[1,2]]"#, Verdict::Invalid),
            (r#"0 write! ["k",1]; 1 read ["k",1]"#, Verdict::Invalid),
            (r#"1 read ["k",1]; 0 write ["k",1]"#, Verdict::Invalid),
            (r#"1 write ["k",1]; 0 cas ["k",[1,2]]; 0 read ["k",1]"#, Verdict::Invalid),
            (r#"0 write ["k",1]"#, Verdict::Unknown),
            (r#"0 write ["k",1]; 0 read ["j",null]"#, Verdict::Unknown),
            (r#"0 write ["k",1]; 0 append ["k",2]; 0 read ["k",1]"#, Verdict::Unknown),
            (r#"0 write ["k",1]; 0 write ["k",2]; 0 write ["k",1]; 0 read ["k",1]"#, Verdict::Valid),
            (r#"0 write ["k",1]; 0 write ["k",2]; 0 write ["k",1]; 0 read ["k",2]"#, Verdict::Invalid),
            (r#"0 write ["k",1]; 0 write ["k",2]; 1 write ["k",1]; 0 read ["k",1]"#, Verdict::Valid),
            (r#"0 write ["k",1]; 0 write ["k",1]; 0 write ["k",2]; 0 read ["k",1]"#, Verdict::Invalid),
            (r#"0 write ["k",1]; 0 write ["k",null]; 0 read ["k",null]"#, Verdict::Valid),
            (r#"0 write ["k",1]; 0 write ["k",null]; 0 read ["k",1]"#, Verdict::Invalid),
            (r#"0 write ["k",1]; 1 write ["k",null]; 0 read ["k",null]"#, Verdict::Valid),
            (r#"1 write ["k",null]; 0 read ["k",null]; 0 write ["k",1]; 0 read ["k",null]"#, Verdict::Valid),
            (r#"0 write ["k",null]; 0 write ["k",1]; 0 read ["k",null]"#, Verdict::Invalid),
            (r#"0 write ["k",[1,2]]; 0 read ["k",[1,2]]"#, Verdict::Valid),
        ] {
            assert_eq!(verdict(&ReadYourWrites, operations), expected, "{operations}");
        }
    }

    #[test]
    fn an_element_needs_only_what_its_client_had_seen() {
        for (operations, expected) in [
            ("0 add 1; 1 add 2; 2 read [2]; 3 read [1]", Verdict::Valid),
            ("0 add! 1; 0 add 2; 1 read [2]", Verdict::Valid),
            ("0 add 1; 0 add 2; 1 read [2]", Verdict::Invalid),
            ("0 add 1; 1 add 5; 2 read [1,5]; 2 add 6; 3 read [5,6]", Verdict::Invalid),
            ("0 add 1; 1 read [1]; 1 add 2; 2 read [2]", Verdict::Invalid),
            (r#"0 add "a"; 0 add "b"; 1 read ["b"]"#, Verdict::Invalid),
            ("0 add 1; 0 add! 2; 1 read [1,2]; 1 read [1]", Verdict::Invalid),
            ("0 add 1; 1 read [1,7]; 1 read [1]", Verdict::Invalid),
            ("0 add 1; 1 read [1,1]; 1 read [1]", Verdict::Invalid),
            ("0 add 1; 0 add 2; 1 add 2; 2 read [2]", Verdict::Unknown),
            ("0 add! 1; 1 read []", Verdict::Unknown),
        ] {
            assert_eq!(verdict(&CausalOrder, operations), expected, "{operations}");
        }
    }
}
