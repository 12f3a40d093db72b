//! An etcd client that uses the v3 JSON gateway. Each register and each set element is a key.
//!
//! <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>

mod digest;
pub mod lock;
pub mod members;
mod txn;
mod watch;

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use checkers::Value;
use serde_json::{Value as Json, json};
use workloads::Capability;

use super::definite::ClientError;
use super::driver::Driver;
use super::store::{Connection, Protocol, Request, from_text, to_text};
use super::stream::TlsConfig;
use super::web::{HttpRequest, WebConnection};
use crate::clients::lock_service::LockService;
use crate::target::NodeStatus;
use crate::target::options::Kind;
use lock::EtcdLock;
use watch::WatchStream;

pub(crate) const DRIVER: Driver = Driver {
    name: "etcd",
    capabilities: &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Transactions,
        Capability::Watch,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::Election,
    ],
    fields: &["prefix"],
    read_modes: ["linearizable", "serializable"],
    endpoints: Some(Kind::Etcd),
    etcd_membership: true,
    build: |settings| {
        Arc::new(Etcd {
            prefix: settings.get("prefix").unwrap_or_default(),
            serializable_reads: settings.reads == "serializable",
            ..Etcd::default()
        })
    },
};

/// The key prefix of set elements.
const SET_PREFIX: &str = "set/";
/// The key that the `watch` workload uses.
const WATCHED: &str = "watched";

/// The configuration of an etcd client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Etcd {
    /// The prefix of every key.
    pub prefix: String,
    /// Whether members answer reads from their local state, which may be stale.
    pub serializable_reads: bool,
    /// The user name, if authentication is enabled.
    pub user: Option<String>,
    /// The password of `user`.
    pub password: Option<String>,
    /// The TLS configuration, or `None` for plain TCP.
    pub security: Option<TlsConfig>,
}

impl Etcd {
    /// Connects and authenticates.
    pub(crate) async fn dial(&self, address: &str) -> Result<WebConnection, ClientError> {
        let mut web = WebConnection::open_with_tls(address, self.security.as_ref()).await?;
        if let Some(user) = &self.user {
            let credentials = json!({"name": user, "password": self.password.as_deref().unwrap_or_default()});
            // The operation has not been sent yet, so any error here is definite.
            let response =
                call(&mut web, "auth/authenticate", &credentials).await.map_err(ClientError::unsent)?;
            web.authorize(response["token"].as_str().unwrap_or_default())?;
        }
        Ok(web)
    }

    /// Returns the range of all keys with the client's prefix.
    fn all_keys(&self) -> Json {
        let mut end = self.prefix.clone().into_bytes();
        // This cannot overflow, because UTF-8 never contains the byte 0xff.
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        json!({"key": self.key(""), "range_end": BASE64.encode(end)})
    }

    /// Returns the prefixed, base64-encoded key.
    fn key(&self, name: &str) -> String {
        BASE64.encode(format!("{}{name}", self.prefix))
    }
}

#[async_trait]
impl Protocol for Etcd {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let web = self.dial(address).await?;
        Ok(Box::new(EtcdConnection {
            web,
            config: self.clone(),
            address: address.to_owned(),
            stream: None,
            first: None,
        }))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let mut web = self.dial(address).await?;
        let status = call(&mut web, "maintenance/status", &json!({})).await?;
        // A member that knows no leader omits the field.
        let primary = status["leader"].is_string() && status["leader"] == status["header"]["member_id"];
        let applied = number(&status["raftAppliedIndex"]).or_else(|| number(&status["raftIndex"]));
        Ok(NodeStatus { primary, term: number(&status["raftTerm"]), leader: None, applied })
    }

    async fn digests(&self, addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        Some(digest::collect(self, addresses).await)
    }

    async fn is_untouched(&self, address: &str) -> Result<bool, ClientError> {
        let mut range = self.all_keys();
        range["count_only"] = json!(true);
        let found = call(&mut self.dial(address).await?, "kv/range", &range).await?;
        Ok(number(&found["count"]).unwrap_or(0) == 0)
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        call(&mut self.dial(address).await?, "kv/deleterange", &self.all_keys()).await.map(|_| true)
    }

    fn lock(&self, address: &str, name: &str) -> Option<Box<dyn LockService>> {
        Some(Box::new(EtcdLock::new(address, name, self.clone())))
    }
}

struct EtcdConnection {
    web: WebConnection,
    config: Etcd,
    address: String,
    /// The open watch, created by the first `watch` operation.
    stream: Option<WatchStream>,
    /// The revision that created the watched key.
    first: Option<i64>,
}

#[async_trait]
impl Connection for EtcdConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let key = |name: &str| self.config.key(name);
        let text = |value: &Value| BASE64.encode(to_text(value));
        let serializable = self.config.serializable_reads;
        match request {
            Request::Read { key: name } => {
                let found = self.range(json!({"key": key(name), "serializable": serializable})).await?;
                Ok(found.into_iter().next().unwrap_or_default())
            }
            Request::Elements => {
                // `0` follows `/` in ASCII, so this is the first key after the prefix.
                let end = SET_PREFIX.replace('/', "0");
                let range =
                    json!({"key": key(SET_PREFIX), "range_end": key(&end), "serializable": serializable});
                self.range(range).await.map(Value::from)
            }
            Request::Write { key: name, value } => {
                let put = json!({"key": key(name), "value": text(value)});
                call(&mut self.web, "kv/put", &put).await.map(|_| Value::Nil)
            }
            Request::Add { element } => {
                let name = format!("{SET_PREFIX}{}", to_text(element));
                let put = json!({"key": key(&name), "value": text(element)});
                call(&mut self.web, "kv/put", &put).await.map(|_| Value::Nil)
            }
            Request::CompareAndSet { key: name, from, to } => {
                let holds =
                    json!({"key": key(name), "target": "VALUE", "result": "EQUAL", "value": text(from)});
                let put = json!({"request_put": {"key": key(name), "value": text(to)}});
                let done =
                    call(&mut self.web, "kv/txn", &json!({"compare": [holds], "success": [put]})).await?;
                // The gateway omits fields that are false.
                if done["succeeded"] == true { Ok(Value::Nil) } else { Err(ClientError::cas_mismatch()) }
            }
            Request::Increment { key, by } => txn::increment(&mut self.web, &self.config, key, by).await,
            Request::Transact { steps } => txn::transact(&mut self.web, &self.config, steps).await,
            Request::Publish { value } => {
                let put = json!({"key": key(WATCHED), "value": text(value)});
                let done = call(&mut self.web, "kv/put", &put).await?;
                let revision = number(&done["header"]["revision"]).and_then(|at| i64::try_from(at).ok());
                revision.map(Value::Int).ok_or_else(|| unexpected(&done.to_string()))
            }
            Request::Watch { from } => self.watch(from).await,
            Request::Enqueue { .. } | Request::Dequeue => Err(request.unsupported()),
        }
    }

    fn is_open(&self) -> bool {
        self.web.is_open()
    }
}

impl EtcdConnection {
    /// Continues the open watch if it stopped at `from`, and otherwise starts a new one.
    async fn watch(&mut self, from: i64) -> Result<Value, ClientError> {
        // A watch from the beginning starts at the key's creation. Earlier revisions may belong to other
        // users of the cluster, or may be compacted.
        let from = match (from, self.first) {
            (2.., _) => from,
            (_, Some(first)) => first,
            (_, None) => match self.first_revision(WATCHED).await? {
                Some(first) => *self.first.insert(first),
                None => return Ok(Value::list([])),
            },
        };
        let mut stream = match self.stream.take().filter(|stream| stream.next() == from) {
            Some(stream) => stream,
            None => {
                WatchStream::begin(self.config.dial(&self.address).await?, &self.config.key(WATCHED), from)
                    .await?
            }
        };
        let events = stream.events().await?;
        self.stream = Some(stream);
        Ok(events)
    }

    /// Returns the revision that created a key, if the key exists.
    async fn first_revision(&mut self, name: &str) -> Result<Option<i64>, ClientError> {
        let range = json!({"key": self.config.key(name), "keys_only": true});
        let found = call(&mut self.web, "kv/range", &range).await?;
        Ok(number(&found["kvs"][0]["create_revision"]).and_then(|at| i64::try_from(at).ok()))
    }

    /// Returns the values in a range of keys.
    async fn range(&mut self, range: Json) -> Result<Vec<Value>, ClientError> {
        let found = call(&mut self.web, "kv/range", &range).await?;
        found["kvs"].as_array().into_iter().flatten().map(value_of).collect()
    }
}

/// Decodes the value of a key-value pair. The gateway omits empty values.
fn value_of(pair: &Json) -> Result<Value, ClientError> {
    let value = || {
        let bytes = BASE64.decode(pair["value"].as_str().unwrap_or_default()).ok()?;
        Some(from_text(std::str::from_utf8(&bytes).ok()?))
    };
    value().ok_or_else(|| unexpected(&pair.to_string()))
}

async fn call(web: &mut WebConnection, path: &str, body: &Json) -> Result<Json, ClientError> {
    let answer = web.ask(&HttpRequest::post_json(&format!("/v3/{path}"), body)).await?;
    if answer.status == 404 {
        return Err(ClientError::refused("the server has no v3 JSON gateway; use etcd 3.3 or later"));
    }
    let mut json: Json = serde_json::from_str(&answer.body).map_err(|_| unexpected(&answer.body))?;
    // Streaming calls wrap each response in `result`.
    if json["result"].is_object() {
        json = json["result"].take();
    }
    if answer.is_success() && json["header"].is_object() {
        return Ok(json);
    }
    // etcd 3.4 sets both fields. Later versions set only `message`.
    match json["message"].as_str().or_else(|| json["error"].as_str()) {
        Some(message) => Err(ClientError::etcd(message)),
        None => Err(unexpected(&answer.body)),
    }
}

/// Parses a 64-bit integer, which the gateway encodes as a string.
fn number(field: &Json) -> Option<u64> {
    field.as_str().and_then(|digits| digits.parse().ok())
}

fn unexpected(answer: &str) -> ClientError {
    ClientError::unanswered(format!(
        "unexpected response from etcd: {:?}",
        answer.chars().take(200).collect::<String>()
    ))
}
