//! Planned failovers of Redis. Each command replies `OK` before it acts and may then fail without a
//! reply, so only the roles of the servers count as evidence.

use std::time::Duration;

use checkers::Name;
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::connection::{Dialer, Info, is_withheld};
use crate::clients::resp::Reply;
use crate::types::drill::DrillOutcome::{self, NotNow, Refused, Unknown};
use crate::types::drill::{Drill, DrillRequest};

const LOSES_WRITES: &str = "can lose acknowledged writes, including those of other users";

const FAILOVER: Drill = Drill::new(
    "failover",
    "FAILOVER: the primary hands over to a replica that has caught up (6.2 or later, without Sentinel)",
);
const SENTINEL_FAILOVER: Drill =
    Drill::new("sentinel-failover", "SENTINEL FAILOVER: a Sentinel promotes a replica; can lose writes")
        .harming(LOSES_WRITES);
const CLUSTER_FAILOVER: Drill =
    Drill::new("cluster-failover", "CLUSTER FAILOVER: a replica catches up and is elected");
const FORCE: Drill = Drill::new(
    "cluster-failover-force",
    "CLUSTER FAILOVER FORCE: a replica is elected without catching up; can lose writes",
)
.harming(LOSES_WRITES);
const TAKEOVER: Drill = Drill::new(
    "cluster-failover-takeover",
    "CLUSTER FAILOVER TAKEOVER: a replica takes the slots without an election; can lose writes",
)
.harming(LOSES_WRITES);

pub(crate) const ALL: &[Drill] = &[FAILOVER, SENTINEL_FAILOVER, CLUSTER_FAILOVER, FORCE, TAKEOVER];
pub(crate) const WITH_REPLICAS: &[Drill] = &[FAILOVER];
pub(crate) const WITH_SENTINEL: &[Drill] = &[SENTINEL_FAILOVER];
pub(crate) const IN_CLUSTER: &[Drill] = &[CLUSTER_FAILOVER, FORCE, TAKEOVER];
pub(crate) const WITHOUT_SENTINEL: &[Drill] = &[FAILOVER, CLUSTER_FAILOVER, FORCE, TAKEOVER];

/// An idle primary still sends pings of this size to its replicas.
const PING_BYTES: u64 = 14;
const REQUEST_LIMIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long `FAILOVER` may block writes while the replica catches up. A cluster allows the same time.
const CATCH_UP_MS: &str = "5000";
const PROMOTION_LIMIT: Duration = Duration::from_secs(8);
/// Sentinel leaves the old primary writable for ten seconds or more.
const DEMOTION_LIMIT: Duration = Duration::from_secs(30);

/// The servers on which a drill acts.
pub(crate) struct Deployment<'a> {
    pub(crate) dialer: &'a Dialer,
    pub(crate) servers: &'a [(Name, String)],
    /// The login and the addresses of the Sentinels, and their name for the primary.
    pub(crate) sentinels: Option<(&'a Dialer, &'a [String], &'a str)>,
    /// Whether to save new roles in the configuration files. Those of existing servers are the user's.
    pub(crate) saves_roles: bool,
    /// Keys of the run, which identify its shards in a cluster that other applications use too.
    pub(crate) keys: &'a [String],
}

/// A server with its `INFO replication`.
struct Server {
    name: Name,
    address: String,
    info: Info,
}

impl Server {
    fn is_primary(&self) -> bool {
        self.info.get("role") == Some("master")
    }

    fn follows(&self, primary: &Server) -> bool {
        primary.is_primary()
            && self.info.get("master_link_status") == Some("up")
            && self.info.get("master_replid") == primary.info.get("master_replid")
    }

    /// Operators set the priority to 0 on replicas that must never be promoted.
    fn may_be_promoted(&self) -> bool {
        self.info.get("slave_priority") != Some("0")
    }

    fn offset(&self) -> u64 {
        self.info.get("master_repl_offset").and_then(|bytes| bytes.parse().ok()).unwrap_or(0)
    }

    fn upstream(&self) -> [Option<&str>; 2] {
        ["master_host", "master_port"].map(|name| self.info.get(name))
    }

    /// Returns the announced host and port of each online replica, sorted.
    fn replicas(&self) -> Vec<(&str, &str)> {
        let replicas = self.info.fields().filter_map(|(_, line)| {
            let field = |name| line.split(',').find_map(|pair| pair.strip_prefix(name));
            (field("state=")? == "online").then_some((field("ip=")?, field("port=")?))
        });
        let mut replicas: Vec<_> = replicas.collect();
        replicas.sort_unstable();
        replicas
    }
}

impl Deployment<'_> {
    pub(crate) async fn drill(&self, request: &DrillRequest) -> DrillOutcome {
        self.fail_over(request).await.unwrap_or_else(|outcome| outcome)
    }

    async fn fail_over(&self, request: &DrillRequest) -> Result<DrillOutcome, DrillOutcome> {
        let drill =
            *ALL.iter().find(|drill| drill.name == request.name).ok_or_else(|| request.unsupported())?;
        let earlier = self.survey().await?;
        sleep(POLL_INTERVAL).await;
        let servers = self.survey().await?;
        let mut pairs: Vec<(&Server, &Server)> = servers
            .iter()
            .filter(|replica| replica.may_be_promoted())
            .filter_map(|replica| Some((servers.iter().find(|primary| replica.follows(primary))?, replica)))
            .collect();
        // A workload may use only one shard, and the failover of an idle one would test nothing.
        let used = if IN_CLUSTER.contains(&drill) { self.with_keys(&servers).await } else { Vec::new() };
        pairs.retain(|(primary, _)| used.is_empty() || used.contains(&primary.name));
        let is_busy = |primary: &Server| {
            earlier.iter().any(|then| {
                then.name == primary.name && primary.offset().saturating_sub(then.offset()) > PING_BYTES
            })
        };
        if pairs.iter().any(|(primary, _)| is_busy(primary)) {
            pairs.retain(|(primary, _)| is_busy(primary));
        }
        let &(old, chosen) = request.choose(&pairs).ok_or_else(|| {
            NotNow("no primary in use has a connected replica that may be promoted".to_owned())
        })?;
        let replicas: Vec<&Server> = servers.iter().filter(|server| server.follows(old)).collect();
        let began = Instant::now();
        let new = match drill {
            FAILOVER => self.hand_over(request, old, &replicas).await?,
            SENTINEL_FAILOVER => {
                self.ask_a_sentinel(request).await?;
                self.promoted(&replicas).await?
            }
            _ => {
                let mut command = vec!["CLUSTER", "FAILOVER"];
                command.extend(drill.name.strip_prefix("cluster-failover-"));
                call(self.dialer, &chosen.address, &command).await?;
                self.promoted(&[chosen]).await?
            }
        };
        let promoted_ms = began.elapsed().as_millis() as u64;
        // Writes to the old primary are lost only now, so the run must not end earlier.
        let demoted = self.first(&[old], DEMOTION_LIMIT, |server| !server.is_primary()).await;
        let evidence = json!({
            "primary_before": old.name.as_str(),
            "primary_after": new.name.as_str(),
            "promoted_after_ms": promoted_ms,
            "demoted_after_ms": demoted.map(|_| began.elapsed().as_millis() as u64),
        });
        Ok(DrillOutcome::Observed { nodes: vec![old.name.to_string(), new.name.to_string()], evidence })
    }

    /// Returns the primaries on which one of [`Self::keys`] exists.
    async fn with_keys(&self, servers: &[Server]) -> Vec<Name> {
        let commands: Vec<_> = self.keys.iter().map(|key| vec!["EXISTS".to_owned(), key.clone()]).collect();
        let mut names = Vec::new();
        for server in servers {
            let ask = async { self.dialer.dial(&server.address).await?.call_all(&commands).await };
            if server.is_primary()
                && !commands.is_empty()
                && matches!(timeout(REQUEST_LIMIT, ask).await, Ok(Ok(replies)) if replies.contains(&Reply::Int(1)))
            {
                names.push(server.name.clone());
            }
        }
        names
    }

    /// Runs `FAILOVER` and returns the new primary.
    async fn hand_over<'s>(
        &self,
        request: &DrillRequest,
        old: &Server,
        replicas: &[&'s Server],
    ) -> Result<&'s Server, DrillOutcome> {
        let listeners = call(self.dialer, &old.address, &["PUBSUB", "NUMSUB", "__sentinel__:hello"]).await;
        if matches!(listeners, Ok(Reply::List(counts)) if matches!(counts[..], [_, Reply::Int(1..)])) {
            return Err(Refused(format!(
                "Sentinel monitors {} and would contradict FAILOVER; use drill:sentinel-failover",
                old.name
            )));
        }
        let mut candidates = old.replicas();
        // An announced address may differ from the dialled one, so compare them only if it matters.
        if candidates.len() != replicas.len() || !replicas.iter().all(|replica| replica.may_be_promoted()) {
            candidates.retain(|(host, port)| {
                replicas
                    .iter()
                    .any(|replica| replica.may_be_promoted() && replica.address == format!("{host}:{port}"))
            });
        }
        let &(host, port) = request
            .choose(&candidates)
            .ok_or_else(|| NotNow(format!("{} lists no replica that is known to be promotable", old.name)))?;
        match call(self.dialer, &old.address, &["FAILOVER", "TO", host, port, "TIMEOUT", CATCH_UP_MS]).await {
            // Without a reply, the handover may have begun and may need to be aborted.
            Ok(_) | Err(Unknown(_)) => {}
            Err(outcome) => return Err(outcome),
        }
        let promoted = self.promoted(replicas).await;
        if promoted.is_err() {
            // The timeout does not cover the handover, which would block writes forever.
            let _ = call(self.dialer, &old.address, &["FAILOVER", "ABORT"]).await;
        }
        let new = promoted?;
        // Redis leaves the other replicas chained behind the old primary. That works too if this fails.
        let others =
            replicas.iter().filter(|other| other.name != new.name && other.upstream() == new.upstream());
        let follow = ["REPLICAOF", host, port];
        join_all(others.map(|other| call(self.dialer, &other.address, &follow)).collect::<Vec<_>>()).await;
        if self.saves_roles {
            // Otherwise a restart would bring back the old primary.
            for (_, address) in self.servers {
                let _ = call(self.dialer, address, &["CONFIG", "REWRITE"]).await;
            }
        }
        Ok(new)
    }

    async fn ask_a_sentinel(&self, request: &DrillRequest) -> Result<(), DrillOutcome> {
        let (dialer, addresses, name) = self.sentinels.ok_or_else(|| request.unsupported())?;
        let mut answering = Vec::new();
        for address in addresses {
            if call(dialer, address, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]).await.is_ok() {
                answering.push(address);
            }
        }
        let address = request.choose(&answering).ok_or_else(|| NotNow("no Sentinel responds".to_owned()))?;
        call(dialer, address, &["SENTINEL", "FAILOVER", name]).await.map(drop)
    }

    async fn promoted<'s>(&self, replicas: &[&'s Server]) -> Result<&'s Server, DrillOutcome> {
        self.first(replicas, PROMOTION_LIMIT, Server::is_primary).await.ok_or_else(|| {
            Unknown(format!(
                "Redis accepted the failover, but no replica was promoted within {} s; see the servers' logs",
                PROMOTION_LIMIT.as_secs()
            ))
        })
    }

    /// Returns the first of `servers` to reach a state.
    async fn first<'s>(
        &self,
        servers: &[&'s Server],
        limit: Duration,
        is_reached: fn(&Server) -> bool,
    ) -> Option<&'s Server> {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            for server in servers {
                if self.look(&server.name, &server.address).await.is_ok_and(|now| is_reached(&now)) {
                    return Some(server);
                }
            }
        }
        None
    }

    /// Returns the servers that respond.
    async fn survey(&self) -> Result<Vec<Server>, DrillOutcome> {
        let asked: Vec<_> = self.servers.iter().map(|(name, address)| self.look(name, address)).collect();
        join_all(asked).await.into_iter().filter(|found| matches!(found, Ok(_) | Err(Refused(_)))).collect()
    }

    async fn look(&self, name: &Name, address: &str) -> Result<Server, DrillOutcome> {
        match call(self.dialer, address, &["INFO", "replication"]).await? {
            Reply::Text(text) => {
                Ok(Server { name: name.clone(), address: address.to_owned(), info: Info(text) })
            }
            _ => Err(NotNow(format!("{address}: unexpected reply to INFO"))),
        }
    }
}

/// Sends one command. The error says whether it may have had an effect.
pub(crate) async fn call(dialer: &Dialer, address: &str, command: &[&str]) -> Result<Reply, DrillOutcome> {
    let about = |problem: &str| format!("{} at {address}: {problem}", command[0]);
    let dialled =
        timeout(REQUEST_LIMIT, dialer.dial(address)).await.map_err(|_| NotNow(about("no connection")))?;
    let mut connection = dialled.map_err(|error| NotNow(about(&error.reason)))?;
    let reply =
        timeout(REQUEST_LIMIT, connection.exchange(command)).await.map_err(|_| Unknown(about("no reply")))?;
    match reply.map_err(|error| Unknown(about(&error.reason)))? {
        Reply::Error(text) if command[0] == "FAILOVER" && text.contains("unknown command") => {
            Err(Refused(about("unknown command; it needs Redis 6.2 or later")))
        }
        Reply::Error(text) if is_withheld(&text) || text.contains("disabled") => Err(Refused(about(&text))),
        Reply::Error(text) => Err(NotNow(about(&text))),
        reply => Ok(reply),
    }
}
