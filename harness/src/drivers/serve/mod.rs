//! The web server behind `stormglass serve`.
//!
//! | module | purpose |
//! |---|---|
//! | [`guard`] | access control and path validation |
//! | `connections` | accepts connections and closes stalled ones |
//! | `listing` | lists the runs and what has changed |
//! | `files` | serves the files of runs |
//! | `archive` | streams a run as a zip file |
//! | `live` | streams the progress of a run |
//! | `stop` | asks a run to stop |
//! | `metrics` | serves metrics to Prometheus |

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use axum::extract::{Path as AxumPath, Request, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Router, middleware};
use results::catalog::Catalog;
use tokio::io::AsyncReadExt;

mod archive;
mod connections;
mod files;
pub mod guard;
mod listing;
mod live;
mod metrics;
mod stop;

use guard::Guard;
pub(crate) use stop::StopPolicy;

/// The state shared by all requests.
pub(crate) struct Site {
    /// The canonical path of the directory of runs.
    root: PathBuf,
    catalog: Mutex<Catalog>,
    guard: Guard,
    stop: StopPolicy,
    index: Arc<tokio::sync::Mutex<listing::Index>>,
    metrics: metrics::Cache,
}

/// Serves the runs in `root`, read-only, until `stop` completes, without waiting for open live streams.
///
/// # Errors
/// Fails if `root` cannot be resolved.
pub async fn serve(
    listener: tokio::net::TcpListener,
    root: &Path,
    guard: Guard,
    stop: impl Future<Output = ()>,
) -> std::io::Result<()> {
    serve_with(listener, root, guard, StopPolicy::Never, stop).await
}

pub(crate) async fn serve_with(
    listener: tokio::net::TcpListener,
    root: &Path,
    guard: Guard,
    stop: StopPolicy,
    shutdown: impl Future<Output = ()>,
) -> std::io::Result<()> {
    let root = root.canonicalize()?;
    let site = Arc::new(Site {
        catalog: Mutex::new(Catalog::new(&root)),
        root,
        guard,
        stop,
        index: Arc::default(),
        metrics: Arc::default(),
    });
    let app = Router::new()
        .route("/", get(|| async { Html(results::site::page()) }))
        .route("/runs", get(listing::runs))
        .route("/runs/{*run}", get(listing::run))
        .route("/metrics", get(metrics::metrics))
        .route("/results/{*run}", get(run_results))
        .route("/files/{*path}", get(files::file))
        .route("/zip/{*run}", get(archive::zip))
        .route("/live/{*run}", get(live::live))
        .route("/stop/{*run}", post(stop::stop))
        .fallback(
            |uri: Uri| async move { HttpError::not_found(format!("there is no page at {}", uri.path())) },
        )
        .layer(middleware::from_fn(not_found_page))
        .layer(middleware::from_fn_with_state(Arc::clone(&site), guard::authorize))
        .with_state(site);
    tokio::select! {
        () = connections::accept(listener, app, connections::REQUEST_TIMEOUT) => {}
        () = shutdown => {}
    }
    Ok(())
}

/// An error response with a plain-text message.
#[derive(Clone)]
pub(crate) struct HttpError(StatusCode, String);

impl HttpError {
    fn no_run(run: &str) -> Self {
        Self::not_found(format!("there is no such run: {run}"))
    }

    fn not_found(what: impl ToString) -> Self {
        HttpError(StatusCode::NOT_FOUND, what.to_string())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, axum::Extension(self.clone()), self.1 + "\n").into_response()
    }
}

/// Middleware that turns "not found" into a page for browsers.
async fn not_found_page(request: Request, next: middleware::Next) -> Response {
    let depth = page_depth(request.uri(), request.headers());
    let mut response = next.run(request).await;
    match (response.extensions_mut().remove::<HttpError>(), depth) {
        (Some(HttpError(StatusCode::NOT_FOUND, message)), Some(depth)) => {
            (StatusCode::NOT_FOUND, Html(results::site::not_found(&message, depth))).into_response()
        }
        _ => response,
    }
}

/// If a browser will show the response, returns the number of directories in its address.
fn page_depth(uri: &Uri, headers: &HeaderMap) -> Option<usize> {
    let accepted = headers.get(header::ACCEPT)?.to_str().ok()?;
    accepted.starts_with("text/html").then(|| uri.path().matches('/').count().saturating_sub(1))
}

/// Does work on files outside the threads that answer requests.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, HttpError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| HttpError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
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
