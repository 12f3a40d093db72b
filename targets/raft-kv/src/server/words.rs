//! Describes messages, requests and responses for the report's diagram. The first word is the type.

use serving::internal::listed;

use crate::api::{Request, Response};
use crate::core::{AppendResult, Message};
use crate::machine::{Command, Value};
use crate::types::{Members, NodeId, Payload};

pub(super) fn value(shown: &Value) -> String {
    match shown {
        Value::Nil => "none".to_owned(),
        Value::Int(number) => number.to_string(),
        Value::Str(text) => text.clone(),
        Value::List(items) => format!("[{}]", listed(items.iter(), value)),
    }
}

pub(super) fn members(members: &Members) -> String {
    listed(members.keys(), NodeId::to_string)
}

fn command(command: &Command) -> String {
    match command {
        Command::Put { key, value: new } => format!("write {key} = {}", value(new)),
        Command::Cas { key, from, to } => format!("cas {key} from {} to {}", value(from), value(to)),
        Command::Append { key, value: new } => format!("add {} to {key}", value(new)),
        Command::Delete { key } => format!("delete {key}"),
        Command::Incr { key, delta } => format!("increment {key} by {delta}"),
    }
}

pub(super) fn payload(payload: &Payload) -> String {
    match payload {
        Payload::Noop => "no-op".to_owned(),
        Payload::Register => "open a session".to_owned(),
        Payload::Command(it) => command(&it.command),
        Payload::Members(new) => format!("members {}", members(new)),
    }
}

pub(super) fn message(message: &Message) -> String {
    let answer = |granted: &bool| if *granted { "yes" } else { "no" };
    match message {
        Message::PreVote { term, last_index, last_term } => {
            format!("PreVote for term {term}; the log ends at {last_index} (term {last_term})")
        }
        Message::PreVoteReply { term, granted } => format!("PreVoteReply {}, term {term}", answer(granted)),
        Message::Vote { term, last_index, last_term } => {
            format!("RequestVote for term {term}; the log ends at {last_index} (term {last_term})")
        }
        Message::VoteReply { term, granted } => format!("Vote {}, term {term}", answer(granted)),
        Message::Append { term, entries, .. } if entries.is_empty() => format!("Heartbeat term {term}"),
        Message::Append { term, entries, .. } => {
            let entries = listed(entries, |it| format!("entry {}: {}", it.index, payload(&it.payload)));
            format!("Append {entries}, term {term}")
        }
        Message::AppendReply { term, result: AppendResult::Matched(index), .. } => {
            format!("Ack up to entry {index}, term {term}")
        }
        Message::AppendReply { term, result: AppendResult::Conflict { prev_index, .. }, .. } => {
            format!("Reject what follows entry {prev_index}, term {term}")
        }
        Message::Install { term, meta, offset, total, .. } => {
            format!("Snapshot up to entry {}, from byte {offset} of {total}, term {term}", meta.index)
        }
        Message::InstallReply { index, wanted: Some(offset), .. } => {
            format!("SnapshotReply up to entry {index}, needs byte {offset}")
        }
        Message::InstallReply { index, .. } => format!("SnapshotReply up to entry {index}, complete"),
    }
}

pub(super) fn request(request: &Request) -> String {
    match request {
        Request::RegisterClient => "open a session".to_owned(),
        Request::Command(it) => command(&it.command),
        Request::Get { key } => format!("read {key}"),
        Request::AddServer { id, .. } => format!("add server {id}"),
        Request::RemoveServer { id } => format!("remove server {id}"),
        Request::Members => "read the members".to_owned(),
        Request::Status | Request::Arm { .. } | Request::Disarm => "status".to_owned(),
    }
}

pub(super) fn response(response: &Response) -> String {
    match response {
        // A write and a read of an absent key have the same response.
        Response::Value(Value::Nil) => "ok (no value)".to_owned(),
        Response::Value(found) => format!("value {}", value(found)),
        Response::Registered { session } => format!("session {session}"),
        Response::Status(_) => "status".to_owned(),
        Response::Members(all) => format!("members {}", members(all)),
        Response::Failed(failure) if failure.definite() => format!("failed ({failure})"),
        Response::Failed(failure) => format!("unknown ({failure})"),
    }
}
