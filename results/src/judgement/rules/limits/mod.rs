//! A run that breaks a stated limit on outages, latency or optional roles is invalid, unless a stall of the harness can
//! explain that, or the clients sent too little to show it.
//!
//! | module | contents |
//! |---|---|
//! | `requests` | the operations that say something about the service |
//! | `refusals` | the errors that are an application's usual answers |
//! | `jobs` | the reports of the workers, as requests |
//! | `pauses` | the times between failures in which other operations succeeded |
//! | `outage`, `latency`, `optional_roles` | one limit each |
//! | `stalls` | the time that the system is not charged for |

mod jobs;
mod latency;
mod optional_roles;
mod outage;
mod pauses;
mod refusals;
mod requests;
mod stalls;

use std::collections::BTreeMap;

use checkers::evidence::Finding;
use checkers::internal::cold;
use checkers::{CheckResult, Evidence, History};

use crate::judgement::exits::Exit;
use crate::judgement::kind::Gap;
use crate::record::limits::Limit;
use crate::record::measurements::{LIMITS, LimitStatus, Measurement};
use crate::record::nemesis::NemesisLog;
use crate::record::stored_plan::StoredPlan;
use crate::text::words::duration;
use requests::Requests;

pub(crate) const NAME: &str = LIMITS;
const ALGORITHM: &str = "counting";
const SECOND: u64 = 1_000_000_000;

/// What the limits are held against.
struct Run<'a> {
    history: &'a History,
    log: &'a NemesisLog,
    plan: &'a StoredPlan,
    exits: &'a [Exit<'a>],
    requests: Requests<'a>,
}

impl Run<'_> {
    /// Returns the nodes that take requests from the clients.
    fn serving_nodes(&self) -> &[String] {
        self.plan.roles.first().map_or(&self.plan.nodes, |role| &role.nodes)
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
        let measurement = Measurement { limit, status, measured_ms: None, span: None, text };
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
    let requests = Requests::of(history, log, plan)?;
    let run = Run { history, log, plan, exits, requests };
    let mut all = Vec::new();
    for limit in &plan.limits {
        match limit {
            Limit::MaxOutage { ms } => all.push(outage::judge(&run, *ms)),
            Limit::MaxLatency { percentile, ms } => all.push(latency::judge(&run, *percentile, *ms)),
            Limit::ServesWithout { roles } => all.extend(optional_roles::judge(&run, roles)),
        }
    }
    // The first violation is the headline, and a needed role says more than the outage that it causes.
    cold::sort_by_key(&mut all, |it| {
        let Measurement { limit, status, .. } = &it.measurement;
        !(*status == LimitStatus::Broken && matches!(limit, Limit::ServesWithout { .. }))
    });
    let measurements = Vec::from_iter(all.iter().map(|it| &it.measurement));
    let result = verdict(history, &all).with(LIMITS, measurements);
    let remarks = [LimitStatus::Kept, LimitStatus::Untested].map(|status| sentences(&all, status)).concat();
    Some(if remarks.is_empty() { result } else { result.with("warning", remarks.join("; ")) })
}

fn sentences(all: &[Judged], status: LimitStatus) -> Vec<&str> {
    all.iter().filter(|it| it.measurement.status == status).filter_map(|it| it.sentence.as_deref()).collect()
}

fn verdict(history: &History, all: &[Judged]) -> CheckResult {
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
    match sentences(all, LimitStatus::Unproven).first() {
        Some(sentence) => Gap::Undecided.attach(CheckResult::unknown(ALGORITHM, (*sentence).to_owned())),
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
