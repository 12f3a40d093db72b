//! Describes requests, responses and messages for the report's diagram. The first word is the type.

use serde_json::Value as Json;

use super::api::{Request, Response, Status};
use crate::describe::listed;

/// Describes a request, as in `write r4 = 1`.
pub fn request(request: &Request) -> String {
    match request {
        Request::Read { key } => format!("read {key}"),
        Request::Write { key, value } => format!("write {key} = {value}"),
        Request::Delete { key } => format!("delete {key}"),
        Request::CompareAndSet { key, from, to } => format!("cas {key} from {from} to {to}"),
        Request::Increment { key, by } => format!("increment {key} by {by}"),
        Request::Add { element } => format!("add {element}"),
        Request::Elements => "read the set".to_owned(),
        Request::Open { accounts } => format!("open {} accounts", accounts.len()),
        Request::Transfer { from, to, amount, .. } => format!("transfer {amount} from {from} to {to}"),
        Request::Balances { accounts } => format!("read {} accounts", accounts.len()),
        Request::Commit { txn } => format!("commit transaction {txn}"),
        Request::Outcomes { txn: Some(txn) } => format!("outcome of transaction {txn}"),
        Request::Outcomes { txn: None } => "outcome of all transactions".to_owned(),
        Request::Custom { f, value } => format!("{f} {value}"),
    }
}

/// Describes a response, as in `value 1`.
pub fn response(response: &Response) -> String {
    match response {
        Response::Done => "ok".to_owned(),
        Response::Value(Some(value)) => format!("value {value}"),
        Response::Value(None) => "value none".to_owned(),
        Response::Elements(elements) => format!("elements {}", listed(elements, i64::to_string)),
        Response::Balances(all) => {
            format!("balances {}", listed(all, |(name, sum)| format!("{name} = {sum}")))
        }
        Response::Outcomes(all) if all.len() > 3 => format!("outcomes of {} transactions", all.len()),
        Response::Outcomes(all) => {
            format!("outcomes {}", listed(all, |(txn, state)| format!("{txn} {state}")))
        }
        Response::Json(json) => format!("ok {json}"),
        Response::Mismatch => "mismatch".to_owned(),
        Response::InsufficientFunds => "failed for insufficient funds".to_owned(),
        Response::Failed(reason) | Response::Contention(reason) => format!("failed ({reason})"),
        Response::Elsewhere(reason) => format!("refused ({reason})"),
        Response::Unknown(reason) => format!("unknown ({reason})"),
    }
}

/// Serde writes a variant as its name, or as an object with that single key.
pub(super) fn message(message: Json) -> String {
    match message {
        Json::String(variant) => variant,
        Json::Object(object) if object.len() == 1 => {
            object.into_iter().map(|(variant, fields)| format!("{variant} {fields}")).collect()
        }
        other => format!("message {other}"),
    }
}

pub(crate) fn status(status: Status) -> Vec<(String, String)> {
    if status == Status::default() {
        return Vec::new();
    }
    let role = if status.leads { "leader" } else { "follower" };
    let fields = [
        ("role", role.to_owned()),
        ("term", status.term.to_string()),
        ("applied", status.applied.to_string()),
    ];
    fields.map(|(name, value)| (name.to_owned(), value)).into()
}
