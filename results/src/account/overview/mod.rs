//! What an operator needs besides the verdict: servers, outages, errors and warnings, with wall-clock
//! times.
//!
//! Everything here follows from the history and the check results, and nothing affects the verdict.

mod errors;
mod events;
mod liars;
mod outages;
mod servers;
mod state;
mod strips;
mod unexplained;

use std::borrow::Cow;
use std::path::Path;
use std::sync::Arc;

use checkers::History;
use checkers::internal::cold;
use serde::Serialize;

use crate::account::cause::{Cause, Violation};
use crate::account::explanation::Explanation;
use crate::account::reach::Reach;
pub(crate) use crate::account::wall_clock::WallClock;
use crate::account::{log_errors, room};
use crate::evidence::claims::calls;
use crate::evidence::service::failures::Unreliable;
use crate::evidence::service::latency::Latencies;
use crate::evidence::service::unsent::Freezes;
use crate::evidence::service::{Request, ServiceRecord};
use crate::evidence::thresholds::NOTICEABLE;
use crate::evidence::wording::is_refused_connection;
use crate::judgement::claims::{self, Claim};
use crate::judgement::disturbances::Disturbances;
use crate::judgement::exits::{self, judged_log};
use crate::judgement::failure::Failure;
use crate::judgement::failures;
use crate::judgement::failures::Judgement;
use crate::judgement::kind::FailureKind;
use crate::judgement::low_service::LowService;
use crate::judgement::observation::Observation;
use crate::judgement::outside_events::OutsideEvent;
use crate::judgement::rules::timeouts::Timeouts;
pub use crate::record::addresses::Addresses;
use crate::record::check_results::{MAIN_ERROR, SERVICE};
use crate::record::deployment::{Deployment, deployment_of};
use crate::record::exit_code;
use crate::record::failure_events::BrokenInvariantEvent;
use crate::record::lanes::Clients;
use crate::record::limits::Limit;
use crate::record::measurements::LIMITS;
use crate::record::messages::Journal;
use crate::record::nemesis::events::{FromValue, TeardownFailureEvent, WarningEvent};
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};
use crate::record::run_results::RunResults;
use crate::record::server_events::Observed;
use crate::record::stored_plan::{StoredPlan, TimeoutScope};
use crate::record::topology::{ConnectionsEvent, ShardsEvent};
use crate::record::upgrade::contention::is_contention;
use crate::text::words::{clean, moment};
pub(crate) use errors::ErrorCount;
pub(crate) use events::Event;
pub(crate) use outages::Outage;
pub(crate) use servers::Server;

const MAX_OUTAGES: usize = 1000;
const MAX_WARNINGS: usize = 100;

/// The fields that `results.json` has in addition to [`RunResults`].
#[derive(Clone, Debug, Default, Serialize)]
pub struct Overview {
    #[serde(flatten)]
    pub(crate) judgement: Judgement,
    /// Empty for the history of another tool.
    pub(crate) claims: Vec<Claim>,
    pub(crate) explanation: Explanation,
    /// What was checked, and under which conditions.
    pub(crate) promise: Option<String>,
    #[serde(rename = "started_at")]
    pub(crate) clock: WallClock,
    pub(crate) servers: Vec<Server>,
    /// The state of running servers before the run and after it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<state::StateTable>,
    /// What ran in the containers or pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deployment: Option<Deployment>,
    /// What happened to shared servers without a fault of the run.
    pub(crate) server_events: Vec<Event>,
    pub(crate) outages: Vec<Outage>,
    pub(crate) outages_omitted: usize,
    #[serde(skip)]
    pub(crate) strips: Option<strips::Strips>,
    /// The operations with the outcome `fail` that the system has answered by its rules.
    #[serde(skip)]
    pub(crate) refused: usize,
    /// The p99 latency of a real run's load, with its slow failures and the requests that were due.
    pub(crate) due_p99_ms: Option<f64>,
    /// The exits and the errors in logs.
    pub(crate) observations: Vec<Observation>,
    /// Counts the excused observations and outages that no fault explains.
    #[serde(skip)]
    pub(crate) unexplained: Option<String>,
    pub(crate) errors: Vec<ErrorCount>,
    pub(crate) reach: Reach,
    pub(crate) warnings: Vec<String>,
    /// The faults that took effect.
    #[serde(skip)]
    pub(crate) faults: Vec<Fault>,
    #[serde(skip)]
    pub(crate) is_run: bool,
    /// The Byzantine servers.
    #[serde(skip)]
    pub(crate) liars: Vec<String>,
    /// The recorded messages, with those that led to the violation.
    #[serde(skip)]
    pub(crate) messages: Option<Arc<(Journal, Option<Cause>)>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) class: String,
    pub(crate) kind: Option<String>,
    /// The role or node that the user has named.
    pub(crate) place: Option<String>,
}

impl Fault {
    fn of(attempt: &Attempt) -> Self {
        let place = attempt.place().map(str::to_owned);
        Fault { class: attempt.class.clone(), kind: attempt.kind.clone(), place }
    }
}

impl Overview {
    /// Analyzes the history of a run. The overview of another tool's history has only warnings.
    pub fn of(results: &RunResults, history: &History) -> Self {
        let plan = results.plan();
        let log = judged_log(history, &plan);
        let addresses = Addresses::of(&log);
        let mut warnings = warnings(results, &log, &addresses);
        warnings.extend(crate::account::maelstrom::differences::warnings(results, history, &log));
        let mut explanation = Explanation::with_log(results, history, &log);
        let untested = results.coverage.missing_conflict.filter(|_| results.exit_code == exit_code::VALID);
        explanation.notes.extend(untested.map(|conflict| conflict.absence() + "."));
        let promise = crate::account::promise::line(results);
        let judgement = Judgement::of(results, history, &log);
        if log.phases.is_empty() {
            return Overview { judgement, explanation, promise, warnings, ..Overview::default() };
        }
        let clock = WallClock::of(&log);
        let service = ServiceRecord::of(history, &log, &plan);
        warnings.splice(0..0, unreliable_address(&service, &addresses));
        let disturbances = Disturbances::of(history, &log, &plan);
        let outside = OutsideEvent::all(history, &log, &plan);
        warnings.extend(events::still_down(&Observed::all(&log, &plan), &addresses));
        let state = state::StateTable::of(&log);
        warnings.extend(state.as_ref().and_then(|state| state.warning(&plan)));
        let timeouts = timeouts(&service, &disturbances, &outside);
        warnings.extend(timeouts.as_deref().map(|sentence| warning_of_timeouts(sentence, &plan)));
        warnings.extend(calls::warning(&log));
        let exits = exits::all(history, &log, &plan);
        warnings.extend(unexplained::connection_panics(&exits));
        let mut observations: Vec<Observation> = exits.iter().map(exits::Exit::observation).collect();
        observations.extend(results.checkers.0.iter().flat_map(|(_, result)| Observation::attached(result)));
        let mut outages = outages::find(&service, &naming_clients(&log, results, history), &addresses, clock);
        for outage in &mut outages {
            outage.judge(&disturbances, &outside, results);
            outage.name_events(&outside, &addresses);
        }
        let unexplained = unexplained::count(&observations, &outages, &log);
        warnings.extend(keys_behind_front(results, &log, &outages));
        let outages_omitted = outages.len().saturating_sub(MAX_OUTAGES);
        cold::sort_by_key(&mut outages, |outage| std::cmp::Reverse(outage.to - outage.from));
        outages.truncate(MAX_OUTAGES);
        cold::sort_by_key(&mut outages, |outage| outage.from);
        let installed = log.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Installed);
        let servers = servers::all(&log, clock);
        explanation.notes.extend(servers::changes(&servers, clock));
        if servers.len() > 1 && results.coverage.faults.iter().any(|fault| fault.cut_only_clients()) {
            explanation
                .notes
                .push("The partitions cut off only clients, and never separated the servers.".to_owned());
        }
        let mut claims = claims::all(results, history, &log, &plan);
        if results.exit_code == exit_code::VALID {
            explanation.notes.extend(claims::not_claimed(&claims));
        }
        claims.extend(timeouts.as_deref().map(claims::of_timeouts));
        let deployment = deployment_of(&log);
        // The servers that Stormglass configures have timeouts that fit its faults.
        if deployment.is_some() && results.exit_code == exit_code::VALID {
            explanation.notes.extend(servers::untested_failover(&servers, &log, plan.fault_interval_ms));
        }
        Overview {
            judgement,
            claims,
            explanation,
            promise,
            clock,
            servers,
            state,
            deployment,
            server_events: events::describe(&outside, &addresses, clock),
            outages,
            outages_omitted,
            strips: strips::Strips::of(&service, &addresses),
            refused: history
                .events()
                .filter(|it| {
                    is_contention(it.event_type, it.extra)
                        || model::answer::is_mismatch_of_own_store(it.extra)
                })
                .count(),
            due_p99_ms: due_p99_ms(&service),
            observations,
            unexplained,
            reach: Reach::of(&log, &plan),
            errors: errors::count(service.failures(), &addresses),
            warnings,
            faults: installed.map(Fault::of).collect(),
            is_run: true,
            liars: Vec::new(),
            messages: None,
        }
    }

    /// Like [`Overview::of`], and also reads the logs and messages that the run in `dir` has recorded.
    #[doc(hidden)]
    pub fn of_stored(dir: &Path, results: &RunResults, history: &History) -> Self {
        let mut overview = Self::of(results, history);
        let plan = results.plan();
        if results.exit_code != exit_code::VALID || LowService::of(results).is_some() {
            overview.explanation.notes.extend(log_errors::repeated(
                dir,
                &plan.nodes,
                &NemesisLog::of(history),
            ));
        }
        overview.liars = liars::find(dir, &plan.nodes);
        if overview.explanation.anomaly.is_some() {
            let note = |node: &String| {
                format!("The server on {} is Byzantine: it lies on purpose.", clean(node, 30))
            };
            overview.explanation.notes.extend(overview.liars.iter().take(3).map(note));
        }
        let Some(journal) = Journal::read(dir) else {
            overview.explanation.avoid_empty_logs(dir);
            return overview;
        };
        let clients = plan.concurrency.unwrap_or(u32::MAX);
        let explanation = &mut overview.explanation;
        let invariant = listed_invariant(results);
        let violation = Violation { explanation, history, invariant: invariant.as_ref(), clients };
        let cause = Cause::of(&journal, &violation);
        if let Some(cause) = &cause {
            explanation.cause = cause.story(&journal);
            // The results of version 0.3 and earlier have a broken invariant only as a warning.
            let is_unlisted = explanation.anomaly.is_some() && invariant.is_none();
            if let Some(entry) = cause.conflict.filter(|_| is_unlisted).map(|at| &journal.entries[at]) {
                explanation.invariant =
                    Some(format!("At {}, {}.", moment(entry.time), clean(&entry.text, 400)));
                overview.warnings.retain(|warning| !warning.ends_with(&entry.text));
            }
            explanation.prefer_diagram();
        }
        overview.explanation.avoid_empty_logs(dir);
        Overview { messages: Some(Arc::new((journal, cause))), ..overview }
    }

    /// Returns the overview for pages that are about one of the run's failures.
    #[doc(hidden)]
    #[must_use]
    pub fn led_by(&self, explanation: &Explanation) -> Self {
        Overview { explanation: explanation.clone(), ..self.clone() }
    }

    /// Returns the result in plain words.
    pub fn explanation(&self) -> &Explanation {
        &self.explanation
    }

    #[doc(hidden)]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    #[doc(hidden)]
    pub fn judgement(&self) -> &Judgement {
        &self.judgement
    }

    /// Returns the complete contents of `results.json`.
    pub fn with_results<'a>(&'a self, results: &'a RunResults) -> impl Serialize + 'a {
        #[derive(Serialize)]
        struct Both<'a> {
            #[serde(flatten)]
            results: &'a RunResults,
            #[serde(flatten)]
            overview: &'a Overview,
        }
        Both { results, overview: self }
    }

    /// Returns the number of outages, including partial ones.
    pub fn outage_count(&self) -> usize {
        self.outages.len() + self.outages_omitted
    }

    /// Returns the length of the longest outage in seconds, or 0.
    pub fn longest_outage(&self) -> f64 {
        self.outages.iter().map(|outage| outage.seconds).fold(0.0, f64::max)
    }
}

/// Puts addresses into the sentences of `results`. If a run without faults was inconclusive or did not
/// recover, also adds the servers' error to the reason, which is all that `--quiet` and suites show.
pub fn clarify(results: &mut RunResults, history: &History, log: &NemesisLog) {
    let addresses = Addresses::of(log);
    addresses.replace_in_results(results);
    if matches!(results.exit_code, exit_code::UNKNOWN | exit_code::NOT_RECOVERED)
        && log.attempts.is_empty()
        && !log.phases.is_empty()
        && let Some(first) =
            errors::count(ServiceRecord::of(history, log, &results.plan()).failures(), &addresses).first()
        && !results.reason.contains(&first.error)
    {
        results.reason += &format!(" Operations failed with: {}.", first.error);
        if let Some((_, service)) = results.checkers.0.iter_mut().find(|(name, _)| name == SERVICE) {
            service.details.insert(MAIN_ERROR.to_owned(), first.error.as_str().into());
        }
    }
}

/// The removal of the keys cannot reach a server that only a front has known.
fn keys_behind_front(results: &RunResults, log: &NemesisLog, outages: &[Outage]) -> Option<String> {
    ConnectionsEvent::of(log).fronts.first().filter(|_| results.plan().target == "redis")?;
    // A proxy without `hash_tag` runs a lock's script on one server, and looks for its tokens on another.
    let has_locks = ["lock", "locks"].contains(&results.plan().workload.as_str());
    let may_have_ejected = (has_locks || !outages.is_empty()) && ShardsEvent::at(log, u64::MAX).is_some();
    let has_wrong_data = results.headline.as_ref().is_some_and(|it| it.checker != LIMITS);
    (may_have_ejected || has_wrong_data).then(|| {
        "keys of the run may remain on a server to which the balancer or proxy does not lead; remove them with \
         `stormglass clean redis --endpoint SERVER --run DIRECTORY`"
            .to_owned()
    })
}

fn due_p99_ms(service: &ServiceRecord<'_>) -> Option<f64> {
    if service.plan.is_simulated() {
        return None;
    }
    let (latency, _) = Latencies::of(service, Freezes::Certain)?.at(99.0, NOTICEABLE)?.worst();
    Some(latency as f64 / 1e6)
}

fn listed_invariant(results: &RunResults) -> Option<Failure> {
    failures::attached(results).into_iter().find(|failure| failure.kind == FailureKind::BrokenInvariant)
}

fn warnings(results: &RunResults, log: &NemesisLog, addresses: &Addresses) -> Vec<String> {
    // Leftovers come first, because the user must act on them.
    let left = log.marks_of::<TeardownFailureEvent>();
    let left = left.flat_map(|mark| TeardownFailureEvent::read(&mark.value).what);
    let is_listed = listed_invariant(results).is_some();
    let recorded = log
        .marks_of::<WarningEvent>()
        .filter(|mark| !is_listed || BrokenInvariantEvent::read(mark).is_none());
    let recorded = recorded.map(|mark| WarningEvent::read(&mark.value).text);
    let of_checkers = results.checkers.0.iter().filter_map(|(_, result)| result.details.get("warning"));
    let of_checkers = of_checkers.filter_map(|text| text.as_str().map(str::to_owned));
    let mut warnings = Vec::new();
    let of_checkers = of_checkers.chain(untested_jobs(results, log)).chain(room::warnings(log));
    for text in left.chain(recorded).chain(of_checkers).map(|text| addresses.replace(&text)) {
        if !text.is_empty() && warnings.len() < MAX_WARNINGS && !warnings.contains(&text) {
            warnings.push(text);
        }
    }
    warnings
}

/// Failures that are as frequent as before the faults break no claim, unless the user has stated a limit.
fn unreliable_address(service: &ServiceRecord<'_>, addresses: &Addresses) -> Option<String> {
    let has_limit = service.plan.limits.iter().any(|limit| matches!(limit, Limit::MaxFailures { .. }));
    if has_limit || service.plan.is_simulated() || service.plan.is_maelstrom() {
        return None;
    }
    let Unreliable { node, share, example } = service.unreliable_from_start()?;
    Some(format!(
        "{} failed {} of {} requests from the start, without a fault of the run ({}); --max-failures sets a limit",
        clean(&addresses.replace(node.unwrap_or("the system")), 100),
        share.failed,
        share.all,
        clean(&example.error()?, 200)
    ))
}

/// Describes the timeouts without a fault, unless they fail the run.
fn timeouts(
    service: &ServiceRecord<'_>,
    disturbances: &Disturbances,
    outside: &[OutsideEvent],
) -> Option<String> {
    let ServiceRecord { log, plan, .. } = *service;
    if plan.fail_on_timeout.is_some() {
        return None;
    }
    // A longer timeout helps with none of these. Built-in clients repeat a refused connection until their time is up,
    // and so does that of Redis after an answer such as MISCONF.
    let is_explained = |it: &Request<'_>| {
        it.error().is_some_and(|error| is_refused_connection(&error))
            || plan.target == "redis" && it.code().is_some()
            || outside.iter().any(|event| event.overlaps(it.from, it.to))
    };
    let problems = service.failures().filter(|request| !is_explained(request));
    Some(Timeouts::among(problems, log, plan, disturbances, TimeoutScope::WithoutFault)?.sentence)
}

fn warning_of_timeouts(sentence: &str, plan: &StoredPlan) -> String {
    // `maelstrom test` has neither flag, and scenarios judge their timeouts themselves.
    if plan.is_maelstrom() || plan.workload == checkers::internal::scenarios::NAME {
        return sentence.to_owned();
    }
    format!(
        "{sentence}; raise --op-timeout if the system is only slow, or make this a failure with \
         `--fail-on-timeout without-fault`"
    )
}

/// Warns if workers were killed only between their jobs, which loses nothing in any library.
fn untested_jobs(results: &RunResults, log: &NemesisLog) -> Option<String> {
    let checked = results.checker("jobs").filter(|it| it.verdict == checkers::Verdict::Valid)?;
    let roles = results.plan().roles;
    let runs_own_code = |node: &String| roles.iter().any(|role| role.is_own && role.nodes.contains(node));
    let kills_worker = |it: &Attempt| {
        it.outcome == Outcome::Installed
            && matches!(it.class.as_str(), "kill" | "crash")
            && it.nodes.iter().any(runs_own_code)
    };
    let count = |name: &str| checked.details.get(name)?.as_u64();
    let has_hit_job = count("interrupted_count")? + count("repeated_count")? > 0;
    (!has_hit_job && log.attempts.iter().any(kills_worker))
        .then(|| "no kill interrupted a job; add `--when job` to kill workers inside one".to_owned())
}

/// Returns the log with clients in place of the processes that faults hit.
fn naming_clients<'l>(log: &'l NemesisLog, results: &RunResults, history: &History) -> Cow<'l, NemesisLog> {
    if log.attempts.iter().all(|attempt| attempt.process().is_none()) {
        return Cow::Borrowed(log);
    }
    let clients = Clients::of(results, history);
    let attempts = log.attempts.iter().map(|attempt| attempt.naming_client(clients).into_owned()).collect();
    Cow::Owned(NemesisLog { attempts, ..log.clone() })
}

#[cfg(test)]
mod tests;
