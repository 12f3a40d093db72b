//! Reads the run that is to be shrunk.

use std::path::Path;
use std::time::Duration;

use checkers::internal::scenarios::SerialOutcomes;
use checkers::registry::anomaly_matches;
use results::internal::{ClientsEvent, scenario_cases};
use results::nemesis::NemesisLog;
use results::store::RunDir;
use results::store::file::SCHEDULE;

use super::case::KeptData;
use crate::drivers::failure_search::moment::Moment;
use crate::drivers::failure_search::sample::Sample;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::failure_search::serial;
use crate::drivers::suite::home;
use crate::engine::flags::{Concurrency, RunArgs};
use crate::engine::run::ACTUAL_SCHEDULE;
use crate::engine::secrets::{STARS, give_again};
use crate::faults::Schedule;

pub(crate) struct Start {
    /// The anomaly, kind of failure or fingerprint to keep.
    pub(crate) wanted: String,
    pub(crate) moment: Moment,
    /// It is empty unless the failure is one of scenarios.
    pub(crate) serial: SerialOutcomes,
    /// The run as its command describes it.
    pub(crate) drawn: Scenario,
    /// The same with its planned or its actual schedule, the most faithful first.
    pub(crate) scenarios: Vec<Scenario>,
    /// Whether the result has the files that its crashes leave.
    pub(crate) kept_data: KeptData,
    /// The time that the run took besides its load.
    pub(super) overhead_seconds: f64,
}

impl Start {
    /// A run does not store its secrets. They come from the arguments that were `given` to it, or else from variables.
    pub(crate) fn read(
        run: &Path,
        asked: Option<&str>,
        given: Option<&RunArgs>,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let (dir, shown) = (RunDir::open(run)?, run.display());
        let nothing = || {
            format!(
                "{shown} has no violation to shrink, and no crash or other failure; choose a run that has one"
            )
        };
        let results = dir.read_results()?.ok_or_else(nothing)?;
        let words = results
            .rerun()
            .and_then(shlex::split)
            .filter(|words| words.get(1).is_some_and(|word| word == "run"));
        let words = words.ok_or_else(|| {
            format!("{shown} does not say how to repeat it; choose a run of `stormglass run`")
        })?;
        let mut drawn = Scenario::parse(&home::with_paths(dir.path(), words[2..].to_vec()))?;
        let has_masked_client = drawn.args.client.as_ref().is_some_and(|command| command.contains(STARS));
        match given {
            Some(given) => {
                for option in drawn.args.opt.iter_mut().filter(|option| option.contains(STARS)) {
                    let is_same = |given: &&String| given.split('=').next() == option.split('=').next();
                    *option = given.opt.iter().rfind(is_same).unwrap_or(option).clone();
                }
                if has_masked_client {
                    drawn.args.client.clone_from(&given.client);
                }
            }
            None if has_masked_client => {
                let remedy = "let the client read it from a variable, and run again";
                return Err(
                    format!("the --client of {shown} had a secret, which is not stored; {remedy}").into()
                );
            }
            None => give_again(&mut drawn.args.opt)?,
        }
        let (history, _) = dir.read_history()?.unwrap_or_default();
        let sample = Sample::of_stored(&results, &history, dir.path(), &drawn);
        let first =
            sample.failures.iter().find(|it| asked.is_some() || it.kind.can_shrink()).ok_or_else(nothing)?;
        let failure = asked.map_or(Some(first), |name| sample.shown(name)).ok_or_else(|| {
            let others = sample
                .failures
                .iter()
                .filter(|failure| !sample.anomalies.contains(&failure.name))
                .map(|failure| failure.name.clone());
            let names = Vec::from_iter(sample.anomalies.iter().cloned().chain(others));
            format!("the run has no anomaly `{}`; it has {}", asked.unwrap_or_default(), names.join(", "))
        })?;
        let name = asked
            .and_then(|asked| asked.split(':').next())
            .filter(|_| failure.is_anomaly() && !failure.is_of_scenario());
        let (wanted, mut moment) =
            (name.map_or_else(|| failure.to_keep(), str::to_owned), failure.moment.clone());
        // Only the strongest anomaly has a known time, and another may need the rest of the run.
        if name.is_some_and(|name| !anomaly_matches(name, &failure.name)) {
            moment.at_ms = sample.duration.as_millis() as u64;
        }
        // A finding on running containers has a case too, although nothing shrinks it.
        if !drawn.args.containers.is_shared() {
            drawn.jobs(None)?;
        }
        let case = scenario_cases(&results).into_iter().find(|case| failure.is_case(case));
        let serial = case.as_ref().map(|case| serial::of_case(&history, case)).unwrap_or_default();
        let scenarios = match case {
            Some(case) => vec![super::subject::narrowed(drawn.clone(), &case)],
            None => with_schedules(&drawn, &dir, ClientsEvent::of(&NemesisLog::of(&history)))?,
        };
        Ok(Start {
            wanted,
            moment,
            serial,
            kept_data: scenarios.first().map_or(KeptData::Withheld, KeptData::of),
            scenarios,
            drawn,
            overhead_seconds: (sample.duration.as_secs_f64() - sample.activity.load_seconds).max(0.0) + 1.0,
        })
    }
}

/// `added` says how many clients the run had, if it has added some.
fn with_schedules(
    drawn: &Scenario,
    dir: &RunDir,
    added: Option<ClientsEvent>,
) -> Result<Vec<Scenario>, Box<dyn std::error::Error>> {
    let mut base = drawn.clone();
    base.args.keep_going = false;
    let plan = base.with_steps(Vec::new()).plan()?;
    // A cut of the nodes must not cut the clients too.
    base.args.concurrency = Concurrency::Clients(added.map_or(plan.concurrency, |it| it.count));
    base.args.nodes = base.args.hosts.is_empty().then_some(plan.nodes.len());
    let with = |file: &str| {
        Schedule::read(&dir.join(file), &plan.nodes).map(|schedule| base.with_steps(schedule.steps))
    };
    let planned = with(SCHEDULE)?;
    planned.plan()?;
    let Ok(mut actual) = with(ACTUAL_SCHEDULE) else { return Ok(vec![planned]) };
    // The load may have run past its time limit.
    let end = actual.steps().iter().map(|step| step.at_ms + step.for_ms).max().unwrap_or(0);
    actual.args.time_limit = actual.args.time_limit.max(Duration::from_millis(end));
    // The planned times repeat a simulation exactly, unless a profile has delayed its faults.
    Ok(if base.repeats_exactly() { vec![planned, actual] } else { vec![actual] })
}
