//! An SSH connection and the commands that run over it.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use russh::client::{self, Handle};
use russh::{Channel, ChannelMsg};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::credentials::Credentials;
use super::error::SshError;
use super::handshake::{HostKeyCheck, LoginError};
use super::host::SshHost;
use super::known_hosts::KnownHosts;
use super::login::log_in;
use super::transport::{Proxy, Transport};
use super::user_config::HostConfig;
use crate::agent::Pipe;

/// The timeout for the TCP connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// The timeout for the handshake and authentication.
const LOGIN_LIMIT: Duration = Duration::from_secs(30);
/// The idle time before a keep-alive is sent.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(2);
const MAX_MISSED_KEEP_ALIVES: usize = 3;
/// The amount of output kept per stream of a command.
const MAX_OUTPUT_BYTES: usize = 16 << 10;
/// The buffer size for an agent's unread output.
const PIPE_BYTES: usize = 256 << 10;
/// The SSH extended data type for standard error.
const STDERR: u32 = 1;

/// An authenticated connection to a host.
pub(super) struct Session {
    handle: Handle<HostKeyCheck>,
    pub(super) host: SshHost,
    /// The resolved address of the host.
    pub(super) address: IpAddr,
    _proxy: Option<Proxy>,
}

/// How a remote command ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ExitStatus {
    Code(u32),
    /// The signal's name, without `SIG`.
    Signal(String),
    /// The connection closed before a status arrived.
    #[default]
    Lost,
}

#[derive(Clone, Debug, Default)]
pub(super) struct CommandResult {
    pub(super) end: ExitStatus,
    pub(super) output: String,
    pub(super) stderr: String,
}

/// The standard error and exit status of a long-running command, updated as they arrive.
pub(super) type SharedResult = Arc<Mutex<CommandResult>>;

impl Session {
    pub(super) async fn open(
        settings: &HostConfig,
        known: KnownHosts,
        credentials: &Credentials,
    ) -> Result<Self, SshError> {
        let host = &settings.host;
        let unreachable = |reason: String| SshError::Unreachable { host: host.to_string(), reason };
        let Transport { pipe, address, proxy } = match timeout(CONNECT_LIMIT, Transport::open(settings)).await
        {
            Ok(opened) => opened.map_err(|error| unreachable(error.to_string()))?,
            Err(_) => return Err(unreachable(format!("no answer within {} s", CONNECT_LIMIT.as_secs()))),
        };
        let stream = tokio::io::join(pipe.reader, pipe.writer);
        let mut config = client::Config::default();
        config.keepalive_interval = Some(KEEP_ALIVE_EVERY);
        config.keepalive_max = MAX_MISSED_KEEP_ALIVES;
        config.preferred = known.preferred(&settings.known_as);
        let key_check = HostKeyCheck { host: settings.known_as.clone(), known };
        let login = async {
            let mut handle = client::connect_stream(Arc::new(config), stream, key_check).await?;
            log_in(&mut handle, host, credentials).await?;
            Ok(handle)
        };
        let failure = match timeout(LOGIN_LIMIT, login).await {
            Ok(Ok(handle)) => return Ok(Session { handle, host: host.clone(), address, _proxy: proxy }),
            Ok(Err(LoginError::Rejected(error))) => error,
            Ok(Err(LoginError::Protocol(error))) => unreachable(error.to_string()),
            Err(_) => unreachable(format!("the login timed out after {} s", LOGIN_LIMIT.as_secs())),
        };
        if let Some(proxy) = proxy {
            proxy.end().await;
        }
        Err(failure)
    }

    /// Runs a POSIX shell script to completion, with `input` as its standard input.
    pub(super) async fn run(
        &self,
        script: &str,
        arguments: &[&str],
        input: Bytes,
    ) -> Result<CommandResult, russh::Error> {
        let (mut reader, writer) = self.exec(script, arguments).await?.split();
        let feed = async {
            // If the command stops reading, its own output and status explain why.
            let _ = writer.data_bytes(input).await;
            let _ = writer.eof().await;
            std::future::pending::<()>().await;
        };
        let mut result = CommandResult::default();
        let listen = async {
            while let Some(message) = reader.wait().await {
                if let Some(data) = result.process_message(message) {
                    append(&mut result.output, &data);
                }
            }
        };
        tokio::select! {
            () = feed => {}
            () = listen => {}
        }
        Ok(result)
    }

    /// Starts a long-running command and returns a pipe to its standard input and output.
    pub(super) async fn start(
        &self,
        script: &str,
        arguments: &[&str],
    ) -> Result<(Pipe, SharedResult), russh::Error> {
        let (mut reader, writer) = self.exec(script, arguments).await?.split();
        let (near, mut far) = tokio::io::duplex(PIPE_BYTES);
        let shared = SharedResult::default();
        tokio::spawn({
            let shared = Arc::clone(&shared);
            async move {
                while let Some(message) = reader.wait().await {
                    let data = shared.lock().unwrap_or_else(PoisonError::into_inner).process_message(message);
                    // Keep receiving after the reader is gone, to collect standard error and the exit
                    // status.
                    if let Some(data) = data {
                        let _ = far.write_all(&data).await;
                    }
                }
            }
        });
        Ok((Pipe { reader: Box::new(near), writer: Box::new(Box::pin(writer.make_writer())) }, shared))
    }

    async fn exec(&self, script: &str, arguments: &[&str]) -> Result<Channel<client::Msg>, russh::Error> {
        let channel = self.handle.channel_open_session().await?;
        // The login shell could be any shell, so use it only to start `sh`.
        let words = ["sh", "-c", script, "stormglass"].into_iter().chain(arguments.iter().copied());
        let command: Vec<String> = words.map(quote).collect();
        channel.exec(false, command.join(" ")).await?;
        Ok(channel)
    }

    pub(super) async fn close(&self) {
        let _ = self.handle.disconnect(russh::Disconnect::ByApplication, "", "en").await;
    }
}

impl CommandResult {
    /// Records standard error and the exit status. Returns the data if the message is standard output.
    fn process_message(&mut self, message: ChannelMsg) -> Option<Bytes> {
        match message {
            ChannelMsg::Data { data } => return Some(data),
            ChannelMsg::ExtendedData { data, ext: STDERR } => append(&mut self.stderr, &data),
            ChannelMsg::ExitStatus { exit_status } => self.end = ExitStatus::Code(exit_status),
            ChannelMsg::ExitSignal { signal_name, .. } => {
                self.end = ExitStatus::Signal(format!("{signal_name:?}"))
            }
            _ => {}
        }
        None
    }

    /// Formats standard error and the exit status as one line.
    pub(super) fn describe(&self) -> String {
        let stderr: Vec<&str> = self.stderr.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let end = match &self.end {
            ExitStatus::Code(code) => format!("exit code {code}"),
            ExitStatus::Signal(signal) => format!("killed by SIG{signal}"),
            ExitStatus::Lost => "the connection broke".to_owned(),
        };
        if stderr.is_empty() { end } else { format!("{} ({end})", stderr.join(" / ")) }
    }
}

/// Appends `data`, keeping only the last [`MAX_OUTPUT_BYTES`].
fn append(text: &mut String, data: &[u8]) {
    text.push_str(&String::from_utf8_lossy(data));
    if text.len() > MAX_OUTPUT_BYTES {
        let mut cut = text.len() - MAX_OUTPUT_BYTES;
        while !text.is_char_boundary(cut) {
            cut += 1;
        }
        text.drain(..cut);
    }
}

/// Quotes `word` so that a shell treats it literally.
fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoting_preserves_arguments() {
        let words = ["plain", "two words", "it's", "$HOME `date` \\ !!", ""];
        let command = format!("printf '%s|' {}", words.map(quote).join(" "));
        let output = std::process::Command::new("sh").args(["-c", &command]).output().expect("a shell");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "plain|two words|it's|$HOME `date` \\ !!||");
    }

    #[test]
    fn describes_signal_and_lost_connection() {
        let mut result =
            CommandResult { stderr: "  cannot\n\nlive \n".to_owned(), ..CommandResult::default() };
        assert_eq!(result.describe(), "cannot / live (the connection broke)");
        let (lang_tag, error_message) = (String::new(), String::new());
        result.process_message(ChannelMsg::ExitSignal {
            signal_name: russh::Sig::KILL,
            core_dumped: false,
            error_message,
            lang_tag,
        });
        assert_eq!(result.describe(), "cannot / live (killed by SIGKILL)");
    }

    #[test]
    fn keeps_only_the_end_of_long_output() {
        let mut text = String::new();
        append(&mut text, "ä".repeat(MAX_OUTPUT_BYTES).as_bytes());
        append(&mut text, b"the end");
        assert!(text.len() <= MAX_OUTPUT_BYTES && text.ends_with("the end"));
    }
}
