//! Checks that the prefix of a run is unused, and deletes the run's keys.

use std::time::Duration;

use super::report::within;
use super::{Kind, System};

const SCAN_TIMEOUT: Duration = Duration::from_secs(60);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) async fn check_unused(system: &System) -> Result<(), String> {
    for address in system.contact().map(|contact| contact.addresses.clone()).unwrap_or_default() {
        let found = within(SCAN_TIMEOUT, system.protocol().is_untouched(&address)).await;
        if !found.map_err(|error| format!("{address}: {error}"))? {
            return Err(format!(
                "{address} already has keys with the prefix `{}`, which the run would delete; \
                 choose another --opt prefix",
                system.prefix()
            ));
        }
    }
    Ok(())
}

pub(super) async fn remove(system: &System) -> Result<(), String> {
    let mut problems = Vec::new();
    let mut done = false;
    for server in system.rediscover().await {
        match within(REMOVAL_TIMEOUT, system.protocol().remove_all(&server.address)).await {
            Ok(removed) => done |= removed,
            Err(error) => problems.push(format!("{}: {error}", server.address)),
        }
    }
    // In etcd, a deletion through any member applies to the whole cluster.
    if done && (problems.is_empty() || system.kind() == Kind::Etcd) {
        return Ok(());
    }
    if problems.is_empty() {
        problems.push("no primary answers".to_owned());
    }
    Err(format!("keys with the prefix `{}` may remain: {}", system.prefix(), problems.join("; ")))
}
