//! Describes messages, requests and responses for the report's diagram. The first word is the type.

use serving::internal::{listed, shown};

use super::Message;
use crate::api::{Request, Response};
use crate::log::{Change, Entry};

fn entry(Entry { place, change }: &Entry) -> String {
    match change {
        Change::Nothing => format!("{}: no-op", place.number),
        Change::Put { key, value } => format!("{}: write {key} = {value}", place.number),
        Change::Delete { key } => format!("{}: delete {key}", place.number),
    }
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Changes { epoch, entries, .. } if entries.is_empty() => {
            format!("Heartbeat term {}", epoch.0)
        }
        Message::Changes { epoch, entries, .. } => {
            format!("Replicate {}, term {}", listed(entries, entry), epoch.0)
        }
        Message::Copy { epoch, place, data, .. } => {
            format!("Copy of all {} keys up to change {}, term {}", data.len(), place.number, epoch.0)
        }
        Message::Have { place, has_gap: true, .. } => format!("Gap after change {}", place.number),
        Message::Have { epoch, place, .. } => format!("Ack up to change {}, term {}", place.number, epoch.0),
        Message::Refused { epoch } => format!("Refuse because term {} has begun", epoch.0),
        Message::Elect { epoch, place } => {
            format!("RequestVote for term {}; has {} changes", epoch.0, place.number)
        }
        Message::Vote { epoch } => format!("Vote yes, term {}", epoch.0),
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
    }
}

pub(super) fn response(response: &Response) -> String {
    match response {
        Response::Found(value) => format!("value {}", shown(value.as_ref())),
        Response::Scanned(rows) => format!("found {} keys", rows.len()),
        Response::Written => "ok".to_owned(),
        Response::Status(_) => "status".to_owned(),
        Response::Failed(failure) if failure.is_definite() => format!("failed ({failure})"),
        Response::Failed(failure) => format!("unknown ({failure})"),
    }
}
