//! The workloads' requests as etcd calls. Each register and each set element is a key.

use std::time::Duration;

use async_trait::async_trait;
use checkers::Value;
use workloads::{Action, Op};

use super::api::{Compare, PUT, RANGE, Range, Txn, WRITE_TXN};
use super::session::Session;
use super::watch::{self, Scope, Watcher};
use super::{txn, value_of};
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::protocol::Connection;
use crate::clients::store::{Request, to_text};

/// The key prefix of set elements.
const SET_PREFIX: &str = "set/";
/// Keeps the clients of a member without a leader from using up the rate of all clients.
const UNAVAILABLE_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct EtcdConnection {
    session: Session,
    watcher: Watcher,
}

impl EtcdConnection {
    pub(super) fn new(session: Session) -> Self {
        EtcdConnection { session, watcher: Watcher::default() }
    }

    async fn read(&mut self, range: Range) -> Result<Vec<Value>, ClientError> {
        let range = Range { serializable: self.session.client.0.settings.serializable_reads, ..range };
        Ok(self.session.call(RANGE, &range).await?.kvs.iter().map(value_of).collect())
    }

    async fn write(&mut self, name: &str, value: &Value) -> Result<Value, ClientError> {
        let put = self.session.client.put(name, value);
        self.session.call(PUT, &put).await.map(|_| Value::Nil)
    }
}

async fn pause_if_unavailable(result: Result<Value, ClientError>) -> Result<Value, ClientError> {
    if result.as_ref().is_err_and(|error| error.meaning == ErrorClass::NotHere) {
        tokio::time::sleep(UNAVAILABLE_PAUSE).await;
    }
    result
}

#[async_trait]
impl Connection for EtcdConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let client = self.session.client.clone();
        let result = match request {
            Request::Read { key } => {
                Ok(self.read(Range::of(client.key(key))).await?.pop().unwrap_or_default())
            }
            Request::Elements => self.read(Range::with_prefix(client.key(SET_PREFIX))).await.map(Value::from),
            Request::Write { key, value } => self.write(key, value).await,
            Request::Add { element } => {
                self.write(&format!("{SET_PREFIX}{}", to_text(element)), element).await
            }
            Request::CompareAndSet { key, from, to } => {
                let holds = Compare::has_value(client.key(key), to_text(from).into_bytes());
                let done = self
                    .session
                    .call(WRITE_TXN, &Txn::put_if(vec![holds], vec![client.put(key, to)]))
                    .await?;
                if done.succeeded { Ok(Value::Nil) } else { Err(ClientError::cas_mismatch()) }
            }
            Request::Increment { key, by } => txn::increment(&mut self.session, key, by).await,
            Request::Transact { steps } => txn::transact(&mut self.session, steps).await,
            Request::Publish { value } => watch::publish(&mut self.session, value).await.map(Value::Int),
            Request::Watch { from } => self.watcher.events(&mut self.session, from, Scope::Key).await,
            Request::Enqueue { .. } | Request::Dequeue => Err(request.refusal()),
        };
        pause_if_unavailable(result).await
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        let result = match Action::of(op) {
            Some(Action::AddRow) => txn::add_row(&mut self.session).await,
            Some(Action::Rows) => txn::rows(&mut self.session).await,
            Some(action) => txn::update(&mut self.session, action)
                .await
                .map(|answer| answer.unwrap_or_else(|| op.value.clone())),
            None => match op.value["from"].as_int().filter(|_| op.f == *"watch") {
                Some(from) => self.watcher.events(&mut self.session, from, Scope::Prefix).await,
                None => Err(ClientError::refused(format!("etcd does not support `{}`", op.f))),
            },
        };
        pause_if_unavailable(result).await
    }

    fn is_open(&self) -> bool {
        self.session.is_open()
    }
}
