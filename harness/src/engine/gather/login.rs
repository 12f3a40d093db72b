//! Sees whether a new user could log in after the faults. This comes last, because a login may end the old session.
//!
//! A second login can fail by its nature, as with a one-time code. So the run tries one before the faults too.

use std::time::Duration;

use machines::nodes::Cluster;
use results::internal::Sought;
use results::internal::thresholds::clients::LOGIN_STREAK;
use targets::internal::{Destination, LoginError, OwnRequests};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Claim, Extension, HealedRun, Inquiry, waits};
use crate::engine::load::{Load, LoadError};
use crate::engine::plan::Plan;

const PAUSE: Duration = Duration::from_millis(250);

/// The logins at one node.
struct Logins<'a> {
    run: HealedRun<'a>,
    requests: &'a dyn OwnRequests,
    home: usize,
    deadline: Instant,
    /// So many more must work.
    missing: u32,
    /// The same after a failure.
    streak: u32,
    /// The latest error. It no longer counts once enough have worked.
    error: LoginError,
    /// Whether a login has worked after one was rejected, which one with an expired credential cannot.
    is_credential_alive: bool,
}

impl Inquiry for Logins<'_> {
    /// Another login.
    type Need = ();

    const EXTENSIONS: &'static [Extension] = &[];

    fn claim(&mut self) -> Claim<()> {
        let is_refused = matches!(self.error, LoginError::Refused(_));
        if self.missing == 0 || is_refused || Instant::now() >= self.deadline {
            Claim::Settled
        } else {
            Claim::Open(())
        }
    }

    async fn serve(&mut self, (): (), _: &mut Load) -> Result<(), LoadError> {
        let HealedRun { plan, cluster, .. } = self.run;
        let to = Destination { cluster: cluster.addresses(), home: self.home, options: &plan.options };
        match self.run.unless_interrupted(timeout_at(self.deadline, self.requests.login_error(to))).await {
            Some(Ok(None)) => {
                self.missing -= 1;
                self.is_credential_alive |= matches!(self.error, LoginError::Rejected(_));
            }
            Some(Ok(Some(error @ LoginError::Refused(_)))) => self.error = error,
            Some(Ok(Some(error))) => {
                self.error = error;
                self.missing = self.streak;
                sleep(PAUSE).await;
            }
            Some(Err(_)) | None => {}
        }
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.deadline += more;
    }
}

/// Returns the requests of the target, if the run has faults after which to test a login.
fn requests_of(plan: &Plan) -> Option<&dyn OwnRequests> {
    let has_faults = !plan.schedule.steps.is_empty() && plan.gathers_evidence;
    plan.target.capabilities().own_requests.filter(|_| has_faults)
}

/// Returns the error of a second login before the faults, if it keeps failing at every node.
pub(in crate::engine) async fn error_before_faults(plan: &Plan, cluster: &Cluster) -> Option<String> {
    let requests = requests_of(plan).filter(|requests| requests.can_replace_session())?;
    let mut error = None;
    // A service can fail a request now and then.
    for home in (0..cluster.serving().len()).flat_map(|home| [home; 2]) {
        let to = Destination { cluster: cluster.addresses(), home, options: &plan.options };
        match timeout(plan.op_timeout, requests.login_error(to)).await {
            Ok(Some(LoginError::Failed(failure) | LoginError::Rejected(failure))) => error = Some(failure),
            Ok(None | Some(LoginError::Refused(_))) | Err(_) => return None,
        }
    }
    error
}

impl HealedRun<'_> {
    pub(in crate::engine) async fn log_in_again(self, load: &mut Load) -> Result<(), LoadError> {
        let HealedRun { plan, cluster, recorder, progress, interrupt, .. } = self;
        let Some(requests) = requests_of(plan) else { return Ok(()) };
        let parts = recorder.ledger(|ledger| ledger.parts(&[], 0)).unwrap_or_default();
        let was_flawless = parts.first().is_some_and(|service| service.before_faults.failed == 0);
        let nodes = cluster.serving();
        let is_active =
            |node: &str| nodes.len() == 1 || recorder.ledger(|it| it.takes_changes(node)) == Some(true);
        for (home, node) in nodes.iter().enumerate().filter(|(_, node)| is_active(node)) {
            let limit = plan.recovery_limit.max(self.slow_time_left());
            let mut logins = Logins {
                run: self,
                requests,
                home,
                deadline: Instant::now() + limit + plan.op_timeout,
                missing: 1,
                streak: if was_flawless { LOGIN_STREAK } else { 1 },
                error: LoginError::Failed("it got no answer".to_owned()),
                is_credential_alive: false,
            };
            self.gather(&mut logins, load).await?;
            let seconds = limit.as_secs_f64();
            match logins.error {
                _ if logins.missing == 0 || interrupt.is_raised() => {}
                LoginError::Refused(error) => {
                    let warning =
                        format!("{node} refused a new login, so its recovery is not tested: {error}");
                    progress.warn(recorder, &warning);
                }
                LoginError::Rejected(error)
                    if !logins.is_credential_alive && !self.can_log_in_anywhere(requests).await =>
                {
                    waits::record(recorder, Some(seconds), Sought::Credential(format!("at {node}, {error}")));
                    break;
                }
                LoginError::Failed(error) | LoginError::Rejected(error) => {
                    waits::record(recorder, Some(seconds), Sought::Login(format!("at {node}, {error}")));
                    break;
                }
            }
        }
        Ok(())
    }

    async fn can_log_in_anywhere(self, requests: &dyn OwnRequests) -> bool {
        let HealedRun { plan, cluster, .. } = self;
        for home in 0..cluster.serving().len() {
            let to = Destination { cluster: cluster.addresses(), home, options: &plan.options };
            if let Ok(None) = timeout(plan.op_timeout, requests.login_error(to)).await {
                return true;
            }
        }
        false
    }
}
