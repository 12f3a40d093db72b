//! A workload client for any store. It reuses connections, enforces timeouts and maps errors to
//! outcomes.
//!
//! A request that is dropped before its commit or write was sent is `fail`. A `final-read` reads the home node's
//! own copy, if the protocol can.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::{Name, Value};
use tokio::time::{Instant, sleep_until, timeout_at};
use workloads::internal::{Outcome, Perform};
use workloads::{Action, Op};

use super::backoff;
use super::brief_retries;
use super::connect_limit;
use super::definite::ErrorClass;
use super::error::ClientError;
use super::protocol::{Connection, Protocol};
use super::redis::{IS_REPLICA, Redirect};
use super::store::{Request, is_read_only};
use super::succession::{Claims, Statuses, Steered};

/// The pause after every node has been tried once.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// The redirections that one round follows. Nodes that disagree about a slot redirect to each other.
const MAX_REDIRECTS: usize = 3;
/// Of so many attempts to connect that time out in a row, the last may take the time of a whole operation.
const ATTEMPTS_PER_LONG_CONNECT: u32 = 4;

/// The pause after a failed connection to the home node, which prevents a tight loop against a dead
/// node.
const PAUSE_AFTER_NO_CONNECTION: Duration = Duration::from_millis(50);

/// How a client chooses the node for a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// Always uses the home node, so that the history includes the responses of isolated nodes.
    #[default]
    Home,
    /// Tries the home node first, then the others in turn. This suits systems in which only the primary
    /// serves requests.
    Anywhere,
    /// Tries the node that last served the key (initially the home node), then the others. This models
    /// clients that stick to a primary, even after it has been isolated.
    Primary,
}

/// The source of a list of servers that can grow during a run.
#[async_trait]
pub(crate) trait Directory: Send + Sync {
    /// Returns the name and address of the server that others announce as `announced`. If it is unknown,
    /// looks for it in the background.
    fn locate(&self, announced: &str) -> Option<(Name, String)>;

    /// Returns the known servers, and looks for more in the background.
    fn refresh(&self) -> Vec<(Name, String)>;

    /// Returns why the server that others announce as `announced` could not be used when it was last asked.
    fn problem(&self, _announced: &str) -> Option<String> {
        None
    }

    /// Returns whether applications use this address only for reads.
    fn is_reader(&self, _address: &str) -> bool {
        false
    }

    /// Notes that a kept connection has led to a former primary.
    fn note_demoted_connection(&self) {}

    /// Returns the announced address of the primary, if a service such as Sentinel appoints it.
    async fn appointed_primary(&self) -> Result<Option<String>, ClientError>;
}

/// The client of one process, on top of a [`Protocol`](super::Protocol).
pub struct StoreClient {
    protocol: Arc<dyn Protocol>,
    nodes: Vec<Server>,
    home: usize,
    /// The index of the node tried last.
    current: usize,
    /// The node at which [`Route::Primary`] tries a new key first.
    preferred: usize,
    /// The node that last served each key. Only [`Route::Primary`] uses it.
    served: HashMap<String, usize>,
    route: Route,
    time_limit: Duration,
    /// The connection limit if the task has none.
    connect_limit: Duration,
    /// The attempts to connect that have timed out in a row.
    timed_out_connects: u32,
    directory: Option<Arc<dyn Directory>>,
    /// The client that reads the home node's own copy, once it was needed.
    replica: Option<Box<StoreClient>>,
}

/// The most informative error of an operation that no node has served.
struct Failure {
    node: usize,
    error: ClientError,
    rank: Rank,
}

/// How well an error explains why an operation failed, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    OutOfTime,
    NotResponsible,
    Unreachable,
    /// The node is the one to which another node redirected the client.
    OwnerUnreachable,
    Rejected,
}

struct Server {
    name: Name,
    address: String,
    /// `None` during a request, so that cancelling the request drops the connection.
    connection: Option<Box<dyn Connection>>,
}

impl StoreClient {
    /// Creates a client for `nodes`, given as names and addresses. `home` is the index of its home node.
    ///
    /// `op_timeout` is the runner's timeout. The client gives up slightly earlier, so that an unanswered
    /// read is recorded as `fail` rather than `info`.
    pub(crate) fn with_protocol(
        protocol: Arc<dyn Protocol>,
        nodes: impl IntoIterator<Item = (Name, String)>,
        home: usize,
        route: Route,
        op_timeout: Duration,
    ) -> Self {
        let server = |(name, address)| Server { name, address, connection: None };
        let nodes = nodes.into_iter().map(server).collect();
        StoreClient {
            protocol,
            nodes,
            home,
            current: home,
            preferred: home,
            served: HashMap::new(),
            route,
            time_limit: op_timeout.mul_f64(0.75),
            connect_limit: connect_limit::for_nodes(op_timeout),
            timed_out_connects: 0,
            directory: None,
            replica: None,
        }
    }

    /// Lets the client use servers that `directory` finds later.
    pub(crate) fn with_directory(self, directory: Arc<dyn Directory>) -> Self {
        StoreClient { directory: Some(directory), ..self }
    }

    /// A directory knows better where each key is served.
    pub(super) fn follows_one_primary(&self) -> bool {
        self.route == Route::Primary && self.directory.is_none()
    }

    /// Returns the client that must perform `op`.
    fn responsible(&mut self, op: &Op) -> &mut StoreClient {
        if op.f != *"final-read" {
            return self;
        }
        if self.replica.is_none() {
            let Some(protocol) = self.protocol.replica_reads() else { return self };
            let home = self.nodes.get(self.home).map(|server| (server.name.clone(), server.address.clone()));
            let client = StoreClient::with_protocol(protocol, home, 0, Route::Home, Duration::ZERO);
            let (time_limit, connect_limit) = (self.time_limit, self.connect_limit);
            self.replica = Some(Box::new(StoreClient { time_limit, connect_limit, ..client }));
        }
        self.current = self.home;
        self.replica.as_mut().expect("it was just created")
    }

    /// Performs `op`. `request` is its parsed form, or `None` for a custom operation.
    async fn perform_with_failover(
        &mut self,
        op: &Op,
        request: Option<Request<'_>>,
    ) -> Result<Value, ClientError> {
        let began = Instant::now();
        let deadline = began + self.time_limit;
        let group = super::key_group::prefix();
        let key = match Action::of(op) {
            _ if !group.is_empty() => &group,
            Some(Action::Send { key, .. } | Action::Poll { key, .. }) => key,
            _ => request.map_or(op.f.as_str(), |request| request.key()),
        };
        if self.route == Route::Home {
            self.drop_closed_connection();
            let was_connected = self.is_connected();
            let mut answer = self.attempt(op, request, false, deadline).await;
            let is_demoted = answer.as_ref().is_err_and(|error| is_from_replica(&error.reason));
            if let Some(directory) = self.directory.clone().filter(|_| was_connected && is_demoted) {
                self.nodes[self.current].connection = None;
                answer = self.attempt(op, request, false, deadline).await;
                directory.note_demoted_connection();
            }
            if matches!(&answer, Err(error) if error.meaning == ErrorClass::NotHere) && !self.is_connected() {
                sleep_until(deadline.min(Instant::now() + PAUSE_AFTER_NO_CONNECTION)).await;
            }
            return answer;
        }
        // A shuffle needs requests at every node, and a crowd that waits for one leader would only cost time.
        let is_shuffled = serving::internal::shuffle::is_shuffled();
        self.current = match self.route {
            _ if is_shuffled => self.home,
            Route::Home | Route::Anywhere => self.home,
            // Try a new key at the node that was useful last, which is correct if there is a single primary.
            Route::Primary => self.served.get(key).copied().unwrap_or(self.preferred),
        };
        let mut failure = None;
        loop {
            if let Some(answer) = self.round(op, request, key, deadline, &mut failure).await {
                return answer;
            }
            // An operation that waited to be sent would seem to have hung.
            if is_shuffled || self.protocol.avoids_a_server() {
                break;
            }
            if let Some(directory) = self.directory.clone() {
                for server in directory.refresh() {
                    self.index_of(server);
                }
            }
            sleep_until(deadline.min(backoff::due().max(Instant::now() + ROUND_PAUSE))).await;
            if Instant::now() >= deadline || brief_retries::are_over(began.elapsed()) {
                break;
            }
        }
        // Continue with the untried nodes next time, or unreachable ones could use up every operation.
        self.remember(key, self.current);
        let Some(Failure { node, error, .. }) = failure else {
            return Err(ClientError::unsent("the cluster has no such node"));
        };
        self.current = node;
        Err(error)
    }

    /// Tries each node once, starting at the current one. Returns `None` if none served the request, which
    /// then had no effect.
    async fn round(
        &mut self,
        op: &Op,
        request: Option<Request<'_>>,
        key: &str,
        deadline: Instant,
        failure: &mut Option<Failure>,
    ) -> Option<Result<Value, ClientError>> {
        let mut note = |node, error, rank| {
            let rank = if Instant::now() >= deadline { Rank::OutOfTime } else { rank };
            if failure.as_ref().is_none_or(|known| rank > known.rank) {
                *failure = Some(Failure { node, error, rank });
            }
        };
        let (mut tried, mut redirects, mut redirected) = (Vec::new(), 0, false);
        // The node that sent an `ASK`, and still owns the slot.
        let mut migrating = None;
        self.drop_closed_connection();
        if !self.is_connected() && self.is_last_resort(self.current) {
            self.current = (self.current + 1) % self.nodes.len();
        }
        loop {
            self.drop_closed_connection();
            let appointed = match self.go_to_appointed_primary(deadline).await {
                Ok(appointed) => appointed,
                Err(error) => {
                    note(self.current, error, Rank::Unreachable);
                    return None;
                }
            };
            let node = self.current;
            if appointed && tried.contains(&node) {
                return None;
            }
            let error = match self.attempt(op, request, migrating.is_some(), deadline).await {
                Err(error) if error.meaning == ErrorClass::NotHere => error,
                answer => {
                    // The next process must not begin at a frozen server.
                    if let Some(directory) = self.directory.as_ref().filter(|_| !self.is_connected()) {
                        directory.refresh();
                    }
                    self.remember(key, migrating.unwrap_or(node));
                    return Some(answer);
                }
            };
            tried.push(node);
            let server = self.nodes.get_mut(node)?;
            let redirect = Redirect::parse(&error.reason, &server.address);
            let is_replica = is_from_replica(&error.reason);
            let rank = match server.connection {
                _ if is_replica || redirect.is_some() => Rank::NotResponsible,
                Some(_) => Rank::Rejected,
                None if redirected => Rank::OwnerUnreachable,
                None => Rank::Unreachable,
            };
            if is_replica && self.route == Route::Primary {
                // A primary that was demoted by command keeps its connections and would serve stale reads.
                server.connection = None;
            }
            note(node, error, rank);
            let target = redirect.and_then(|to| Some((self.locate(&to.address)?, to.asking)));
            let target =
                target.filter(|(to, asking)| redirects < MAX_REDIRECTS && (*asking || !tried.contains(to)));
            let count = self.nodes.len();
            let untried = (1..count).map(|step| (node + step) % count).filter(|next| !tried.contains(next));
            let untried = untried.min_by_key(|next| self.is_last_resort(*next));
            let next = target.map(|(to, _)| to).or(untried).filter(|_| !appointed);
            redirected = target.is_some();
            redirects += usize::from(redirected);
            migrating = target.filter(|(_, asking)| *asking).map(|_| node);
            self.current = next.unwrap_or(tried[0]);
            if next.is_none() || Instant::now() >= deadline {
                return None;
            }
        }
    }

    /// Before a new connection, asks which node is the primary. A restarted former primary claims that
    /// role until Sentinel demotes it. Returns whether a node was appointed.
    async fn go_to_appointed_primary(&mut self, deadline: Instant) -> Result<bool, ClientError> {
        let must_ask = self.route == Route::Primary && !self.is_connected();
        let Some(directory) = self.directory.as_ref().filter(|_| must_ask) else { return Ok(false) };
        let asked = timeout_at(deadline, directory.appointed_primary()).await;
        let Some(primary) = asked.map_err(|_| ClientError::unsent("no Sentinel answered in time"))?? else {
            return Ok(false);
        };
        let problem = directory.problem(&primary);
        let unknown = || match problem {
            Some(problem) => ClientError::unsent(format!("cannot use the primary {primary}: {problem}")),
            None => ClientError::unsent(format!("the primary {primary} is not reachable")),
        };
        self.current = self.locate(&primary).ok_or_else(unknown)?;
        for (_, server) in self.nodes.iter_mut().enumerate().filter(|(node, _)| *node != self.current) {
            server.connection = None;
        }
        self.served.clear();
        self.drop_closed_connection();
        Ok(true)
    }

    /// A reader that has restarted without its settings claims to be primary. It gets writes only after a failover,
    /// when no other server takes them.
    fn is_last_resort(&self, node: usize) -> bool {
        let directory = self.directory.as_ref().filter(|_| self.route == Route::Primary);
        directory.zip(self.nodes.get(node)).is_some_and(|(known, server)| known.is_reader(&server.address))
    }

    fn remember(&mut self, key: &str, node: usize) {
        self.preferred = node;
        if self.route == Route::Primary && self.served.get(key) != Some(&node) {
            self.served.insert(key.to_owned(), node);
        }
    }

    fn locate(&mut self, announced: &str) -> Option<usize> {
        match &self.directory {
            Some(directory) => directory.locate(announced).map(|server| self.index_of(server)),
            None => self.nodes.iter().position(|server| server.address == announced),
        }
    }

    /// Returns the index of a server, and adds the server if it is new.
    fn index_of(&mut self, (name, address): (Name, String)) -> usize {
        self.nodes.iter().position(|server| server.name == name).unwrap_or_else(|| {
            self.nodes.push(Server { name, address, connection: None });
            self.nodes.len() - 1
        })
    }

    fn drop_closed_connection(&mut self) {
        if let Some(server) = self.nodes.get_mut(self.current) {
            server.connection.take_if(|connection| !connection.is_open());
        }
    }

    fn is_connected(&self) -> bool {
        self.nodes.get(self.current).is_some_and(|server| server.connection.is_some())
    }

    /// On a starved server, clients that give up early and try again keep each other from ever connecting. A client
    /// with no other node to try therefore waits longer at times, unless the user has set another limit.
    fn next_connect_limit(&self) -> Duration {
        let limit = connect_limit::chosen().unwrap_or(self.connect_limit);
        // Stored simulated cases must keep their timing.
        let may_extend =
            self.nodes.len() == 1 && limit == self.connect_limit && !serving::simulator::is_active();
        let is_due = (self.timed_out_connects + 1).is_multiple_of(ATTEMPTS_PER_LONG_CONNECT);
        if may_extend && is_due { self.time_limit } else { limit.min(self.time_limit) }
    }

    async fn attempt(
        &mut self,
        op: &Op,
        request: Option<Request<'_>>,
        asking: bool,
        deadline: Instant,
    ) -> Result<Value, ClientError> {
        let limit = self.next_connect_limit();
        let Some(server) = self.nodes.get_mut(self.current) else {
            return Err(ClientError::unsent("the cluster has no such node"));
        };
        let mut connection = match server.connection.take() {
            Some(connection) => connection,
            None => {
                let connecting = self.protocol.connect(&server.address);
                let connected = timeout_at(deadline.min(Instant::now() + limit), connecting).await;
                self.timed_out_connects = if connected.is_err() { self.timed_out_connects + 1 } else { 0 };
                connected.map_err(|_| connect_limit::exceeded(server.name.as_str(), limit))??
            }
        };
        connection.set_asking(asking);
        let call = match request {
            Some(request) => connection.perform(request),
            None => connection.perform_custom(op),
        };
        let answer = match timeout_at(deadline, call).await {
            Ok(answer) => answer,
            Err(_) => Err(ClientError::unanswered(format!(
                "no response from {} within {} ms",
                server.name,
                self.time_limit.as_millis()
            ))),
        };
        match answer {
            // This drops the connection, because a late response could be mistaken for the next one.
            Err(error) if error.meaning == ErrorClass::Doubtful && !connection.is_in_step() => {
                Err(if connection.may_have_effect() { error } else { ClientError::unsent(error) })
            }
            answer => {
                server.connection = Some(connection);
                answer
            }
        }
    }
}

fn is_from_replica(error: &str) -> bool {
    error == IS_REPLICA || error.starts_with("READONLY")
}

#[async_trait]
impl Perform for StoreClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let request = Request::of(op);
        if request.is_none() && !self.protocol.supports_custom(op) {
            return Outcome::fail(format!("this store does not support `{}` with {}", op.f, op.value));
        }
        let mut result = self.responsible(op).perform_with_failover(op, request).await;
        // The home node has no replica of another shard's key.
        if op.f == *"final-read" && result.as_ref().is_err_and(|error| error.reason.contains("MOVED ")) {
            result = self.perform_with_failover(op, request).await;
        }
        match (result, request) {
            (Ok(found), Some(Request::Read { key })) => Outcome::Ok(Value::pair(key, found)),
            (
                Ok(found),
                None
                | Some(
                    Request::Elements
                    | Request::Dequeue
                    | Request::Transact { .. }
                    | Request::Publish { .. }
                    | Request::Watch { .. },
                ),
            ) => Outcome::Ok(found),
            (Ok(_), _) => Outcome::Ok(op.value.clone()),
            (Err(error), _) => error.into_outcome(is_read_only(op)),
        }
    }

    fn node(&self) -> Option<&Name> {
        self.nodes.get(self.current).map(|server| &server.name)
    }
}

impl Steered for StoreClient {
    fn position(&self) -> usize {
        self.preferred
    }

    fn go_to(&mut self, node: usize) {
        // A new connection checks the role, which may have changed since the client was last there.
        if std::mem::replace(&mut self.preferred, node) != node {
            self.nodes.iter_mut().for_each(|server| server.connection = None);
        }
        self.served.clear();
    }

    fn is_read(&self, op: &Op) -> bool {
        is_read_only(op)
    }

    fn claims(&self) -> Arc<dyn Claims> {
        let addresses = self.nodes.iter().map(|server| server.address.clone()).collect();
        Arc::new(Statuses { protocol: Arc::clone(&self.protocol), addresses })
    }
}

#[cfg(test)]
mod tests;
