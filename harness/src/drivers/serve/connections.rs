//! Accepts connections. Unlike `axum::serve`, it closes those that do not complete a request.

use std::time::Duration;

use axum::Router;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use targets::internal::socket_table::Peers;
use tokio::net::TcpListener;

/// The time for sending the head of a request. No route waits for a body.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves `app` until the future is dropped. Each request has the `Peer` of its connection as an extension.
pub(super) async fn accept(mut listener: TcpListener, app: Router, timeout: Duration) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(timeout);
    loop {
        // This waits and retries after an error, such as too many open files.
        let (stream, _) = Listener::accept(&mut listener).await;
        let peer = Peers::open().of(&stream);
        let app = TowerToHyperService::new(app.clone());
        let service = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
            request.extensions_mut().insert(peer);
            app.call(request)
        });
        tokio::spawn(http.serve_connection(TokioIo::new(stream), service));
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn a_connection_with_an_incomplete_request_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(accept(listener, Router::new(), Duration::from_millis(50)));
        for sent in [
            "",
            "GET / HTTP/1.1\r\nHost: local",
            "GET / HTTP/1.1\r\n\r\nGET /",
            "POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\nhalf",
        ] {
            let mut stream = TcpStream::connect(address).await.unwrap();
            let _ = stream.write_all(sent.as_bytes()).await;
            let mut answer = Vec::new();
            let closed = tokio::time::timeout(Duration::from_secs(60), stream.read_to_end(&mut answer));
            assert!(closed.await.is_ok(), "{sent:?}");
        }
    }
}
