//! The web server behind `stormglass serve`.
//!
//! | module | purpose |
//! |---|---|
//! | [`guard`] | access control and path validation |
//! | `files` | serves the files of runs |
//! | `archive` | streams a run as a zip file |
//! | `live` | streams the statistics of a running test |
//! | `metrics` | serves metrics to Prometheus |
//!
//! The server is read-only.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use axum::extract::{Path as AxumPath, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router, middleware};
use results::catalog::Catalog;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use crate::suite::stored;

mod archive;
mod files;
pub mod guard;
mod live;
mod metrics;

use guard::Guard;

/// The state shared by all requests.
pub(crate) struct Site {
    /// The canonical path of the directory of runs.
    root: PathBuf,
    catalog: Mutex<Catalog>,
    guard: Guard,
    metrics: metrics::Cache,
}

/// Serves the runs in `root` until `stop` completes, without waiting for open live streams.
///
/// # Errors
/// Fails if `root` cannot be resolved or the listener fails.
pub async fn serve(
    listener: tokio::net::TcpListener,
    root: &Path,
    guard: Guard,
    stop: impl Future<Output = ()>,
) -> std::io::Result<()> {
    let root = root.canonicalize()?;
    let site =
        Arc::new(Site { catalog: Mutex::new(Catalog::new(&root)), root, guard, metrics: Arc::default() });
    let app = Router::new()
        .route("/", get(|| async { Html(results::site::page()) }))
        .route("/runs", get(runs))
        .route("/metrics", get(metrics::metrics))
        .route("/results/{*run}", get(run_results))
        .route("/files/{*path}", get(files::file))
        .route("/zip/{*run}", get(archive::zip))
        .route("/live/{*run}", get(live::live))
        .layer(middleware::from_fn_with_state(Arc::clone(&site), guard::authorize))
        .with_state(site);
    let app = app.into_make_service_with_connect_info::<SocketAddr>();
    tokio::select! {
        served = axum::serve(listener, app) => served,
        () = stop => Ok(()),
    }
}

/// An error response with a plain-text message.
pub(crate) struct HttpError(StatusCode, String);

impl HttpError {
    fn not_found(what: impl ToString) -> Self {
        HttpError(StatusCode::NOT_FOUND, what.to_string())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, [(header::CONTENT_TYPE, "text/plain; charset=utf-8")], self.1 + "\n").into_response()
    }
}

/// Handles `GET /runs`: lists all runs and suites.
async fn runs(State(site): State<Arc<Site>>) -> Result<Json<Value>, HttpError> {
    let listed = tokio::task::spawn_blocking(move || {
        let listing = site.catalog.lock().unwrap_or_else(PoisonError::into_inner).list();
        let suites = listing.suites.iter().map(|path| {
            let dir = site.root.join(path);
            let title = stored::read(&dir).map(|suite| suite.title).unwrap_or_default();
            json!({"path": path, "title": title, "times": stored::times(&dir)})
        });
        json!({"runs": listing.runs, "cut": listing.cut, "suites": suites.collect::<Vec<_>>()})
    });
    listed.await.map(Json).map_err(|error| HttpError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

/// Handles `GET /results/{run}`: returns the run's `results.json`.
async fn run_results(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
) -> Result<Response, HttpError> {
    let file = guard::resolve(&site.root, &format!("{run}/{}", results::store::file::RESULTS))?;
    let mut opened = guard::open(&file).await?;
    let mut text = Vec::new();
    opened.read_to_end(&mut text).await.map_err(|error| HttpError::not_found(format!("{run}: {error}")))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], text).into_response())
}
