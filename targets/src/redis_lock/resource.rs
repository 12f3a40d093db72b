//! The protected resource: a separate Redis server on the clients' machine. No fault affects it, so the
//! verdict reflects only the lock.
//!
//! It also issues the fencing tokens, because the lock servers are independent and volatile and so
//! cannot keep a monotonic counter. A client takes a token after acquiring the lock. The token is valid
//! if the lease has not expired by then.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::clients::redis::Redis;
use crate::subprocess::Subprocess;

const START_LIMIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The resource's server, which is killed on drop.
pub struct Resource {
    pub address: String,
    _server: Subprocess,
}

impl Resource {
    /// Starts the server and waits until it responds.
    pub async fn start() -> Result<Self, String> {
        let deadline = Instant::now() + START_LIMIT;
        let failed = |reason: &dyn std::fmt::Display| {
            format!("cannot start the resource that the lock protects: {reason}")
        };
        loop {
            // Another process may take the port first. The server then exits, and the loop retries.
            let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|socket| socket.local_addr());
            let address = free.map_err(|error| failed(&error))?;
            let mut command = Command::new("redis-server");
            command.args(["--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--port"]);
            command.arg(address.port().to_string());
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
            let server = Subprocess::start(&mut command).map_err(|error| failed(&error))?;
            while !server.has_ended() {
                let answer = match Redis::default().dial(&address.to_string()).await {
                    Ok(mut connection) => connection.call(&["PING"]).await.map(drop),
                    Err(error) => Err(error),
                };
                match answer {
                    Ok(()) if !server.has_ended() => {
                        return Ok(Resource { address: address.to_string(), _server: server });
                    }
                    Err(error) if Instant::now() >= deadline => return Err(failed(&error)),
                    _ => sleep(POLL_INTERVAL).await,
                }
            }
            if Instant::now() >= deadline {
                return Err(failed(&"redis-server exits immediately"));
            }
        }
    }
}
