//! The slow store behind the caches. A write takes a while to commit, and the answer to a read a while to leave.

use std::collections::BTreeMap;
use std::time::Duration;

use serving::internal::{RecentKeys, shown};
use tracing::info;

use super::{ELEMENT, Io, Message, REQUEST_LIMIT, Ticket};

const MAX_LATENCY_MS: u64 = 30;
/// The store works on this many reads at once, and the others wait. That is what makes a stampede harmful.
const READERS: usize = 8;

pub(super) struct Store {
    rows: BTreeMap<String, i64>,
    /// The number of writes so far.
    version: u64,
    /// The last write of each cache, so that a repeated one is not applied again.
    marks: BTreeMap<usize, Ticket>,
    /// The writes to commit and the answers to send, each with its time and its cache.
    delayed: Vec<(Duration, usize, Message)>,
    /// When each reader finishes its last read.
    busy_until: [Duration; READERS],
    recent: RecentKeys,
}

impl Store {
    pub(super) fn start(io: &Io<'_>) -> Self {
        Store {
            rows: io.load("rows"),
            version: io.load_one("version"),
            marks: io.load("marks"),
            delayed: Vec::new(),
            busy_until: [Duration::ZERO; READERS],
            recent: RecentKeys::default(),
        }
    }

    pub(super) fn state(&self) -> impl Iterator<Item = (String, String)> {
        let rows = self.recent.fields(&|key| shown(self.rows.get(key)));
        rows.into_iter().map(|(name, value)| (name + " in the store", value))
    }

    pub(super) fn take(&mut self, io: &mut Io<'_>, from: usize, request: Message) {
        let latency = Duration::from_millis(io.random(MAX_LATENCY_MS));
        let answer = match request {
            Message::Fetch(ticket, key) => {
                Message::Fetched(ticket, self.rows.get(&key).copied(), self.version)
            }
            Message::Scan(ticket) => {
                let elements = self.rows.iter().filter(|(key, _)| key.starts_with(ELEMENT));
                Message::Scanned(ticket, elements.map(|(_, element)| *element).collect())
            }
            write => return self.delayed.push((io.now() + latency, from, write)),
        };
        self.busy_until.sort_unstable();
        let due = self.busy_until[0].max(io.now()) + latency;
        // The cache has given up by then. Without this limit, the queue of an overloaded store would grow for ever.
        if due < io.now() + REQUEST_LIMIT {
            self.busy_until[0] = due;
            self.delayed.push((due, from, answer));
        }
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        for (_, cache, message) in self.delayed.extract_if(.., |(due, ..)| now >= *due).collect::<Vec<_>>() {
            match message {
                Message::Write(writes) => self.commit(io, cache, writes),
                answer => io.send(cache, &answer),
            }
        }
    }

    fn commit(&mut self, io: &mut Io<'_>, cache: usize, writes: Vec<(Ticket, String, i64)>) {
        let mark = self.marks.entry(cache).or_default();
        for (ticket, key, value) in writes {
            if ticket > *mark {
                (*mark, self.version) = (ticket, self.version + 1);
                info!("stored {key} = {value} as version {}", self.version);
                self.recent.touch(&key);
                io.put("rows", &key, &value);
                if io.setting("freshness") != "ttl" {
                    let invalidation = Message::Invalidate(key.clone(), self.version);
                    (0..io.servers())
                        .filter(|other| *other != cache)
                        .for_each(|other| io.send(other, &invalidation));
                }
                self.rows.insert(key, value);
            }
        }
        io.put("marks", &cache, mark);
        io.put("version", &(), &self.version);
        io.send(cache, &Message::Written(*mark, self.version));
    }
}
