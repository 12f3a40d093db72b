//! The `echo` workload, as in Maelstrom. `echo` takes a unique string and returns what the server echoed.

use checkers::evidence::Finding;
use checkers::model::DecodeError;
use checkers::{Budget, CheckResult, Checker, Evidence, History, OpStatus, StatsChecker};

use crate::client::Op;
use crate::generator::{Generator, from_fn};
use crate::operation::Operation;
use crate::workload::{Workload, WorkloadOptions};

const ECHO: &str = "echo";
/// The most wrong answers that get evidence.
const MAX_REPORTED: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Echo;

impl Workload for Echo {
    fn name(&self) -> &'static str {
        ECHO
    }

    fn summary(&self) -> &'static str {
        "sends strings; checks that each comes back unchanged"
    }

    fn operations(&self) -> Vec<Operation> {
        vec![Operation::new(ECHO, "Please echo 0")]
    }

    fn stores_data(&self) -> bool {
        false
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let mut sent = 0_u64;
        Box::new(from_fn(move |_| {
            sent += 1;
            Op::new(ECHO, format!("Please echo {sent}"))
        }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(SameValue), Box::new(StatsChecker)]
    }
}

struct SameValue;

impl Checker for SameValue {
    fn name(&self) -> &str {
        ECHO
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        match history.operations().find(|operation| operation.invocation.f != ECHO) {
            Some(other) => Err(DecodeError {
                position: other.call,
                problem: format!("expected `echo`, not `{}`", other.invocation.f),
            }),
            None => Ok(()),
        }
    }

    fn check(&self, history: &History, _budget: &Budget<'_>) -> CheckResult {
        let answered = || history.operations().filter(|operation| operation.status() == OpStatus::Ok);
        let wrong = answered().filter_map(|operation| {
            let (request, (ret, answer)) = (operation.invocation.value, operation.completion?);
            (answer.value != request).then(|| {
                let (request, answer) = (request.to_string(), answer.value.to_string());
                let sentence = format!("the echo of {request:.80} at event {ret} returned {answer:.80}");
                Evidence::Finding(Finding::new(history, "wrong-echo", sentence, &[operation.call]))
            })
        });
        let evidence: Vec<_> = wrong.take(MAX_REPORTED).collect();
        if !evidence.is_empty() {
            CheckResult::invalid(ECHO, evidence)
        } else if history.completions_only() || answered().next().is_none() {
            CheckResult::unknown(ECHO, "no echo has both a request and an answer")
        } else {
            CheckResult::valid(ECHO)
        }
    }
}
