//! Decides which of a workload's operations follow the documented rules. All others pass through.

use std::borrow::Cow;
use std::time::Duration;

use checkers::{Name, Value};
use workloads::action::Action;
use workloads::internal::{OpError, Outcome, recorded_answer};
use workloads::{Capability, Op, Workload};

use super::types::StoredTypes;
use crate::clients::store::Request;

/// The rules for the operations of one workload. The default knows every capability.
pub(crate) struct Rules {
    capabilities: &'static [Capability],
    read_only: Vec<Name>,
    stored: StoredTypes,
    /// Whether `outcome` is the operation of `atomic-commit`, which has no capability.
    has_outcomes: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Rules {
            capabilities: Capability::ALL,
            read_only: Vec::new(),
            stored: StoredTypes::any(),
            has_outcomes: false,
        }
    }
}

/// Returns the capabilities that have a request with this name and shape, apart from [`Action`]s.
fn owners(op: &Op) -> &'static [Capability] {
    use Capability::*;
    match (op.f.as_str(), Request::of(op)) {
        ("acquire" | "renew" | "release", _) => &[Lock, NamedLocks],
        ("write", _) if op.value.get("token").is_some() => &[Lock],
        ("leader", _) => &[Election],
        ("submit" | "pending" | "effects", _) => &[Jobs],
        (_, Some(Request::Read { .. })) => &[Registers, Counters, ReplicaReads],
        (_, Some(Request::Write { .. } | Request::CompareAndSet { .. })) => &[Registers, ReplicaReads],
        (_, Some(Request::Add { .. } | Request::Elements)) => &[Set],
        (_, Some(Request::Increment { .. })) => &[Counters],
        (_, Some(Request::Enqueue { .. } | Request::Dequeue)) => &[Queue],
        (_, Some(Request::Transact { .. })) => &[Transactions],
        (_, Some(Request::Publish { .. } | Request::Watch { .. })) => &[Watch],
        (_, None) => &[],
    }
}

impl Rules {
    pub(crate) fn of(workload: &dyn Workload) -> Self {
        let reads = workload.operations().into_iter().filter(|operation| operation.read_only);
        Rules {
            capabilities: workload.requires(),
            read_only: reads.map(|read| read.example.f).collect(),
            stored: StoredTypes::integers(),
            has_outcomes: workload.name() == "atomic-commit",
        }
    }

    /// Accepts the types in `value` in all answers.
    pub(crate) fn expect_stored(&self, value: &Value) {
        self.stored.add(value);
    }

    fn knows(&self, op: &Op) -> bool {
        owners(op).iter().any(|owner| self.capabilities.contains(owner))
    }

    fn action<'a>(&self, op: &'a Op) -> Option<Action<'a>> {
        Action::of(op).filter(|action| self.capabilities.contains(&action.capability()))
    }

    /// Returns whether `op` is known to change nothing.
    pub(crate) fn is_read_only(&self, op: &Op) -> bool {
        self.read_only.contains(&op.f)
            || self.action(op).is_some_and(|action| action.is_read_only())
            || (self.knows(op) && Request::of(op).is_some_and(|request| request.is_read_only()))
    }

    /// Returns the argument to send to the program, and notes what it may store.
    pub(crate) fn argument<'a>(&self, op: &'a Op) -> Cow<'a, Value> {
        let is_known = self.knows(op);
        let deletes = op.f == *"write" && op.value.as_pair().is_some_and(|(_, value)| value.is_nil());
        match Request::of(op) {
            Some(request) if is_known => self.stored.add_request(request),
            _ if deletes || self.is_read_only(op) => {}
            _ => self.stored.add_any(),
        }
        if is_known { super::argument(op) } else { Cow::Borrowed(&op.value) }
    }

    /// Returns the outcome of an operation that the program answered with `ok`. `startup` is how long the
    /// operation waited for the program to start.
    pub(crate) fn of_success(&self, op: &Op, answer: Option<&Value>, startup: Duration) -> Outcome {
        let value = match (self.action(op), answer) {
            (Some(action), _) => recorded_answer(op, action, answer),
            _ if self.knows(op) => return self.with_stored_types(op, super::of_success(op, answer, startup)),
            (None, Some(states)) if self.has_outcomes && op.f == *"outcome" && has_foreign_id(states) => {
                Err(r#"a list of {"txn": integer, "outcome": state}"#)
            }
            (None, Some(answer)) => Ok(answer.clone()),
            // The placeholders of the request would look like an empty store.
            (None, None) if self.is_read_only(op) || has_read_step(op) => Err("a value"),
            (None, None) => Ok(op.value.clone()),
        };
        value.map_or_else(|expected| super::mistake(op, answer, expected), Outcome::Ok)
    }

    fn with_stored_types(&self, op: &Op, outcome: Outcome) -> Outcome {
        let (Some(request), Outcome::Ok(answer)) = (Request::of(op), &outcome) else { return outcome };
        let Some(foreign) = self.stored.foreign(request, answer) else { return outcome };
        let expected = format!("{} in place of {}", self.stored.expected(), super::quote(foreign));
        super::mistake(op, Some(answer), &expected)
    }

    /// Returns the outcome of an operation that the program answered with `fail`.
    pub(crate) fn of_failure(&self, op: &Op, error: OpError) -> Outcome {
        if self.knows(op) { super::of_failure(op, error) } else { Outcome::Fail(error) }
    }
}

fn has_foreign_id(states: &Value) -> bool {
    let states = states.as_list().unwrap_or_default();
    states.iter().any(|state| state.get("txn").is_some_and(|id| id.as_int().is_none()))
}

fn has_read_step(op: &Op) -> bool {
    op.value.as_list().unwrap_or_default().iter().filter_map(Value::as_triple).any(|(f, ..)| *f == "r")
}

#[cfg(test)]
mod tests {
    use workloads::internal::ErrorCause::Unserved;

    use super::*;

    /// Checks lines of the form `f request answer recorded`, in which `-` is no value or a mistake.
    fn check(rules: &Rules, lines: &str) {
        for line in lines.lines() {
            let words: Vec<_> = line.split_whitespace().collect();
            let json =
                |at: usize| (words[at] != "-").then(|| serde_json::from_str::<Value>(words[at]).unwrap());
            let op = Op::new(words[0], json(1).unwrap());
            assert_eq!(*rules.argument(&op), op.value);
            match (rules.of_success(&op, json(2).as_ref(), Duration::ZERO), json(3)) {
                (Outcome::Info(reason), None) => assert!(reason.value.to_string().contains("client mistake")),
                (outcome, recorded) => assert_eq!(Some(outcome), recorded.map(Outcome::Ok), "{line}"),
            }
        }
    }

    #[test]
    fn misshapen_answers_are_client_mistakes() {
        let lines = r#"txn [["r",1,null]] [["r",1,2]] [["r",1,2]]
            txn [["w",1,2]] - [["w",1,2]]
            txn [["r",1,null]] - -
            txn [["r",1,null]] [["r",1,"2"]] -
            txn [["r",1,null]] [["r","1",2]] -
            txn [["r",1,null]] [["r",1,[]]] -
            txn [["r",1,null],["w",1,2]] [["r",1,null]] -
            read {"a":null,"b":null} {"b":1,"a":null} {"a":null,"b":1}
            read {"a":null,"b":null} {"a":1} -
            read {"a":null,"b":null} [1,2] -
            read {"a":null} {"a":"1"} -
            read {"a":null} {"a":1,"b":1} -
            transfer {"from":"a","to":"b","amount":1} false -
            insert [1,[2,null]] true [1,[2,null]]
            insert [1,[2,null]] false -
            generate null ["n1",2] ["n1",2]
            generate null true -
            generate null null -
            add null {"val":3,"sts":9} 3
            add null - -
            read "rows" [2,1] [2,1]
            read "rows" ["1"] -
            read "rows" [{"val":1,"sts":"12:00"}] -
            read "rows" [{"val":2,"sts":10},{"val":1,"sts":"9.5"}] [{"val":1,"sts":"9.5"},{"val":2,"sts":10}]
            read "rows" [{"val":2,"sts":7},{"val":1,"sts":7}] [{"val":1,"sts":7},{"val":2,"sts":7}]
            send {"key":"k","message":1} -1 null
            send {"key":"k","message":1} - null
            send {"key":"k","message":1} null null
            send {"key":"k","message":1} -2 -
            send {"key":"k","message":1} "0" -
            poll {"key":"k","from":0} [[0,"1"]] -
            poll {"key":"k","from":0} null -"#;
        check(&Rules::default(), lines);
    }

    fn of_integers() -> Rules {
        Rules { stored: StoredTypes::integers(), ..Rules::default() }
    }

    #[test]
    fn a_value_of_a_type_that_was_never_stored_is_a_mistake() {
        let places = r#"read ["k",null] ["k",X]
            final-read ["k",null] ["k",X]
            read null [1,X]
            dequeue null X
            txn [["r","a",null]] [["r","a",[1,X]]]
            watch {"from":1} [[1,X]]
            watch {"from":1} {"compacted":3,"events":[[1,X]]}"#;
        let expect = |rules: &Rules, value: &str, is_recorded: bool| {
            for place in places.replace('X', value).lines() {
                let answer = place.rsplit(' ').next().unwrap();
                check(rules, &format!("{place} {}", if is_recorded { answer } else { "-" }));
            }
        };
        for value in [r#""7""#, r#""Nw==""#, "7.5", "true", "[]", "[7]", r#"{"Int64":7}"#] {
            let rules = of_integers();
            check(&rules, "add 7 - 7\n write [\"k\",null] - [\"k\",null]");
            expect(&rules, "8", true);
            expect(&rules, value, false);
            for change in [format!("add {value} - {value}"), "reset null - null".to_owned()] {
                let rules = of_integers();
                check(&rules, &change);
                expect(&rules, value, true);
            }
            let rules = of_integers();
            rules.expect_stored(&serde_json::from_str(value).unwrap());
            expect(&rules, value, true);
        }
        check(&of_integers(), "read null [null] -\n dequeue null null null");
    }

    #[test]
    fn transaction_ids_are_integers() {
        let lines = r#"outcome null [{"txn":"7"}] -
            outcome null [{"txn":7}] [{"txn":7}]"#;
        check(&Rules { has_outcomes: true, ..Rules::default() }, lines);
    }

    #[test]
    fn own_operations_pass_through_even_with_a_known_name() {
        let rules = Rules {
            capabilities: &[Capability::Registers],
            read_only: vec!["read".into()],
            ..Rules::default()
        };
        let lines = r#"read null {"a":1} {"a":1}
            read null - -
            read ["k",null] 5 -
            add 3 17 17
            acquire {} false false
            leader null "n1" "n1"
            txn [["r","k",null]] - -
            reset null - null"#;
        check(&rules, lines);
        let failed = rules.of_failure(&Op::new("dequeue", Value::Nil), Unserved.error("empty"));
        assert_eq!(failed, Outcome::fail("empty"));
    }
}
