//! Follows a Job and its pods by polling, which needs no recovery after an outage.

use std::time::{Duration, Instant};

use super::kubectl::{Kubectl, list};
use super::manifest::Manifest;
use super::snapshot::Snapshot;
use super::{note, obstacle, signals};

/// How long pods may be pending before the cause is looked up.
const NORMAL_START: Duration = Duration::from_secs(3);
/// How long to wait for the first pod if its obstacle is unlikely to go away. Allows a second image pull.
const LASTING_OBSTACLE: Duration = Duration::from_secs(20);

/// Polls one Job of a campaign.
pub(super) struct Watch<'a> {
    kubectl: &'a Kubectl,
    manifest: &'a Manifest,
    component: &'a str,
    pub(super) began: Instant,
    idle_since: Option<Instant>,
    /// When the current obstacle was first found to be a lasting one.
    lasting_since: Option<Instant>,
    has_run: bool,
    reported: String,
}

impl<'a> Watch<'a> {
    pub(super) fn new(kubectl: &'a Kubectl, manifest: &'a Manifest, component: &'a str) -> Self {
        Watch {
            kubectl,
            manifest,
            component,
            began: Instant::now(),
            idle_since: None,
            lasting_since: None,
            has_run: false,
            reported: String::new(),
        }
    }

    pub(super) fn poll(&self) -> Result<Snapshot, String> {
        let all = self.kubectl.get("jobs.batch,pods", &self.manifest.selector(self.component))?;
        let (mut jobs, pods): (Vec<_>, _) =
            list(&all["items"]).iter().cloned().partition(|item| item["kind"] == "Job");
        Ok(Snapshot { job: jobs.pop().unwrap_or_default(), pods })
    }

    /// Waits for the next poll. A long campaign polls less often.
    pub(super) fn pause(&self) {
        signals::pause((self.began.elapsed() / 20).clamp(Duration::from_secs(1), Duration::from_secs(5)));
    }

    /// Records that a pod has run since the last poll.
    pub(super) fn progressed(&mut self) {
        (self.idle_since, self.lasting_since, self.has_run) = (None, None, true);
    }

    /// Returns the cause and the remedy once no pod has been able to run for too long.
    pub(super) fn stuck(&mut self, now: &Snapshot) -> Result<Option<String>, String> {
        if now.in_phase("Running").next().is_some() {
            self.progressed();
            return Ok(None);
        }
        let idle = self.idle_since.get_or_insert_with(Instant::now).elapsed();
        if idle < NORMAL_START {
            return Ok(None);
        }
        let claim = self.kubectl.get("persistentvolumeclaims", self.manifest.claim_name())?;
        let events =
            self.kubectl.get("events", "--field-selector=reason!=Pulled,reason!=Created,reason!=Started")?;
        let Some(cause) = obstacle::find(now, &claim, list(&events["items"])) else {
            self.idle_since = None;
            return Ok(None);
        };
        let is_lasting = !self.has_run && obstacle::is_lasting(&cause);
        self.lasting_since = is_lasting.then(|| self.lasting_since.unwrap_or_else(Instant::now));
        if idle >= self.manifest.options.start_timeout
            || self.lasting_since.is_some_and(|since| since.elapsed() >= LASTING_OBSTACLE)
        {
            return Ok(Some(format!(
                "no pod can start ({cause}); {}",
                obstacle::remedy(&cause, &self.kubectl.namespace)
            )));
        }
        if cause != self.reported {
            note(&format!("waiting for a pod: {cause}"));
            self.reported = cause;
        }
        Ok(None)
    }
}
