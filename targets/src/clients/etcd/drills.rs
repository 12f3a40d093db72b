//! etcd's maintenance operations as drills. Each one confirms its effect with a separate observation.

use std::time::Duration;

use checkers::Name;
use futures_util::future::join_all;
use serde_json::{Value as Json, json};
use tokio::time::{sleep, timeout};

use super::EtcdClient;
use super::api::{
    COMPACT, Compaction, DEFRAGMENT, MOVE_LEADER, MoveLeader, RANGE, Range, SNAPSHOT, STATUS, SnapshotChunk,
    Status,
};
use super::errors::{self, COMPACTED, is_denied};
use super::inspect::metric;
use super::session::Session;
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::types::drill::DrillOutcome::{self, NotNow, Observed, Refused, Unknown};
use crate::types::drill::{Drill, DrillRequest};

pub(super) const DRILLS: &[Drill] = &[
    Drill::new("move-leader", "transfers the leadership to another member").on_at_least(2),
    Drill::new("compact", "discards the history of all keys, including those of other users").harming(
        "discards the history of all keys, including those of other users, and ends their lagging watches",
    ),
    Drill::new("defragment", "rewrites a member's database, which blocks that member").on_selected_nodes(),
    Drill::new("snapshot", "streams a backup from a member and discards it").on_selected_nodes(),
];

const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for a request that takes one round of Raft.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const DEFRAGMENTATIONS: &str = "etcd_disk_backend_defrag_duration_seconds_count";
/// The length of the SHA-256 checksum that ends a snapshot.
const CHECKSUM_BYTES: usize = 32;

/// A member that responds, with its status before the drill.
struct Member<'a> {
    name: &'a str,
    address: &'a str,
    session: Session,
    status: Status,
}

pub(super) async fn perform(
    client: &EtcdClient,
    request: &DrillRequest,
    servers: &[(Name, String)],
) -> DrillOutcome {
    let outcome = async {
        let members = responding(client, request, servers).await?;
        match request.name.as_str() {
            "move-leader" if servers.len() < 2 => {
                Err(Refused("moving the leader needs at least two members".to_owned()))
            }
            "move-leader" => move_leader(members, request).await,
            "compact" => compact(members).await,
            "defragment" | "snapshot" => on_each(members, request).await,
            _ => Err(request.unsupported()),
        }
    };
    outcome.await.unwrap_or_else(|outcome| outcome)
}

/// Connects to the selected members, or to all. Fails if none responds.
async fn responding<'a>(
    client: &EtcdClient,
    request: &DrillRequest,
    servers: &'a [(Name, String)],
) -> Result<Vec<Member<'a>>, DrillOutcome> {
    let mut contacts = Vec::new();
    for (name, address) in servers {
        if request.nodes.is_empty() || request.nodes.iter().any(|node| node == name.as_str()) {
            contacts.push(within(STATUS_TIMEOUT, async move {
                let mut session = client.dial(address).await?;
                let status = session.call(STATUS, &()).await?;
                Ok(Member { name: name.as_str(), address, session, status })
            }));
        }
    }
    let mut members = Vec::new();
    let mut problem = ClientError::unsent("no member is selected");
    for contact in join_all(contacts).await {
        match contact {
            Ok(member) => members.push(member),
            Err(error) if !is_denied(&problem) => problem = error,
            Err(_) => {}
        }
    }
    if members.is_empty() { Err(unchanged(problem)) } else { Ok(members) }
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let late = |_| Err(ClientError::unanswered(format!("no response within {} s", limit.as_secs())));
    timeout(limit, call).await.unwrap_or_else(late)
}

/// Returns the outcome after an error that changed nothing.
fn unchanged(error: ClientError) -> DrillOutcome {
    if is_denied(&error) {
        Refused(format!("{error}; drills need a user with the root role"))
    } else {
        NotNow(error.reason)
    }
}

/// Returns the outcome after an error of the drill's own request.
fn failed(error: ClientError) -> DrillOutcome {
    if error.meaning == ErrorClass::Doubtful && !is_denied(&error) {
        Unknown(error.reason)
    } else {
        unchanged(error)
    }
}

/// Removes and returns the leader of the highest term.
fn take_leader<'a>(members: &mut Vec<Member<'a>>) -> Option<Member<'a>> {
    let leaders = (0..members.len()).filter(|at| members[*at].status.is_leader());
    let at = leaders.max_by_key(|at| members[*at].status.term)?;
    Some(members.remove(at))
}

async fn move_leader(
    mut members: Vec<Member<'_>>,
    request: &DrillRequest,
) -> Result<DrillOutcome, DrillOutcome> {
    let mut old = take_leader(&mut members).ok_or_else(|| NotNow("no member is the leader".to_owned()))?;
    members.retain(|Member { status, .. }| {
        status.leader == old.status.leader && !status.is_leader() && !status.learner
    });
    let positions: Vec<usize> = (0..members.len()).collect();
    let chosen =
        request.choose(&positions).ok_or_else(|| NotNow("no voting member follows the leader".to_owned()))?;
    let mut new = members.remove(*chosen);
    let transfer = MoveLeader { target: new.status.header.member_id };
    within(CHANGE_TIMEOUT, old.session.call(MOVE_LEADER, &transfer)).await.map_err(failed)?;
    let elected = within(STATUS_TIMEOUT, async {
        loop {
            let status = new.session.call(STATUS, &()).await?;
            if status.is_leader() && status.term > old.status.term {
                return Ok(status.term);
            }
            sleep(POLL_INTERVAL).await;
        }
    });
    let term = elected
        .await
        .map_err(|error| Unknown(format!("{} did not confirm that it leads: {error}", new.name)))?;
    let evidence = json!({
        "before": {"leader": old.name, "term": old.status.term},
        "after": {"leader": new.name, "term": term},
    });
    Ok(Observed { nodes: vec![old.name.to_owned(), new.name.to_owned()], evidence })
}

async fn compact(mut members: Vec<Member<'_>>) -> Result<DrillOutcome, DrillOutcome> {
    // Any member will do if a load balancer hides the leader.
    let Member { name, mut session, status, .. } =
        take_leader(&mut members).unwrap_or_else(|| members.remove(0));
    let revision = status.header.revision;
    let old = Range { revision: revision.saturating_sub(1), ..session.client.probe() };
    if old.revision < 1 {
        return Err(NotNow("the cluster has no history yet".to_owned()));
    }
    within(STATUS_TIMEOUT, session.call(RANGE, &old)).await.map_err(unchanged)?;
    within(CHANGE_TIMEOUT, session.call(COMPACT, &Compaction { revision })).await.map_err(failed)?;
    match within(CHANGE_TIMEOUT, session.call(RANGE, &old)).await {
        Err(error) if errors::is(&error, COMPACTED) => {
            let evidence = json!({
                "before": {"revision": old.revision, "readable": true},
                "after": {"revision": old.revision, "readable": false},
            });
            Ok(Observed { nodes: vec![name.to_owned()], evidence })
        }
        Err(error) => Err(Unknown(format!("cannot confirm the compaction: {error}"))),
        Ok(_) => Err(Unknown(format!("revision {} is still readable after the compaction", old.revision))),
    }
}

/// Drills one member at a time, as an operator would, and stops at the first failure.
async fn on_each(members: Vec<Member<'_>>, request: &DrillRequest) -> Result<DrillOutcome, DrillOutcome> {
    let (mut nodes, mut evidence) = (Vec::<String>::new(), json!({}));
    for member in members {
        let name = member.name;
        let result =
            if request.name == "snapshot" { snapshot(member).await } else { defragment(member).await };
        evidence[name] = result.map_err(|outcome| match outcome {
            NotNow(reason) | Refused(reason) | Unknown(reason) if !nodes.is_empty() => {
                Unknown(format!("done on {}, but not on {name}: {reason}", nodes.join(", ")))
            }
            outcome => outcome,
        })?;
        nodes.push(name.to_owned());
    }
    Ok(Observed { nodes, evidence })
}

async fn defragment(member: Member<'_>) -> Result<Json, DrillOutcome> {
    let Member { address, mut session, status: before, .. } = member;
    let count_before = metric(&session.client.page(address, "/metrics").await, DEFRAGMENTATIONS);
    session.call(DEFRAGMENT, &()).await.map_err(failed)?;
    let after = within(CHANGE_TIMEOUT, session.call(STATUS, &())).await;
    let after = after.map_err(|error| Unknown(format!("cannot confirm the defragmentation: {error}")))?;
    let count_after = metric(&session.client.page(address, "/metrics").await, DEFRAGMENTATIONS);
    // Only a defragmentation shrinks the file, but a file without free pages does not shrink.
    let was_counted = count_before.is_some() && count_after > count_before;
    if !was_counted && after.db_size >= before.db_size {
        return Err(Unknown("the database did not shrink, and /metrics shows no defragmentation".to_owned()));
    }
    Ok(json!({
        "before": {"bytes": before.db_size, "defragmentations": count_before},
        "after": {"bytes": after.db_size, "defragmentations": count_after},
    }))
}

/// The snapshot has the data of all users, so it is never stored.
async fn snapshot(mut member: Member<'_>) -> Result<Json, DrillOutcome> {
    let mut stream = within(CHANGE_TIMEOUT, member.session.stream(SNAPSHOT, &())).await.map_err(failed)?;
    let (mut bytes, mut is_complete) = (0, false);
    loop {
        let response = within(CHANGE_TIMEOUT, stream.next()).await.map_err(failed)?;
        let chunk: SnapshotChunk = response.decode().map_err(failed)?;
        if is_complete && chunk.blob.len() == CHECKSUM_BYTES {
            return Ok(json!({"bytes": bytes}));
        }
        bytes += chunk.blob.len();
        is_complete = chunk.remaining_bytes == 0;
    }
}
