//! The beginning and the end of a test.

use std::path::Path;
use std::time::Duration;

use machines::nodes::cluster::futures_all;
use results::internal::{TestEvent, TestFailure};
use results::nemesis::NemesisLog;
use results::text::shorten;
use serde_json::{Value as Json, json};
use tokio::time::{sleep, timeout};

use super::excerpt::Excerpt;
use super::faults::Miss;
use super::{Refusal, Session, refuse};
use crate::engine::gather::waits;
use crate::engine::plan::driven::Strict;
use crate::engine::secrets::mask_urls;
use crate::engine::test_link::outcome::FaultsOfTest;
use crate::engine::test_link::protocol::{Operation, ReportedFailure};
use crate::faults::runner::record_event;

const MAX_NAME_CHARS: usize = 300;
const MAX_MESSAGE_CHARS: usize = 4000;
const MAX_SOURCE_MIB: u64 = 4;
/// The usual time until a line of a server's log is in the run's directory, with a margin.
const LOCAL_DELAY: Duration = Duration::from_millis(20);
const REMOTE_DELAY: Duration = Duration::from_millis(100);
const EXIT_LIMIT: Duration = Duration::from_secs(2);
const NOT_STRICT: &str =
    "If the test is meant not to notice it, turn the option `strict` off, or put --strict=false into `args`";

pub(super) struct Running {
    name: String,
    began: u64,
    /// Unset while the test begins or ends.
    excerpt: Option<Excerpt>,
}

impl Session<'_> {
    pub(super) async fn begin(&self, name: &str) -> Result<Json, Refusal> {
        if let Some(other) = &self.state.borrow().test {
            return refuse(format!(
                "the test {} still uses this deployment; tests that run at once need one each",
                other.name
            ));
        }
        let name = shorten(&self.plan.secrets().mask(name), MAX_NAME_CHARS);
        self.state.borrow_mut().test =
            Some(Running { name: name.clone(), began: self.recorder.now(), excerpt: None });
        let earlier_fault = self.active_fault();
        self.end_faults().await;
        self.expected_crashes.forget_faults();
        let obstacle = match self.restore().await.map(|wait| wait.conclusion(&NemesisLog::default())) {
            Ok(recovery) if recovery.recovered == Some(true) => None,
            Ok(recovery) => Some(recovery.reason),
            Err(unhealed) => Some(unhealed.to_string()),
        };
        self.runner.clear_journal().await;
        self.driven.link.notes().complaints.clear();
        let mut state = self.state.borrow_mut();
        state.faults.clear();
        state.misses.clear();
        state.is_abandoned = false;
        if let Some(reason) = obstacle {
            state.test = None;
            return refuse(format!("the deployment has not recovered from an earlier test: {reason}"));
        }
        // The test would pass without the fault that its author expects.
        if let Some(text) = earlier_fault {
            state.test = None;
            return refuse(format!(
                "the fault `{text}` was injected outside a test, but each test begins with all faults healed; inject \
                 it in the test"
            ));
        }
        state.tests_begun += 1;
        let excerpt = Excerpt::begin(self.recorder, &self.plan.nodes, state.tests_begun);
        state.test = Some(Running { name, began: self.recorder.now(), excerpt: Some(excerpt) });
        Ok(json!({}))
    }

    pub(super) fn age_of_test(&self) -> Duration {
        let began = self.state.borrow().test.as_ref().map_or(0, |test| test.began);
        Duration::from_nanos(self.recorder.now().saturating_sub(began))
    }

    /// Ends a test, and leaves the deployment to the next one.
    pub(super) async fn end(&self, request: &Operation) -> Result<Json, Refusal> {
        let excerpt = self.state.borrow_mut().test.as_mut().and_then(|test| test.excerpt.take());
        let Some(excerpt) = excerpt else { return refuse("no test has begun") };
        let faults = self.record_end(request).await;
        self.await_exits(&excerpt.nodes_with_errors(self.plan).await).await;
        let restored = self.restore().await;
        if let Ok(wait) = &restored {
            waits::record(self.recorder, wait.seconds, wait.awaited.clone());
        }
        self.state.borrow_mut().faults.clear();
        let judged = excerpt.judge(self.plan, self.recorder, faults).await;
        self.state.borrow_mut().test = None;
        let (mut outcome, fingerprints) =
            judged.or_else(|error| refuse(format!("cannot judge the test: {error}")))?;
        self.driven.link.notes().reported.extend(fingerprints);
        if let Err(unhealed) = restored {
            outcome.add_error(&self.plan.secrets().mask(&unhealed.to_string()));
        }
        Ok(json!(outcome))
    }

    /// Heals the faults of the test, and records how it has ended.
    pub(super) async fn record_end(&self, request: &Operation) -> FaultsOfTest {
        let reported = if let Operation::End { failure, .. } = request { failure.as_ref() } else { None };
        let mut time = self.recorder.now();
        let mut faults = FaultsOfTest { calls: self.call_list().await, ..FaultsOfTest::default() };
        for fault in self.state.borrow().faults.iter().filter(|fault| fault.of_trial.is_none()) {
            let left_at =
                fault.aborted_at.filter(|_| reported.is_some_and(|it| it.during.contains(&fault.id)));
            time = time.min(left_at.unwrap_or(time));
            let is_active = left_at.is_some() || !fault.step.has_ended();
            let group = if is_active { &mut faults.active } else { &mut faults.healed };
            group.push(fault.text.clone());
        }
        let mut blamed = faults.active.clone();
        let mut since = None;
        if let Some(((began, ended), fault)) =
            self.state.borrow().each_call.as_ref().and_then(|it| it.sweep.first_failure())
        {
            time = ended;
            since = Some(began);
            blamed.push(fault);
        }
        let secrets = self.plan.secrets();
        let stored = |text: &str, most: usize| shorten(&mask_urls(&secrets.mask(text)), most);
        self.end_faults().await;
        if self.state.borrow().test.is_some() {
            faults.unverified = self.driven.link.take_unexpected(request);
            self.add_findings(&mut faults, reported);
        }
        let remarks = faults.warnings.iter_mut().chain(&mut faults.summary);
        for text in faults.unverified.iter_mut().chain(&mut faults.findings).chain(remarks) {
            *text = stored(text, MAX_MESSAGE_CHARS);
        }
        faults.own_error = reported.map(|it| it.message.clone()).unwrap_or_default();
        // A trial that hangs has no error of its own.
        let of_trials = ReportedFailure { message: faults.findings.join("\n"), ..ReportedFailure::default() };
        let reported = reported.or((!faults.findings.is_empty()).then_some(&of_trials));
        self.await_last_words().await;
        let failure = reported.map(|reported| TestFailure {
            message: stored(&reported.message, MAX_MESSAGE_CHARS),
            file: reported.file.as_deref().map(shown_path),
            line: reported.line,
            source: source_line(reported).map(|line| stored(&line, MAX_NAME_CHARS)),
            time,
            since,
            faults: blamed,
        });
        if let Some(Running { name, began, .. }) = &self.state.borrow().test {
            record_event(
                self.recorder,
                &TestEvent {
                    name: name.clone(),
                    began: *began,
                    failure,
                    unverified: faults.unverified.clone(),
                    calls: faults.calls.clone(),
                },
            );
        }
        faults
    }

    fn add_findings(&self, faults: &mut FaultsOfTest, failure: Option<&ReportedFailure>) {
        let mut state = self.state.borrow_mut();
        let is_strict = self.driven.strict == Strict::On;
        // A test that has failed or was skipped may have ended before its call, and claims nothing.
        let must_notice =
            !state.is_abandoned && (is_strict || self.driven.strict == Strict::Unset && failure.is_none());
        for miss in std::mem::take(&mut state.misses) {
            let (group, text) = match miss {
                Miss::Warning(text) if is_strict => (&mut faults.unverified, text),
                Miss::Unnoticed(text) if must_notice => {
                    (&mut faults.unverified, format!("{text}. {NOT_STRICT}"))
                }
                Miss::Failure(text) => (&mut faults.unverified, text),
                Miss::Warning(text) | Miss::Unnoticed(text) | Miss::Doubt(text) => {
                    (&mut faults.warnings, text)
                }
            };
            if !group.contains(&text) {
                group.push(text);
            }
        }
        let Some(sweep) = state.each_call.take().map(|it| it.sweep) else { return };
        faults.findings = sweep.findings();
        faults.unverified.extend(sweep.obstacle().or_else(|| sweep.missed_writes().filter(|_| is_strict)));
        faults.warnings.extend(sweep.warnings());
        faults.summary = sweep.summary();
        if let Some(calls) = sweep.shown_calls() {
            faults.calls = calls;
        }
    }

    /// A server that panics closes its connections before its log is complete and its exit is seen.
    async fn await_last_words(&self) {
        let is_local = self.plan.backend.kind().capabilities().has_local_processes();
        sleep(if is_local { LOCAL_DELAY } else { REMOTE_DELAY }).await;
        let answers_or_exits = async |node: &String| {
            while self.cluster.status(node).await.is_err() {
                let state = self.cluster.server_state(node).await;
                sleep(LOCAL_DELAY).await;
                if state.is_ok_and(|state| state.end.is_some()) {
                    return;
                }
            }
        };
        if timeout(EXIT_LIMIT, futures_all(self.plan.nodes.iter().map(answers_or_exits))).await.is_err() {
            self.state.borrow_mut().is_disturbed = true;
        }
    }

    /// A server that has panicked can accept connections until it exits. The next test would get that exit.
    async fn await_exits(&self, nodes: &[String]) {
        let exits = async |node: &String| {
            while self.cluster.server_state(node).await.is_ok_and(|state| state.end.is_none()) {
                sleep(LOCAL_DELAY).await;
            }
            sleep(LOCAL_DELAY).await;
        };
        // One thread can panic alone.
        let _ = timeout(EXIT_LIMIT, futures_all(nodes.iter().map(exits))).await;
    }
}

fn shown_path(file: &str) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let path = Path::new(file);
    shorten(&path.strip_prefix(here).unwrap_or(path).to_string_lossy(), MAX_NAME_CHARS)
}

fn source_line(failure: &ReportedFailure) -> Option<String> {
    // Opening a FIFO would block.
    let path = failure.file.as_deref().map(Path::new).filter(|path| path.is_file())?;
    let text = targets::user_file::read_text(path, MAX_SOURCE_MIB).ok()?;
    let line = text.lines().nth(usize::try_from(failure.line?).ok()?.checked_sub(1)?)?;
    Some(line.trim().to_owned())
}
