//! A proxy that injects faults between workload clients and servers.
//!
//! It works below TLS and never changes the order or content of a connection's bytes. Built-in clients
//! use it within the process, without a second socket. Client programs reach it through loopback
//! listeners.
//!
//! The task determines whose connection it is: code inside [`Proxy::scope`] connects as that client, to
//! whichever address a server sends it, and all other code connects directly. That includes the tasks
//! that a client spawns.
//!
//! | Module | Contents |
//! |---|---|
//! | `rule` | what a fault decides, and the evidence of its effect |
//! | `connection`, `queue` | one connection and the messages that faults hold back |
//! | `listener` | loopback addresses for client programs |
//! | `dialer` | connections from the sandbox to running servers |
//! | `relay` | loopback addresses for nodes without a sandbox |
//! | `door`, `port` | whether a listener accepts, refuses or ignores a handshake |
//! | `announced`, `frames` | rewrites the addresses in Redis replies for client programs |

mod announced;
mod connection;
mod dialer;
mod door;
mod frames;
mod listener;
mod port;
mod queue;
mod relay;
mod rule;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use calls::{Ends, Opening, Tap, Watch};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::io::transport::{self, Transport};
pub use crate::types::Announcements;
use connection::{ClientEnd, Connection};
use listener::Listeners;
#[doc(hidden)]
pub use listener::OutsideClient;
pub use listener::expose;
pub(crate) use listener::expose_at;
#[doc(hidden)]
pub use relay::{Relay, RelayUsers};
use rule::ActiveRule;
pub use rule::{Action, Direction, Effects, Link, Message, Rule};

/// The address of the listeners for client programs.
const HOST: &str = "127.0.0.1";
/// How long healing waits for servers to take the requests that a fault held back.
const DELIVERY_LIMIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

tokio::task_local! {
    static CALLER: Caller;
}

/// The client on whose behalf a task connects.
#[derive(Clone)]
struct Caller {
    proxy: Arc<Proxy>,
    client: u32,
}

impl Caller {
    fn current() -> Option<Self> {
        CALLER.try_with(Clone::clone).ok()
    }
}

/// The connections of all clients and the faults that apply to them.
pub struct Proxy {
    servers: Vec<String>,
    /// The hosts at which every port leads to one server, each with its index.
    hosts: Vec<(String, usize)>,
    state: Mutex<State>,
    /// Signals each removal of a rule to the clients that wait to connect.
    changed: watch::Sender<()>,
    listeners: Option<Listeners>,
    source_of: Option<SourceOf>,
}

type SourceOf = Box<dyn Fn(u32) -> Ipv4Addr + Send + Sync>;
type OpenTap = Box<dyn Fn(Link) -> Option<Tap> + Send>;

/// Lock this before any connection or door.
#[derive(Default)]
struct State {
    rules: BTreeMap<u64, Arc<ActiveRule>>,
    connections: Vec<Weak<Mutex<Connection>>>,
    doors: Vec<Weak<door::Door>>,
    is_closed: bool,
    open_tap: Option<OpenTap>,
}

impl State {
    fn connections(&self) -> impl Iterator<Item = Arc<Mutex<Connection>>> {
        self.connections.iter().filter_map(Weak::upgrade)
    }

    /// Returns the rules that prevent a handshake. TCP needs both directions for one.
    fn blockers(&self, link: Link) -> impl Iterator<Item = &Arc<ActiveRule>> {
        let applying = self.rules.values().filter(move |active| active.rule.applies_to(link));
        applying
            .filter(move |it| it.rule.cuts(link, Direction::Request) || it.rule.cuts(link, Direction::Reply))
    }

    /// Also counts the attempt.
    fn blocks_handshake(&self, link: Link) -> bool {
        self.blockers(link).inspect(|active| active.count(link, "connection_attempts_blocked")).count() > 0
    }
}

impl Proxy {
    /// Creates a proxy without faults. [`Link::server`] is an index into the addresses in `servers`.
    pub fn new(servers: Vec<String>) -> Self {
        Proxy {
            servers,
            hosts: Vec::new(),
            state: Mutex::default(),
            changed: watch::Sender::new(()),
            listeners: None,
            source_of: None,
        }
    }

    /// Creates a proxy for servers that have a host each, with one or several names and addresses.
    #[doc(hidden)]
    pub fn of_hosts(hosts: Vec<(String, usize)>) -> Self {
        Proxy { hosts, ..Proxy::new(Vec::new()) }
    }

    /// Adds servers that have no host of their own. The addresses are in the order of the servers, and may be empty.
    #[doc(hidden)]
    #[must_use]
    pub fn with_servers(self, servers: Vec<String>) -> Self {
        Proxy { servers, ..self }
    }

    fn server_at(&self, address: &str) -> Option<usize> {
        let host = address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']));
        let by_host =
            || self.hosts.iter().find(|(name, _)| Some(name.as_str()) == host).map(|(_, server)| *server);
        self.servers.iter().position(|server| server == address).or_else(by_host)
    }

    /// Also serves client programs. `resolve` maps an address that a server announces to the one to dial.
    #[must_use]
    pub fn with_listeners(self, resolve: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        Proxy { listeners: Some(Listeners::new(Box::new(resolve))), ..self }
    }

    /// Opens the listeners of this client outside the sandbox.
    #[doc(hidden)]
    #[must_use]
    pub fn with_outside_client(mut self, client: Option<Arc<OutsideClient>>) -> Self {
        if let Some(listeners) = &mut self.listeners {
            listeners.outside = client;
        }
        self
    }

    /// Connects from an address of each client's own, so that servers can tell who calls.
    #[doc(hidden)]
    #[must_use]
    pub fn with_sources(self, source_of: SourceOf) -> Self {
        Proxy { source_of: Some(source_of), ..self }
    }

    /// Returns the link of each open connection.
    #[doc(hidden)]
    pub fn open_links(&self) -> Vec<Link> {
        lock(&self.state).connections().filter_map(|connection| lock(&connection).open_link()).collect()
    }

    /// Runs `future` so that its connections pass through the proxy as those of `client`.
    pub fn scope<F: Future>(
        self: &Arc<Self>,
        client: u32,
        future: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        CALLER.scope(Caller { proxy: Arc::clone(self), client }, future)
    }

    /// Shows `watch` the calls of the future connections that `ends` names.
    #[doc(hidden)]
    pub fn watch_calls(&self, watch: Watch, ends: impl Fn(Link) -> Option<Ends> + Send + 'static) {
        let open_tap = move |link| Some(Tap::new(&watch, ends(link)?, Opening::Seen));
        lock(&self.state).open_tap = Some(Box::new(open_tap));
    }

    /// Applies `rule` to current and future connections. It replaces any rule with the same `id` and
    /// continues its effects.
    pub fn inject(&self, id: u64, rule: Arc<dyn Rule>) {
        let mut state = lock(&self.state);
        state.count_ignored();
        let rule = Arc::new(ActiveRule::new(id, rule, state.rules.get(&id).map(Arc::as_ref)));
        state.rules.insert(id, Arc::clone(&rule));
        state.adjust_doors();
        for connection in state.connections() {
            let mut connection = lock(&connection);
            connection.remove_rule(id);
            connection.add_rule(&rule);
        }
        self.changed.send_replace(());
    }

    /// Returns what a rule has done so far.
    pub fn effects(&self, id: u64) -> Effects {
        let state = lock(&self.state);
        state.count_ignored();
        state.rules.get(&id).map(|rule| rule.effects()).unwrap_or_default()
    }

    /// Removes a rule. When this returns, the requests that it held are delivered or discarded, unless
    /// another rule holds them too.
    pub async fn heal(&self, id: u64) -> Effects {
        let Some(rule) = self.remove(id) else { return Effects::default() };
        let mut pending = Vec::from_iter(lock(&self.state).connections());
        let deadline = Instant::now() + DELIVERY_LIMIT;
        loop {
            pending.retain(|connection| lock(connection).is_delivering());
            if pending.is_empty() || Instant::now() >= deadline {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        pending.iter().for_each(|connection| lock(connection).reset());
        rule.effects()
    }

    /// Removes a rule without waiting, as a network does. What it has held arrives whenever the server takes it.
    #[doc(hidden)]
    pub fn lift(&self, id: u64) -> Effects {
        self.remove(id).map(|rule| rule.effects()).unwrap_or_default()
    }

    fn remove(&self, id: u64) -> Option<Arc<ActiveRule>> {
        let mut state = lock(&self.state);
        state.count_ignored();
        let rule = state.rules.remove(&id)?;
        state.adjust_doors();
        state.connections().for_each(|connection| lock(&connection).remove_rule(id));
        self.changed.send_replace(());
        Some(rule)
    }

    /// Removes every rule, as [`Proxy::heal`] does.
    pub async fn heal_all(&self) {
        let ids: Vec<u64> = lock(&self.state).rules.keys().copied().collect();
        for id in ids {
            self.heal(id).await;
        }
    }

    /// Discards all held messages, resets all connections and refuses new ones.
    pub fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.rules.clear();
        state.adjust_doors();
        state.connections().for_each(|connection| lock(&connection).reset());
        self.changed.send_replace(());
    }

    async fn connect(&self, client: u32, address: &str) -> io::Result<ClientEnd> {
        let link = Link { client, server: self.server_at(address) };
        let mut changed = self.changed.subscribe();
        while lock(&self.state).blocks_handshake(link) {
            changed.changed().await.map_err(io::Error::other)?;
        }
        let socket = self.dial(client, address).await?;
        let mut state = lock(&self.state);
        if state.is_closed {
            return Err(io::Error::other("the run has ended"));
        }
        let rules = state.rules.values().filter(|active| active.rule.applies_to(link)).cloned().collect();
        let tap = state.open_tap.as_ref().and_then(|open| open(link));
        let connection = Arc::new(Mutex::new(Connection::new(link, socket, rules, tap)));
        state.connections.retain(|connection| connection.strong_count() > 0);
        state.connections.push(Arc::downgrade(&connection));
        Ok(ClientEnd::start(connection))
    }

    async fn dial(&self, client: u32, address: &str) -> io::Result<Box<dyn Transport>> {
        if let Some(dialer) = self.listeners.as_ref().and_then(Listeners::dialer)
            && let Some(server) = dialer.number_of(address)
        {
            return Ok(Box::new(dialer.connect(server).await?));
        }
        match &self.source_of {
            Some(source_of) => Ok(Box::new(transport::connect_from(source_of(client), address).await?)),
            None => transport::connect(address).await,
        }
    }

    fn is_cut_off(&self, client: u32, address: &str) -> bool {
        lock(&self.state).blocks_handshake(Link { client, server: self.server_at(address) })
    }
}

/// Connects through the proxy within a client's scope, and directly otherwise.
pub(crate) async fn connect(address: &str) -> io::Result<Box<dyn Transport>> {
    match Caller::current() {
        Some(Caller { proxy, client }) => Ok(Box::new(proxy.connect(client, address).await?)),
        None => transport::connect(address).await,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
