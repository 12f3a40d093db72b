//! Describes messages, requests and responses for the report's diagram. The first word is the type.

use serving::NodeId;
use serving::internal::listed;

use super::repair::Summary;
use super::replica::KeySelector;
use super::{Call, Data, Message};
use crate::api::{Request, Response};
use crate::version::Versions;

pub(super) fn values(versions: &Versions) -> String {
    let values: Vec<&str> = versions.values().collect();
    if values.is_empty() { "none".to_owned() } else { values.join(" or ") }
}

pub(super) fn data(data: &Data) -> String {
    listed(data, |(key, versions)| format!("{key} = {}", values(versions)))
}

pub(super) fn keys(wanted: &KeySelector) -> &str {
    match wanted {
        KeySelector::Key(key) | KeySelector::Prefix(key) => key,
        KeySelector::Nothing => "the members",
    }
}

fn call(call: &Call) -> String {
    let instead = |owner: &Option<NodeId>| owner.map(|it| format!(" in place of {it}")).unwrap_or_default();
    match call {
        Call::Fetch { wanted, owner, .. } => format!("Fetch {}{}", keys(wanted), instead(owner)),
        Call::Fetched { data: found, owner, .. } => format!("Fetched {}{}", data(found), instead(owner)),
        Call::Store { data: new, owner, .. } => format!("Store {}{}", data(new), instead(owner)),
        Call::Stored { owner, .. } => format!("Stored{}", instead(owner)),
        Call::Compare(Summary::Versions { data: own, .. }) => format!("Repair {}", data(own)),
        Call::Compare(_) => "Compare summaries of the keys".to_owned(),
        Call::HandOver { .. } => "HandOver the next keys".to_owned(),
        Call::HandedOver { data: moved, .. } => format!("HandedOver {}", data(moved)),
        Call::Arrived => "Arrived with all keys".to_owned(),
    }
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Agreed { call: it, .. } => call(it),
        Message::Views(views) => {
            format!(
                "Members {}, epoch {}",
                listed(views.now.members.keys(), NodeId::to_string),
                views.now.epoch
            )
        }
        Message::Rumours(_) => "Heartbeat".to_owned(),
        Message::Paxos(paxos) => paxos.describe(),
    }
}

pub(super) fn request(request: &Request) -> String {
    match request {
        Request::Read { key, .. } => format!("read {key}"),
        Request::Write { key, value: Some(value), .. } => format!("write {key} = {value}"),
        Request::Write { key, .. } => format!("delete {key}"),
        Request::CompareAndSet { key, from, to } => format!("cas {key} from {from} to {to}"),
        Request::Scan { prefix } => format!("scan {prefix}"),
        Request::Status | Request::Order(_) => "status".to_owned(),
        Request::Members => "read the members".to_owned(),
        Request::AddServer { id, .. } => format!("add server {id}"),
        Request::RemoveServer { id } => format!("remove server {id}"),
    }
}

pub(super) fn response(response: &Response) -> String {
    match response {
        Response::Found { values, .. } => format!("value {}", listed(values, String::clone)),
        Response::Scanned(rows) => format!("found {} keys", rows.len()),
        Response::Members(members) => format!("members {}", listed(members.keys(), NodeId::to_string)),
        Response::Written => "ok".to_owned(),
        Response::Status(_) => "status".to_owned(),
        Response::Failed(failure) if failure.is_definite() => format!("failed ({failure})"),
        Response::Failed(failure) => format!("unknown ({failure})"),
    }
}
