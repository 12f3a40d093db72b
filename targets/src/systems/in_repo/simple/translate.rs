//! Translates between the operations of workloads and the requests of a [`serving::simple::Server`].

use checkers::Value;
use serving::simple::{Request, Response};
use workloads::{Action, Op};

use crate::clients::error::ClientError;
use crate::clients::store::{self, from_text, to_text};

pub(super) fn store_request(request: store::Request<'_>) -> Result<Request, ClientError> {
    let number = |value: &Value| {
        value.as_int().ok_or_else(|| ClientError::refused(format!("this store holds integers, not {value}")))
    };
    Ok(match request {
        store::Request::Read { key } => Request::Read { key: key.to_owned() },
        store::Request::Write { key, value } => Request::Write { key: key.to_owned(), value: number(value)? },
        store::Request::CompareAndSet { key, from, to } => {
            Request::CompareAndSet { key: key.to_owned(), from: number(from)?, to: number(to)? }
        }
        store::Request::Increment { key, by } => Request::Increment { key: key.to_owned(), by },
        store::Request::Add { element } => Request::Add { element: number(element)? },
        store::Request::Elements => Request::Elements,
        other => return Err(other.refusal()),
    })
}

/// Translates an operation that has no [`store::Request`].
pub(super) fn other_request(op: &Op) -> Request {
    let name = |name: &Value| name.as_str().unwrap_or_default().to_owned();
    match (Action::of(op), op.f.as_str(), &op.value) {
        (Some(Action::Open(all)), ..) => Request::Open {
            accounts: all
                .iter()
                .map(|(account, balance)| (name(account), balance.as_int().unwrap_or(0)))
                .collect(),
        },
        (Some(Action::Balances(all)), ..) => {
            Request::Balances { accounts: all.iter().map(|(account, _)| name(account)).collect() }
        }
        (Some(Action::Transfer { from, to, amount, overdraft }), ..) => {
            Request::Transfer { from: from.to_owned(), to: to.to_owned(), amount, overdraft }
        }
        (_, "commit", Value::Int(txn)) => Request::Commit { txn: *txn },
        (_, "outcome", txn @ (Value::Int(_) | Value::Nil)) => Request::Outcomes { txn: txn.as_int() },
        (_, "write", value) if let Some((Value::Str(key), Value::Nil)) = value.as_pair() => {
            Request::Delete { key: key.to_string() }
        }
        (_, f, value) => Request::Custom { f: f.to_owned(), value: to_text(value) },
    }
}

/// Returns the value to record. `asked` is the value of the invocation, where the result depends on it.
pub(super) fn result(response: Response, asked: &Value) -> Result<Value, ClientError> {
    let optional = |number: Option<i64>| number.map_or(Value::Nil, Value::Int);
    Ok(match response {
        Response::Done => asked.clone(),
        Response::Value(value) => optional(value),
        Response::Elements(all) => Value::list(all.into_iter().map(Value::Int)),
        Response::Balances(found) => {
            let balance =
                |account: &Value| found.iter().find(|(name, _)| *account == name.as_str()).map(|it| it.1);
            let accounts = asked.as_map().unwrap_or_default().iter();
            Value::Map(accounts.map(|(account, _)| (account.clone(), optional(balance(account)))).collect())
        }
        Response::Outcomes(all) => Value::list(all.into_iter().map(|(txn, outcome)| {
            Value::Map(
                [("outcome".into(), outcome.into()), ("txn".into(), Value::Int(txn))].into_iter().collect(),
            )
        })),
        Response::Json(text) => from_text(&text),
        Response::Mismatch => return Err(ClientError::cas_mismatch()),
        Response::InsufficientFunds => {
            return Err(ClientError::refused(workloads::action::INSUFFICIENT_FUNDS));
        }
        Response::Failed(reason) => return Err(ClientError::refused(reason)),
        Response::Contention(reason) => return Err(ClientError::contention(reason)),
        Response::Elsewhere(reason) => return Err(ClientError::unsent(reason)),
        Response::Unknown(reason) => return Err(ClientError::unanswered(reason)),
        other => return Err(ClientError::unanswered(crate::systems::in_repo::unexpected(&other))),
    })
}
