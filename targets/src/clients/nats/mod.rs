//! A client for NATS JetStream. One key-value bucket holds the registers, the set and the logs.
//!
//! A bucket is a stream that keeps the last message of each subject, so each element and each message of
//! a log has a subject of its own.

mod absence;
mod definite;
mod digest;
pub(crate) mod members;
pub(super) mod product;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use checkers::Value;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, timeout};
use workloads::{Action, Capability, Op};

use super::definite::ErrorClass;
use super::driver::{Driver, Security, Settings, one_of};
use super::error::ClientError;
use super::protocol::{Connection, Protocol};
use super::standing::{Part, Rebuff, Standing};
use super::store::{Request, from_text, plain, to_text};
use crate::types::{NodeStatus, ServerInfo};
use absence::Absence;
use definite::ERRORS;
use wire::Wire;

pub(crate) const DRIVER: Driver = Driver {
    name: "nats",
    capabilities: &[Capability::Set, Capability::Registers, Capability::Logs],
    fields: &["user", "password", "token", "replicas"],
    check_field: |name, value| {
        if name == "replicas" { one_of(value, &["1", "2", "3", "4", "5"]) } else { Ok(()) }
    },
    setup_fields: Some(&["replicas"]),
    read_modes: ["leader", "direct"],
    reports_primary: true,
    endpoints: None,
    etcd_membership: false,
    build: |settings| Arc::new(Nats::of(settings)),
};

const NOT_ENABLED_FOR_ACCOUNT: i64 = 10039;
const NO_MESSAGE: i64 = 10037;
const NO_STREAM: i64 = 10059;
/// Each message of a poll costs one request.
const MESSAGES_PER_POLL: usize = 64;
/// Without a leader, a request about the stream stays unanswered.
const LEADER_TIMEOUT: Duration = Duration::from_millis(400);
/// A request that arrives during the first election is never answered.
const CREATE_TIMEOUT: Duration = Duration::from_secs(2);

struct Nats {
    login: Option<(String, String)>,
    token: Option<String>,
    security: Security,
    run_name: String,
    replicas: u8,
    /// Whether any replica may answer the read of a register.
    direct: bool,
    absence: Arc<Absence>,
}

impl Nats {
    fn of(settings: &Settings) -> Self {
        Nats {
            login: settings.get("user").map(|user| (user, settings.get("password").unwrap_or_default())),
            token: settings.get("token"),
            security: settings.security(),
            run_name: settings.run_name(),
            replicas: settings.get("replicas").and_then(|text| text.parse().ok()).unwrap_or(1),
            direct: settings.reads == "direct",
            absence: Arc::default(),
        }
    }

    async fn dial(&self, address: &str) -> Result<NatsConnection, ClientError> {
        Ok(self.reach(address).await?)
    }

    async fn reach(&self, address: &str) -> Result<NatsConnection, Rebuff> {
        let mut login = json!({});
        if let Some((user, password)) = &self.login {
            login = json!({"user": user, "pass": password});
        }
        if let Some(token) = &self.token {
            login["auth_token"] = json!(token);
        }
        let wire = Wire::open(address, login, self.security.tls()?).await?;
        let stream = format!("KV_{}", self.run_name);
        let bucket = format!("$KV.{}", self.run_name);
        Ok(NatsConnection {
            wire,
            stream,
            bucket,
            replicas: self.replicas,
            direct: self.direct,
            absence: self.absence.clone(),
            has_published: false,
        })
    }
}

#[async_trait]
impl Protocol for Nats {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Box::new(self.dial(address).await?))
    }

    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        self.dial(address).await?.create_bucket().await
    }

    /// The leader of the bucket counts as primary.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let mut connection = self.dial(address).await?;
        let stream = connection.state().await?;
        if stream["error"]["err_code"] == NO_STREAM {
            return Ok(NodeStatus { primary: false, term: None, leader: None, applied: None });
        }
        let stream = with_leader(stream)?;
        let (leader, name) = (&stream["cluster"]["leader"], &connection.wire.info["server_name"]);
        let mut replicas = stream["cluster"]["replicas"].as_array().into_iter().flatten();
        if replicas.any(|replica| replica["name"] == *name && replica["current"] == false) {
            return Err(ClientError::unsent("the replica has not caught up"));
        }
        Ok(NodeStatus {
            primary: leader.is_null() || leader == name,
            term: None,
            leader: None,
            applied: None,
        })
    }

    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        let mut connection = self.reach(address).await?;
        let info = connection.wire.info.clone();
        if info["jetstream"] != true {
            return Err(Rebuff::Unfit(
                "JetStream is off, and without it NATS stores nothing that a workload could check; add `--jetstream` \
                 to the command of the server"
                    .to_owned(),
            ));
        }
        let account = timeout(CREATE_TIMEOUT, connection.call("$JS.API.INFO", "", "")).await;
        let account = account.map_err(|_| Rebuff::Starting("JetStream does not answer".to_owned()))??;
        if account["error"]["err_code"] == NOT_ENABLED_FOR_ACCOUNT {
            return Err(Rebuff::Rights("JetStream is off for the account of this user".to_owned()));
        }
        checked(account)?;
        Ok(Standing::in_system(info["cluster"].as_str().unwrap_or(address), Part::Writable))
    }

    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let mut connection = self.dial(address).await?;
        let answer = connection.call(&format!("$JS.API.STREAM.DELETE.{}", connection.stream), "", "").await?;
        if answer["error"]["err_code"] != NO_STREAM {
            checked(answer)?;
        }
        Ok(true)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        Some(
            ServerInfo::new("NATS")
                .with_version(self.dial(address).await.ok()?.wire.info["version"].as_str()?),
        )
    }

    async fn digests(&self, addresses: &[String]) -> Option<Vec<Result<String, String>>> {
        // With fewer replicas, some servers rightly have no data.
        if usize::from(self.replicas) < addresses.len() {
            return None;
        }
        // A login may lack the permission to create consumers.
        Some(digest::collect(self, addresses).await).filter(|digests| digests.iter().any(Result::is_ok))
    }

    fn supports_custom(&self, op: &Op) -> bool {
        Action::of(op).is_some_and(|action| action.capability() == Capability::Logs)
    }
}

struct NatsConnection {
    wire: Wire,
    stream: String,
    /// The start of the stream's subjects.
    bucket: String,
    replicas: u8,
    direct: bool,
    absence: Arc<Absence>,
    has_published: bool,
}

/// Turns the error in an answer of JetStream into an `Err`.
fn checked(answer: Json) -> Result<Json, ClientError> {
    let error = &answer["error"];
    if error.is_null() {
        return Ok(answer);
    }
    let code = error["err_code"].as_i64().unwrap_or_default();
    let error = ClientError::numbered(ERRORS, code, error["description"].as_str().unwrap_or_default());
    // Another client has written since the expected sequence number.
    Err(error.contention_if(matches!(code, 10071 | 10164)))
}

/// Rejects the state with which a follower answers if the stream has no leader.
fn with_leader(answer: Json) -> Result<Json, ClientError> {
    let stream = checked(answer)?;
    if stream["cluster"]["name"].is_string() && stream["cluster"]["leader"].is_null() {
        return Err(ClientError::unsent("the stream has no leader"));
    }
    Ok(stream)
}

fn unexpected(answer: impl std::fmt::Display) -> ClientError {
    ClientError::unanswered(format!("unexpected answer {answer}"))
}

impl NatsConnection {
    fn register(&self, key: &str) -> Result<String, ClientError> {
        Ok(format!("{}.register.{}", self.bucket, plain(key)?))
    }

    async fn call(&mut self, subject: &str, header: &str, body: &str) -> Result<Json, ClientError> {
        serde_json::from_slice(&self.wire.request(subject, header, body).await?.body).map_err(unexpected)
    }

    async fn api(&mut self, method: &str, request: &Json) -> Result<Json, ClientError> {
        self.call(&format!("$JS.API.STREAM.{method}.{}", self.stream), "", &request.to_string()).await
    }

    async fn state(&mut self) -> Result<Json, ClientError> {
        let answer = timeout(LEADER_TIMEOUT, self.api("INFO", &json!({}))).await;
        answer.map_err(|_| ClientError::unanswered("the stream has no reachable leader"))?
    }

    async fn create_bucket(&mut self) -> Result<(), ClientError> {
        let bucket = json!({
            "name": self.stream, "subjects": [format!("{}.>", self.bucket)], "storage": "file",
            "num_replicas": self.replicas, "max_msgs_per_subject": 1, "discard": "new", "allow_direct": true,
        });
        let created = timeout(CREATE_TIMEOUT, self.api("CREATE", &bucket)).await;
        checked(created.map_err(|_| ClientError::unanswered("JetStream does not answer"))??).map(drop)
    }

    /// A power failure can remove the whole bucket. Reads show that loss only if there is a new one.
    async fn replacing_lost_bucket(
        &mut self,
        answer: Result<Value, ClientError>,
    ) -> Result<Value, ClientError> {
        if answer.is_ok() {
            self.absence.end();
        }
        if answer.as_ref().is_err_and(|error| error.meaning == ErrorClass::NotHere) {
            self.has_published = false;
            if self.state().await?["error"]["err_code"] != NO_STREAM {
                self.absence.end();
            } else if self.absence.confirms_loss(Instant::now()) {
                self.create_bucket().await?;
            }
        }
        answer
    }

    /// Returns the sequence number of the message.
    async fn publish(&mut self, subject: &str, header: &str, value: &Value) -> Result<i64, ClientError> {
        self.has_published = true;
        let answer = checked(self.call(subject, header, &to_text(value)).await?)?;
        answer["seq"].as_i64().ok_or_else(|| unexpected(answer))
    }

    /// Asks the leader for a message, and returns it with its sequence number.
    async fn message(&mut self, request: Json) -> Result<Option<(i64, Value)>, ClientError> {
        let answer = self.api("MSG.GET", &request).await?;
        if answer["error"]["err_code"] == NO_MESSAGE {
            return Ok(None);
        }
        let message = &checked(answer)?["message"];
        let bytes = message["data"].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
        let (sequence, bytes) = message["seq"].as_i64().zip(bytes).ok_or_else(|| unexpected(message))?;
        Ok(Some((sequence, from_text(&String::from_utf8_lossy(&bytes)))))
    }

    async fn read(&mut self, key: &str) -> Result<Option<(i64, Value)>, ClientError> {
        let subject = self.register(key)?;
        if !self.direct {
            return self.message(json!({"last_by_subj": subject})).await;
        }
        let reply =
            self.wire.request(&format!("$JS.API.DIRECT.GET.{}.{subject}", self.stream), "", "").await?;
        match (reply.status(), reply.header("Nats-Sequence").and_then(|text| text.parse().ok())) {
            (Some(404), _) => Ok(None),
            (None, Some(sequence)) => Ok(Some((sequence, from_text(&String::from_utf8_lossy(&reply.body))))),
            (status, _) => Err(unexpected(format!("with status {}", status.unwrap_or_default()))),
        }
    }

    /// Lists the subjects of the set. The server sends them in pages.
    async fn elements(&mut self) -> Result<Value, ClientError> {
        let mut elements = std::collections::BTreeSet::new();
        loop {
            let offset = elements.len();
            let request = json!({"subjects_filter": format!("{}.set.*", self.bucket), "offset": offset});
            let page = with_leader(self.api("INFO", &request).await?)?;
            let subjects = page["state"]["subjects"].as_object().into_iter().flatten();
            elements.extend(subjects.filter_map(|(subject, _)| subject.rsplit('.').next()).map(from_text));
            if page["total"].as_u64().unwrap_or_default() <= elements.len() as u64 {
                return Ok(Value::list(elements));
            }
            if elements.len() == offset {
                return Err(ClientError::unsent("the set changed between the pages of the answer"));
            }
        }
    }

    async fn poll(&mut self, key: &str, from: i64) -> Result<Value, ClientError> {
        let (subjects, mut next) = (format!("{}.log.{}.*", self.bucket, plain(key)?), from.max(1));
        let mut messages = Vec::new();
        while messages.len() < MESSAGES_PER_POLL
            && let Some((sequence, message)) =
                self.message(json!({"seq": next, "next_by_subj": subjects})).await?
        {
            messages.push(Value::pair(sequence, message));
            next = sequence.saturating_add(1);
        }
        Ok(messages.into())
    }

    async fn request(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        self.has_published = false;
        match request {
            Request::Read { key } => return Ok(self.read(key).await?.unwrap_or_default().1),
            Request::Elements => return self.elements().await,
            Request::Write { key, value } => self.publish(&self.register(key)?, "", value).await?,
            Request::CompareAndSet { key, from, to } => {
                let found = self.read(key).await?.filter(|(_, found)| found == from);
                let (sequence, _) = found.ok_or_else(ClientError::cas_mismatch)?;
                let header = format!("Nats-Expected-Last-Subject-Sequence: {sequence}");
                self.publish(&self.register(key)?, &header, to).await?
            }
            Request::Add { element } => {
                self.publish(&format!("{}.set.{}", self.bucket, plain(&to_text(element))?), "", element)
                    .await?
            }
            _ => return Err(request.refusal()),
        };
        Ok(Value::Nil)
    }

    async fn act(&mut self, op: &Op) -> Result<Value, ClientError> {
        self.has_published = false;
        match Action::of(op) {
            Some(Action::Send { key, message }) => {
                let subject = format!("{}.log.{}.{message}", self.bucket, plain(key)?);
                self.publish(&subject, "", &message.into()).await.map(Value::Int)
            }
            Some(Action::Poll { key, from }) => self.poll(key, from).await,
            _ => Err(ClientError::refused(format!("this store does not support `{}`", op.f))),
        }
    }
}

#[async_trait]
impl Connection for NatsConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let answer = self.request(request).await;
        self.replacing_lost_bucket(answer).await
    }

    async fn perform_custom(&mut self, op: &Op) -> Result<Value, ClientError> {
        let answer = self.act(op).await;
        self.replacing_lost_bucket(answer).await
    }

    fn may_have_effect(&self) -> bool {
        self.has_published
    }

    fn is_open(&self) -> bool {
        self.wire.is_idle()
    }
}
