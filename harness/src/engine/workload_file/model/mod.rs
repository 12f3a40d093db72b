//! Checks linearizability against a model that a program of the user defines.
//! `targets/helpers/WORKLOADS.md` specifies the protocol.
//!
//! | module | purpose |
//! |---|---|
//! | `protocol` | the lines, and the form in which values are compared |
//! | `session` | the process, and the steps that it has answered |
//! | `view` | presents those steps to the search as a model |

mod protocol;
mod session;
mod view;

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use checkers::history::{OpStatus, Operation};
use checkers::internal::is_untested;
use checkers::model::DecodeError;
use checkers::{Budget, CheckResult, Checker, History, Linearizability, Verdict};
use results::headline::PROGRAM;
use serde_json::Value as Json;
use workloads::client::CRASH;

use session::{Failure, Session};
use view::View;

/// The name of its result, by which reports explain and draw it.
pub(super) const NAME: &str = "linearizable";

/// How to start a model.
#[derive(Clone)]
pub(crate) struct Launch {
    pub(crate) command: Vec<String>,
    pub(crate) dir: PathBuf,
    /// The time for one answer.
    pub(crate) timeout: Option<Duration>,
    pub(crate) greeting: Json,
}

/// The checker. Its program starts at the first use, and serves every later check, such as those of shrinking.
pub(crate) struct ModelProgram {
    name: String,
    launch: Launch,
    session: OnceLock<Result<Mutex<Session>, Failure>>,
}

impl ModelProgram {
    pub(crate) fn new(launch: Launch) -> Self {
        Self::named(NAME.to_owned(), launch)
    }

    pub(super) fn named(name: String, launch: Launch) -> Self {
        ModelProgram { name, launch, session: OnceLock::new() }
    }

    /// Starts the program, and fails unless it declares each of these operations.
    pub(crate) fn require<'a>(&self, operations: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
        let session = lock(self.session().map_err(Failure::sentence)?);
        operations
            .into_iter()
            .filter(|f| *f != CRASH)
            .try_for_each(|f| session.declaration.kind_of(f).map(drop))
    }

    fn session(&self) -> Result<&Mutex<Session>, &Failure> {
        self.session.get_or_init(|| Session::start(&self.launch).map(Mutex::new)).as_ref()
    }

    fn search<'s>(&self, session: &'s Mutex<Session>) -> Linearizability<View<'s>> {
        Linearizability::new(View::new(&self.launch.command, session))
    }
}

impl Checker for ModelProgram {
    fn name(&self) -> &str {
        &self.name
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        self.session().map_or(Ok(()), |session| self.search(session).understands(history))
    }

    fn changes_nothing(&self, operation: &Operation<'_>) -> bool {
        self.session().is_ok_and(|session| self.search(session).changes_nothing(operation))
    }

    fn knows_processes(&self) -> bool {
        self.session().is_ok_and(|session| lock(session).declaration.with_process)
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        let session = match self.session() {
            Ok(session) => session,
            Err(failure) => return no_verdict(failure),
        };
        // The search polls too seldom to notice a slow program.
        let is_late = || budget.stop.and_then(|stop| stop());
        let view = View::new(&self.launch.command, session).within(&is_late, budget.max_bytes);
        let stop = || lock(session).is_halted().then(|| "the model has stopped".to_owned()).or_else(is_late);
        let result =
            Linearizability::new(view).check(history, &Budget { threads: 1, stop: Some(&stop), ..*budget });
        let mut session = lock(session);
        // Steps that were not asked have looked impossible.
        if let Some(reason) = session.interruption.take() {
            return CheckResult::unknown(result.algorithm, reason);
        }
        session.ask_again(result.verdict == Verdict::Invalid);
        match &session.failure {
            Some(failure) => no_verdict(failure),
            None if is_untested(&result) && has_judged_results(history, &session) => {
                CheckResult { verdict: Verdict::Valid, reason: String::new(), ..result }
            }
            None => result,
        }
    }
}

/// Results such as timestamps need no read, because the model has compared each with the earlier ones.
fn has_judged_results(history: &History, session: &Session) -> bool {
    let succeeded = history.operations().filter(|it| it.status() == OpStatus::Ok);
    succeeded.filter(|it| session.declaration.judges_change(it.invocation.f.as_str())).nth(1).is_some()
}

fn no_verdict(failure: &Failure) -> CheckResult {
    CheckResult::unknown(PROGRAM, failure.sentence()).with("stderr", failure.last_lines.clone())
}

fn lock(session: &Mutex<Session>) -> MutexGuard<'_, Session> {
    session.lock().unwrap_or_else(PoisonError::into_inner)
}
