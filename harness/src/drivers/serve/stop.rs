//! Asks a run to stop. This is the only request that changes anything.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;

use axum::extract::{Path as AxumPath, State};
use axum::http::{HeaderMap, StatusCode};
use results::catalog::{self, control};

use super::guard::resolve_run;
use super::{HttpError, Site, blocking};

/// The visitors who may stop a run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopPolicy {
    Never,
    /// Those who connect to a loopback address without a proxy.
    Local,
    /// All who may read the runs.
    Always,
}

impl StopPolicy {
    pub(super) fn allows(self, headers: &HeaderMap) -> bool {
        match self {
            StopPolicy::Never => false,
            StopPolicy::Local => super::guard::is_direct(headers),
            StopPolicy::Always => true,
        }
    }
}

/// Browsers send one of these headers with every POST. Other clients send neither.
fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, host)| Some(host) == text("host")),
        (None, None) => true,
    }
}

/// Handles `POST /stop/{run}`.
pub(super) async fn stop(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
    headers: HeaderMap,
) -> Result<(StatusCode, &'static str), HttpError> {
    let forbidden = |why: &str| Err(HttpError(StatusCode::FORBIDDEN, why.to_owned()));
    if !is_same_origin(&headers) {
        return forbidden("a page of another origin cannot stop a run");
    }
    if !site.stop.allows(&headers) {
        return forbidden(
            "this server is read-only; to stop runs, start it with --allow-stop and without --read-only",
        );
    }
    blocking(move || {
        let conflict = |why: String| HttpError(StatusCode::CONFLICT, why);
        let dir = resolve_run(&site.root, &run)?;
        if !dir.is_dir() {
            return Err(HttpError::no_run(&run));
        }
        if !catalog::is_running(&dir) {
            return Err(conflict("the run is not in progress".to_owned()));
        }
        if !control::is_stop_requested(&dir) {
            let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
            let file = File::options().append(true).custom_flags(flags).open(dir.join(control::FILE));
            file.and_then(|mut file| file.write_all(b"stop\n")).map_err(|error| {
                conflict(format!(
                    "cannot write to the run's control file: {error}; press Ctrl-C in its terminal"
                ))
            })?;
        }
        Ok((StatusCode::ACCEPTED, "the run was asked to stop\n"))
    })
    .await?
}
