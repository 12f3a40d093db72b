//! Moves the slots that hold keys from one primary of a cluster to another, in the steps of `redis-cli --cluster
//! reshard`.
//!
//! A fault can interrupt a move. The cluster then serves the slot from both nodes, and no later drill touches it.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};

use super::{PORT, client_address, login};
use crate::clients::redis::drills::call;
use crate::clients::resp::Reply;
use crate::types::NodeAddress;
use crate::types::drill::DrillOutcome::{self, NotNow, Unknown};
use crate::types::drill::{Drill, DrillRequest};

pub(super) const RESHARD: Drill = Drill::new(
    "reshard",
    "MIGRATE: moves slots with keys to another primary of a cluster (not with --endpoint)",
);

/// One drill moves the slots of this many random keys.
const SAMPLED_KEYS: usize = 8;
const KEYS_PER_BATCH: &str = "100";
const MAX_BATCHES: usize = 1000;
const MIGRATE_LIMIT_MS: &str = "1500";
const AGREEMENT_LIMIT: Duration = Duration::from_secs(2);
/// Clients need time to meet a slot whose keys have left its owner.
const REDIRECT_WINDOW: Duration = Duration::from_millis(50);

struct Primary<'a> {
    node: &'a NodeAddress,
    id: String,
}

pub(super) async fn perform(
    request: &DrillRequest,
    cluster: &[NodeAddress],
) -> Result<DrillOutcome, DrillOutcome> {
    // Nothing changes while the slots are chosen.
    let (primaries, from, slots) = choose(request, cluster).await.map_err(|outcome| match outcome {
        Unknown(reason) => NotNow(reason),
        other => other,
    })?;
    let others: Vec<&Primary> = primaries.iter().filter(|it| it.id != primaries[from].id).collect();
    let to = request.choose(&others).ok_or_else(|| NotNow("the cluster has only one primary".to_owned()))?;
    let (from, mut keys) = (&primaries[from], 0);
    for slot in &slots {
        keys += move_slot(slot, from, to).await.map_err(|outcome| match outcome {
            NotNow(reason) | Unknown(reason) => {
                Unknown(format!("the move of slot {slot} is unfinished: {reason}"))
            }
            other => other,
        })?;
    }
    let names = [from, to].map(|it| it.node.name.to_string());
    let evidence = json!({"from": names[0], "to": names[1], "slots": slots, "keys": keys});
    Ok(DrillOutcome::Observed { nodes: names.into(), evidence })
}

/// Returns the primaries, the position of the source among them, and the slots to move.
async fn choose<'a>(
    request: &DrillRequest,
    cluster: &'a [NodeAddress],
) -> Result<(Vec<Primary<'a>>, usize, BTreeSet<String>), DrillOutcome> {
    // An operator does not reshard a cluster that is failing over.
    let agreed = timeout(AGREEMENT_LIMIT, super::settled::slots(cluster)).await;
    agreed.unwrap_or_else(|_| Err("a server does not respond".to_owned())).map_err(NotNow)?;
    let (mut primaries, mut open, mut sources) = (Vec::new(), BTreeSet::new(), Vec::new());
    for node in cluster {
        let nodes = text(ask(node, &["CLUSTER", "NODES"]).await?);
        let own = nodes.lines().find(|line| line.contains("myself,master")).unwrap_or_default();
        // A slot that is being moved looks like `[12->-ID]` or `[12-<-ID]`.
        let moving = own.split(' ').filter_map(|field| Some(field.strip_prefix('[')?.split_once('-')?.0));
        open.extend(moving.map(str::to_owned));
        primaries.extend(own.split_once(' ').map(|(id, _)| Primary { node, id: id.to_owned() }));
    }
    for (at, primary) in primaries.iter().enumerate() {
        let mut slots = BTreeSet::new();
        for _ in 0..SAMPLED_KEYS {
            let Reply::Text(key) = ask(primary.node, &["RANDOMKEY"]).await? else { break };
            slots.insert(text(ask(primary.node, &["CLUSTER", "KEYSLOT", &key]).await?));
        }
        slots.retain(|slot| !open.contains(slot));
        sources.extend((!slots.is_empty()).then_some((at, slots)));
    }
    let chosen = request.choose(&sources).cloned();
    let (from, slots) =
        chosen.ok_or_else(|| NotNow("no primary has keys in a slot that can be moved".to_owned()))?;
    Ok((primaries, from, slots))
}

/// Returns the number of keys that were moved.
async fn move_slot(slot: &str, from: &Primary<'_>, to: &Primary<'_>) -> Result<usize, DrillOutcome> {
    ask(to.node, &["CLUSTER", "SETSLOT", slot, "IMPORTING", &from.id]).await?;
    ask(from.node, &["CLUSTER", "SETSLOT", slot, "MIGRATING", &to.id]).await?;
    let (host, port, mut moved) = (to.node.peer.to_string(), PORT.to_string(), 0);
    for _ in 0..MAX_BATCHES {
        let Reply::List(keys) = ask(from.node, &["CLUSTER", "GETKEYSINSLOT", slot, KEYS_PER_BATCH]).await?
        else {
            break;
        };
        if keys.is_empty() {
            sleep(REDIRECT_WINDOW).await;
            // If the source gave the slot up first, a crash of the destination would leave it without an owner.
            for primary in [to, from] {
                ask(primary.node, &["CLUSTER", "SETSLOT", slot, "NODE", &to.id]).await?;
            }
            return Ok(moved);
        }
        let keys: Vec<String> = keys.into_iter().map(text).collect();
        let mut command = vec!["MIGRATE", &host, &port, "", "0", MIGRATE_LIMIT_MS];
        command.extend(login::password(to.node).into_iter().flat_map(|password| ["AUTH", password]));
        command.push("KEYS");
        command.extend(keys.iter().map(String::as_str));
        ask(from.node, &command).await?;
        moved += keys.len();
    }
    Err(Unknown(format!("{} still has keys in it", from.node.name)))
}

async fn ask(node: &NodeAddress, command: &[&str]) -> Result<Reply, DrillOutcome> {
    call(&login::protocol(node).protocol().dialer, &client_address(node), command).await
}

fn text(reply: Reply) -> String {
    match reply {
        Reply::Text(text) => text,
        Reply::Int(number) => number.to_string(),
        _ => String::new(),
    }
}
