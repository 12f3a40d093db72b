//! The secrets in the settings of containers and pods. Some become known only while those start.

use std::sync::{Arc, Mutex, PoisonError};

use targets::adapter::Adapter;
use targets::internal::attached::DeploymentSecrets;

use super::Secrets;

pub(crate) fn of(target: &dyn Adapter) -> Arc<DeploymentSecrets> {
    target.capabilities().attachment.map(|attachment| attachment.secrets()).unwrap_or_default()
}

/// The secrets of one run.
pub(crate) struct KnownSecrets {
    target: Arc<dyn Adapter>,
    given: Secrets,
    /// All of them, with the deployment's part as it was then.
    latest: Mutex<(Arc<DeploymentSecrets>, Arc<Secrets>)>,
}

impl KnownSecrets {
    /// `given` are those of the flags and the target.
    pub(crate) fn new(target: Arc<dyn Adapter>, given: Secrets) -> Self {
        let latest = Mutex::new((Arc::default(), Arc::new(given.clone())));
        KnownSecrets { target, given, latest }
    }

    /// Returns all but those that the run has created. This is fast enough for each event.
    pub(crate) fn now(&self) -> Arc<Secrets> {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let deployed = self.target.capabilities().attachment.map(|attachment| attachment.secrets());
        if let Some(deployed) = deployed.filter(|deployed| !Arc::ptr_eq(deployed, &latest.0)) {
            let all = self.given.with_deployed(&deployed);
            *latest = (deployed, Arc::new(all));
        }
        Arc::clone(&latest.1)
    }

    /// Returns every secret that is known so far.
    pub(crate) fn all(&self) -> Secrets {
        self.now().with_created(self.target.as_ref())
    }
}
