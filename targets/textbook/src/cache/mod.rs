//! A cache on every server, in front of one store on `n1`.
//!
//! An entry expires one TTL after its value was *requested*, so no delay can make a read staler than that. A write
//! keeps older values from being put back, by the leases of Nishtala et al., "Scaling Memcache at Facebook", 2013,
//! or by versions.
//!
//! ```text
//! client           cache                 store            other caches
//!   |-- read ------->|  miss               |                   |
//!   |                |-- Fetch ----------->|                   |
//!   |<-- value ------|<-- Fetched ---------|                   |
//!   |                |                     |                   |
//!   |-- write ------>|-- Write ----------->|  commit           |
//!   |                |<-- Written ---------|-- Invalidate ---->|  evict
//!   |<-- ok ---------|  evict              |                   |
//! ```

mod store;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::internal::{CollectTree, RecentKeys, field, listed, shown};
use serving::simple::{About, Caller, Request, Response, Routing, SeededBug, Server, Setting};
use tracing::info;

use store::Store;

const DELETES_FIRST: &str = "cache.deletes-before-write";
const PUTS_OLD_BACK: &str = "cache.puts-old-value-back";
const QUEUE_IN_MEMORY: &str = "cache.write-behind-in-memory";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: DELETES_FIRST,
        summary: "a write evicts the entry before the store has changed, so a read in between caches the old value",
        precedent: "eclipse-openvsx/openvsx#2220: eviction ran before the commit; Azure's cache-aside pattern warns of this order",
        workload: "register",
        faults: "none",
        run: "--workload register --faults none --opt freshness=ttl --nodes 2 --concurrency 6 --time-limit 10s",
        anomaly: "stale-read: a client reads the value that it has just overwritten",
    },
    SeededBug {
        bug: (),
        name: PUTS_OLD_BACK,
        summary: "a slow read puts its value into the cache after a write has invalidated the key",
        precedent: "google/guava#1881; the stale sets of Nishtala et al., Scaling Memcache at Facebook, 2013, §3.2.1",
        workload: "register",
        faults: "none",
        run: "--workload register --faults none --nodes 2 --concurrency 6 --rate 500 --time-limit 10s",
        anomaly: "stale-read: a client reads the value that it has just overwritten",
    },
    SeededBug {
        bug: (),
        name: QUEUE_IN_MEMORY,
        summary: "a write-behind cache acknowledges writes that it holds only in memory",
        precedent: "hazelcast/hazelcast#5757: a restart loses write-behind entries that the database has not received",
        workload: "set",
        faults: "kill",
        run: "--workload set --faults kill --opt pattern=behind --fault-interval 1s --time-limit 5s",
        anomaly: "lost: a crash loses the writes that the store has not received",
    },
];

const STORE: usize = 0;
/// How often waiting writes are sent to the store.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_LIMIT: Duration = Duration::from_millis(700);
const MAX_BATCH: usize = 2000;
/// The prefix of the keys that are elements of the set.
const ELEMENT: &str = "set/";

type Io<'a> = serving::simple::Io<'a, Message>;
/// The number of the cache's start, and a number that grows within it.
type Ticket = (u64, u64);

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Fetch(Ticket, String),
    /// The value, and the version of the store at which it was read.
    Fetched(Ticket, Option<i64>, u64),
    Scan(Ticket),
    Scanned(Ticket, Vec<i64>),
    /// All writes of a cache that the store has not acknowledged, in order.
    Write(Vec<(Ticket, String, i64)>),
    /// The last write of the cache that the store has, and the version of the store.
    Written(Ticket, u64),
    Invalidate(String, u64),
}

/// A read from the store.
struct Fill {
    key: String,
    began: Duration,
    /// The clients, each with the oldest version that it may get.
    readers: Vec<(Caller, u64)>,
    /// Whether the key has changed since the read began. The value is then good only for the present readers.
    is_revoked: bool,
}

struct Queued {
    key: String,
    value: i64,
    /// The client, unless it has its answer.
    caller: Option<Caller>,
    since: Duration,
}

pub(crate) struct Cache {
    store: Option<Store>,
    /// Each cached value, with the time at which it expires.
    entries: BTreeMap<String, (Option<i64>, Duration)>,
    /// The version of the store at each key's last known change, if `freshness` is `versions`.
    floors: BTreeMap<String, u64>,
    fills: BTreeMap<Ticket, Fill>,
    queue: BTreeMap<Ticket, Queued>,
    last: Ticket,
    flush_at: Duration,
    recent: RecentKeys,
}

impl Server for Cache {
    type Message = Message;

    const ABOUT: About = About::new("cache", "built-in caches; read-your-writes and bounded staleness", &["register", "set"])
        .survives(&["all"])
.vary(&[("pattern", &["through", "behind"]), ("freshness", &["versions", "ttl"]), ("stampede-lock", &["false"])])
.settings(&[
            Setting::choice(
                "pattern",
                &["aside", "through", "behind"],
                "what a write does: aside (evicts the entry; default), through (replaces it) or behind (reaches the store later)",
            ),
            Setting::choice(
                "freshness",
                &["invalidation", "versions", "ttl"],
                "how a cache learns of the writes of others: invalidation (default), versions (invalidations that name \
                 the version) or ttl (entries only expire)",
            ),
            Setting::time("ttl", "500ms", "time after which an entry expires (default: 500ms)"),
            Setting::choice("stampede-lock", &["true", "false"], "whether concurrent misses share one read of the store: true (default) or false"),
        ])
        .bugs(BUGS)
        .needs(&[(QUEUE_IN_MEMORY, "pattern", &["behind"])])
        .routing(Routing::Home)
        .promise(|workload, setting| {
            let mut options = match workload {
                "register" => vec![("cas", "false".to_owned()), ("promise", "read-your-writes".to_owned())],
                _ => vec![("promise", "acknowledged".to_owned()), ("settle", "2".to_owned())],
            };
            // A write that waits in a cut-off cache is invisible to the others for any length of time.
            if workload == "register" && setting("pattern") != "behind" {
                options.push(("max-staleness", setting("ttl")));
            }
            options
        });

    fn start(io: &mut Io<'_>) -> Self {
        let start = io.load_one::<u64>("starts") + 1;
        io.put("starts", &(), &start);
        let queued =
            |(ticket, (key, value))| (ticket, Queued { key, value, caller: None, since: Duration::ZERO });
        Cache {
            store: (io.me() == STORE).then(|| Store::start(io)),
            entries: BTreeMap::new(),
            floors: BTreeMap::new(),
            fills: BTreeMap::new(),
            queue: io.load("queue").into_iter().map(queued).collect_map(),
            last: (start, 0),
            flush_at: Duration::ZERO,
            recent: RecentKeys::default(),
        }
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        match request {
            Request::Read { key } => self.read(io, caller, key),
            Request::Write { key, value } => self.write(io, caller, key, value),
            Request::Add { element } => self.write(io, caller, format!("{ELEMENT}{element}"), element),
            Request::Elements => {
                let ticket = self.ticket();
                self.fills.insert(
                    ticket,
                    Fill {
                        key: ELEMENT.to_owned(),
                        began: io.now(),
                        readers: vec![(caller, 0)],
                        is_revoked: true,
                    },
                );
                io.send(STORE, &Message::Scan(ticket));
            }
            _ => io.respond(caller, Response::unsupported()),
        }
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        match message {
            Message::Fetched(ticket, value, version) => self.fill(io, ticket, value, version),
            Message::Scanned(ticket, elements) => {
                for (caller, _) in self.fills.remove(&ticket).into_iter().flat_map(|fill| fill.readers) {
                    io.respond(caller, Response::Elements(elements.clone()));
                }
            }
            Message::Written(ticket, version) => self.written(io, ticket, version),
            Message::Invalidate(key, version) => self.invalidate(io, &key, version),
            request if let Some(store) = &mut self.store => store.take(io, from, request),
            _ => {}
        }
    }

    fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        self.store.iter_mut().for_each(|store| store.tick(io));
        let late = || Response::Unknown("the store did not answer in time".to_owned());
        for (_, fill) in self.fills.extract_if(.., |_, fill| now >= fill.began + REQUEST_LIMIT) {
            fill.readers.into_iter().for_each(|(caller, _)| io.respond(caller, late()));
        }
        for (_, write) in
            self.queue.extract_if(.., |_, write| write.caller.is_some() && now >= write.since + REQUEST_LIMIT)
        {
            write.caller.into_iter().for_each(|caller| io.respond(caller, late()));
        }
        if now >= self.flush_at {
            self.flush_at = now + FLUSH_INTERVAL;
            self.flush(io);
        }
    }

    fn describe(&self, message: &Message) -> String {
        match message {
            Message::Fetch(_, key) => format!("Fetch {key}"),
            Message::Fetched(_, value, version) => {
                format!("Fetched value {}, version {version}", shown(*value))
            }
            Message::Scan(_) => "Scan the set".to_owned(),
            Message::Scanned(_, elements) => format!("Scanned {} elements", elements.len()),
            Message::Write(writes) => {
                format!("Write {}", listed(writes, |(_, key, value)| format!("{key} = {value}")))
            }
            Message::Written(_, version) => format!("Written up to version {version}"),
            Message::Invalidate(key, version) => format!("Invalidate {key}, version {version}"),
        }
    }

    fn state(&self) -> Vec<(String, String)> {
        let role = if self.store.is_some() { "store and cache" } else { "cache" };
        let mut state = vec![field("role", &role), field("unconfirmed writes", &self.queue.len())];
        state.extend(self.recent.fields(&|key| {
            self.entries.get(key).map_or_else(|| "not cached".to_owned(), |(value, _)| shown(*value))
        }));
        state.extend(self.store.iter().flat_map(Store::state));
        state
    }
}

impl Cache {
    fn ticket(&mut self) -> Ticket {
        self.last.1 += 1;
        self.last
    }

    fn read(&mut self, io: &mut Io<'_>, caller: Caller, key: String) {
        self.recent.touch(&key);
        let unflushed = self.queue.values().rev().find(|write| write.caller.is_none() && write.key == key);
        let cached =
            self.entries.get(&key).filter(|(_, expires)| io.now() < *expires).map(|(value, _)| *value);
        if let Some(value) = unflushed.map(|write| Some(write.value)).or(cached) {
            info!("answered from its cache that {key} = {}", shown(value));
            return io.respond(caller, Response::Value(value));
        }
        let reader = (caller, self.floors.get(&key).copied().unwrap_or(0));
        let can_join = |fill: &&mut Fill| {
            io.setting("stampede-lock") == "true"
                && fill.key == key
                && !fill.is_revoked
                && io.now() < fill.began + io.duration("ttl")
        };
        if let Some(fill) = self.fills.values_mut().find(can_join) {
            return fill.readers.push(reader);
        }
        let ticket = self.ticket();
        io.send(STORE, &Message::Fetch(ticket, key.clone()));
        self.fills.insert(ticket, Fill { key, began: io.now(), readers: vec![reader], is_revoked: false });
    }

    fn fill(&mut self, io: &mut Io<'_>, ticket: Ticket, value: Option<i64>, version: u64) {
        let Some(Fill { key, began, readers, is_revoked }) = self.fills.remove(&ticket) else { return };
        let is_current = !is_revoked && self.floors.get(&key).is_none_or(|floor| version >= *floor);
        // BUG cache.puts-old-value-back: whatever the store returned is cached.
        if is_current || io.has_bug(PUTS_OLD_BACK) {
            let late = if is_current { "" } else { ", fetched before the last invalidation," };
            info!("cached {key} = {}{late} for up to {}", shown(value), io.setting("ttl"));
            self.entries.insert(key.clone(), (value, began + io.duration("ttl")));
        }
        for (caller, floor) in readers {
            if version >= floor {
                io.respond(caller, Response::Value(value))
            } else {
                self.read(io, caller, key.clone())
            }
        }
    }

    fn write(&mut self, io: &mut Io<'_>, caller: Caller, key: String, value: i64) {
        let (ticket, is_behind) = (self.ticket(), io.setting("pattern") == "behind");
        // BUG cache.deletes-before-write: the entry is evicted now, instead of when the store has the write.
        if io.has_bug(DELETES_FIRST) {
            self.invalidate(io, &key, 0);
        }
        // BUG cache.write-behind-in-memory: the queue is not stored.
        if is_behind && !io.has_bug(QUEUE_IN_MEMORY) {
            io.put("queue", &ticket, &(&key, value));
        }
        if is_behind {
            info!("queued {key} = {value} for the store");
        }
        self.queue
            .insert(ticket, Queued { key, value, caller: (!is_behind).then_some(caller), since: io.now() });
        if is_behind { io.respond(caller, Response::Done) } else { self.flush(io) }
    }

    fn flush(&self, io: &mut Io<'_>) {
        let writes = self
            .queue
            .iter()
            .take(MAX_BATCH)
            .map(|(ticket, write)| (*ticket, write.key.clone(), write.value));
        if !self.queue.is_empty() {
            io.send(STORE, &Message::Write(writes.collect()));
        }
    }

    fn written(&mut self, io: &mut Io<'_>, up_to: Ticket, version: u64) {
        for (ticket, write) in self.queue.extract_if(..=up_to, |_, _| true).collect::<Vec<_>>() {
            if !io.has_bug(DELETES_FIRST) {
                self.invalidate(io, &write.key, version);
            }
            if io.setting("pattern") == "through" {
                self.entries.insert(write.key, (Some(write.value), write.since + io.duration("ttl")));
            }
            match write.caller {
                Some(caller) => io.respond(caller, Response::Done),
                None => io.delete("queue", &ticket),
            }
        }
    }

    fn invalidate(&mut self, io: &Io<'_>, key: &str, version: u64) {
        if let Some((value, _)) = self.entries.remove(key) {
            info!("evicted {key} = {}", shown(value));
        }
        if io.setting("freshness") == "versions" {
            let floor = self.floors.entry(key.to_owned()).or_default();
            *floor = version.max(*floor);
        } else {
            self.fills.values_mut().filter(|fill| fill.key == key).for_each(|fill| fill.is_revoked = true);
        }
    }
}
