//! Sends the operations of a workload as Maelstrom's requests, and turns the replies into outcomes.

mod consumer;

use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, timeout_at};
use workloads::Op;
use workloads::internal::{ErrorCause, Outcome, Perform};

use super::line::{exact_body, quoted};
use super::mistake::Mistake;
use super::router::Router;

const NO_KEY: i64 = 20;
/// The codes that mean that a request had no effect. Every other code leaves the outcome open.
const DEFINITE: [(i64, &str); 9] = [
    (1, "node-not-found"),
    (10, "not-supported"),
    (11, "temporarily-unavailable"),
    (12, "malformed-request"),
    (14, "abort"),
    (NO_KEY, "key-does-not-exist"),
    (21, "key-already-exists"),
    (22, "precondition-failed"),
    (30, "txn-conflict"),
];
/// The codes of a request that has lost against another client.
const CONTENTION: [i64; 3] = [21, 22, 30];
/// The client gives up this much before the runner would, so that a read can end as `fail`.
const MARGIN: Duration = Duration::from_millis(10);

/// Why a request has no result.
struct Error {
    code: Option<i64>,
    text: String,
}

impl Error {
    fn open(text: &str) -> Self {
        Error { code: None, text: text.to_owned() }
    }
}

/// A reply of the expected type.
struct Reply {
    node: usize,
    body: Json,
}

pub(super) struct RoutedClient {
    router: Router,
    number: usize,
    home: usize,
    limit: Duration,
    deadline: Instant,
    last_id: i64,
    consumer: consumer::Consumer,
}

/// Workloads name their keys `r3` or `a3`, and Maelstrom's programs expect `3`.
fn wire_key(key: &Json) -> Json {
    let number = key.as_str().and_then(|name| name.get(1..)?.parse::<u32>().ok());
    number.map_or_else(|| key.clone(), Json::from)
}

fn is_list(value: &Json, is_item: impl Fn(&Json) -> bool) -> bool {
    // Go encodes an empty slice as null.
    value.is_null() || value.as_array().is_some_and(|items| items.iter().all(is_item))
}

fn or_empty(list: Json) -> Json {
    if list.is_null() { json!([]) } else { list }
}

impl RoutedClient {
    pub(super) fn new(router: Router, thread: u32, home: usize, op_timeout: Duration) -> Self {
        let (number, limit) = (router.open_client(thread), op_timeout - MARGIN.min(op_timeout / 10));
        RoutedClient {
            router,
            number,
            home,
            limit,
            deadline: Instant::now(),
            last_id: 0,
            consumer: consumer::Consumer::default(),
        }
    }

    async fn call(&mut self, kind: &str, mut request: Json) -> Result<Reply, Error> {
        self.last_id += 1;
        (request["type"], request["msg_id"]) = (kind.into(), self.last_id.into());
        let answer = timeout_at(self.deadline, self.router.call(self.number, self.home, &request)).await;
        let (node, text) =
            answer.map_err(|_| Error::open("timeout"))?.map_err(|_| Error::open("the run has ended"))?;
        let reply = Reply { node, body: exact_body(&text) };
        match reply.body["type"].as_str() {
            Some("error") => {
                // As in Maelstrom, an error without a code leaves the outcome open.
                let code = reply.body["code"].as_i64();
                let name = DEFINITE
                    .iter()
                    .find(|(known, _)| Some(*known) == code)
                    .map(|(_, name)| (*name).to_owned());
                let (name, text) = (
                    name.unwrap_or_else(|| format!("error {}", reply.body["code"])),
                    reply.body["text"].as_str(),
                );
                Err(Error { code, text: text.map_or(name.clone(), |text| format!("{name}: {text:.200}")) })
            }
            Some(replied) if replied.strip_suffix("_ok") == Some(kind) => Ok(reply),
            _ => Err(self.mistake(&reply, &format!("answer `{kind}` with the type `{kind}_ok` or `error`"))),
        }
    }

    fn mistake(&self, Reply { node, body }: &Reply, remedy: &str) -> Error {
        let mistake = Mistake::new("sent a reply with a wrong field", remedy);
        self.router.fail(*node, mistake.showing(&quoted(body.to_string().as_bytes())));
        Error::open(&format!("{} sent a malformed reply", self.router.name(*node)))
    }

    fn field(
        &self,
        reply: &Reply,
        name: &str,
        shape: &str,
        fits: impl Fn(&Json) -> bool,
    ) -> Result<Json, Error> {
        let found = reply.body.get(name).filter(|value| fits(value)).cloned();
        found.ok_or_else(|| {
            self.mistake(
                reply,
                &format!(
                    "give `{}` the field `{name}`, {shape}",
                    reply.body["type"].as_str().unwrap_or_default()
                ),
            )
        })
    }

    /// Returns the field of the reply to a request.
    async fn ask(
        &mut self,
        kind: &str,
        request: Json,
        name: &str,
        shape: &str,
        fits: fn(&Json) -> bool,
    ) -> Result<Json, Error> {
        let reply = self.call(kind, request).await?;
        self.field(&reply, name, shape, fits)
    }

    /// Returns the result of an operation, or `None` if that is its argument.
    async fn answer(&mut self, f: &str, value: &Json) -> Result<Option<Json>, Error> {
        let workload = self.router.workload();
        let (is_broadcast, is_counter) = (workload == "broadcast", workload.ends_with("counter"));
        let (key, any, list) = (wire_key(&value[0]), |_: &Json| true, |it: &Json| is_list(it, |_| true));
        // The workload `kafka` keeps the committed offset of the log `k3` in the register `offset-k3`.
        let log =
            value[0].as_str().and_then(|name| name.strip_prefix("offset-k")).filter(|_| workload == "kafka");
        let change = match f {
            "add" if is_broadcast => ("broadcast", json!({"message": value})),
            "add" if is_counter => (f, json!({"delta": value})),
            "add" => (f, json!({"element": value})),
            "write" if let Some(log) = log => ("commit_offsets", json!({"offsets": {log: value[1]}})),
            "write" => (f, json!({"key": key, "value": value[1]})),
            "cas" => (f, json!({"key": key, "from": value[1][0], "to": value[1][1]})),
            _ => {
                return Ok(Some(match f {
                    "echo" => {
                        self.ask(f, json!({"echo": value}), "echo", "the text of the request", any).await?
                    }
                    "generate" => {
                        self.ask(f, json!({}), "id", "any value but null", |id| !id.is_null()).await?
                    }
                    "read" if let Some(log) = log => {
                        json!([value[0], self.committed_offsets(&[log]).await?[log]])
                    }
                    "read" if is_counter => {
                        self.ask(f, json!({}), "value", "an integer", Json::is_i64).await?
                    }
                    "read" if value.is_null() => {
                        let name = if is_broadcast { "messages" } else { "value" };
                        or_empty(self.ask(f, json!({}), name, "a list", list).await?)
                    }
                    "read" => {
                        match self.ask(f, json!({"key": key}), "value", "the value of the key", any).await {
                            Err(Error { code: Some(NO_KEY), .. }) => json!([value[0], null]),
                            found => json!([value[0], found?]),
                        }
                    }
                    "txn" => self.transact(value).await?,
                    "send" => {
                        let request = json!({"key": log_name(value), "msg": value["message"]});
                        self.ask(f, request, "offset", "an integer", Json::is_i64).await?
                    }
                    "poll" => self.poll(value).await?,
                    _ => {
                        return Err(Error {
                            code: Some(10),
                            text: format!("Maelstrom's protocol has no `{f}`"),
                        });
                    }
                }));
            }
        };
        self.call(change.0, change.1).await.map(|_| None)
    }

    async fn transact(&mut self, steps: &Json) -> Result<Json, Error> {
        let steps = steps.as_array().map_or(&[][..], Vec::as_slice);
        let sent: Vec<Json> =
            steps.iter().map(|step| json!([step[0], wire_key(&step[1]), step[2]])).collect();
        let reply = self.call("txn", json!({"txn": sent})).await?;
        let has_lists = self.router.workload() == "append";
        let is_result = |(sent, got): (&Json, &Json)| {
            let is_read = sent[0] == "r"
                && if has_lists {
                    is_list(&got[2], Json::is_i64)
                } else {
                    got[2].is_null() || got[2].is_i64()
                };
            got[0] == sent[0] && got[1] == sent[1] && (is_read || got[2] == sent[2])
        };
        let fits = |got: &Json| {
            got.as_array().is_some_and(|got| got.len() == sent.len() && sent.iter().zip(got).all(is_result))
        };
        let shape =
            format!("the steps of the request, {}, with the result in each read", Json::from(sent.clone()));
        let got = self.field(&reply, "txn", &shape, fits)?;
        // Go reads 0 from a missing key, and Maelstrom accepts that. Written values start at 1.
        let result = |at: usize| Some(&got[at][2]).filter(|value| **value != 0 || sent[at][0] != "r");
        Ok(steps.iter().enumerate().map(|(at, step)| json!([step[0], step[1], result(at)])).collect())
    }
}

fn log_name(request: &Json) -> String {
    match wire_key(&request["key"]) {
        Json::String(name) => name,
        number => number.to_string(),
    }
}

#[async_trait]
impl Perform for RoutedClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        self.deadline = Instant::now() + self.limit;
        match self.answer(op.f.as_str(), &json!(op.value)).await {
            Ok(None) => Outcome::Ok(op.value.clone()),
            Ok(Some(result)) => Outcome::Ok(checkers::value::to_value(&result)),
            Err(Error { code: Some(code), text }) if CONTENTION.contains(&code) => {
                Outcome::Fail(ErrorCause::Contention.error(text))
            }
            Err(Error { code, text }) => {
                let is_definite = DEFINITE.iter().any(|(known, _)| Some(*known) == code);
                let is_read = ["read", "poll"].contains(&op.f.as_str());
                if is_definite || is_read { Outcome::fail(text) } else { Outcome::info(text) }
            }
        }
    }
}
