//! The secrets in the settings of containers and pods. Some become known only while those start.

use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use targets::adapter::Adapter;
use targets::internal::attached::DeploymentSecrets;

use super::Secrets;

/// How the name of a secret ends, in lower case.
const NAME_ENDINGS: [&str; 8] = ["password", "passwd", "pass", "pwd", "secret", "token", "auth", "key"];
/// What can stand between the name and the value.
const JOINERS: &[u8] = b"=: \t\"'\\";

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

    pub(crate) fn now(&self) -> Arc<Secrets> {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let deployed = self.target.capabilities().attachment.map(|attachment| attachment.secrets());
        if let Some(deployed) = deployed.filter(|deployed| !Arc::ptr_eq(deployed, &latest.0)) {
            let all = self.given.clone().and(Secrets::of_deployment(&deployed));
            *latest = (deployed, Arc::new(all));
        }
        Arc::clone(&latest.1)
    }
}

/// Returns where an ordinary word stands as a secret: in a URL, or after a name such as `password=`.
pub(super) fn places_of(word: &str, bytes: &[u8]) -> Vec<Range<usize>> {
    let is_in_word = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let is_secret = |place: &Range<usize>| {
        let before = &bytes[..place.start];
        let after = &bytes[place.end..];
        let name_end = before.iter().rposition(|byte| !JOINERS.contains(byte)).map_or(0, |at| at + 1);
        let (name, joiner) = before.split_at(name_end);
        let has_ending = |ending: &&str| {
            name[name.len().saturating_sub(ending.len())..].eq_ignore_ascii_case(ending.as_bytes())
        };
        let is_named = !joiner.is_empty() && NAME_ENDINGS.iter().any(has_ending);
        is_named && !after.first().is_some_and(is_in_word)
            || before.ends_with(b":") && after.starts_with(b"@")
    };
    let starts = bytes.windows(word.len()).enumerate().filter(|(_, window)| *window == word.as_bytes());
    starts.map(|(at, _)| at..at + word.len()).filter(is_secret).collect()
}
