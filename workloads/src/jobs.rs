//! The `jobs` workload, which detects lost, stuck, late and repeated jobs.
//!
//! `submit` takes the id of a job, which is also its idempotency key. Workers report their attempts to the harness,
//! which also waits for the unfinished jobs at the end, and then sends `pending` and `effects`.

use std::collections::VecDeque;
use std::time::Duration;

use checkers::internal::{JobPromise, Jobs as JobChecker};
use checkers::{Checker, Name, StatsChecker, Value};
use rand::Rng;

use crate::client::Op;
use crate::common::{FINAL_READ_PAUSE, FINAL_READ_TRIES, no_option, switch};
use crate::generator::{Generator, GeneratorExt, Thread, each_thread, from_fn};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// The ids of the final phase start here. The load counts from 1, and all ids fit in 32 bits.
pub const FIRST_FINAL_JOB: i64 = 1_000_000_001;

const DURATION: &str = "duration";
const DEFAULT_DURATION: Duration = Duration::from_millis(20);
const MAX_DURATION: Duration = Duration::from_secs(3600);

/// Under one-effect, one key in this many is submitted a second time.
const REPEAT_ONE_IN: u32 = 5;
/// A repeat waits for each further submission with this probability, so that it meets the first one queued, running
/// or finished.
const REPEAT_WAITS: f64 = 0.6;

#[derive(Debug, Default)]
pub(crate) struct Jobs {
    checker: JobChecker,
}

/// Returns how long the harness holds each job at its start, given the workload's settings as `name=value`.
///
/// The workload has refused any invalid value, so none is reported here.
pub fn job_duration(settings: &[impl AsRef<str>]) -> Duration {
    let pairs = settings.iter().filter_map(|setting| setting.as_ref().split_once('='));
    let given = pairs.rev().find(|(name, _)| *name == DURATION);
    given.and_then(|(_, value)| parse_duration(value).ok()).unwrap_or(DEFAULT_DURATION)
}

fn parse_duration(value: &str) -> Result<Duration, durations::DurationError> {
    durations::parse_or_seconds(value, Duration::ZERO..=MAX_DURATION)
}

impl Workload for Jobs {
    fn name(&self) -> &'static str {
        "jobs"
    }

    fn summary(&self) -> &'static str {
        "submits jobs to workers; checks that none is lost, stuck, late or run twice"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Jobs]
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "how often a job runs: at-least-once (default), at-most-once or one-effect",
            },
            Setting {
                name: "exclusive",
                summary: "whether two workers in one job at once are a violation: true or false (default)",
            },
            Setting {
                name: "deadline",
                summary: "longest time from the acknowledgement of a job until it is finished (default: none)",
            },
            Setting {
                name: DURATION,
                summary: "time for which each job is held at its start (default: 20ms)",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let named = |error: durations::DurationError| format!("{name}: {error}");
        match (name, value) {
            ("promise", "at-least-once") => self.checker.promise = JobPromise::AtLeastOnce,
            ("promise", "at-most-once") => self.checker.promise = JobPromise::AtMostOnce,
            ("promise", "one-effect") => self.checker.promise = JobPromise::OneEffect,
            ("promise", _) => {
                return Err(format!("{name}={value}: expected at-least-once, at-most-once or one-effect"));
            }
            ("exclusive", _) => self.checker.exclusive = switch(name, value)?,
            ("deadline", "none") => self.checker.deadline = None,
            ("deadline", _) => {
                let deadline = durations::parse_or_seconds(value, durations::POSITIVE).map_err(named)?;
                self.checker.deadline = Some(deadline);
            }
            (DURATION, _) => _ = parse_duration(value).map_err(named)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let has_repeats = self.checker.promise == JobPromise::OneEffect;
        let submit = Name::from("submit");
        let mut last = 0;
        let mut repeats = VecDeque::new();
        Box::new(from_fn(move |ctx| {
            let is_repeat_due = !repeats.is_empty() && !ctx.rng.random_bool(REPEAT_WAITS);
            let repeat = if is_repeat_due { repeats.pop_front() } else { None };
            let id = repeat.unwrap_or_else(|| {
                last += 1;
                if has_repeats && ctx.rng.random_ratio(1, REPEAT_ONE_IN) {
                    repeats.push_back(last);
                }
                last
            });
            Op { f: submit.clone(), value: Value::Int(id) }
        }))
    }

    /// One client per node submits a fresh job. Each try has an id of its own, because the one before may still run.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let nodes = i64::from(options.nodes.max(1));
        let submissions = each_thread(move |thread| {
            let node = match thread {
                Thread::Client(number) => i64::from(number),
                Thread::Nemesis => 0,
            };
            let mut next = FIRST_FINAL_JOB + node;
            let tries = from_fn(move |_| {
                let id = next;
                next += nodes;
                Op::new("submit", id)
            });
            tries.delay(FINAL_READ_PAUSE).limit(FINAL_READ_TRIES.into()).until_ok()
        });
        Some(submissions.on_threads(options.one_thread_per_node()).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(self.checker), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(self.checker)]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::generator::simulate::{Response, Simulation};
    use crate::{Outcome, reference::dry_run};

    fn submitted(mut generator: Box<dyn Generator>, outcome: fn(i64) -> Outcome) -> Vec<i64> {
        let mut ids = Vec::new();
        Simulation::with_clients(6).run(&mut generator, |call, _| {
            let id = call.op.value.as_int().unwrap();
            ids.push(id);
            Response::new(Duration::from_millis(1), outcome(id))
        });
        ids
    }

    #[test]
    fn only_one_effect_submits_keys_again() {
        for (promise, keys) in
            [("at-least-once", 1200..=1200), ("at-most-once", 1200..=1200), ("one-effect", 950..=1050)]
        {
            let mut workload = Jobs::default();
            workload.set("promise", promise).unwrap();
            let load = workload.generator(&dry_run::options(6)).limit(1200).boxed();
            let ids: BTreeSet<i64> = submitted(load, |id| Outcome::Ok(id.into())).into_iter().collect();
            assert!(keys.contains(&ids.len()), "{promise}: {} keys", ids.len());
            assert_eq!(ids.first(), Some(&1));
        }
    }

    #[test]
    fn each_try_of_the_final_phase_has_a_fresh_id() {
        let finals = Jobs::default().final_generator(&dry_run::options(6)).unwrap();
        let outcome = |id: i64| {
            if id < FIRST_FINAL_JOB + 3 { Outcome::Info(Value::Nil) } else { Outcome::Ok(id.into()) }
        };
        let mut ids = submitted(finals, outcome);
        ids.sort_unstable();
        assert_eq!(ids, Vec::from_iter(FIRST_FINAL_JOB..FIRST_FINAL_JOB + 6));
    }

    #[test]
    fn the_last_duration_counts_and_bad_settings_are_refused() {
        assert_eq!(job_duration(&["promise=one-effect"]), DEFAULT_DURATION);
        assert_eq!(job_duration(&["duration=1s", "duration=0ms", "deadline=5s"]), Duration::ZERO);
        for (name, value) in
            [("duration", "-1s"), ("deadline", "0s"), ("exclusive", "1"), ("promise", "once")]
        {
            assert!(Jobs::default().set(name, value).unwrap_err().starts_with(name));
        }
    }
}
