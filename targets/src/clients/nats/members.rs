//! Membership changes of JetStream.
//!
//! A server is a member of the metadata group, and of the group of each stream that it holds. It joins both by itself
//! when it starts under a new name. The groups refuse a name that they have removed.

use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep, timeout};

use super::{Nats, NatsConnection, checked, with_leader};
use crate::clients::driver::Settings;
use crate::clients::error::ClientError;
use crate::clients::etcd::members::MembershipGoal;

const CHANGE_LIMIT: Duration = Duration::from_secs(20);
/// Without a leader, a request stays unanswered.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(1);
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

/// A client with the logins of the bucket's account and of the system account.
pub(crate) struct Operator {
    bucket: Nats,
    system: Nats,
}

/// The members of a Raft group, the leader first, each with whether it has caught up.
struct Group(Vec<(String, bool)>);

impl Group {
    fn read(cluster: &Json) -> Result<Self, ClientError> {
        let leader =
            cluster["leader"].as_str().ok_or_else(|| ClientError::unsent("JetStream has no leader"))?;
        let replicas = cluster["replicas"].as_array().into_iter().flatten();
        let replicas =
            replicas.filter_map(|it| Some((it["name"].as_str()?.to_owned(), it["current"] == true)));
        let group = Group([(leader.to_owned(), true)].into_iter().chain(replicas).collect());
        // A leader describes a member that it has never heard from in a sentence. Names have no spaces.
        if group.names().any(|name| name.contains(' ')) {
            return Err(ClientError::unsent("the leader does not know the name of a member that is down"));
        }
        Ok(group)
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    fn is_current(&self, name: &str) -> Option<bool> {
        self.0.iter().find(|(other, _)| other == name).map(|(_, is_current)| *is_current)
    }
}

impl Operator {
    pub(crate) fn new(settings: &Settings, system_login: (String, String)) -> Self {
        Operator {
            bucket: Nats::of(settings),
            system: Nats { login: Some(system_login), token: None, ..Nats::of(settings) },
        }
    }

    /// Tries each server in turn until the goal is reached, then returns the names of the members.
    ///
    /// # Errors
    /// Fails on timeout. The change may still take effect later.
    pub(crate) async fn change(
        &self,
        addresses: &[String],
        goal: MembershipGoal<'_>,
    ) -> Result<Vec<String>, String> {
        let (deadline, mut reason) = (Instant::now() + CHANGE_LIMIT, String::new());
        for address in addresses.iter().cycle() {
            if Instant::now() >= deadline {
                break;
            }
            reason = match timeout(ATTEMPT_LIMIT, self.advance(address, goal)).await {
                Ok(Ok(members)) => return Ok(members),
                Ok(Err(error)) => format!("{address}: {error}"),
                Err(_) => format!("{address}: no response"),
            };
            sleep(ATTEMPT_PAUSE).await;
        }
        Err(format!("the membership request timed out after {} s: {reason}", CHANGE_LIMIT.as_secs()))
    }

    /// Returns the members if the goal is reached, and otherwise requests the next step.
    async fn advance(&self, address: &str, goal: MembershipGoal<'_>) -> Result<Vec<String>, ClientError> {
        let pending = |what: String| Err(ClientError::unsent(what));
        let mut system = self.system.dial(address).await?;
        let report = request(&mut system, "$SYS.REQ.SERVER.PING.JSZ", json!({"leader_only": true})).await?;
        let meta = Group::read(&report["data"]["meta_cluster"])?;
        let members = meta.names().map(str::to_owned).collect();
        match goal {
            MembershipGoal::Nothing => return Ok(members),
            // Before 2.11, a leader that removes itself stays a member of its streams.
            MembershipGoal::Stranger(name) if meta.names().next() == Some(name) => {
                request(&mut system, "$JS.API.META.LEADER.STEPDOWN", json!({})).await?;
                return pending(format!("{name} is still the leader"));
            }
            MembershipGoal::Stranger(name) if meta.is_current(name).is_some() => {
                request(&mut system, "$JS.API.SERVER.REMOVE", json!({"peer": name})).await?;
                return pending(format!("{name} is still a member"));
            }
            MembershipGoal::Member(name) if meta.is_current(name) != Some(true) => {
                return pending(format!("{name} has not joined the metadata group"));
            }
            MembershipGoal::Stranger(_) | MembershipGoal::Member(_) => {}
        }
        let mut bucket = self.bucket.dial(address).await?;
        let stream = Group::read(&with_leader(bucket.state().await?)?["cluster"])?;
        let removed = stream.names().find(|name| meta.is_current(name).is_none());
        if let Some(removed) = removed {
            checked(bucket.api("PEER.REMOVE", &json!({"peer": removed})).await?)?;
            return pending(format!("{removed} still has a replica of the bucket"));
        }
        let is_complete = stream.0.len() >= self.bucket.replicas.into();
        match goal {
            MembershipGoal::Member(name) if !stream.is_current(name).unwrap_or(is_complete) => {
                pending(format!("{name} has no current replica of the bucket"))
            }
            _ => Ok(members),
        }
    }
}

async fn request(connection: &mut NatsConnection, subject: &str, body: Json) -> Result<Json, ClientError> {
    checked(connection.call(subject, "", &body.to_string()).await?)
}
