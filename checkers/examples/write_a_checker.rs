//! A custom checker: every successful operation must complete within one second.
//!
//! `cargo run -p checkers --example write_a_checker`

use checkers::evidence::Finding;
use checkers::{
    Budget, CheckResult, Checker, Event, EventType, Evidence, History, OpStatus, Process, check_guarded,
};

/// Checks that no `ok` operation exceeded a latency limit.
struct LatencyLimit {
    limit_ns: u64,
}

impl Checker for LatencyLimit {
    fn name(&self) -> &str {
        "latency-limit"
    }

    fn check(&self, history: &History, _: &Budget<'_>) -> CheckResult {
        let algorithm = "latencies";
        let mut answered = 0_u64;
        let mut late = Vec::new();
        for operation in history.operations().filter(|operation| operation.status() == OpStatus::Ok) {
            answered += 1;
            let Some(completion) = operation.completion_event() else { continue };
            let took = completion.time.saturating_sub(operation.invocation.time);
            if took > self.limit_ns {
                let sentence = format!("the operation took {} ms", took / 1_000_000);
                late.push(Finding::new(history, "late", sentence, &[operation.call]));
            }
        }
        // A history with nothing to check is `unknown`, never `valid`.
        let result = match (answered, late.is_empty()) {
            (0, _) => CheckResult::unknown(algorithm, "no operation succeeded"),
            (_, true) => CheckResult::valid(algorithm),
            (_, false) => CheckResult::invalid(algorithm, late.into_iter().map(Evidence::Finding).collect()),
        };
        result.with("answered", answered)
    }
}

fn main() -> Result<(), checkers::HistoryError> {
    let process = Process::client(0).expect("0 is a valid process number");
    let history = History::new([
        Event::new(0, process, EventType::Invoke, "read", ()),
        Event::new(1_500_000_000, process, EventType::Ok, "read", 7),
    ])?;
    // `check_guarded` turns a panic in the checker into `unknown`.
    let result = check_guarded(&LatencyLimit { limit_ns: 1_000_000_000 }, &history, &Budget::default());
    println!("{}: {}", result.verdict, result.reason);
    Ok(())
}
