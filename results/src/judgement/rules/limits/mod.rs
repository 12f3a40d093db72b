//! A run that breaks a stated limit on outages, latency, failures or optional roles is invalid, unless a stall of the harness can
//! explain that, or the clients sent too little to show it.
//!
//! | module | contents |
//! |---|---|
//! | `jobs` | the reports of the workers, as requests |
//! | `outage`, `latency`, `failures`, `optional_roles`, `redundancy` | one limit each |
//! | `reader` | the same limits at a reader endpoint, and its lag |

mod failures;
mod jobs;
mod latency;
mod optional_roles;
mod outage;
mod reader;
mod redundancy;

use std::collections::BTreeMap;

use checkers::evidence::Finding;
use checkers::internal::cold;
use checkers::{CheckResult, Evidence, History};

use crate::evidence::service::ServiceRecord;
use crate::evidence::thresholds::SECOND;
use crate::judgement::exits::Exit;
use crate::judgement::kind::Gap;
use crate::record::limits::Limit;
use crate::record::measurements::{LIMITS, LimitStatus, Measurement};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::recovery_wait::ClientsSeen;
use crate::record::stored_plan::StoredPlan;
use crate::text::words::{clean, duration};

pub(crate) const NAME: &str = LIMITS;
const ALGORITHM: &str = "counting";
const MAX_ERROR_BYTES: usize = 200;
const OVERFILLED: &str = "the data that the load added may be the cause; lower --rate or --time-limit";

/// What the limits are held against.
struct Run<'a> {
    history: &'a History,
    log: &'a NemesisLog,
    plan: &'a StoredPlan,
    exits: &'a [Exit<'a>],
    service: &'a ServiceRecord<'a>,
}

impl Run<'_> {
    /// Returns the nodes that take requests from the clients.
    fn serving_nodes(&self) -> &[String] {
        self.service.serving_nodes()
    }

    fn is_overfilled(&self) -> bool {
        ClientsSeen::of(self.log).is_some_and(|seen| seen.is_overfilled(self.log))
    }

    fn judge(&self, limit: &Limit) -> Vec<Judged> {
        match limit {
            Limit::MaxOutage { ms } => vec![outage::judge(self, *ms)],
            Limit::MaxLatency { percentile, ms } => vec![latency::judge(self, *percentile, *ms)],
            Limit::MaxFailures { percent } => vec![failures::judge(self, *percent)],
            Limit::MaxReaderLag { ms } => vec![reader::lag(self, *ms)],
            Limit::KeepsRedundancy => vec![redundancy::judge(self)],
            Limit::ServesWithout { roles } => optional_roles::judge(self, roles),
        }
    }

    /// A guess that some errors are refusals can prevent an accusation, but shows no limit to hold.
    fn judge_beyond_guesses(
        &self,
        limit: &Limit,
        without_guesses: Option<&ServiceRecord<'_>>,
    ) -> Vec<Judged> {
        let judged = self.judge(limit);
        let is_in_doubt =
            |it: &Judged| !matches!(it.measurement.status, LimitStatus::Kept | LimitStatus::Untested);
        let Some(service) = without_guesses.filter(|_| !judged.iter().any(is_in_doubt)) else {
            return judged;
        };
        let Some(Judged { measurement, .. }) =
            Run { service, ..*self }.judge(limit).into_iter().find(is_in_doubt)
        else {
            return judged;
        };
        let guess = self.service.guess_after(measurement.span.map_or(0, |(from, _)| from));
        let error = clean(&guess.and_then(|request| request.error()).unwrap_or_default(), MAX_ERROR_BYTES);
        let sentence = format!(
            "a limit holds only if `{error}` is a refusal by the application's rules; if it is, mark it as contention"
        );
        let text = format!("possibly {}", measurement.text);
        vec![Judged::new(measurement.limit, LimitStatus::Unproven, text).saying(sentence, Vec::new())]
    }
}

/// The judgement of one limit.
struct Judged {
    measurement: Measurement,
    /// How the limit was exceeded, or what the reader should know although it was not.
    sentence: Option<String>,
    /// The invocations that show it.
    calls: Vec<usize>,
}

impl Judged {
    fn new(limit: Limit, status: LimitStatus, text: String) -> Self {
        let measurement = Measurement {
            limit,
            status,
            measured_ms: None,
            due_ms: None,
            measured_percent: None,
            reader: None,
            span: None,
            text,
        };
        Judged { measurement, sentence: None, calls: Vec::new() }
    }

    fn over(mut self, from: u64, to: u64) -> Self {
        self.measurement.measured_ms = Some((to - from) as f64 / 1e6);
        self.measurement.span = Some((from, to));
        self
    }

    fn saying(self, sentence: String, calls: Vec<usize>) -> Self {
        Judged { sentence: Some(sentence), calls, ..self }
    }
}

/// `history` is the part that the checkers judge. Returns `None` if the run states no limit, or had no load.
pub(crate) fn check(
    history: &History,
    log: &NemesisLog,
    plan: &StoredPlan,
    exits: &[Exit<'_>],
) -> Option<CheckResult> {
    if plan.limits.is_empty() {
        return None;
    }
    log.start_of(phase::LOAD)?;
    let service = &ServiceRecord::of(history, log, plan);
    let without_guesses = service.without_guesses();
    let run = Run { history, log, plan, exits, service };
    let judge = |limit| run.judge_beyond_guesses(limit, without_guesses.as_ref());
    let mut all = Vec::from_iter(plan.limits.iter().flat_map(judge));
    all.extend(reader::availability(&run));
    // The first violation is the headline, and a needed role says more than the outage that it causes.
    cold::sort_by_key(&mut all, |it| {
        let Measurement { limit, status, .. } = &it.measurement;
        !(*status == LimitStatus::Broken && matches!(limit, Limit::ServesWithout { .. }))
    });
    let measurements = Vec::from_iter(all.iter().map(|it| &it.measurement));
    let result = verdict(history, plan, &all).with(LIMITS, measurements);
    let remarks = [LimitStatus::Kept, LimitStatus::Untested].map(|status| sentences(&all, status)).concat();
    Some(if remarks.is_empty() { result } else { result.with("warning", remarks.join("; ")) })
}

fn sentences(all: &[Judged], status: LimitStatus) -> Vec<&str> {
    all.iter().filter(|it| it.measurement.status == status).filter_map(|it| it.sentence.as_deref()).collect()
}

fn verdict(history: &History, plan: &StoredPlan, all: &[Judged]) -> CheckResult {
    let evidence = |it: &Judged| {
        let sentence = it.sentence.clone().unwrap_or_default();
        Evidence::Finding(Finding::new(history, it.measurement.limit.anomaly(), sentence, &it.calls))
    };
    let broken = Vec::from_iter(all.iter().filter(|it| it.measurement.status == LimitStatus::Broken));
    if !broken.is_empty() {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        broken.iter().for_each(|it| *counts.entry(it.measurement.limit.anomaly()).or_default() += 1);
        return CheckResult::invalid(ALGORITHM, broken.into_iter().map(evidence).collect())
            .with("errors", counts);
    }
    if let Some(sentence) = sentences(all, LimitStatus::Stalled).first() {
        let reason = format!("{sentence}. The harness itself was stalled, which can explain that");
        return Gap::Undecided.attach(CheckResult::unknown(ALGORITHM, reason));
    }
    if let Some(sentence) = sentences(all, LimitStatus::Unproven).first() {
        return Gap::Undecided.attach(CheckResult::unknown(ALGORITHM, (*sentence).to_owned()));
    }
    let is_untested_role = |it: &&Judged| {
        let Measurement { limit, status, .. } = &it.measurement;
        *status == LimitStatus::Untested && matches!(limit, Limit::ServesWithout { .. })
    };
    match all.iter().find(is_untested_role).filter(|_| plan.claims_optional_roles) {
        Some(Judged { sentence, .. }) => Gap::FaultWithoutEffect
            .attach(CheckResult::unknown(ALGORITHM, sentence.clone().unwrap_or_default())),
        None => CheckResult::valid(ALGORITHM),
    }
}

fn nanoseconds(ms: f64) -> u64 {
    (ms * 1e6).round() as u64
}

/// Formats a time with enough digits to differ from its limit.
fn beside(measured: u64, limit: u64) -> String {
    match duration(measured) {
        text if measured == limit || text != duration(limit) => text,
        _ => format!("{:.3} ms", measured as f64 / 1e6),
    }
}
