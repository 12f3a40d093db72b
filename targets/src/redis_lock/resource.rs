//! What the lock protects: a Redis server of its own, beside the clients, that no fault touches.
//!
//! So the verdict is about the lock. It also hands out the tokens, since the lock's servers have nothing
//! that only grows: they forget, and none of them knows what the others have. Whoever has the lock takes
//! a number, and has it for certain if its lease is not over then.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::clients::redis::Redis;
use crate::subprocess::Subprocess;

/// How long it may take to start.
const START_LIMIT: Duration = Duration::from_secs(10);
/// How often it is asked while it starts.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A server that lives as long as this.
pub struct Resource {
    /// Where clients reach it.
    pub address: String,
    _server: Subprocess,
}

impl Resource {
    /// Starts it, and waits until it answers.
    ///
    /// # Errors
    /// In words, when it does not.
    pub async fn start() -> Result<Self, String> {
        let deadline = Instant::now() + START_LIMIT;
        let failed = |reason: &dyn std::fmt::Display| format!("the resource behind the lock: {reason}");
        loop {
            // Free a moment ago; if somebody else has taken it since, the server ends, and we try again.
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
                return Err(failed(&"redis-server ends as soon as it is started"));
            }
        }
    }
}
