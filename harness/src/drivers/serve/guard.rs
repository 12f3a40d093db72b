//! Access control and path validation.

use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use sha2::{Digest, Sha256};
use targets::internal::socket_table::Peer;
use thiserror::Error;
use tokio::fs::File;

use super::{HttpError, Site};

/// The cookie that stores the token after it was given in a URL.
const COOKIE: &str = "stormglass-token";
/// A shorter token could be guessed.
const MIN_TOKEN_LENGTH: usize = 16;
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "via"];

/// The access policy of the server.
#[derive(Debug)]
pub enum Guard {
    /// Accepts the direct requests of this process's user to a loopback address. Any local user may read `/metrics`.
    Local,
    /// Accepts requests that present this token.
    Token(String),
}

/// An insecure server configuration.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum GuardError {
    /// The address is not a loopback address, and there is no token.
    #[error(
        "--listen {0} would expose all runs to the network; give a token with --token or STORMGLASS_TOKEN"
    )]
    Open(IpAddr),
    /// The token is short enough to be guessed.
    #[error(
        "the token has {0} characters but needs at least {MIN_TOKEN_LENGTH}; generate one with `openssl \
         rand -hex 16`"
    )]
    Short(usize),
}

impl Guard {
    /// Returns the policy for a listen address and an optional token.
    ///
    /// # Errors
    /// Fails if the token is too short, or is missing for a non-loopback address.
    pub fn new(address: IpAddr, token: Option<String>) -> Result<Self, GuardError> {
        match token {
            Some(token) if token.len() < MIN_TOKEN_LENGTH => Err(GuardError::Short(token.len())),
            Some(token) => Ok(Guard::Token(token)),
            None if address.is_loopback() => Ok(Guard::Local),
            None => Err(GuardError::Open(address)),
        }
    }

    fn admits(&self, request: &Request) -> bool {
        match self {
            // Checking the Host header prevents DNS rebinding, where another site resolves its name to
            // this machine.
            Guard::Local => {
                let is_owner = request.extensions().get::<Peer>() == Some(&Peer::Owner);
                is_direct(request.headers()) && (is_owner || request.uri().path() == "/metrics")
            }
            Guard::Token(token) => {
                let given = [in_header(request.headers()), in_cookie(request.headers()), in_query(request)];
                given.into_iter().flatten().any(|given| same(given, token))
            }
        }
    }
}

/// Returns whether the request is addressed to this machine, and names no proxy.
pub(super) fn is_direct(headers: &HeaderMap) -> bool {
    headers.get(header::HOST).is_some_and(|host| host.to_str().is_ok_and(is_loopback_host))
        && !PROXY_HEADERS.iter().any(|name| headers.contains_key(*name))
}

fn is_loopback_host(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    name == "localhost"
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn in_header(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ")
}

fn in_cookie(headers: &HeaderMap) -> Option<&str> {
    let cookies = headers.get(header::COOKIE)?.to_str().ok()?;
    cookies.split("; ").find_map(|cookie| cookie.strip_prefix(COOKIE)?.strip_prefix('='))
}

fn in_query(request: &Request) -> Option<&str> {
    request.uri().query()?.split('&').find_map(|part| part.strip_prefix("token="))
}

/// Compares hashes, so that the timing does not reveal where the tokens differ.
fn same(given: &str, token: &str) -> bool {
    Sha256::digest(given) == Sha256::digest(token)
}

/// Returns whether another site made the request. It could not read the response, but it could cause
/// heavy load. Top-level navigation from a link is allowed; navigation in a frame is not.
fn is_cross_site(headers: &HeaderMap) -> bool {
    let has_header = |name: &str, text: &str| headers.get(name).is_some_and(|value| value == text);
    let follows_a_link = has_header("sec-fetch-mode", "navigate") && has_header("sec-fetch-dest", "document");
    has_header("sec-fetch-site", "cross-site") && !follows_a_link
}

/// Middleware that rejects unauthorized requests and adds security headers to responses.
pub(super) async fn authorize(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    let is_stop = request.method() == Method::POST && request.uri().path().starts_with("/stop/");
    if !is_stop && !matches!(*request.method(), Method::GET | Method::HEAD) {
        return HttpError(StatusCode::METHOD_NOT_ALLOWED, "use GET, or POST for /stop/RUN".to_owned())
            .into_response();
    }
    if is_cross_site(request.headers()) || !site.guard.admits(&request) {
        let help = match site.guard {
            Guard::Local => {
                "this server accepts only local requests from the user who started it; use http://127.0.0.1 or \
                 http://localhost. For other users or a proxy, start it with STORMGLASS_TOKEN"
            }
            Guard::Token(_) => "missing or wrong token; add ?token=… to the URL",
        };
        return HttpError(StatusCode::FORBIDDEN, help.to_owned()).into_response();
    }
    // A link with a wrong token must not overwrite a valid cookie.
    let shown = match &site.guard {
        Guard::Token(token) if in_query(&request).is_some_and(|given| same(given, token)) => {
            Some(token.clone())
        }
        _ => None,
    };
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    if let Some(token) = shown
        && let Ok(cookie) =
            HeaderValue::from_str(&format!("{COOKIE}={token}; HttpOnly; SameSite=Lax; Path=/"))
    {
        headers.insert(header::SET_COOKIE, cookie);
    }
    response
}

/// Resolves a requested path inside `root`. Paths and symlinks that lead outside are reported as not
/// found.
pub(super) fn resolve(root: &Path, requested: &str) -> Result<PathBuf, HttpError> {
    let not_found = || HttpError::not_found(format!("there is no such file: {requested}"));
    let relative = Path::new(requested);
    if !relative.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(not_found());
    }
    let found = root.join(relative).canonicalize().map_err(|_| not_found())?;
    if found.starts_with(root) { Ok(found) } else { Err(not_found()) }
}

/// Like [`resolve`], for the directory of a run, which its suite may have moved or removed.
pub(super) fn resolve_run(root: &Path, run: &str) -> Result<PathBuf, HttpError> {
    let dir = root.join(run);
    let is_plain = Path::new(run).components().all(|part| matches!(part, Component::Normal(_)));
    let found =
        dir.ancestors().filter(|_| is_plain && run.len() < libc::PATH_MAX as usize).find_map(|above| {
            let mut found = above.canonicalize().ok()?;
            found.extend(dir.strip_prefix(above).ok()?);
            Some(found)
        });
    found.filter(|found| found.starts_with(root)).ok_or_else(|| HttpError::no_run(run))
}

/// Opens a regular file, unless a symlink leads outside `root`.
pub(super) fn open_inside(root: &Path, path: &Path) -> Option<std::fs::File> {
    let path = path.canonicalize().ok().filter(|path| path.starts_with(root))?;
    let file = std::fs::File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path).ok()?;
    file.metadata().ok()?.is_file().then_some(file)
}

/// Opens a regular file and rejects anything else. Reading a FIFO left by a server would block forever.
pub(super) async fn open(path: &Path) -> Result<File, HttpError> {
    let not_found = |error: &dyn std::fmt::Display| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        HttpError::not_found(format!("{name}: {error}"))
    };
    let opened = tokio::fs::OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path).await;
    let opened = opened.map_err(|error| not_found(&error))?;
    let metadata = opened.metadata().await.map_err(|error| not_found(&error))?;
    if metadata.is_file() { Ok(opened) } else { Err(not_found(&"not a regular file")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_served_without_a_token() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        assert!(matches!(Guard::new(address("127.0.0.1"), None), Ok(Guard::Local)));
        assert!(matches!(Guard::new(address("::1"), None), Ok(Guard::Local)));
        assert_eq!(Guard::new(address("0.0.0.0"), None).unwrap_err(), GuardError::Open(address("0.0.0.0")));
        assert_eq!(
            Guard::new(address("10.0.0.1"), Some("short".to_owned())).unwrap_err(),
            GuardError::Short(5)
        );
        for (host, is_local) in [
            ("localhost:7878", true),
            ("127.0.0.1", true),
            ("[::1]:80", true),
            ("evil.example:7878", false),
            ("10.0.0.1:7878", false),
        ] {
            assert_eq!(is_loopback_host(host), is_local, "{host}");
        }
    }

    #[test]
    fn paths_cannot_escape_the_root() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().canonicalize().unwrap().join("runs");
        std::fs::create_dir_all(root.join("a")).unwrap();
        std::fs::write(home.path().join("secret"), "x").unwrap();
        std::fs::write(root.join("a/report.html"), "x").unwrap();
        std::os::unix::fs::symlink("../secret", root.join("out")).unwrap();
        std::os::unix::fs::symlink("a", root.join("latest")).unwrap();
        assert!(resolve(&root, "latest/report.html").is_ok());
        for path in ["out", "../secret", "a/../../secret", "/etc/passwd", "a/./report.html/..", "none", ""] {
            assert!(open_inside(&root, &root.join(path)).is_none(), "{path}");
            assert_eq!(resolve_run(&root, path).is_ok(), ["none", ""].contains(&path), "{path}");
            let found = resolve(&root, path);
            assert!(found.is_err() || found.is_ok_and(|found| found == root), "{path}");
        }
    }
}
