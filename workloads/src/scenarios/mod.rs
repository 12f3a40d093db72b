//! The `scenarios` workload, which sends a service's own requests serially, concurrently, and with faults inside.
//!
//! One trial has the service at a time, so that its calls are those of one request. A trial that waits for a late
//! effect gives way, and is visited again.
//!
//! | module | contents |
//! |---|---|
//! | `director` | **start here**: chooses the next visit in each phase |
//! | `visit` | the operations of one visit to a trial |
//! | `agenda` | the pairs and the points, and how often each was tried |
//! | `holds` | the calls at which a request is held, to find the place of a race |
//! | `tasks` | the serial trials and further looks that earlier trials need |
//! | `lessons` | the serial trials before the load |
//! | `follow_ups` | the further requests to an object that does not work |
//! | `ending` | the wait before a suspect counts |
//! | `conditions` | what the run gives the workload |
//! | `nemesis` | what the workload asks of the fault runner |

mod agenda;
mod conditions;
mod director;
mod ending;
mod follow_ups;
mod holds;
mod lessons;
mod nemesis;
mod tasks;
mod visit;

use checkers::internal::scenarios::{self, DO, LOOK, NAME, Outline, SETUP, Scenario, pair_name};
use checkers::{Checker, Value};

use crate::common::no_option;
use crate::generator::{Generator, GeneratorExt, nothing};
use crate::nearest::did_you_mean;
use crate::operation::Operation;
use crate::workload::{Setting, Workload, WorkloadOptions};
pub use conditions::Conditions;
pub use director::{Director, Phase};
pub use nemesis::{Nemesis, Wish};

/// The option that selects scenarios, requests or pairs.
pub const ONLY: &str = "only";
/// The option that ends the load before its time limit.
pub const TRIES: &str = "tries";

/// The scenarios of a target file, with the options of one run. Its operations come from a [`Director`].
#[derive(Clone, Debug, Default)]
pub struct Scenarios {
    /// It is empty if a stored run is checked.
    all: Outline,
    /// Each with the name of a scenario, and perhaps a subject in it.
    only: Vec<(String, Option<String>)>,
    tries: Option<u32>,
}

impl Scenarios {
    /// Creates the workload with its default options.
    pub fn new(all: Outline) -> Self {
        Scenarios { all, ..Scenarios::default() }
    }

    /// Returns the scenarios to test, each with only the actions that it then needs.
    fn selected(&self) -> Vec<Scenario> {
        let mut selected = Vec::new();
        for mut scenario in self.all.scenarios.iter().cloned() {
            let mut entries = self.only.iter().filter(|(name, _)| *name == scenario.name).peekable();
            if entries.peek().is_none() && !self.only.is_empty() {
                continue;
            }
            let subjects: Option<Vec<String>> = entries.map(|(_, subject)| subject.clone()).collect();
            scenario.only = subjects.unwrap_or_default();
            let names = Vec::from_iter(scenario.only.iter().flat_map(|subject| subject.split('+')));
            // A look needs the actions that give it something to read.
            if !names.is_empty()
                && scenario.only.iter().all(|it| it.split('+').any(|name| !scenario.is_look(name)))
            {
                let spare = scenario.actions.extract_if(.., |action| !names.contains(&action.name.as_str()));
                scenario.spare_actions = spare.collect();
            }
            selected.push(scenario);
        }
        selected
    }

    /// Says what is wrong with an entry of `only`.
    fn problem(&self, scenario: &str, subject: Option<&str>) -> Option<String> {
        let unknown = |noun: &str, name: &str, known: Vec<&str>| {
            let hint = did_you_mean(name, &known);
            (!known.contains(&name))
                .then(|| format!("no {noun} is called `{name}`{hint}; use {}", known.join(", ")))
        };
        self.all.scenarios.first()?;
        let Some(found) = self.all.scenarios.iter().find(|it| it.name == scenario) else {
            return unknown(
                "scenario",
                scenario,
                self.all.scenarios.iter().map(|it| it.name.as_str()).collect(),
            );
        };
        let names = Vec::from_iter(found.actions.iter().chain(&found.looks).map(|it| it.name.as_str()));
        subject?.splitn(2, '+').find_map(|name| unknown("request", name, names.clone()))
    }
}

impl Workload for Scenarios {
    fn name(&self) -> &'static str {
        NAME
    }

    fn summary(&self) -> &'static str {
        "sends a service's own requests concurrently or with faults inside; checks for their serial outcomes"
    }

    fn operations(&self) -> Vec<Operation> {
        let operation = |f| Operation::new(f, Value::Nil);
        vec![operation(SETUP), operation(DO), operation(LOOK).read_only()]
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: ONLY,
                summary: "what to test, with commas between: stock, stock:order or stock:order+retire (default: all)",
            },
            Setting {
                name: TRIES,
                summary: "end the load once each pair or point was tried this often (default: at the time limit)",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            ONLY => {
                self.only.clear();
                for entry in value.split(',').map(str::trim) {
                    let (scenario, subject) =
                        entry.split_once(':').map_or((entry, None), |it| (it.0, Some(it.1)));
                    if let Some(problem) = self.problem(scenario, subject) {
                        return Err(format!("{name}={value}: {problem}"));
                    }
                    let ordered =
                        |it: &str| it.split_once('+').map_or(it.to_owned(), |(a, b)| pair_name(a, b));
                    self.only.push((scenario.to_owned(), subject.map(ordered)));
                }
            }
            TRIES => {
                let tries = value.parse().ok().filter(|tries| *tries > 0);
                self.tries = Some(tries.ok_or_else(|| format!("{name}={value}: expected a number from 1"))?);
            }
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        nothing().boxed()
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(scenarios::Scenarios)]
    }
}
