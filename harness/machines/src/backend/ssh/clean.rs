//! The part of `stormglass clean` that works on SSH hosts.

use super::install::{install, requested_dir};
use super::leftovers::{self, Kind};
use super::{Connector, SshError, SshHost, SshOptions};
use crate::output;

/// Selects what [`clean`] removes.
pub struct CleanScope<'a> {
    /// Removes only this run, even if it is still running.
    pub run: Option<&'a str>,
    /// Also removes the runs that are still running.
    pub all: bool,
    /// Only prints what would be removed.
    pub dry_run: bool,
}

/// Removes the node directories of ended runs from a host, then the binaries, and prints a line for each.
pub async fn clean(host: &SshHost, options: &SshOptions, scope: &CleanScope<'_>) -> Result<(), SshError> {
    let connector = Connector::new(options)?;
    let session = connector.log_in(host).await?;
    let dir = requested_dir(options);
    let removed = if scope.dry_run { "would be removed" } else { "removed" };
    let found = leftovers::list(&session, dir, "").await?;
    if found.is_empty() {
        output::out(format_args!("{host}: nothing to remove"));
    }
    let mut is_in_use = false;
    for (kind, path) in found.iter().filter(|(kind, _)| *kind != Kind::Binary) {
        let run = path.rsplit('/').next().and_then(|name| name.split('-').next()).unwrap_or_default();
        let reason_to_keep = match (kind, scope.run) {
            (Kind::Elsewhere, _) => Some("it belongs to another host that shares this directory".to_owned()),
            (_, Some(wanted)) if wanted != run => Some("it belongs to another run".to_owned()),
            (Kind::Running, None) if !scope.all => {
                Some(format!("its run is in progress; `--run {run}` ends it"))
            }
            _ => None,
        };
        if let Some(reason) = reason_to_keep {
            output::out(format_args!("{host}: {path}: skipped, {reason}"));
            is_in_use = true;
            continue;
        }
        if !scope.dry_run {
            let installed = install(&session, &connector.package, options).await?;
            leftovers::run(&session, r#"exec "$@""#, &installed.command(&["agent", "clean", "--dir", path]))
                .await?;
        }
        output::out(format_args!("{host}: {path}: {removed}"));
    }
    if !is_in_use && scope.run.is_none() {
        // List again, because removing a directory may have installed this build.
        for (_, path) in
            leftovers::list(&session, dir, "").await?.iter().filter(|(kind, _)| *kind == Kind::Binary)
        {
            if !scope.dry_run {
                leftovers::remove_binary(&session, path).await?;
            }
            output::out(format_args!("{host}: {path}: {removed}"));
        }
    }
    session.close().await;
    Ok(())
}
