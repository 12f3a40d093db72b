//! Opens the byte stream under an SSH connection, directly or through a proxy command.

use std::io;
use std::net::IpAddr;
use std::process::Stdio;
use std::time::Duration;

use model::text::visible;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::{TcpStream, lookup_host};
use tokio::process::{Child, ChildStderr, Command};
use tokio::task::JoinHandle;

use super::user_config::HostConfig;
use crate::agent::Pipe;
use crate::output;

/// A longer line of a proxy's messages is printed in pieces.
const MAX_LINE_BYTES: u64 = 16 << 10;
/// The wait for a proxy's last messages. A child of the proxy can keep their pipe open.
const LAST_MESSAGES_LIMIT: Duration = Duration::from_secs(2);

pub(super) struct Transport {
    pub(super) pipe: Pipe,
    /// The address at which clients reach the host.
    pub(super) address: IpAddr,
    pub(super) proxy: Option<Proxy>,
}

/// The proxy command, which is killed on drop.
pub(super) struct Proxy {
    _child: Child,
    messages: JoinHandle<()>,
}

impl Proxy {
    /// Waits for the messages that say why the connection has failed.
    pub(super) async fn end(self) {
        let _ = tokio::time::timeout(LAST_MESSAGES_LIMIT, self.messages).await;
    }
}

/// The messages can quote the banner of a jump host, so they get the escapes of all other output.
async fn print_messages(stderr: ChildStderr) {
    let mut reader = BufReader::new(stderr);
    let mut line = Vec::new();
    while let Ok(1..) = (&mut reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await {
        output::err(visible(String::from_utf8_lossy(&line).trim_end()));
        line.clear();
    }
}

impl Transport {
    pub(super) async fn open(config: &HostConfig) -> io::Result<Self> {
        let destination = (config.host.host.as_str(), config.host.port);
        let Some((program, arguments)) = config.proxy.split_first() else {
            let stream = TcpStream::connect(destination).await?;
            // Requests are small and wait for their replies, so Nagle's algorithm would only add latency.
            let _ = stream.set_nodelay(true);
            let address = stream.peer_addr()?.ip().to_canonical();
            let (reader, writer) = stream.into_split();
            let pipe = Pipe { reader: Box::new(reader), writer: Box::new(writer) };
            return Ok(Transport { pipe, address, proxy: None });
        };
        let address = lookup_host(destination).await.ok().and_then(|mut all| all.next()).ok_or_else(|| {
            io::Error::other("its name does not resolve here, and clients do not use the SSH proxy; run Stormglass on the jump host")
        })?;
        let mut command = Command::new(program);
        // In its own process group it survives Ctrl-C, so that the run can still heal its faults.
        command.args(arguments).process_group(0).kill_on_drop(true);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (reader, writer) =
            child.stdout.take().zip(child.stdin.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let pipe = Pipe { reader: Box::new(reader), writer: Box::new(writer) };
        let stderr = child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let proxy = Proxy { _child: child, messages: tokio::spawn(print_messages(stderr)) };
        Ok(Transport { pipe, address: address.ip().to_canonical(), proxy: Some(proxy) })
    }
}
