//! The `raft-kv` client, which follows leader hints and retries within a session.

use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use raft_kv::Connection;
use raft_kv::api::{Failure, Request, Response};
use raft_kv::machine::{Command, Rejection, SessionCommand, SessionId, Value as KvValue};
use tokio::time::{Instant, timeout};
use workloads::{Client, Op, Outcome};

use crate::systems::in_repo::{ATTEMPT_LIMIT, CONNECT_LIMIT, client_address, kv, unexpected};
use crate::types::NodeAddress;

/// The pause before a retry while there is no leader.
const NO_LEADER_PAUSE: Duration = Duration::from_millis(50);
/// The key that stores the elements of the `set` workload.
const SET_KEY: &str = "set";

/// The client of one process.
///
/// Every operation starts at the home node and follows hints to the leader. If clients remembered the
/// leader, they would all abandon an isolated one, and the history would miss its behavior. Commands
/// carry a session and a sequence number (Raft thesis §6.3), so retries are safe.
pub(super) struct RaftClient {
    nodes: Vec<NodeAddress>,
    home: usize,
    /// The index of the node to try next.
    at: usize,
    reads_at_home: bool,
    /// The cached connection to each node.
    connections: Vec<Option<Connection>>,
    session: Option<SessionId>,
    next_seq: u64,
    /// The node of the last attempt. After a failure, `at` is already the next one.
    asked: usize,
    /// The client's own timeout for one operation.
    time_limit: Duration,
}

/// The result of sending a request to one server.
enum Attempt {
    Answer(Response),
    /// The request had no effect and never will.
    NotSent(String),
    /// The request was sent, and its outcome is unknown.
    Indeterminate(String),
}

#[async_trait]
impl Client for RaftClient {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        let deadline = Instant::now() + self.time_limit;
        self.go_to(self.home);
        match translate(op) {
            Ok(Translated::Read { key, keyed }) => self.read(key, keyed, deadline).await,
            Ok(Translated::Command(command)) => self.command(op, command, deadline).await,
            Err(reason) => Outcome::Fail(Value::from(reason)),
        }
    }

    fn last_node(&self) -> Option<&Name> {
        self.nodes.get(self.asked).map(|node| &node.name)
    }
}

impl RaftClient {
    /// Creates a client whose home node is `cluster[home]`.
    pub(super) fn new(
        cluster: &[NodeAddress],
        home: usize,
        reads_at_home: bool,
        time_limit: Duration,
    ) -> Self {
        RaftClient {
            nodes: cluster.to_vec(),
            home,
            at: home,
            reads_at_home,
            connections: cluster.iter().map(|_| None).collect(),
            session: None,
            next_seq: 1,
            asked: home,
            time_limit,
        }
    }

    async fn read(&mut self, key: String, keyed: Option<Value>, deadline: Instant) -> Outcome {
        // A read changes nothing, so it can always be retried and its failure is definite.
        match self.until_answered(&Request::Get { key }, deadline).await {
            (Some(Response::Value(value)), _) => {
                let value = from_kv(&value);
                Outcome::Ok(match keyed {
                    Some(key) => Value::pair(key, value),
                    // An empty set has no key yet.
                    None if value.is_nil() => Value::list([]),
                    None => value,
                })
            }
            (Some(other), _) => Outcome::Fail(Value::from(unexpected(&other))),
            (None, reason) => Outcome::Fail(Value::from(reason)),
        }
    }

    async fn command(&mut self, op: &Op, command: Command, deadline: Instant) -> Outcome {
        let session = match self.session {
            Some(session) => session,
            // The command has not been sent yet, so a failure to open the session is definite.
            None => match self.until_answered(&Request::RegisterClient, deadline).await {
                (Some(Response::Registered { session }), _) => *self.session.insert(session),
                (Some(other), _) => return Outcome::Fail(Value::from(unexpected(&other))),
                (None, reason) => {
                    return Outcome::Fail(Value::from(format!("cannot open a session: {reason}")));
                }
            },
        };
        let seq = self.next_seq;
        self.next_seq += 1;
        let request = Request::Command(SessionCommand { session, seq, command });
        let mut indeterminate: Option<String> = None;
        loop {
            let attempt = self.attempt(&request, deadline).await;
            let reason = match attempt {
                Attempt::Answer(Response::Value(_)) => return Outcome::Ok(op.value.clone()),
                // The state machine rejected the command. A retry returns the first result, so this is
                // definite.
                Attempt::Answer(Response::Failed(Failure::Rejected(
                    found @ Rejection::CasMismatch { .. },
                ))) => {
                    return Outcome::Fail(Value::from(kv::mismatch(&found).reason));
                }
                Attempt::Answer(Response::Failed(Failure::Rejected(rejection))) => {
                    return Outcome::Fail(Value::from(rejection.to_string()));
                }
                Attempt::Answer(Response::Failed(failure)) => match failure {
                    Failure::NotLeader { .. } | Failure::Unavailable(_) => failure.to_string(),
                    Failure::Indefinite(reason) => {
                        indeterminate.get_or_insert(format!("indefinite: {reason}"));
                        failure_text(reason)
                    }
                    // Retrying cannot help.
                    permanent => {
                        let definite = permanent.definite() && indeterminate.is_none();
                        let text = Value::from(permanent.to_string());
                        // The session is no longer usable.
                        self.session = None;
                        return if definite { Outcome::Fail(text) } else { Outcome::Info(text) };
                    }
                },
                Attempt::Answer(other) => {
                    return Outcome::Info(Value::from(unexpected(&other)));
                }
                Attempt::NotSent(reason) => reason,
                Attempt::Indeterminate(reason) => {
                    indeterminate.get_or_insert(reason.clone());
                    reason
                }
            };
            if Instant::now() + NO_LEADER_PAUSE >= deadline {
                return match indeterminate {
                    Some(indeterminate) => Outcome::Info(Value::from(indeterminate)),
                    None => Outcome::Fail(Value::from(reason)),
                };
            }
        }
    }

    /// Retries a request that is safe to repeat, until it succeeds or the deadline passes.
    async fn until_answered(&mut self, request: &Request, deadline: Instant) -> (Option<Response>, String) {
        loop {
            let reason = match self.attempt(request, deadline).await {
                Attempt::Answer(Response::Failed(failure)) => failure.to_string(),
                Attempt::Answer(response) => return (Some(response), String::new()),
                Attempt::NotSent(reason) | Attempt::Indeterminate(reason) => reason,
            };
            if Instant::now() + NO_LEADER_PAUSE >= deadline {
                return (None, reason);
            }
        }
    }

    /// Sends one request to one server. Unless the response is final, sets [`RaftClient::at`] to the
    /// node to try next.
    async fn attempt(&mut self, request: &Request, deadline: Instant) -> Attempt {
        let at = self.at;
        self.asked = at;
        let limit = deadline.saturating_duration_since(Instant::now()).min(ATTEMPT_LIMIT);
        let mut connection = match self.connections[at].take() {
            Some(connection) => connection,
            None => {
                let address = match crate::clients::socket::address_for_driver(&client_address(
                    &self.nodes[at],
                ))
                .await
                {
                    Ok(address) => address,
                    Err(error) => return Attempt::NotSent(error.reason),
                };
                match Connection::connect(&address, limit.min(CONNECT_LIMIT)).await {
                    Ok(connection) => connection,
                    Err(error) => {
                        self.try_another().await;
                        return Attempt::NotSent(error.to_string());
                    }
                }
            }
        };
        match timeout(limit, connection.request(request.clone())).await {
            Err(_) => {
                let reason =
                    format!("no response from {} within {} ms", self.nodes[at].name, limit.as_millis());
                self.try_another().await;
                Attempt::Indeterminate(reason)
            }
            Ok(Err(error)) => {
                self.try_another().await;
                if error.is_definite() {
                    Attempt::NotSent(error.to_string())
                } else {
                    Attempt::Indeterminate(error.to_string())
                }
            }
            Ok(Ok(response)) => {
                self.connections[at] = Some(connection);
                match &response {
                    Response::Failed(Failure::NotLeader { hint, .. }) => {
                        let leader = hint.and_then(|id| self.node_named(id.name()));
                        match leader {
                            Some(leader) if leader != at => self.go_to(leader),
                            // Without a usable hint, an election is in progress.
                            _ => self.try_another().await,
                        }
                    }
                    Response::Failed(Failure::Unavailable(_) | Failure::Indefinite(_)) => {
                        tokio::time::sleep(NO_LEADER_PAUSE).await;
                    }
                    _ => {}
                }
                Attempt::Answer(response)
            }
        }
    }

    fn node_named(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name == name)
    }

    /// Alternates between the home node and its successor. Returning home keeps clients on both sides of
    /// a partition.
    async fn try_another(&mut self) {
        let next = if self.at == self.home { (self.at + 1) % self.nodes.len() } else { self.home };
        let next = if self.reads_at_home { self.home } else { next };
        self.go_to(next);
        tokio::time::sleep(NO_LEADER_PAUSE).await;
    }

    fn go_to(&mut self, node: usize) {
        self.at = node;
    }
}

enum Translated {
    /// A read of `key`. If `keyed` is set, the result is recorded as `[keyed, value]`.
    Read {
        key: String,
        keyed: Option<Value>,
    },
    Command(Command),
}

/// Converts a workload operation to a request.
fn translate(op: &Op) -> Result<Translated, String> {
    let unsupported = || format!("raft-kv does not support `{}` with the value {}", op.f, op.value);
    let keyed = || {
        let (key, value) = op.value.as_pair().ok_or_else(unsupported)?;
        let name = key.as_str().ok_or_else(unsupported)?.to_owned();
        Ok::<_, String>((name, key, value))
    };
    Ok(match op.f.as_str() {
        "read" if op.value.is_nil() => Translated::Read { key: SET_KEY.to_owned(), keyed: None },
        "read" => {
            let (name, key, _) = keyed()?;
            Translated::Read { key: name, keyed: Some(key.clone()) }
        }
        "write" => {
            let (key, _, value) = keyed()?;
            Translated::Command(Command::Put { key, value: to_kv(value).ok_or_else(unsupported)? })
        }
        "cas" => {
            let (key, _, pair) = keyed()?;
            let (from, to) = pair.as_pair().ok_or_else(unsupported)?;
            let (from, to) = (to_kv(from).ok_or_else(unsupported)?, to_kv(to).ok_or_else(unsupported)?);
            Translated::Command(Command::Cas { key, from, to })
        }
        "add" => {
            let value = to_kv(&op.value).ok_or_else(unsupported)?;
            Translated::Command(Command::Append { key: SET_KEY.to_owned(), value })
        }
        _ => return Err(unsupported()),
    })
}

fn to_kv(value: &Value) -> Option<KvValue> {
    Some(match value {
        Value::Nil => KvValue::Nil,
        Value::Int(n) => KvValue::Int(*n),
        Value::Str(text) => KvValue::Str(text.to_string()),
        Value::List(items) => KvValue::list(items.iter().map(to_kv).collect::<Option<Vec<_>>>()?),
        Value::Bool(_) | Value::Float(_) | Value::Map(_) => return None,
    })
}

fn from_kv(value: &KvValue) -> Value {
    match value {
        KvValue::Nil => Value::Nil,
        KvValue::Int(n) => Value::Int(*n),
        KvValue::Str(text) => Value::from(text.as_str()),
        KvValue::List(items) => Value::list(items.iter().map(from_kv)),
    }
}

fn failure_text(reason: String) -> String {
    format!("indefinite: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_operations_and_rejects_malformed_ones() {
        let command = |f: &str, value: Value| match translate(&Op::new(f, value)) {
            Ok(Translated::Command(command)) => format!("{command:?}"),
            Ok(Translated::Read { key, keyed }) => format!("read {key} {keyed:?}"),
            Err(reason) => reason,
        };
        assert_eq!(command("read", Value::Nil), "read set None");
        assert_eq!(command("read", Value::pair("r1", Value::Nil)), "read r1 Some(Str(\"r1\"))");
        assert!(command("write", Value::pair("r1", 7)).starts_with("Put { key: \"r1\", value: Int(7)"));
        assert!(
            command("cas", Value::pair("r1", Value::pair(1, 2)))
                .starts_with("Cas { key: \"r1\", from: Int(1)")
        );
        assert!(command("add", Value::Int(3)).starts_with("Append { key: \"set\""));
        for (f, value) in [("frob", Value::Nil), ("write", Value::Int(1)), ("cas", Value::pair("r1", 1))] {
            assert!(command(f, value).contains("raft-kv does not support"), "{f}");
        }
    }
}
