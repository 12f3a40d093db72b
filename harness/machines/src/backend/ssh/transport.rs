//! Opens the byte stream under an SSH connection, directly or through a proxy command.

use std::io;
use std::net::IpAddr;
use std::process::Stdio;

use tokio::net::{TcpStream, lookup_host};
use tokio::process::{Child, Command};

use super::user_config::HostConfig;
use crate::agent::Pipe;

pub(super) struct Transport {
    pub(super) pipe: Pipe,
    /// The address at which clients reach the host.
    pub(super) address: IpAddr,
    /// The proxy command, which is killed on drop.
    pub(super) proxy: Option<Child>,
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
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (reader, writer) =
            child.stdout.take().zip(child.stdin.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let pipe = Pipe { reader: Box::new(reader), writer: Box::new(writer) };
        Ok(Transport { pipe, address: address.ip().to_canonical(), proxy: Some(child) })
    }
}
