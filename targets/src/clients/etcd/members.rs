//! Lists, adds and removes the members of an etcd cluster.
//!
//! Members are identified by peer URL, because a member has no name until its first start. A new member
//! joins as a learner, so that the quorum never depends on a server that is not running yet.
//!
//! <https://etcd.io/docs/v3.4/op-guide/runtime-configuration/>

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::EtcdClient;
use super::api::{self, ADD_MEMBER, MEMBERS, MemberAdd, MemberId, PROMOTE_MEMBER, RANGE, REMOVE_MEMBER};
use crate::clients::error::ClientError;

#[doc(hidden)]
pub use crate::compat::etcd_members::*;

/// The timeout for one change. etcd rejects changes until all members have been connected for five
/// seconds, and some may have just restarted.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after every server has been tried once.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// A member in the cluster's committed configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The URLs at which other members reach this one.
    pub peer_urls: Vec<String>,
    /// Whether the member is a non-voting learner.
    pub learner: bool,
    id: u64,
    /// Whether the member's server has ever started.
    started: bool,
}

/// The state that a membership change brings a cluster to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipGoal<'a> {
    /// Leave the membership unchanged.
    Nothing,
    /// The server with this peer URL is a member: a voter if it has started, and otherwise a learner.
    Member(&'a str),
    /// The server with this peer URL is not a member.
    Stranger(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change<'a> {
    Add(&'a str),
    Promote(u64),
    Remove(u64),
}

/// Tries each server in turn until the goal is reached, then returns the members.
///
/// # Errors
/// Fails on timeout. The change may still take effect later.
pub(crate) async fn change_members(
    client: &EtcdClient,
    addresses: &[String],
    goal: MembershipGoal<'_>,
) -> Result<Vec<Member>, String> {
    let mut last_error = "no server responded".to_owned();
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    while Instant::now() < deadline {
        for address in addresses {
            match timeout(RESPONSE_TIMEOUT, reconcile_at(client, address, goal)).await {
                Ok(Ok(members)) => return Ok(members),
                Ok(Err(error)) => last_error = format!("{address}: {error}"),
                Err(_) => last_error = format!("{address}: no response"),
            }
        }
        sleep(ROUND_PAUSE).await;
    }
    Err(format!("the membership request timed out after {} s: {last_error}", CHANGE_TIMEOUT.as_secs()))
}

/// Applies the remaining changes through one server.
async fn reconcile_at(
    client: &EtcdClient,
    address: &str,
    goal: MembershipGoal<'_>,
) -> Result<Vec<Member>, ClientError> {
    let mut session = client.dial(address).await?;
    loop {
        // etcd lists members from local state. A linearizable read brings that state up to date.
        session.call(RANGE, &client.probe()).await?;
        let members: Vec<Member> =
            session.call(MEMBERS, &()).await?.members.into_iter().map(Member::read).collect();
        match goal.next(&members) {
            None => return Ok(members),
            Some(Change::Add(url)) => {
                session
                    .call(ADD_MEMBER, &MemberAdd { peer_urls: vec![url.to_owned()], learner: true })
                    .await?;
            }
            Some(Change::Promote(id)) => session.call(PROMOTE_MEMBER, &MemberId { id }).await?,
            Some(Change::Remove(id)) => session.call(REMOVE_MEMBER, &MemberId { id }).await?,
        }
    }
}

impl Member {
    fn read(member: api::Member) -> Self {
        let api::Member { id, name, peer_urls, learner, .. } = member;
        Member { peer_urls, learner, id, started: !name.is_empty() }
    }
}

impl<'a> MembershipGoal<'a> {
    /// Returns the next change, or `None` if the goal is reached.
    fn next(self, members: &'a [Member]) -> Option<Change<'a>> {
        let at =
            |url: &str| members.iter().find(|member| member.peer_urls.iter().any(|peer_url| peer_url == url));
        match self {
            MembershipGoal::Nothing => None,
            MembershipGoal::Stranger(url) => at(url).map(|member| Change::Remove(member.id)),
            MembershipGoal::Member(url) => match at(url) {
                None => Some(Change::Add(url)),
                Some(member) => (member.learner && member.started).then_some(Change::Promote(member.id)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::super::encoding::JsonMapping;
    use super::*;

    #[test]
    fn member_joins_as_learner_and_is_promoted_after_starting() {
        let member = |more: Json| {
            let mut member = json!({"ID": "7", "peerURLs": ["http://a:1"]});
            member.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            vec![Member::read(api::Member::from_json(&member).unwrap())]
        };
        let (present, absent) =
            (MembershipGoal::Member("http://a:1"), MembershipGoal::Stranger("http://a:1"));
        for (members, to_join, to_leave) in [
            (vec![], Some(Change::Add("http://a:1")), None),
            (member(json!({"isLearner": true})), None, Some(Change::Remove(7))),
            (
                member(json!({"isLearner": true, "name": "a"})),
                Some(Change::Promote(7)),
                Some(Change::Remove(7)),
            ),
            (member(json!({"name": "a"})), None, Some(Change::Remove(7))),
        ] {
            assert_eq!((present.next(&members), absent.next(&members)), (to_join, to_leave), "{members:?}");
            assert_eq!(MembershipGoal::Member("http://b:1").next(&members), Some(Change::Add("http://b:1")));
        }
    }
}
