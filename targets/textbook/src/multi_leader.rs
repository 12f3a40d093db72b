//! Sites that all accept writes and replicate them asynchronously.
//!
//! Each update carries the version vector of its origin, and a site applies it only after all that the origin had
//! applied: causal broadcast (Birman, Schiper and Stephenson, 1991). The data types are those of Shapiro et al.,
//! "Conflict-free Replicated Data Types", 2011.
//!
//! ```text
//! n1                        n2                        n3
//!  |-- update a ------------>|                         |
//!  |-- update a ---- lost    |-- update b, after a --->|  holds b
//!  |<------------------------- Have(version vector) ---|
//!  |-- update a -------------------------------------->|  applies a, then b
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::core::log_undo;
use serving::internal::{RecentKeys, field, listed, server, shown};
use serving::simple::{About, Caller, Request, Response, Routing, SeededBug, Server, Setting, Status};
use tracing::info;

const OVERTAKES_CAUSE: &str = "multi.update-overtakes-cause";
const WALL_CLOCKS: &str = "multi.wall-clocks-decide";
const RING_LOOPS: &str = "multi.ring-loops";
const FORGETS_TOMBSTONES: &str = "multi.forgets-tombstones";

const BUGS: &[SeededBug] = &[
    SeededBug {
        bug: (),
        name: OVERTAKES_CAUSE,
        summary: "a site applies an update on arrival, before the updates of other sites that it depends on",
        precedent: "Kleppmann, Designing Data-Intensive Applications, figure 5-9; Lloyd et al., COPS, 2011",
        workload: "set",
        faults: "partition:bridge",
        run: "--workload set --faults partition:bridge --rate 300 --fault-interval 1s --time-limit 6s",
        anomaly: "broken-link: a read shows an element without one that its client had seen before adding it",
    },
    SeededBug {
        bug: (),
        name: WALL_CLOCKS,
        summary: "the last write is chosen by the wall clock alone, so a write can lose to the one that it overwrites",
        precedent: "scylladb/scylladb#10966: an earlier write wins under clock skew; Kingsbury, The trouble with timestamps, 2013",
        workload: "register",
        faults: "clock",
        run: "--workload register --faults clock --fault-interval 1s --time-limit 20s",
        anomaly: "stale-read: a client reads the value that it has just overwritten",
    },
    SeededBug {
        bug: (),
        name: RING_LOOPS,
        summary: "a site does not recognize its own update when it has gone round the ring, and applies it again",
        precedent: "circular replication in MySQL with `replicate-same-server-id`",
        workload: "counter",
        faults: "none",
        run: "--workload counter --faults none --opt topology=ring --time-limit 2s",
        anomaly: "above-upper-bound: increments count twice",
    },
    SeededBug {
        bug: (),
        name: FORGETS_TOMBSTONES,
        summary: "a deletion leaves no tombstone, so an older write that arrives later brings the key back",
        precedent: "scylladb/scylladb#21090: a tombstone is purged before the older data arrives, so the deleted data returns",
        workload: "convergence",
        faults: "network:delay=1s@all,partition",
        run: "--workload convergence --faults network:delay=1s@all,partition --rate 100 --fault-interval 1s --time-limit 6s",
        anomaly: "diverged: the key stays deleted at some sites and exists at others",
    },
];

/// How often a site tells its sources what it has.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);
/// The most updates of one origin in one message.
const MAX_BATCH: usize = 2000;

type Io<'a> = serving::simple::Io<'a, Message>;
/// The number of updates from each site.
type Vector = Vec<usize>;

#[derive(Clone, Serialize, Deserialize)]
enum Change {
    /// `None` deletes.
    Put(String, Option<i64>),
    Increment(String, i64),
    Add(i64),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Update {
    origin: usize,
    /// What the origin had applied before. Its own entry is the number of this update.
    after: Vector,
    /// A hybrid logical clock: microseconds of the wall clock, or more if an earlier update had more.
    stamp: u64,
    change: Change,
}

impl Update {
    fn number(&self) -> usize {
        self.after[self.origin]
    }

    fn describe(&self) -> String {
        let origin = server(self.origin);
        match &self.change {
            Change::Put(key, value) => format!("{key} = {} from {origin}", shown(*value)),
            Change::Increment(key, by) => format!("increment {key} by {by} from {origin}"),
            Change::Add(element) => format!("add {element} from {origin}"),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Updates(Vec<Update>),
    Have(Vector),
}

#[derive(Clone, Copy)]
struct Version {
    stamp: u64,
    origin: usize,
    number: usize,
    value: Option<i64>,
}

pub(crate) struct Site {
    /// The applied updates of each origin.
    logs: Vec<Vec<Update>>,
    /// The updates that wait for their causes, by origin and number.
    held: BTreeMap<(usize, usize), Update>,
    /// The version vector that each site reported last.
    reported: Vec<Vector>,
    registers: BTreeMap<String, Vec<Version>>,
    counters: BTreeMap<String, i64>,
    set: BTreeSet<i64>,
    clock: u64,
    sync_at: Duration,
    recent: RecentKeys,
}

/// Returns whether `from` sends the updates of `origin` to `to`.
fn forwards(io: &Io<'_>, from: usize, to: usize, origin: usize) -> bool {
    from != to
        && match io.setting("topology") {
            "ring" => to == (from + 1) % io.servers(),
            "star" => to != origin && (from == 0 || to == 0 && from == origin),
            _ => from == origin,
        }
}

impl Server for Site {
    type Message = Message;

    const ABOUT: About = About::new(
        "multi-leader",
        "built-in store where all sites write; causal and convergent",
        &["convergence", "register", "set", "counter"],
    )
    .survives(&["all"])
.vary(&[("conflicts", &["siblings"]), ("topology", &["ring", "star"])])
.settings(&[
        Setting::choice(
            "conflicts",
            &["merge", "siblings", "last-write"],
            "merge (counters add up, the last write to a register wins; default), siblings (a register keeps concurrent \
             values) or last-write (also for counters, which loses increments)",
        ),
        Setting::choice("topology", &["all", "ring", "star"], "paths of updates: all (to all sites; default), ring or star (through n1)"),
    ])
    .bugs(BUGS)
    .needs(&[(RING_LOOPS, "topology", &["ring"])])
    .routing(Routing::Home)
    .nodes(2..=15)
    .promise(|workload, _| {
        let options: &[_] = match workload {
            "register" => &[("cas", "false"), ("promise", "read-your-writes")],
            "set" => &[("promise", "causal"), ("settle", "3")],
            "convergence" => &[("deletes", "true"), ("settle", "3")],
            _ => &[("settle", "3")],
        };
        options.iter().map(|(name, value)| (*name, (*value).to_owned())).collect()
    });

    fn start(io: &mut Io<'_>) -> Self {
        let (held, registers, counters, set, recent) = Default::default();
        let (logs, reported) = (vec![Vec::new(); io.servers()], vec![Vec::new(); io.servers()]);
        let mut site = Site {
            logs,
            held,
            reported,
            registers,
            counters,
            set,
            clock: 0,
            sync_at: Duration::ZERO,
            recent,
        };
        for update in io.load::<usize, Update>("log").into_values() {
            site.apply(io, &update);
            site.logs[update.origin].push(update);
        }
        site
    }

    fn request(&mut self, io: &mut Io<'_>, caller: Caller, request: Request) {
        let values = |key: &str| {
            Vec::from_iter(self.registers.get(key).into_iter().flatten().filter_map(|it| it.value))
        };
        let change = match request {
            Request::Read { key } => {
                let response = match values(&key) {
                    siblings if siblings.len() > 1 => Response::Elements(siblings),
                    one => Response::Value(one.first().or(self.counters.get(&key)).copied()),
                };
                return io.respond(caller, response);
            }
            Request::Elements => {
                return io.respond(caller, Response::Elements(self.set.iter().copied().collect()));
            }
            Request::Write { key, value } => Change::Put(key, Some(value)),
            Request::Delete { key } => Change::Put(key, None),
            Request::Increment { key, by } if io.setting("conflicts") == "last-write" => {
                let sum = values(&key).first().unwrap_or(&0) + by;
                info!("added {by} to its own copy, {}, and wrote {key} = {sum}", sum - by);
                Change::Put(key, Some(sum))
            }
            Request::Increment { key, by } => Change::Increment(key, by),
            Request::Add { element } => Change::Add(element),
            _ => return io.respond(caller, Response::unsupported()),
        };
        let wall = io.wall_clock().as_micros() as u64;
        // BUG multi.wall-clocks-decide: the stamp can be lower than that of an update that came before.
        let stamp = if io.has_bug(WALL_CLOCKS) { wall } else { wall.max(self.clock + 1) };
        self.accept(io, Update { origin: io.me(), after: self.vector(), stamp, change });
        io.respond(caller, Response::Done);
    }

    fn message(&mut self, io: &mut Io<'_>, from: usize, message: Message) {
        match message {
            Message::Updates(updates) => self.receive(io, updates),
            Message::Have(vector) => {
                // Updates are on their way if the site has advanced since its last report.
                for (origin, log) in self.logs.iter().enumerate() {
                    let is_stuck = self.reported[from].get(origin) == Some(&vector[origin]);
                    if is_stuck && vector[origin] < log.len() && forwards(io, io.me(), from, origin) {
                        io.send(
                            from,
                            &Message::Updates(
                                log[vector[origin]..].iter().take(MAX_BATCH).cloned().collect(),
                            ),
                        );
                    }
                }
                self.reported[from] = vector;
            }
        }
    }

    fn tick(&mut self, io: &mut Io<'_>) {
        if io.now() >= self.sync_at {
            self.sync_at = io.now() + SYNC_INTERVAL;
            for source in 0..io.servers() {
                if forwards(io, source, io.me(), source) {
                    io.send(source, &Message::Have(self.vector()));
                }
            }
        }
    }

    fn status(&self) -> Status {
        Status::new(false, 0, self.logs.iter().map(Vec::len).sum::<usize>() as u64)
    }

    fn describe(&self, message: &Message) -> String {
        match message {
            Message::Updates(updates) => format!("Update {}", listed(updates, Update::describe)),
            Message::Have(vector) => {
                format!("Heartbeat with the updates per site: {}", listed(vector, usize::to_string))
            }
        }
    }

    fn state(&self) -> Vec<(String, String)> {
        let mut state = vec![
            field("updates per site", &listed(&self.logs, |log| log.len().to_string())),
            field("waiting updates", &self.held.len()),
        ];
        state.extend((!self.set.is_empty()).then(|| field("elements", &self.set.len())));
        state.extend(self.recent.fields(&|key| match self.registers.get(key) {
            Some(versions) => listed(versions, |version| shown(version.value)),
            None => shown(self.counters.get(key)),
        }));
        state
    }
}

impl Site {
    fn vector(&self) -> Vector {
        self.logs.iter().map(Vec::len).collect()
    }

    fn receive(&mut self, io: &mut Io<'_>, updates: Vec<Update>) {
        for update in updates {
            if update.number() >= self.logs[update.origin].len() {
                self.held.insert((update.origin, update.number()), update);
            // BUG multi.ring-loops: the site takes its own update for a new one.
            } else if update.origin == io.me() && io.has_bug(RING_LOOPS) {
                log_undo(format_args!("repeated its own update: {}", update.describe()));
                self.apply(io, &update);
            }
        }
        // BUG multi.update-overtakes-cause: only the order within one origin is kept.
        let ignores_causes = io.has_bug(OVERTAKES_CAUSE);
        loop {
            let has_causes = |update: &Update| {
                update.after.iter().zip(&self.logs).all(|(needed, log)| *needed <= log.len())
            };
            let mut next = self.logs.iter().enumerate().map(|(origin, log)| (origin, log.len()));
            let ready = next
                .find(|key| self.held.get(key).is_some_and(|update| ignores_causes || has_causes(update)));
            let Some(update) = ready.and_then(|key| self.held.remove(&key)) else { return };
            if ignores_causes && !has_causes(&update) {
                info!("applied {} before updates that its origin had seen", update.describe());
            }
            self.accept(io, update);
        }
    }

    /// Stores, applies and forwards an update.
    fn accept(&mut self, io: &mut Io<'_>, update: Update) {
        io.put("log", &self.logs.iter().map(Vec::len).sum::<usize>(), &update);
        self.apply(io, &update);
        let message = Message::Updates(vec![update.clone()]);
        for to in 0..io.servers() {
            if forwards(io, io.me(), to, update.origin) {
                io.send(to, &message);
            }
        }
        self.logs[update.origin].push(update);
    }

    fn apply(&mut self, io: &Io<'_>, update: &Update) {
        self.clock = self.clock.max(update.stamp);
        if let Change::Put(key, _) | Change::Increment(key, _) = &update.change {
            self.recent.touch(key);
        }
        let (key, value) = match &update.change {
            Change::Put(key, value) => (key, *value),
            Change::Increment(key, by) => return *self.counters.entry(key.clone()).or_default() += by,
            Change::Add(element) => return self.set.extend([*element]),
        };
        let versions = self.registers.entry(key.clone()).or_default();
        let keeps_siblings = io.setting("conflicts") == "siblings";
        // A write replaces the versions that its origin had seen. The others are concurrent.
        versions.retain(|version| !keeps_siblings || version.number >= update.after[version.origin]);
        versions.push(Version { stamp: update.stamp, origin: update.origin, number: update.number(), value });
        versions.sort_by_key(|version| (version.stamp, version.origin));
        if !keeps_siblings {
            // A restart replays the log at time zero. A write that replaces what its origin had seen is no conflict.
            if let [loser, winner] = versions[..]
                && !io.now().is_zero()
                && (loser.origin == update.origin && loser.number == update.number()
                    || loser.number >= update.after[loser.origin])
            {
                log_undo(format_args!(
                    "discarded {key} = {} from {}, because {key} = {} from {} has a later timestamp",
                    shown(loser.value),
                    server(loser.origin),
                    shown(winner.value),
                    server(winner.origin)
                ));
            }
            versions.drain(..versions.len() - 1);
        }
        // BUG multi.forgets-tombstones: nothing remains for an older write to lose against.
        if io.has_bug(FORGETS_TOMBSTONES) {
            if versions.iter().any(|version| version.value.is_none()) {
                info!("removed {key} and kept no tombstone");
            }
            versions.retain(|version| version.value.is_some());
        }
    }
}
