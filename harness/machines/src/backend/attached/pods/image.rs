//! Lets one pod try the image of the sidecars alone, because no sidecar can be removed from a pod.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::backend::attached::AttachError;
use crate::backend::attached::platform::Profiles;
use crate::backend::attached::sidecar::{FAILURES_UNDER_PROFILE, MAX_STARTS};

/// What the run knows about the image.
enum State {
    Untried,
    Works,
    Refused(String),
    /// No start in the first pod has succeeded, for a reason that may not be the image.
    Failed(String),
}

pub(super) struct ImageTrial {
    /// Locked until the first sidecar has started, or its pod has given up.
    state: Mutex<State>,
    /// The time between two starts in the first pod.
    pause: Duration,
}

impl ImageTrial {
    pub(super) fn new(pause: Duration) -> Self {
        ImageTrial { state: Mutex::new(State::Untried), pause }
    }

    /// Starts a sidecar with `start`, unless the image has failed in another pod.
    pub(super) async fn start<T, F>(
        &self,
        mut profiles: Profiles,
        start: impl Fn(Profiles) -> F,
    ) -> Result<T, AttachError>
    where
        F: Future<Output = Result<T, AttachError>>,
    {
        let mut state = self.state.lock().await;
        let mut failures = 0;
        loop {
            match &*state {
                State::Untried => {}
                State::Works => break,
                State::Refused(reason) => return Err(AttachError::Refused(reason.clone())),
                State::Failed(reason) => return Err(AttachError::Failed(reason.clone())),
            }
            if failures > 0 {
                sleep(self.pause).await;
            }
            if failures >= FAILURES_UNDER_PROFILE {
                profiles = Profiles::Standard;
            }
            match start(profiles).await {
                Ok(started) => {
                    *state = State::Works;
                    return Ok(started);
                }
                Err(AttachError::Refused(reason)) => *state = State::Refused(reason),
                Err(error) => {
                    tracing::warn!(%error, "cannot start the first sidecar");
                    failures += 1;
                    if failures == MAX_STARTS {
                        *state = State::Failed(error.to_string());
                    }
                }
            }
        }
        drop(state);
        start(profiles).await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use super::*;

    /// Starts a sidecar in the pods `a` and `b`, of which the first `failures` starts fail. Returns the pod and the
    /// profiles of each start, and the number of sidecars that run.
    async fn starts(failures: usize, error: fn(String) -> AttachError) -> (Vec<(char, Profiles)>, usize) {
        let trial = ImageTrial::new(Duration::ZERO);
        let starts = RefCell::new(Vec::new());
        let mut running = 0;
        for pod in ['a', 'b'] {
            let start = |profiles: Profiles| {
                starts.borrow_mut().push((pod, profiles));
                let has_failed = starts.borrow().len() <= failures;
                ready(if has_failed { Err(error("no".to_owned())) } else { Ok(()) })
            };
            running += usize::from(trial.start(Profiles::All, start).await.is_ok());
        }
        (starts.into_inner(), running)
    }

    #[tokio::test]
    async fn only_the_first_pod_gets_sidecars_until_one_starts() {
        let (all, standard) = (('a', Profiles::All), ('a', Profiles::Standard));
        assert_eq!(starts(9, AttachError::Refused).await, (vec![all], 0));
        assert_eq!(starts(9, AttachError::Failed).await, (vec![all, all, standard, standard], 0));
        assert_eq!(starts(1, AttachError::Failed).await, (vec![all, all, ('b', Profiles::All)], 2));
    }
}
