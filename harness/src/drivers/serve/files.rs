//! Serves the files of runs. Only Stormglass's reports are served as HTML, never files from a node's
//! directory.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path as AxumPath, State};
use axum::http::{HeaderMap, HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use results::store::file as stored;
use tokio::io::AsyncReadExt;

use super::guard::{open, resolve};
use super::{HttpError, Site, page_depth};

/// Sandboxes each page. A server under test may have written it, so it must not be able to fetch other
/// runs.
const POLICY: &str = "sandbox allow-scripts allow-downloads allow-popups; default-src 'none'; \
                      style-src 'unsafe-inline'; script-src 'unsafe-inline'";
const CHUNK_BYTES: usize = 256 << 10;

/// Handles `GET /files/{path}`.
pub(super) async fn file(
    State(site): State<Arc<Site>>,
    AxumPath(path): AxumPath<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let found = resolve(&site.root, &path).map_err(|error| match path.rsplit_once('/') {
        Some((run, stored::REPORT)) if resolve(&site.root, run).is_ok() => HttpError::not_found(format!(
            "the run {run} has no report; once the run has ended, `stormglass report` creates one"
        )),
        Some((run, stored::REPORT)) => HttpError::no_run(run),
        _ => error,
    })?;
    let opened = open(&found).await?;
    let metadata =
        opened.metadata().await.map_err(|error| HttpError::not_found(format!("{path}: {error}")))?;
    // Files grow during a run, so send only the length seen at the start.
    let chunks = stream::unfold(opened.take(metadata.len()), |mut file| async move {
        let mut chunk = vec![0; CHUNK_BYTES];
        match file.read(&mut chunk).await {
            Ok(0) => None,
            Ok(length) => {
                chunk.truncate(length);
                Some((Ok(chunk), file))
            }
            Err(error) => Some((Err(error), file)),
        }
    });
    let depth = page_depth(&uri, &headers).filter(|_| content_type(&path).starts_with("text/html"));
    let way_back = depth.map(|depth| Ok(results::site::way_back(depth).into_bytes()));
    let mut response = Body::from_stream(chunks.chain(stream::iter(way_back))).into_response();
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type(&path)));
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    Ok(response)
}

fn content_type(path: &str) -> &'static str {
    let name = path.rsplit('/').next().unwrap_or_default();
    let is_node_file = path.split('/').any(|part| part == stored::NODES);
    match name {
        stored::REPORT | "index.html" if !is_node_file => "text/html; charset=utf-8",
        _ if name.ends_with(".json") => "application/json",
        _ if [".jsonl", ".log", ".md", ".txt", ".xml", ".toml", ".conf"]
            .iter()
            .any(|end| name.ends_with(end)) =>
        {
            "text/plain; charset=utf-8"
        }
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_files_are_never_served_as_html() {
        assert_eq!(content_type("raft-kv-register/x/report.html"), "text/html; charset=utf-8");
        assert_eq!(content_type("raft-kv-register/x/nodes/n1/report.html"), "application/octet-stream");
        assert_eq!(content_type("raft-kv-register/x/nodes/n1/server.log"), "text/plain; charset=utf-8");
    }
}
