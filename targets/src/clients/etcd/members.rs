//! Who belongs to a cluster of etcd, and how somebody joins or leaves it.
//!
//! Members are told apart by where others reach them: one that never ran has no name yet. A newcomer is
//! a learner first, so that the others need not wait for the vote of a server that does not run.
//!
//! <https://etcd.io/docs/v3.4/op-guide/runtime-configuration/>

use std::time::Duration;

use base64::Engine;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep, timeout};

use super::{BASE64, call, unexpected};
use crate::clients::definite::ClientError;
use crate::clients::web::WebConnection;

#[doc(hidden)]
pub use crate::compat::etcd_members::*;

/// How long a cluster may take for one change. It refuses any until all members have been connected for
/// five seconds, and some may have been started just now.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one server may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait before all servers are asked again.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// A member, as the cluster's committed state has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Where other members reach it.
    pub peer_urls: Vec<String>,
    /// Whether it has no vote yet.
    pub learner: bool,
    /// Its number, as etcd writes it.
    id: String,
    /// Whether its server has ever run.
    started: bool,
}

/// What a cluster shall come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipGoal<'a> {
    /// It stays as it is.
    Nothing,
    /// The server with this URL for its peers is a member, as far as it can be: it has a vote if it has
    /// run, and may start if not.
    Member(&'a str),
    /// It is none.
    Stranger(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change<'a> {
    Add(&'a str),
    Promote(&'a str),
    Remove(&'a str),
}

/// Asks one server after the other until the cluster is as wished, and returns its members.
///
/// # Errors
/// In words, when that did not happen in time. It may still.
pub async fn reconcile(addresses: &[String], goal: MembershipGoal<'_>) -> Result<Vec<Member>, String> {
    let mut last_error = "no server answers".to_owned();
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    while Instant::now() < deadline {
        for address in addresses {
            match timeout(RESPONSE_TIMEOUT, reconcile_at(address, goal)).await {
                Ok(Ok(members)) => return Ok(members),
                Ok(Err(error)) => last_error = format!("{address}: {error}"),
                Err(_) => last_error = format!("{address}: no answer"),
            }
        }
        sleep(ROUND_PAUSE).await;
    }
    Err(format!("not done within {} s: {last_error}", CHANGE_TIMEOUT.as_secs()))
}

/// Does at one server whatever is left to do.
async fn reconcile_at(address: &str, goal: MembershipGoal<'_>) -> Result<Vec<Member>, ClientError> {
    let mut web = WebConnection::open(address).await?;
    loop {
        let members = members(&mut web).await?;
        let (path, body) = match goal.next(&members) {
            None => return Ok(members),
            Some(Change::Add(url)) => ("add", json!({"peerURLs": [url], "isLearner": true})),
            Some(Change::Promote(id)) => ("promote", json!({"ID": id})),
            Some(Change::Remove(id)) => ("remove", json!({"ID": id})),
        };
        call(&mut web, &format!("cluster/member/{path}"), &body).await?;
    }
}

async fn members(web: &mut WebConnection) -> Result<Vec<Member>, ClientError> {
    // 3.4 lists what the asked server knows. It knows all that was committed once it has answered a
    // linearizable read.
    call(web, "kv/range", &json!({"key": BASE64.encode("members")})).await?;
    let list = call(web, "cluster/member/list", &json!({"linearizable": true})).await?;
    let members = list["members"].as_array().into_iter().flatten();
    members.map(|member| Member::read(member).ok_or_else(|| unexpected(&member.to_string()))).collect()
}

impl Member {
    fn read(member: &Json) -> Option<Self> {
        let urls = member["peerURLs"].as_array()?.iter();
        Some(Member {
            peer_urls: urls.map(|url| url.as_str().map(str::to_owned)).collect::<Option<_>>()?,
            // What is false or empty is left out.
            learner: member["isLearner"] == true,
            id: member["ID"].as_str()?.to_owned(),
            started: member["name"].as_str().is_some_and(|name| !name.is_empty()),
        })
    }
}

impl<'a> MembershipGoal<'a> {
    /// What is to be changed next; nothing if it is fulfilled.
    fn next(self, members: &'a [Member]) -> Option<Change<'a>> {
        let at =
            |url: &str| members.iter().find(|member| member.peer_urls.iter().any(|peer_url| peer_url == url));
        match self {
            MembershipGoal::Nothing => None,
            MembershipGoal::Stranger(url) => at(url).map(|member| Change::Remove(&member.id)),
            MembershipGoal::Member(url) => match at(url) {
                None => Some(Change::Add(url)),
                Some(member) => (member.learner && member.started).then_some(Change::Promote(&member.id)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_added_without_a_vote_and_gets_one_when_it_has_run() {
        let member = |more: Json| {
            let mut member = json!({"ID": "7", "peerURLs": ["http://a:1"]});
            member.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            vec![Member::read(&member).unwrap()]
        };
        let (present, absent) =
            (MembershipGoal::Member("http://a:1"), MembershipGoal::Stranger("http://a:1"));
        for (members, to_join, to_leave) in [
            (vec![], Some(Change::Add("http://a:1")), None),
            (member(json!({"isLearner": true})), None, Some(Change::Remove("7"))),
            (
                member(json!({"isLearner": true, "name": "a"})),
                Some(Change::Promote("7")),
                Some(Change::Remove("7")),
            ),
            (member(json!({"name": "a"})), None, Some(Change::Remove("7"))),
        ] {
            assert_eq!((present.next(&members), absent.next(&members)), (to_join, to_leave), "{members:?}");
            assert_eq!(MembershipGoal::Member("http://b:1").next(&members), Some(Change::Add("http://b:1")));
        }
    }
}
