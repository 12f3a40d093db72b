//! etcd, by version 3 of its interface as JSON over HTTP: registers are keys, and so is each element
//! of the set.
//!
//! <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>

mod digest;
pub mod lock;
pub mod members;
mod txn;
mod watch;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use checkers::Value;
use serde_json::{Value as Json, json};

use super::definite::ClientError;
use super::store::{Connection, Protocol, Request, from_text, to_text};
use super::stream::TlsConfig;
use super::web::{HttpRequest, WebConnection};
use crate::locks::LockService;
use crate::target::NodeStatus;
use lock::EtcdLock;
use watch::WatchStream;

/// The keys of the set's elements begin so.
const SET_PREFIX: &str = "set/";
/// The key that is watched.
const WATCHED: &str = "watched";

/// How to speak to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Etcd {
    /// Put before every key.
    pub prefix: String,
    /// Reads are answered from what the asked member knows, which may be old.
    pub serializable_reads: bool,
    /// The user, where access is by user.
    pub user: Option<String>,
    /// Its password.
    pub password: Option<String>,
    /// TLS, if that is wanted.
    pub security: Option<TlsConfig>,
}

impl Etcd {
    /// Connects, and says who we are.
    pub(crate) async fn dial(&self, address: &str) -> Result<WebConnection, ClientError> {
        let mut web = WebConnection::open_with_tls(address, self.security.as_ref()).await?;
        if let Some(user) = &self.user {
            let credentials = json!({"name": user, "password": self.password.as_deref().unwrap_or_default()});
            // Whatever became of it, no operation was asked for.
            let response =
                call(&mut web, "auth/authenticate", &credentials).await.map_err(ClientError::unsent)?;
            web.authorize(response["token"].as_str().unwrap_or_default())?;
        }
        Ok(web)
    }

    /// The range of all keys that begin as ours do.
    fn all_keys(&self) -> Json {
        let mut end = self.prefix.clone().into_bytes();
        // Up to the first key that does not; no text ends with the highest byte.
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        json!({"key": self.key(""), "range_end": BASE64.encode(end)})
    }

    /// A key as it is sent.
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
        // A member that knows no leader leaves the field out.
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
    /// What comes of the key that is watched, once somebody has asked.
    stream: Option<WatchStream>,
    /// The revision that made the key that is watched.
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
                // Up to the first key that does not begin so.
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
                // What is false is left out.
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
    /// Goes on watching where the last watch ended, or begins anew.
    async fn watch(&mut self, from: i64) -> Result<Value, ClientError> {
        // Whoever begins at the beginning begins with the key: before it there may be what others have done there,
        // and what is compacted.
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

    /// The revision that made a key, if it is there.
    async fn first_revision(&mut self, name: &str) -> Result<Option<i64>, ClientError> {
        let range = json!({"key": self.config.key(name), "keys_only": true});
        let found = call(&mut self.web, "kv/range", &range).await?;
        Ok(number(&found["kvs"][0]["create_revision"]).and_then(|at| i64::try_from(at).ok()))
    }

    /// The values of a range of keys.
    async fn range(&mut self, range: Json) -> Result<Vec<Value>, ClientError> {
        let found = call(&mut self.web, "kv/range", &range).await?;
        found["kvs"].as_array().into_iter().flatten().map(value_of).collect()
    }
}

/// What is in a pair of key and value. Empty text is left out.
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
        return Err(ClientError::refused(
            "it has no JSON interface of version 3, which begins with etcd 3.3",
        ));
    }
    let mut json: Json = serde_json::from_str(&answer.body).map_err(|_| unexpected(&answer.body))?;
    // Where there may be several answers, each is wrapped.
    if json["result"].is_object() {
        json = json["result"].take();
    }
    if answer.is_success() && json["header"].is_object() {
        return Ok(json);
    }
    // 3.4 has the message in both, later ones in `message` alone.
    match json["message"].as_str().or_else(|| json["error"].as_str()) {
        Some(message) => Err(ClientError::etcd(message)),
        None => Err(unexpected(&answer.body)),
    }
}

/// Numbers of 64 bits come as text.
fn number(field: &Json) -> Option<u64> {
    field.as_str().and_then(|digits| digits.parse().ok())
}

fn unexpected(answer: &str) -> ClientError {
    ClientError::unanswered(format!("etcd answered {:?}", answer.chars().take(200).collect::<String>()))
}
