//! Sees whether a new user could log in after the faults. This comes last, because a login may end the old session.

use std::time::Duration;

use results::internal::Sought;
use targets::internal::{Destination, LoginError, OwnRequests};
use tokio::time::{Instant, sleep, timeout_at};

use super::Phases;
use crate::engine::run::recovery::waits;

const PAUSE: Duration = Duration::from_millis(250);
/// After a failure, so many logins in a row must work, unless the service has always failed now and then.
const STREAK: u32 = 6;

impl Phases<'_> {
    pub(super) async fn log_in_again(&self) {
        let has_faults = !self.plan.schedule.steps.is_empty() && self.plan.gathers_evidence;
        let Some(requests) = self.plan.target.capabilities().own_requests.filter(|_| has_faults) else {
            return;
        };
        let nodes = self.cluster.serving();
        let is_active =
            |node: &str| nodes.len() == 1 || self.recorder.shares(|it| it.takes_changes(node)) == Some(true);
        for (home, node) in nodes.iter().enumerate().filter(|(_, node)| is_active(node)) {
            let error = tokio::select! {
                biased;
                () = self.interrupt.raised() => return,
                error = self.lasting_login_error(requests, home) => error,
            };
            match error {
                None => {}
                Some(LoginError::Refused(error)) => {
                    let warning =
                        format!("{node} refused a new login, so its recovery is not tested: {error}");
                    self.progress.warn(self.recorder, &warning);
                }
                Some(LoginError::Failed(error)) => {
                    let seconds = self.plan.recovery_limit.as_secs_f64();
                    return waits::record(
                        self.recorder,
                        Some(seconds),
                        Sought::Login(format!("at {node}, {error}")),
                    );
                }
            }
        }
    }

    async fn lasting_login_error(&self, requests: &dyn OwnRequests, home: usize) -> Option<LoginError> {
        let deadline = Instant::now() + self.plan.recovery_limit + self.plan.op_timeout;
        let mut error = "it got no answer".to_owned();
        let parts = self.recorder.shares(|shares| shares.parts(&[], 0)).unwrap_or_default();
        let was_flawless = parts.first().is_some_and(|service| service.before_faults.failed == 0);
        let mut missing = 1;
        while Instant::now() < deadline {
            let to = Destination { cluster: self.cluster.addresses(), home, options: &self.plan.options };
            match timeout_at(deadline, requests.login_error(to)).await {
                Ok(Some(LoginError::Failed(latest))) => {
                    error = latest;
                    missing = if was_flawless { STREAK } else { 1 };
                    sleep(PAUSE).await;
                }
                Ok(None) if missing > 1 => missing -= 1,
                Ok(answer) => return answer,
                Err(_) => break,
            }
        }
        Some(LoginError::Failed(error))
    }
}
