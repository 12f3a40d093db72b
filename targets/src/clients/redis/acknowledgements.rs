//! `WAIT` and `WAITAOF`, with which a write counts only once it is replicated or fsynced.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::{Dialer, Info, RespConnection, field, is_withheld, unexpected};
use crate::clients::error::ClientError;
use crate::clients::resp::Reply;
use crate::types::{OptionError, TargetOptions};

/// The part of `--op-timeout` for which the server waits. It answers before the client gives up, and by
/// default after the next fsync of `appendfsync everysec`.
const TIMEOUT_SHARE: f64 = 0.6;
const SURVEY_LIMIT: Duration = Duration::from_secs(5);

/// What must confirm each write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Acknowledgements {
    replicas: u16,
    local_fsync: bool,
    replica_fsyncs: u16,
    timeout_ms: u32,
}

impl Acknowledgements {
    pub(super) fn read(options: &TargetOptions) -> Result<Self, OptionError> {
        let wait = options.get("wait").unwrap_or("0");
        let replicas = wait.parse().map_err(|_| OptionError {
            reason: format!("--opt wait={wait}: expected a number of replicas, such as 1"),
        })?;
        let waitaof = options.get("waitaof").unwrap_or("0");
        let (local, remote) = waitaof.split_once(',').unwrap_or((waitaof, "0"));
        let (local @ ("0" | "1"), Ok(replica_fsyncs)) = (local.trim(), remote.trim().parse()) else {
            return Err(OptionError {
                reason: format!(
                    "--opt waitaof={waitaof}: expected LOCAL,REPLICAS with 0 or 1 for LOCAL, such as 1,0"
                ),
            });
        };
        // A timeout of zero would wait forever.
        let timeout_ms = ((options.op_timeout.as_millis() as f64 * TIMEOUT_SHARE) as u32).max(1);
        Ok(Acknowledgements { replicas, local_fsync: local == "1", replica_fsyncs, timeout_ms })
    }

    pub(crate) fn needs_fsync(&self) -> bool {
        self.local_fsync || self.replica_fsyncs > 0
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &'static str> {
        [(self.replicas > 0).then_some("WAIT"), self.needs_fsync().then_some("WAITAOF")].into_iter().flatten()
    }

    /// Waits until the last write on `connection` is confirmed. The primary has applied the write, so
    /// every error is indeterminate.
    pub(super) async fn confirm(&self, connection: &mut RespConnection) -> Result<(), ClientError> {
        for command in self.commands() {
            let wanted = match command {
                "WAIT" => vec![self.replicas],
                _ => vec![self.local_fsync.into(), self.replica_fsyncs],
            };
            let words: Vec<_> = wanted.iter().map(u16::to_string).collect();
            let request = format!("{command} {} {}", words.join(" "), self.timeout_ms);
            let reply = connection.exchange(&request.split(' ').collect::<Vec<_>>()).await?;
            let counts = match &reply {
                Reply::Error(text) => return Err(ClientError::unanswered(format!("{text} ({request})"))),
                Reply::List(counts) => counts.as_slice(),
                count => std::slice::from_ref(count),
            };
            let counts: Vec<_> = counts.iter().filter_map(Reply::as_int).collect();
            if counts.len() != wanted.len() {
                return Err(unexpected(&reply));
            }
            if counts.iter().zip(wanted).any(|(count, wanted)| *count < wanted.into()) {
                let counts = counts.iter().map(i64::to_string).collect::<Vec<_>>().join(" ");
                let reason = format!("too few acknowledgements: {request} returned {counts}");
                return Err(ClientError::unanswered(reason));
            }
        }
        Ok(())
    }

    /// Checks that `primary` has enough replicas, of which `with_aof` keep an append-only file.
    pub(crate) fn check_replicas(
        &self,
        primary: &str,
        replicas: usize,
        with_aof: usize,
    ) -> Result<(), String> {
        let (option, wanted, found, kind) = if replicas < self.replicas.into() {
            ("wait", self.replicas, replicas, "")
        } else if with_aof < self.replica_fsyncs.into() {
            ("waitaof", self.replica_fsyncs, with_aof, " with `appendonly yes`")
        } else {
            return Ok(());
        };
        let noun = if wanted == 1 { "replica" } else { "replicas" };
        Err(format!(
            "--opt {option} needs {wanted} {noun}{kind}, but {primary} has {found}; lower the number or add replicas"
        ))
    }

    /// Checks that each primary among `addresses` can confirm a write. Writes nothing, and ignores what
    /// the servers do not reveal.
    pub(crate) async fn check_servers(&self, dialer: &Dialer, addresses: &[String]) -> Result<(), String> {
        if self.commands().next().is_none() {
            return Ok(());
        }
        let asked = addresses.iter().map(|address| timeout(SURVEY_LIMIT, self.survey(dialer, address)));
        let servers: Vec<_> = join_all(asked).await.into_iter().flatten().flatten().collect();
        for Survey { address, info, obstacle, .. } in servers.iter().filter(|server| server.is_primary) {
            if let Some(obstacle) = obstacle {
                return Err(obstacle.clone());
            }
            let Some(Ok(replicas)) = info.get("connected_slaves").map(str::parse::<usize>) else { continue };
            let without_aof = servers.iter().filter(|other| {
                !other.is_primary
                    && other.info.get("master_replid") == info.get("master_replid")
                    && other.info.get("aof_enabled") == Some("0")
            });
            self.check_replicas(address, replicas, replicas.saturating_sub(without_aof.count()))?;
        }
        Ok(())
    }

    async fn survey<'a>(&self, dialer: &Dialer, address: &'a str) -> Result<Survey<'a>, ClientError> {
        let mut connection = dialer.dial(address).await?;
        let is_primary = connection.role().await?.primary;
        let info = connection.info("default").await.unwrap_or_default();
        let obstacle = if is_primary { self.obstacle(&mut connection, address).await? } else { None };
        Ok(Survey { address, is_primary, info, obstacle })
    }

    async fn obstacle(
        &self,
        connection: &mut RespConnection,
        address: &str,
    ) -> Result<Option<String>, ClientError> {
        for command in self.commands() {
            let probe = match command {
                "WAIT" => vec![command, "0", "1"],
                _ => vec![command, if self.local_fsync { "1" } else { "0" }, "0", "1"],
            };
            let Reply::Error(text) = connection.exchange(&probe).await? else { continue };
            let remedy = if text.contains("appendonly") {
                "set `appendonly yes`"
            } else if command == "WAITAOF" && text.contains("unknown command") {
                "use Redis 7.2 or later"
            } else if is_withheld(&text) {
                "allow the command"
            } else {
                continue;
            };
            let (option, text) =
                (command.to_lowercase(), text.split(", with args").next().unwrap_or_default());
            return Ok(Some(format!(
                "{address} refuses {command} ({text}); {remedy}, or omit --opt {option}"
            )));
        }
        let never_fsyncs = self.local_fsync
            && field(&connection.exchange(&["CONFIG", "GET", "appendfsync"]).await?, "appendfsync")
                == Some("no");
        Ok(never_fsyncs.then(|| {
            format!(
                "{address} has `appendfsync no` and never confirms an fsync; change it, or omit --opt waitaof"
            )
        }))
    }
}

/// What one server revealed before the run.
struct Survey<'a> {
    address: &'a str,
    is_primary: bool,
    info: Info,
    /// Why the server can never confirm a write, with the remedy.
    obstacle: Option<String>,
}
