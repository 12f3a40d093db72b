//! What a run has seen of grants and of its load, and which settings were without effect for that reason.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use checkers::Value;

#[derive(Debug, Default)]
struct Seen {
    any: AtomicBool,
    lease: AtomicBool,
    token: AtomicBool,
    end_of_load: AtomicBool,
}

/// A handle that the workload shares with its generator.
#[derive(Clone, Debug, Default)]
pub(super) struct Grants(Arc<Seen>);

impl Grants {
    /// Notes the result of a successful acquire.
    pub(super) fn note(&self, grant: &Value) {
        let has = |field: &str| !grant[field].is_nil();
        self.0.any.store(true, Relaxed);
        self.0.lease.fetch_or(has("lease_ms") || has("kept_ms"), Relaxed);
        self.0.token.fetch_or(has("token") || grant.as_int().is_some(), Relaxed);
    }

    pub(super) fn end_load(&self) {
        self.0.end_of_load.store(true, Relaxed);
    }

    pub(super) fn has_load_ended(&self) -> bool {
        self.0.end_of_load.load(Relaxed)
    }

    /// Returns why a setting has had no effect, if so.
    pub(super) fn why_idle(&self, setting: &str, renews: bool) -> Option<&'static str> {
        let Seen { any, lease, token, .. } = &*self.0;
        let has_lease = lease.load(Relaxed);
        match setting {
            _ if !any.load(Relaxed) => None,
            "keep-one-in" if !renews => Some("it keeps the lock by renewals, which are off; use hold=TIME"),
            "keep-one-in" if !has_lease => Some("`acquire` returned no `lease_ms`; use hold=TIME"),
            "stall-one-in" | "crash-one-in" | "slow-clocks" if !has_lease => Some(
                "`acquire` returned no `lease_ms`; return it, or use the faults pause@clients and kill@clients",
            ),
            "fencing" if !token.load(Relaxed) => {
                Some("`acquire` returned no `token`, so nothing was written")
            }
            _ => None,
        }
    }
}
