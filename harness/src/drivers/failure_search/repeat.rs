//! Checks that a simulated seed repeats, and says why it does not.

use machines::interrupt::Interrupt;
use serving::stepped::{end_idle_process, first_difference, transcribe};

use super::sample::{Sample, simulate};
use super::scenario::Scenario;

const USUAL_CAUSES: &str = "A server must not read the real clock, draw its own random numbers, use threads or global \
                            variables, or iterate over a hash table";

/// Simulates a run twice. Returns the first, and how the second differed.
pub(super) fn twice(scenario: &Scenario, interrupt: &Interrupt) -> (Sample, Option<String>) {
    let (sample, first) = transcribe(|| simulate(scenario, interrupt));
    if sample.trace.defect.is_some() {
        return (sample, None);
    }
    let (again, second) = transcribe(|| simulate(scenario, interrupt).trace.hash);
    let difference = (again != sample.trace.hash).then(|| {
        let place = first_difference(&first, &second).map(|it| format!(": {it}")).unwrap_or_default();
        format!("two runs of seed {} differ{place}. {USUAL_CAUSES}", scenario.seed())
    });
    (sample, difference)
}

/// Explains why a stepped program's new process gave another trace than the one that a search had reused.
pub(crate) fn explain(scenario: &Scenario, interrupt: &Interrupt) -> String {
    end_idle_process();
    twice(scenario, interrupt).1.unwrap_or_else(|| {
        format!(
            "seed {} differs between the search, which reuses the program's process, and a new process. \
             {USUAL_CAUSES}, and reporting its state must not change it",
            scenario.seed()
        )
    })
}

/// Repeats a run of a stepped program in a new process, and returns how it differed.
pub(crate) fn in_new_process(scenario: &Scenario, first: &Sample, interrupt: &Interrupt) -> Option<String> {
    end_idle_process();
    let differs = simulate(scenario, interrupt).trace.hash != first.trace.hash;
    differs.then(|| explain(scenario, interrupt)).filter(|_| !interrupt.is_raised())
}
