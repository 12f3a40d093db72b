//! Everything that determines one run.

use std::path::Path;
use std::time::Duration;

use serving::internal::shuffle::Shuffle;
use targets::adapter::HuntSettings;

use super::pool::{self, Order};
use crate::engine::deployment::{takes_one_run, target_of};
use crate::engine::flags::defaults::backend_kind;
use crate::engine::flags::shell::shell_words;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::lookup::PlanError;
use crate::engine::plan::endpoints::Servers;
use crate::engine::plan::{Plan, typed_options};
use crate::engine::secrets::without_secrets;
use crate::faults::{Fault, Schedule, Step};

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) args: RunArgs,
}

impl Scenario {
    /// Parses the arguments that follow `stormglass run`.
    pub(crate) fn parse(words: &[String]) -> Result<Self, String> {
        let args = rerun::parse(words.iter().map(String::as_str)).map_err(|error| {
            error.to_string().lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
        })?;
        Ok(Scenario { args })
    }

    /// Returns whether the same seed gives the same run, so that one sample is enough.
    pub(crate) fn repeats_exactly(&self) -> bool {
        backend_kind(&self.args).has_virtual_time()
    }

    /// Returns the number of runs at once, if `asked` for or by default.
    pub(crate) fn jobs(&self, asked: Option<u16>) -> Result<usize, String> {
        match asked {
            _ if !self.args.endpoint.is_empty() => {
                Err("this run uses existing servers, which have other users; repeat it on servers that Stormglass starts".to_owned())
            }
            _ if self.args.containers.is_shared() && !self.args.containers.yes => {
                Err("this run uses containers that have other users; repeat it on a private copy, with --compose".to_owned())
            }
            Some(2..) if takes_one_run(&self.args) => {
                Err("running containers, and a project with fixed subnets, take one run at a time; remove --jobs".to_owned())
            }
            None if takes_one_run(&self.args) => Ok(1),
            Some(2..) if !self.args.hosts.is_empty() => Err("SSH hosts take one run at a time; remove --jobs".to_owned()),
            None if !self.args.hosts.is_empty() => Ok(1),
            None => Ok(self.hunt_settings().tuning.runs_per_core.unwrap_or(1) * pool::cores()),
            Some(asked) => Ok(usize::from(asked)),
        }
    }

    /// Returns the order in which to take the results of many such runs.
    pub(crate) fn order(&self, window: usize) -> Order {
        if self.repeats_exactly() { Order::Fixed(window) } else { Order::Arrival }
    }

    pub(crate) fn seed(&self) -> u64 {
        self.args.seed.unwrap_or(1)
    }

    pub(crate) fn with_seed(&self, seed: u64) -> Self {
        Scenario { args: RunArgs { seed: Some(seed), ..self.args.clone() } }
    }

    /// Replaces the faults that a seed would draw by these steps.
    pub(crate) fn with_steps(&self, mut steps: Vec<Step>) -> Self {
        let mut args = self.args.clone();
        (args.faults, args.profile, args.max_faults, args.when, args.schedule) = Default::default();
        (args.grudge, args.at_elections, args.fault_interval) = (Vec::new(), false, Duration::ZERO);
        steps.sort_by_key(|step| step.at_ms);
        // A search may have made a step shorter than its delay.
        steps.iter_mut().for_each(|step| step.delay_ms = step.delay_ms.min(step.for_ms.saturating_sub(1)));
        args.replayed = Some(Schedule::new(steps));
        Scenario { args }
    }

    /// Returns the steps that [`with_steps`](Self::with_steps) has set.
    pub(crate) fn steps(&self) -> &[Step] {
        self.args.replayed.as_ref().map_or(&[], |schedule| &schedule.steps)
    }

    /// Returns the settings of its shuffle, if the steps are set and have one.
    pub(crate) fn shuffle(&self) -> Option<&Shuffle> {
        let mut all = self.steps().iter().filter_map(|step| match &step.fault {
            Fault::Shuffle(settings) => Some(settings),
            _ => None,
        });
        all.next().filter(|_| all.next().is_none())
    }

    /// Replaces the settings of that shuffle.
    pub(crate) fn with_shuffle(&self, settings: Shuffle) -> Self {
        let mut steps = self.steps().to_vec();
        if let Some(step) = steps.iter_mut().find(|step| matches!(step.fault, Fault::Shuffle(_))) {
            step.fault = Fault::Shuffle(settings);
        }
        self.with_steps(steps)
    }

    /// Writes the steps to `file`, if there are any, and returns a scenario that a command line can express.
    pub(crate) fn spelled_out(&self, file: &Path) -> std::io::Result<Self> {
        let mut scenario = self.clone();
        match scenario.args.replayed.take() {
            Some(schedule) if schedule.steps.is_empty() => scenario.args.faults = Some("none".to_owned()),
            Some(schedule) => {
                let (dir, name) = (file.parent().unwrap_or(file), file.file_name().unwrap_or_default());
                std::fs::create_dir_all(dir)?;
                results::store::write_json_atomic(dir, &name.to_string_lossy(), &schedule)
                    .map_err(std::io::Error::other)?;
                scenario.args.schedule = Some(file.to_owned());
            }
            None => {}
        }
        Ok(scenario)
    }

    /// Returns the arguments of `stormglass run`, without `--seed` and `--out`.
    pub(crate) fn words(&self) -> Vec<String> {
        // A project decides its size, which may have changed when the command is used.
        let nodes = self.args.nodes.filter(|_| !backend_kind(&self.args).capabilities().is_attached());
        rerun::arguments(&RunArgs { seed: None, nodes, out: "runs".into(), ..self.args.clone() })
    }

    /// Returns the same without secrets, for a file.
    pub(crate) fn public_words(&self) -> Vec<String> {
        without_secrets(&self.words())
    }

    /// Returns the command of this run, without secrets.
    pub(crate) fn command(&self) -> String {
        let seed = ["--seed".to_owned(), self.seed().to_string()];
        shell_words(&[&[rerun::program(), "run".to_owned()], &self.public_words()[..], &seed].concat())
    }

    /// Returns what the target says about hunts, or else the defaults.
    pub(crate) fn hunt_settings(&self) -> HuntSettings {
        let target = target_of(&self.args).ok();
        target.map(|it| it.hunt_settings(&typed_options(&self.args))).unwrap_or_default()
    }

    pub(crate) fn plan(&self) -> Result<Plan, PlanError> {
        Plan::build(&self.args, &crate::engine::flags::rerun::program(), self.seed(), Servers::Assume)
    }
}
