//! Recognizes the operations of built-in clients in a workload file.
//!
//! The shape of a request does not fix its meaning: `add 1` may belong to a set or to a counter. So the
//! checkers must match the capability too.

use checkers::Value;

use super::check::{Check, Origin};
use super::compile::Compiled;
use super::field::Parsed;
use crate::{Action, Capability, Op};

const MAX_KEY_BYTES: usize = 64;

/// Clients put keys into paths and commands.
fn is_key(value: &Value) -> bool {
    value.as_str().is_some_and(|key| {
        (1..=MAX_KEY_BYTES).contains(&key.len())
            && key.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    })
}

fn has_shape(value: &Value, example: &Value) -> bool {
    match (value, example) {
        (Value::Nil, Value::Nil) | (Value::Int(_), Value::Int(_)) => true,
        (_, Value::Str(_)) => is_key(value),
        (Value::List(items), Value::List(examples)) => {
            items.len() == examples.len()
                && items.iter().zip(&**examples).all(|(item, it)| has_shape(item, it))
        }
        (Value::Map(entries), Value::Map(examples)) => {
            entries.len() == examples.len()
                && entries
                    .iter()
                    .all(|(key, item)| examples.iter().any(|it| it.0 == *key && has_shape(item, &it.1)))
        }
        _ => false,
    }
}

/// Returns whether `op` is the same kind of request as a capability's `example`.
fn is_like(op: &Op, example: &Op) -> bool {
    let is_step = |step: &Value, it: &Value| {
        has_shape(step, it) && step.as_triple().map(|step| step.0) == it.as_triple().map(|it| it.0)
    };
    op.f == example.f
        && match (op.f.as_str(), &op.value, &example.value) {
            ("txn", Value::List(steps), Value::List(examples)) => {
                !steps.is_empty() && steps.iter().all(|step| examples.iter().any(|it| is_step(step, it)))
            }
            ("open" | "read", Value::Map(accounts), Value::Map(examples)) => accounts
                .iter()
                .all(|(name, value)| is_key(name) && examples.iter().any(|it| has_shape(value, &it.1))),
            ("insert", ..) => Action::of(op).is_some(),
            ("transfer", value, _) => {
                Action::of(op).is_some()
                    && is_key(&value["from"])
                    && is_key(&value["to"])
                    && value["from"] != value["to"]
                    && value["amount"].as_int() > Some(0)
            }
            (_, value, example @ Value::Str(_)) => value == example,
            (_, value, example) => has_shape(value, example),
        }
}

fn examples(capabilities: &[Capability]) -> Vec<Op> {
    capabilities.iter().flat_map(|it| it.operations()).map(|operation| operation.example).collect()
}

fn fits(op: &Op, examples: &[Op]) -> bool {
    examples.iter().any(|example| is_like(op, example))
}

/// The requests that a built-in client understands.
#[derive(Debug)]
pub struct Requests(Vec<Op>);

impl Requests {
    /// Returns the requests of these capabilities.
    pub fn of(capabilities: &[Capability]) -> Self {
        Requests(examples(capabilities))
    }

    /// Returns whether `op` has the name and shape of one of them.
    pub fn contains(&self, op: &Op) -> bool {
        fits(op, &self.0)
    }
}

impl Compiled {
    /// Returns the capabilities that the operations of one checker amount to.
    fn capabilities_for(&self, check: &Check) -> Option<Vec<Capability>> {
        let ops = || self.samples.iter().map(|sample| &sample.op).filter(|op| check.sees(&op.f));
        let candidates =
            Capability::ALL.iter().filter(|it| it.checkers().split(' ').any(|kind| kind == check.kind));
        candidates.flat_map(|it| [vec![*it], vec![*it, Capability::ReplicaReads]]).find(|capabilities| {
            let examples = examples(capabilities);
            ops().all(|op| fits(op, &examples))
        })
    }

    /// Returns the capabilities whose rules apply to the answers of client programs.
    pub(super) fn capabilities(&self) -> Vec<Capability> {
        let mut all = self.declared.clone();
        if all.is_empty() && self.generator.is_none() && !self.samples.is_empty() {
            let checks = self.checks(Origin::Run).unwrap_or_default();
            let found: Vec<_> =
                checks.iter().filter_map(|check| self.capabilities_for(check)).flatten().collect();
            all.extend(Capability::ALL.iter().filter(|capability| found.contains(capability)));
        }
        all
    }

    pub(super) fn require(&self, offered: &[Capability], has_cas: bool) -> Parsed<()> {
        const REMEDY: &str = "or use a client program (--client)";
        let mut examples = examples(offered);
        examples.retain(|example| has_cas || example.f != "cas");
        if let Some(sample) = self.samples.iter().find(|sample| !fits(&sample.op, &examples)) {
            let Op { f, value } = &sample.op;
            if examples.iter().any(|example| example.f == *f) {
                examples.retain(|example| example.f == *f);
            }
            let known: Vec<_> =
                examples.iter().map(|example| format!("{} {}", example.f, example.value)).collect();
            return Err(sample.at.error(format!(
                "the target's built-in client cannot perform `{f}` {:.60}; write it like one of these, with \
                 keys of letters, digits, `-` and `_`, {REMEDY}: {}",
                value.to_string(),
                known.join(", ")
            )));
        }
        if let Some(check) =
            self.checks(Origin::Run)?.iter().find(|check| self.capabilities_for(check).is_none())
        {
            return Err(check.at.error(format!(
                "`{}` would misread what a built-in client does with these operations; use the operations \
                 and the checker of one built-in workload, {REMEDY}",
                check.checker.name()
            )));
        }
        if self.generator.is_some() && self.declared.is_empty() {
            return Err(self.location("generator").error(format!(
                "the operations of a program are not known in advance; declare them, as in \
                 `requires = [\"registers\"]`, {REMEDY}"
            )));
        }
        match self.capabilities().iter().find(|needed| !offered.contains(needed)) {
            Some(needed) => Err(self.location(if self.base.is_some() { "extends" } else { "requires" }).error(format!(
                "the target's built-in client lacks the operations of `{}`; choose another target, {REMEDY}",
                needed.name()
            ))),
            None => Ok(()),
        }
    }
}
