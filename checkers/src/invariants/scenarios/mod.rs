//! Checks a service against its own serial behaviour, as Line-Up does for objects (Burckhardt et al., 2010).
//!
//! Two requests concurrently must have the outcome of one of their serial orders. A request with a fault inside, and its
//! retry, must have the outcome of the request sent once or twice. The history has the serial trials too.
//!
//! | module | contents |
//! |---|---|
//! | `outline`, `step`, `point` | the values in the history |
//! | `trial`, `ledger` | one trial; all trials of a scenario |
//! | `fields`, `masks`, `times`, `state` | what is compared: states without their ids, and with relative times |
//! | `assess`, `answers`, `controls`, `finding` | **start here**: the rules, and their results |
//! | `refusals`, `reads`, `traces` | the differences that need no defect |
//! | `jobs`, `moved` | the races that serial trials or masks would hide |
//! | `stuck`, `dropped` | the rules for requests that get no answer |
//! | `case`, `sentences`, `gaps`, `coverage` | what a result says |
//! | `serial` | what a fix must keep |

mod answers;
pub(crate) mod assess;
pub(crate) mod case;
mod controls;
pub(crate) mod coverage;
mod dropped;
mod fields;
pub(crate) mod finding;
mod gaps;
mod jobs;
pub(crate) mod ledger;
mod masks;
mod moved;
pub(crate) mod outline;
pub(crate) mod point;
mod reads;
mod refusals;
mod sentences;
pub(crate) mod serial;
mod state;
pub(crate) mod step;
pub(crate) mod stuck;
mod times;
mod traces;
pub(crate) mod trial;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::findings::{quote, valid_unless};
use super::shape::{Undecided, or_unknown, require_invocations, validate_operations};
use crate::basics::cold;
use crate::basics::meter::BudgetMeter;
use crate::checking::checker::{Budget, Checker};
use crate::checking::model::DecodeError;
use crate::record::history::History;
use crate::verdicts::evidence::{Evidence, Finding};
use crate::verdicts::verdict::CheckResult;
use case::Case;
use coverage::Coverage;
use finding::{Anomaly, Assessment, Suspicion};
use ledger::Ledger;
use outline::Outline;
use step::{DO, LOOK, SETUP, Step};
use trial::{Exchange, Trial};

/// The name of the checker, and of its workload.
pub const NAME: &str = "scenarios";
/// What one operation or trial costs, in the units of a scan.
const COST: usize = 100;
/// Further cases get no evidence.
const MAX_CASES: usize = 200;

/// Checks that concurrent and interrupted requests have the outcomes of serial ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scenarios;

impl Checker for Scenarios {
    fn name(&self) -> &str {
        NAME
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "scenarios", &[SETUP, DO, LOOK])
    }

    fn knows_processes(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(NAME, self.try_check(history, budget))
    }
}

/// What the scenarios have shown so far.
#[derive(Default)]
struct Found {
    coverage: Coverage,
    /// Each with its sentence.
    cases: Vec<(Case, String)>,
    /// The subject of a trial that is neither explained nor proven wrong.
    unsettled: Option<String>,
    /// A clause about a trial whose outcome was not seen.
    unseen: Option<String>,
}

impl Scenarios {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let Some(outline) = outline_of(history) else {
            return Ok(CheckResult::unknown(
                NAME,
                "the history does not begin with the outline of its scenarios",
            ));
        };
        let mut meter = BudgetMeter::for_scan(budget);
        let mut found = Found::default();
        found.coverage.api_operations = outline.api_operations;
        for ledger in ledgers(history, &outline, &mut meter)? {
            found.add(&ledger, &mut meter)?;
        }
        Ok(found.conclude(history, &outline))
    }
}

fn outline_of(history: &History) -> Option<Outline> {
    Step::read(&history.operations().next()?.invocation.value.to_value()).outline
}

fn ledgers(
    history: &History,
    outline: &Outline,
    meter: &mut BudgetMeter<'_>,
) -> Result<Vec<Ledger>, Undecided> {
    let mut ledgers = Vec::from_iter(outline.scenarios.iter().cloned().map(Ledger::new));
    for operation in history.operations() {
        meter.scanned(COST)?;
        let step = Step::read(&operation.invocation.value.to_value());
        let ledger = ledgers.iter_mut().find(|ledger| ledger.scenario.name == step.scenario);
        let Some(ledger) = ledger else { continue };
        // An operation without a completion counts as unanswered.
        let completion = operation.completion_event().unwrap_or(operation.invocation).to_event();
        let exchange = Exchange::of(&step, &completion, operation.call, operation.invocation.time);
        ledger.add(completion.f.as_str(), &step, exchange);
    }
    let exits = dropped::exits(history);
    for ledger in &mut ledgers {
        ledger.exits.clone_from(&exits);
        ledger.learn();
    }
    Ok(ledgers)
}

/// Returns the record of the scenario to which a subject such as `stock:order` belongs.
pub fn ledger_of(history: &History, subject: &str) -> Option<Ledger> {
    let mut outline = outline_of(history)?;
    outline.scenarios.retain(|scenario| subject.split(':').next() == Some(&scenario.name));
    ledgers(history, &outline, &mut BudgetMeter::for_scan(&Budget::default())).ok()?.pop()
}

impl Found {
    fn add(&mut self, ledger: &Ledger, meter: &mut BudgetMeter<'_>) -> Result<(), Undecided> {
        self.coverage.add_scenario(ledger);
        let mut traced = None;
        let mut tried = BTreeMap::<String, u64>::new();
        let mut suspects = BTreeMap::<_, Vec<(&Trial, Suspicion)>>::new();
        for trial in ledger.trials.values().filter(|trial| !trial.is_control) {
            meter.scanned(COST)?;
            let subject = format!("{}:{}", ledger.scenario.name, trial.subject());
            let note = match ledger.assess(trial) {
                Assessment::Void => continue,
                Assessment::Unseen => {
                    let cause = ledger.obstacle.as_deref().unwrap_or("the run ended");
                    self.unseen =
                        Some(format!("no look has shown the outcome of a trial of {subject}: {cause}"));
                    continue;
                }
                Assessment::Needs(_) => {
                    self.unsettled = Some(subject);
                    continue;
                }
                Assessment::Explained(note) => note,
                Assessment::Traced(fields) => {
                    traced.get_or_insert_with(|| (subject.clone(), BTreeSet::new())).1.extend(fields);
                    None
                }
                Assessment::Suspect(suspicion) => {
                    suspects
                        .entry((subject.clone(), suspicion.anomaly))
                        .or_default()
                        .push((trial, suspicion));
                    None
                }
            };
            let counts = self.coverage.add_trial(ledger, &subject, trial, note);
            *tried.entry(subject).or_default() += u64::from(counts);
        }
        let mut by_subject = BTreeMap::<String, Vec<&Trial>>::new();
        for ((subject, _), all) in &suspects {
            by_subject.entry(subject.clone()).or_default().extend(all.iter().map(|(trial, _)| *trial));
        }
        let noise = ledger.noise();
        for ((subject, _), mut suspects) in suspects {
            suspects.retain(|(_, it)| noise.as_ref().is_none_or(|noise| !it.fields.is_subset(noise)));
            let has_controls = ledger.missing_controls(&by_subject[&subject]) == 0;
            let Some(proven) = suspects.iter().position(|(trial, _)| has_controls && ledger.is_proven(trial))
            else {
                self.unsettled = Some(subject);
                continue;
            };
            suspects[..=proven].rotate_right(1);
            self.cases.push(ledger.case(&suspects, tried[&subject]));
        }
        self.coverage.gaps.extend(traced.map(|(subject, fields)| ledger.question(&subject, &fields)));
        if ledger.may_be_late() && !tried.is_empty() && !ledger.trials.values().any(Trial::has_last_look) {
            self.unseen =
                Some(format!("the run ended before the late effects of `{}`", ledger.scenario.name));
        }
        if let Some(order) = ledger.missing_waits().keys().next() {
            self.unseen = Some(format!(
                "too few serial trials of `{}` have waited for the job of `{}`",
                ledger.scenario.name, order[0].action
            ));
        }
        self.add_unanswered(ledger, &tried);
        self.unseen = ledger.late_exits().or(self.unseen.take());
        Ok(())
    }

    /// Adds the objects that stay broken, and the pairs that end the server.
    fn add_unanswered(&mut self, ledger: &Ledger, tried: &BTreeMap<String, u64>) {
        let name = &ledger.scenario.name;
        let mut proven = BTreeMap::<_, Vec<&Trial>>::new();
        for trial in ledger.trials.values().filter(|trial| trial.has_had_failure()) {
            if ledger.has_drop(trial) {
                proven
                    .entry((trial.subject(), Anomaly::Dropped))
                    .or_insert_with_key(|it| ledger.proven_drops(&it.0));
            }
            let Some(blockage) = ledger.blockage(trial).filter(|it| !it.failures.is_empty()) else {
                continue;
            };
            if ledger.is_stuck(trial, &blockage) {
                proven.entry((trial.subject(), Anomaly::Stuck)).or_default().push(trial);
            } else {
                self.unseen.get_or_insert(format!(
                    "`{}` was not seen to work again after a trial of {name}:{}",
                    blockage.request.action,
                    trial.subject()
                ));
            }
        }
        for ((subject, anomaly), trials) in proven.into_iter().filter(|(_, trials)| !trials.is_empty()) {
            if anomaly == Anomaly::Dropped && ledger.missing_drop_controls(&trials) > 0 {
                self.unsettled = Some(format!("{name}:{subject}"));
                continue;
            }
            let suspicion = Suspicion { anomaly, fields: BTreeSet::new() };
            let suspects = Vec::from_iter(trials.into_iter().map(|trial| (trial, suspicion.clone())));
            let compared = tried.get(&format!("{name}:{subject}")).copied().unwrap_or(0);
            let sent = ledger.sent.get(&subject).map_or(compared, |sent| sent.concurrently);
            self.cases.push(ledger.case(&suspects, sent));
        }
    }

    fn doubt(&self, outline: &Outline) -> Option<String> {
        let untried = self.coverage.untried_pairs();
        if let Some(gap) = self.coverage.gaps.first().or(self.unseen.as_ref()) {
            Some(gap.clone())
        } else if let Some(subject) = &self.unsettled {
            Some(format!(
                "no serial trial explains a trial of {subject}, but the service did not come to rest or did not \
                 answer; lower --rate, or raise --op-timeout"
            ))
        } else if self.coverage.trials == 0 && outline.has_faults_inside {
            Some("no fault struck inside a request".to_owned())
        } else if self.coverage.trials == 0 || untried > 0 && !outline.has_faults_inside {
            Some(format!(
                "{untried} of {} pairs were never sent concurrently, or got no answer{}; raise --time-limit or --op-timeout",
                self.coverage.pairs.len(),
                self.coverage.untried_pair().map(|name| format!(", such as {name}")).unwrap_or_default()
            ))
        } else {
            None
        }
    }

    fn conclude(mut self, history: &History, outline: &Outline) -> CheckResult {
        if self.cases.is_empty() {
            return valid_unless(NAME, self.doubt(outline)).with(Coverage::DETAIL, self.coverage);
        }
        // The case that is easiest to repeat stands for its group.
        cold::sort_by_key(&mut self.cases, |(case, _)| Reverse(1000 * case.failed / case.tried.max(1)));
        self.cases.truncate(MAX_CASES);
        let mut errors = BTreeMap::<String, u64>::new();
        let mut evidence = Vec::new();
        let mut cases = Vec::new();
        for (case, sentence) in self.cases {
            *errors.entry(case.anomaly.clone()).or_default() += case.failed.max(1);
            let mut finding = Finding::new(history, &case.anomaly, sentence, &[]);
            finding.operations = case.requests.iter().map(|(call, _)| quote(history, *call, &[])).collect();
            evidence.push(Evidence::Finding(finding));
            cases.push(case);
        }
        Case::group(&mut cases);
        let result = CheckResult::invalid(NAME, evidence).with("errors", errors);
        result.with(Case::DETAIL, cases).with(Coverage::DETAIL, self.coverage)
    }
}
