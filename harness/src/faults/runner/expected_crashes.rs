//! Tracks the faults that can end a server, such as a full disk or a limit on open files. The run records them with
//! each exit, and the judgement decides whether they explain it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machines::nodes::Crashed;
use results::internal::{Circumstances, CrashCause, Endings, Exposure, explaining_fault};
use serde_json::Value as Json;
use targets::target::Launch;
use tokio::time::Instant;

/// How long a crash is still expected after healing, since a server may notice a fault late.
const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// How long the report of an exit may take after a command has seen it.
const REPORT_DELAY: Duration = Duration::from_millis(250);

/// Go exits with 2 after a panic, and a shell passes SIGABRT and SIGSEGV on as 134 and 139.
const CRASH_CODES: [i32; 3] = [2, 134, 139];

/// The server crashes that the injected faults would explain.
#[derive(Debug, Default)]
pub struct ExpectedCrashes {
    all: Mutex<Vec<ExpectedCrash>>,
    /// Nodes whose server was restarted and has not answered since.
    starting: Mutex<BTreeSet<String>>,
    ignores_all: AtomicBool,
}

#[derive(Debug)]
struct ExpectedCrash {
    step: u64,
    node: String,
    reason: String,
    scope: CrashScope,
    until: Option<Instant>,
}

/// The crashes that a fault explains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum CrashScope {
    /// Any crash while the fault is active.
    Everything,
    /// A kill, a shutdown or a failure to start.
    Stop,
    /// Any exit but a panic, while a command acts on the server.
    Action,
    /// Only an end of the server itself with this cause.
    End(CrashCause),
    /// Any crash of the process with this pid, but not of its successors.
    Server(i32),
    /// An orderly end of the process with this pid, with any exit code that it chooses.
    Leaving(i32),
    /// Any crash for as long as the server has the damaged files.
    Damage,
    /// A refusal to start on files with a hole where a failed fsync dropped data. Later crashes are not covered.
    Hole,
    /// An end of this process that its restart policy answers.
    Policy { process: String, after_success: bool },
}

impl CrashScope {
    fn lasts_with_the_files(&self) -> bool {
        matches!(self, CrashScope::Damage | CrashScope::Hole)
    }
}

impl ExpectedCrashes {
    /// Sets whether crashes stay out of the history, because the servers are replaced before the load.
    pub(crate) fn ignore_all(&self, ignores: bool) {
        self.ignores_all.store(ignores, SeqCst);
    }

    pub(crate) fn ignores_all(&self) -> bool {
        self.ignores_all.load(SeqCst)
    }

    /// Starts to expect crashes of these nodes on behalf of `step`.
    pub(super) fn begin(&self, step: u64, nodes: &[String], reason: &str, scope: &CrashScope) {
        let expected_crashes = nodes.iter().map(|node| ExpectedCrash {
            step,
            node: node.clone(),
            reason: reason.to_owned(),
            scope: scope.clone(),
            until: None,
        });
        self.lock().extend(expected_crashes);
    }

    /// Notes the servers whose fsync failed, according to the evidence of a healed disk fault.
    pub(super) fn note_failed_fsyncs(&self, step: u64, healing: &Json) {
        let nodes = healing["nodes"].as_array().into_iter().flatten();
        let failed = nodes.filter(|seen| seen["server"]["counts"]["failed_fsyncs"].as_u64() > Some(0));
        let nodes: Vec<String> = failed.filter_map(|seen| seen["node"].as_str().map(str::to_owned)).collect();
        self.begin(step, &nodes, "a failed fsync damaged its files (disk:fsync-error)", &CrashScope::Hole);
    }

    /// Runs `start` and tracks whether the server has responded since.
    pub(super) async fn during_start<E>(
        &self,
        node: &str,
        start: impl Future<Output = Result<Json, E>>,
    ) -> Result<Json, E> {
        self.starting().insert(node.to_owned());
        let seen = start.await?;
        if seen["stopped"].is_null() && seen["ended_while_starting"].is_null() {
            self.starting().remove(node);
        }
        Ok(seen)
    }

    /// Stops expecting the step's crashes after the grace period.
    pub(super) fn end(&self, step: u64) {
        let until = Instant::now() + GRACE_PERIOD;
        for expected in self
            .lock()
            .iter_mut()
            .filter(|expected| expected.step == step && expected.scope != CrashScope::Hole)
        {
            expected.until.get_or_insert(until);
        }
    }

    /// Runs the commands of a step, which may end these servers with any signal or exit code.
    pub(super) async fn during_action<T>(
        &self,
        step: u64,
        nodes: &[String],
        reason: &str,
        action: impl Future<Output = T>,
    ) -> T {
        self.begin(step, nodes, reason, &CrashScope::Action);
        let result = action.await;
        let until = Instant::now() + REPORT_DELAY;
        for expected in self.lock().iter_mut().filter(|it| it.step == step && it.scope == CrashScope::Action)
        {
            expected.until.get_or_insert(until);
        }
        result
    }

    /// Stops expecting the step's crashes on one node, without a grace period.
    pub(super) fn withdraw(&self, step: u64, node: &str) {
        self.lock().retain(|expected| expected.step != step || expected.node != node);
    }

    /// Lets no earlier fault explain a later crash. A test must not pass for the faults of another.
    pub(crate) fn forget_faults(&self) {
        self.lock().retain(|expected| matches!(expected.scope, CrashScope::Policy { .. }));
    }

    /// Ends the grace periods of healed faults, once the system is known to have recovered.
    pub(crate) fn end_grace(&self) {
        self.lock().retain(|expected| expected.until.is_none());
    }

    /// Forgets all file damage on a node whose data was wiped.
    pub(super) fn wiped(&self, node: &str) {
        self.lock().retain(|expected| !expected.scope.lasts_with_the_files() || expected.node != node);
    }

    /// Returns the faults and the restart policy that bear on an exit. Without an `end`, on a failure to start.
    pub(crate) fn circumstances(&self, node: &str, end: Option<&Crashed>) -> Circumstances {
        let mut all = self.lock();
        let now = Instant::now();
        all.retain(|expected| expected.until.is_none_or(|until| now < until));
        let mut found =
            Circumstances { process: end.and_then(|end| end.process.clone()), ..Default::default() };
        // The most recent fault is the most likely cause.
        for expected in all.iter().rev().filter(|expected| expected.node == node) {
            if let Some(causes) = self.endings(expected, end) {
                found.exposures.push(Exposure { reason: expected.reason.clone(), causes });
            }
            if let CrashScope::Policy { process, after_success } = &expected.scope {
                found.is_restarted |= end.is_none_or(|end| {
                    let is_answered = *after_success || end.cause != CrashCause::Exit { code: 0 };
                    is_answered && end.process.as_deref().unwrap_or(Launch::SERVER) == process
                });
            }
        }
        found
    }

    /// Returns how a fault can end this process, or `None` if it does not act on it.
    fn endings(&self, expected: &ExpectedCrash, end: Option<&Crashed>) -> Option<Endings> {
        let is_exposed = match &expected.scope {
            CrashScope::Stop => return Some(Endings::Stop),
            CrashScope::Action => return Some(Endings::AllButPanic),
            CrashScope::Leaving(pid) => {
                let end = end.filter(|end| end.pid == *pid)?;
                let is_chosen =
                    matches!(end.cause, CrashCause::Exit { code } if !CRASH_CODES.contains(&code));
                return Some(if is_chosen { Endings::AllButPanic } else { Endings::Stop });
            }
            CrashScope::Everything | CrashScope::Damage => true,
            CrashScope::Hole => self.starting().contains(&expected.node),
            CrashScope::End(that) => end.is_some_and(|end| end.process.is_none() && end.cause == *that),
            CrashScope::Server(pid) => end.is_some_and(|end| end.pid == *pid),
            CrashScope::Policy { .. } => false,
        };
        is_exposed.then_some(Endings::All)
    }

    /// Returns the fault that explains this exit. Without an `end`, returns why the server may fail to start.
    pub(crate) fn excuse(&self, node: &str, end: Option<&Crashed>, log_tail: &str) -> Option<String> {
        let Circumstances { exposures, is_restarted, .. } = self.circumstances(node, end);
        match end {
            Some(end) => explaining_fault(&exposures, &end.cause, log_tail).map(|fault| fault.reason.clone()),
            None => {
                let by_policy = is_restarted.then(|| "its restart policy starts it again".to_owned());
                exposures.into_iter().next().map(|fault| fault.reason).or(by_policy)
            }
        }
    }

    /// Returns why the server may stay down permanently, if its files were damaged.
    pub(crate) fn damage_reason(&self, node: &str) -> Option<String> {
        let all = self.lock();
        let damage =
            all.iter().find(|expected| expected.node == node && expected.scope.lasts_with_the_files());
        damage.map(|expected| expected.reason.clone())
    }

    fn starting(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.starting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<ExpectedCrash>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use machines::compat::UnexpectedExit;

    use super::*;

    #[test]
    fn no_fault_excuses_a_simulated_panic_and_the_words_of_a_reason_do_not_matter() {
        let expected_crashes = ExpectedCrashes::default();
        expected_crashes.begin(1, &["n1".to_owned()], "full", &CrashScope::Everything);
        expected_crashes.begin(2, &["n2".to_owned()], "stopped", &CrashScope::Stop);
        let is_excused = |node, cause| {
            expected_crashes.excuse(node, Some(&Crashed { pid: 7, process: None, cause }), "").is_some()
        };
        let abort = || CrashCause::Abort { code: 74, reason: "its peer had exit code 0".to_owned() };
        assert!(!is_excused("n1", CrashCause::Panic { reason: String::new() }));
        assert!(is_excused("n1", abort()));
        assert!(!is_excused("n2", abort()));
    }

    #[tokio::test]
    async fn failed_fsync_explains_failed_start_but_no_later_crash() {
        let expected_crashes = ExpectedCrashes::default();
        let seen =
            |node, failed| serde_json::json!({"node": node, "server": {"counts": {"failed_fsyncs": failed}}});
        expected_crashes.note_failed_fsyncs(1, &serde_json::json!({"nodes": [seen("n1", 1), seen("n2", 0)]}));
        assert!(
            expected_crashes.damage_reason("n1").is_some() && expected_crashes.damage_reason("n2").is_none()
        );
        let end = UnexpectedExit { pid: 7, status: "exit code 1".to_owned() };
        for start in [Err(()), Ok(Json::Null)] {
            let failed = expected_crashes.during_start("n1", async { start }).await.is_err();
            assert_eq!(expected_crashes.reason("n1", Some(&end)).is_some(), failed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn command_explains_an_abnormal_exit_only_while_it_acts() {
        let expected_crashes = ExpectedCrashes::default();
        let nodes = ["n1".to_owned()];
        let explains = |status: &str| {
            let exit = UnexpectedExit { pid: 7, status: status.to_owned() };
            expected_crashes.reason("n1", Some(&exit)).is_some()
        };
        let stops = ["exit code 0", "exit code 1", "exit code 143", "process `agent`: killed by SIGTERM"];
        let abnormal = ["exit code 2", "exit code 134", "killed by SIGSEGV"];
        expected_crashes.begin(1, &nodes, "active", &CrashScope::Stop);
        let action = async {
            assert!(abnormal.into_iter().all(explains));
            assert!(!explains("exit code 101"));
        };
        expected_crashes.during_action(1, &nodes, "active", action).await;
        tokio::time::sleep(REPORT_DELAY).await;
        assert!(stops.into_iter().all(explains));
        assert!(!abnormal.into_iter().any(explains));
    }

    #[test]
    fn a_removal_explains_an_exit_but_no_crash() {
        let expected_crashes = ExpectedCrashes::default();
        expected_crashes.begin(1, &["n1".to_owned()], "removed", &CrashScope::Leaving(7));
        let explains = |status: &str| {
            let exit = UnexpectedExit { pid: 7, status: status.to_owned() };
            expected_crashes.reason("n1", Some(&exit)).is_some()
        };
        assert!(
            ["exit code 0", "exit code 1", "exit code 70", "killed by SIGTERM"].into_iter().all(explains)
        );
        assert!(!["exit code 2", "exit code 101", "killed by SIGABRT"].into_iter().any(explains));
    }

    #[test]
    fn crash_is_expected_only_within_its_scope() {
        let expected_crashes = ExpectedCrashes::default();
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let end = |pid, status: &str| UnexpectedExit { pid, status: status.to_owned() };
        let (killed, panicked) = (end(7, "killed by SIGKILL"), end(7, "exit code 101"));
        expected_crashes.begin(1, &nodes, "armed", &CrashScope::End(CrashCause::signal("SIGKILL")));
        assert_eq!(expected_crashes.reason("n1", Some(&killed)).as_deref(), Some("armed"));
        assert_eq!(expected_crashes.reason("n1", Some(&panicked)), None);
        assert_eq!(expected_crashes.reason("n1", None), None);
        expected_crashes.withdraw(1, "n2");
        assert_eq!(expected_crashes.reason("n2", Some(&killed)), None);

        expected_crashes.begin(4, &nodes[1..], "limited", &CrashScope::Server(7));
        assert_eq!(expected_crashes.reason("n2", Some(&panicked)).as_deref(), Some("limited"));
        assert_eq!(expected_crashes.reason("n2", Some(&end(8, "exit code 101"))), None, "it had no limits");
        assert_eq!(expected_crashes.reason("n2", None), None);
        expected_crashes.withdraw(4, "n2");

        expected_crashes.begin(2, &nodes[..1], "full", &CrashScope::Everything);
        assert_eq!(expected_crashes.reason("n1", None).as_deref(), Some("full"));
        assert_eq!(expected_crashes.damage_reason("n1"), None);
        expected_crashes.begin(3, &nodes[1..], "damaged", &CrashScope::Damage);
        assert_eq!(expected_crashes.damage_reason("n2").as_deref(), Some("damaged"));
        expected_crashes.wiped("n2");
        assert_eq!((expected_crashes.damage_reason("n2"), expected_crashes.reason("n2", None)), (None, None));
    }
}
