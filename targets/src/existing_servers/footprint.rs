//! A run's footprint is the set of keys that it writes to existing servers. This module lists them, so that they
//! can be removed without a scan.
//!
//! Every key contains the run's unique prefix, so it is never a user's key. Data keys have no time to
//! live, because an expired key would look like a lost write. Instead, a [`Record`] lists each key before
//! its first write: always in a local journal, and on the servers whenever they accept it. The module
//! `heartbeat` tells which records belong to aborted runs.

pub(crate) mod connections;
mod expiring;
pub(crate) mod gauge;
pub(crate) mod heartbeat;
mod keyspace;
mod named;
pub(crate) mod preflight;
mod primaries;
pub(crate) mod reader;
mod record;
pub(crate) mod witnesses;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::clients::key_group;
use crate::clients::redis::keys::keys;
use crate::existing_servers::discovery::{System, Topology};
use crate::types::Kind;
use keyspace::Keyspace;
use named::{Holder, Holders};
pub use record::Record;

/// How often the record is stored again, which also restores it after a failover or a restart.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a record outlasts its last renewal. It also covers the difference between machines' clocks.
const GRACE: Duration = Duration::from_secs(300);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a removal waits for a failover, and for a server that no other can replace.
const FAILOVER_WAIT: Duration = Duration::from_secs(15);
const SERVER_WAIT: Duration = Duration::from_secs(3);
/// The maximum number of keys that client programs can declare.
const MAX_NAMES: usize = 1000;
const SAMPLE_KEYS: usize = 100;

/// The keys of one run on existing servers. It also finds and removes those of other runs.
pub struct Footprint {
    servers: Servers,
    state: Mutex<State>,
    /// Opened on first use, because the first contact decides which login applies.
    keyspace: OnceLock<tokio::sync::Mutex<Box<dyn Keyspace>>>,
    changed: Notify,
    /// The record that was last sent to the servers, whether or not they accepted it.
    sent: watch::Sender<Option<Record>>,
    /// How long an operation waits for the record to be sent.
    max_wait: Duration,
}

enum Servers {
    /// Redis or etcd.
    WithKeys(Arc<System>),
    /// Any other product.
    WithNames(Holders),
}

impl Servers {
    fn system(&self) -> Option<&Arc<System>> {
        match self {
            Servers::WithKeys(system) => Some(system),
            Servers::WithNames(_) => None,
        }
    }

    fn kind(&self) -> Option<Kind> {
        self.system().map(|system| system.kind())
    }

    async fn rediscover(&self) {
        if let Some(system) = self.system() {
            system.rediscover().await;
        }
    }

    fn can_fail_over(&self) -> bool {
        match self {
            Servers::WithKeys(system) => {
                system.servers().len() > 1 && system.topology() != Topology::Independent
            }
            // One address may be that of a proxy.
            Servers::WithNames(_) => true,
        }
    }
}

#[derive(Default)]
struct State {
    record: Record,
    journal: Option<File>,
    /// Whether the journal lacks the last change.
    is_unsaved: bool,
    /// The record that the servers last accepted.
    stored: Option<Record>,
    /// Whether the removal has begun, after which the record must not be stored again.
    is_leaving: bool,
    /// How often operations have used a key.
    uses: u64,
    has_declared_keys: bool,
    /// Whether the commands that were tried may have written keys.
    has_probed: bool,
    /// When the servers last showed that no other process had removed the keys.
    last_look: Option<SystemTime>,
}

impl State {
    fn save(&mut self) -> Result<(), String> {
        self.is_unsaved = true;
        if let Some(journal) = &mut self.journal {
            let written = journal.write_all((self.record.to_json() + "\n").as_bytes());
            written.map_err(|error| format!("cannot list the run's keys in its directory: {error}"))?;
        }
        self.is_unsaved = false;
        Ok(())
    }
}

/// Returns the expiry of a record that is needed for `time` from now.
fn expiry_after(time: Duration) -> u64 {
    (SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default() + GRACE).saturating_add(time).as_secs()
}

/// Returns whether waiting cannot remove an error.
fn is_permanent(error: &str) -> bool {
    let texts = ["WRONGPASS", "NOAUTH", "WRONGTYPE", "permission denied", "authentication failed"];
    primaries::is_forbidden(error) || texts.iter().any(|text| error.contains(text))
}

impl Footprint {
    pub(crate) fn new(system: Arc<System>, op_timeout: Duration) -> Self {
        let record = Record::new(system.prefix());
        Footprint::on(Servers::WithKeys(system), record, op_timeout)
    }

    /// Creates the footprint of clients whose data has the [name of the run](Record::run_name).
    pub(crate) fn of_named_data(seed: u64) -> Self {
        let record = Record::new(&Record::unique_prefix(seed));
        Footprint::on(Servers::WithNames(Holders::default()), record, Duration::ZERO)
    }

    /// Names the servers of such clients, before anything is created on them.
    pub(crate) fn set_holders(&self, all: Vec<Holder>) {
        if let Servers::WithNames(holders) = &self.servers {
            holders.set(all);
        }
    }

    /// Returns whether servers may have data of the run although no client has started.
    #[doc(hidden)]
    pub fn is_prepared(&self) -> bool {
        matches!(&self.servers, Servers::WithNames(holders) if !holders.all().is_empty())
    }

    /// Describes the data of the run, if `stormglass clean` cannot remove it.
    #[doc(hidden)]
    pub fn named_data(&self) -> Option<String> {
        let name = self.record().run_name();
        self.servers.system().is_none().then(|| format!("the data with `{name}` in its name"))
    }

    /// Returns whether the servers are Redis or etcd, or `None` for any other product.
    #[doc(hidden)]
    pub fn kind(&self) -> Option<Kind> {
        self.servers.kind()
    }

    /// Returns the servers, if they are those of Redis or etcd.
    #[doc(hidden)]
    pub fn system(&self) -> Option<&Arc<System>> {
        self.servers.system()
    }

    fn on(servers: Servers, record: Record, op_timeout: Duration) -> Self {
        Footprint {
            state: Mutex::new(State { record, ..State::default() }),
            servers,
            keyspace: OnceLock::new(),
            changed: Notify::new(),
            sent: watch::Sender::new(None),
            // Clients leave a quarter of the timeout unused.
            max_wait: op_timeout / 8,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn keyspace(&self) -> tokio::sync::MutexGuard<'_, Box<dyn Keyspace>> {
        let open = || match &self.servers {
            Servers::WithKeys(system) => keyspace::open(system),
            Servers::WithNames(holders) => Box::new(holders.clone()),
        };
        self.keyspace.get_or_init(|| open().into()).lock().await
    }

    /// Starts to append each version of the record to `journal`. The run takes at least `duration`.
    ///
    /// # Errors
    /// Fails if the journal cannot be written.
    pub fn begin(
        &self,
        journal: File,
        owner: BTreeMap<String, String>,
        duration: Duration,
    ) -> Result<(), String> {
        let mut state = self.state();
        state.journal = Some(journal);
        state.record.owner = owner;
        state.record.expires = expiry_after(duration);
        state.save()
    }

    /// Returns the current record of this run.
    pub fn record(&self) -> Record {
        self.state().record.clone()
    }

    /// Returns the first listed keys. They need not exist.
    pub(crate) fn sample(&self) -> Vec<String> {
        self.state().record.keys().take(SAMPLE_KEYS).collect()
    }

    /// Returns whether the servers have accepted a record with all keys of this run.
    pub fn is_on_servers(&self) -> bool {
        let state = self.state();
        state.stored.as_ref().is_some_and(|stored| stored.has_same_keys(&state.record))
    }

    /// Returns a client that lists the keys of each operation before it performs it.
    pub fn track(self: Arc<Self>, client: Box<dyn Client>) -> Box<dyn Client> {
        match self.servers.kind() {
            Some(Kind::Redis) => Box::new(Tracked { client, footprint: self }),
            Some(Kind::Etcd) | None => client,
        }
    }

    /// Lists the full names of keys that a client program will write.
    ///
    /// # Errors
    /// Fails if a name lacks the run's prefix, or if there are too many.
    pub async fn list(&self, names: &[String]) -> Result<(), String> {
        self.change(|record| {
            let mut all = record.names.clone();
            let witnesses = record.witness_keys();
            for name in names {
                record.check_name(name)?;
                if self.servers.kind() == Some(Kind::Etcd) && !name.starts_with(&record.prefix) {
                    return Err(format!("the key `{name}` does not begin with the run's prefix"));
                }
                all.insert(name.clone());
                if all.len() > MAX_NAMES + witnesses {
                    return Err(format!("a run can declare at most {MAX_NAMES} keys"));
                }
            }
            Ok(std::mem::replace(&mut record.names, all) != record.names)
        })?;
        self.state().has_declared_keys |= !names.is_empty();
        self.await_sent(|record| names.iter().all(|name| record.names.contains(name))).await;
        Ok(())
    }

    /// Lists keys by their names after the prefix.
    fn add(&self, names: &[String]) -> Result<(), String> {
        self.change(|record| Ok(names.iter().filter(|name| record.add(name)).count() > 0))
    }

    fn check_room(&self, names: &[String]) -> Result<(), String> {
        let mut state = self.state();
        state.uses += names.len() as u64;
        names.iter().try_for_each(|name| state.record.check_room(name, state.uses))
    }

    /// Returns whether the removal needs the names of keys, and no client program has declared any.
    pub fn lacks_declared_keys(&self) -> bool {
        self.servers.kind() == Some(Kind::Redis) && !self.state().has_declared_keys
    }

    /// Applies `edit`, which returns whether it changed the record.
    fn change(&self, edit: impl FnOnce(&mut Record) -> Result<bool, String>) -> Result<(), String> {
        let mut state = self.state();
        if edit(&mut state.record)? || state.is_unsaved {
            state.save()?;
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Waits only briefly, because the outage of the record's server must not stop operations on others.
    async fn await_sent(&self, is_listed: impl Fn(&Record) -> bool) {
        let is_sent = |sent: &Option<Record>| sent.as_ref().is_none_or(&is_listed);
        if !is_sent(&self.sent.borrow()) {
            let _ = timeout(self.max_wait, self.sent.subscribe().wait_for(is_sent)).await;
        }
    }

    async fn publish(&self) -> Result<(), String> {
        let mut keyspace = self.keyspace().await;
        if self.state().is_leaving {
            return Ok(());
        }
        self.state().record.count_renewal();
        let mut record = self.record();
        record.expires = record.expires.max(expiry_after(Duration::ZERO));
        let result = keyspace.store(&record).await;
        self.sent.send_replace(Some(record.clone()));
        result.map(|()| self.state().stored = Some(record))
    }

    /// Keeps the record on the servers current, until the future is dropped.
    pub async fn renew(&self) {
        loop {
            let _ = timeout(RENEWAL_INTERVAL, self.changed.notified()).await;
            if self.publish().await.is_err_and(|error| !is_permanent(&error) && !error.contains("OOM ")) {
                // The primary may have changed.
                self.servers.rediscover().await;
                if self.publish().await.is_err() {
                    sleep(RENEWAL_INTERVAL).await;
                    self.changed.notify_one();
                }
            }
        }
    }

    /// Declares that the run was refused. If it has written no key, the servers get no request to remove any.
    #[doc(hidden)]
    pub fn withdraw(&self) {
        // Tables and queues exist before a run can be refused.
        if self.is_prepared() {
            return;
        }
        let mut state = self.state();
        state.record.removed = state.stored.is_none() && !state.has_probed;
        let _ = state.save();
    }

    /// Removes the keys of this run.
    pub(crate) async fn leave(&self) -> Result<(), String> {
        self.state().is_leaving = true;
        let record = self.record();
        if record.removed {
            return Ok(());
        }
        let removed = self.remove(&record).await;
        let data = self.named_data().unwrap_or_else(|| format!("keys with the prefix `{}`", record.prefix));
        removed.map_err(|error| format!("{data} may remain ({error})"))?;
        let mut state = self.state();
        state.record.removed = true;
        // Without this line in the journal, the removal is only repeated.
        let _ = state.save();
        Ok(())
    }

    /// Returns the records on the servers that have the same `--opt prefix`, or why each is unusable.
    ///
    /// # Errors
    /// Fails if the servers refuse the request.
    pub async fn records(&self) -> Result<Vec<Result<Record, String>>, String> {
        let index = self.record().index();
        let (mut keyspace, mut retries) = (self.keyspace().await, Retries::new(&self.servers));
        let mut texts = loop {
            match keyspace.records(&index).await {
                Ok(texts) => break texts,
                Err(error) => retries.after(error).await?,
            }
        };
        // Independent servers each have a copy.
        texts.sort();
        texts.dedup();
        let parse = |text: &String| match Record::parse(text) {
            Ok(record) if record.index() == index => Ok(record),
            Ok(_) => Err(format!("an entry of `{index}` has another prefix")),
            Err(error) => Err(format!("an entry of `{index}` is not the record of a run: {error}")),
        };
        Ok(texts.iter().map(parse).collect())
    }

    /// Returns how many keys of a run exist.
    ///
    /// # Errors
    /// Fails if the servers refuse the request.
    pub async fn count(&self, record: &Record) -> Result<u64, String> {
        let (mut keyspace, mut retries) = (self.keyspace().await, Retries::new(&self.servers));
        loop {
            match keyspace.count(record).await {
                Ok(count) => return Ok(count),
                Err(error) => retries.after(error).await?,
            }
        }
    }

    /// Removes the keys of a run and then its record. Returns the number of keys.
    ///
    /// # Errors
    /// Fails with a server's own error if keys may remain. The record then stays too.
    pub async fn remove(&self, record: &Record) -> Result<u64, String> {
        self.remove_through(self.keyspace().await.as_mut(), record).await
    }

    async fn remove_through(&self, keyspace: &mut dyn Keyspace, record: &Record) -> Result<u64, String> {
        let mut deleted = 0;
        // A late write or a failover can bring keys back, so only a later pass that finds none is proof.
        let _ = keyspace.delete(record, &mut deleted).await;
        self.servers.rediscover().await;
        let mut retries = Retries::new(&self.servers);
        loop {
            let before = deleted;
            match keyspace.delete(record, &mut deleted).await {
                Ok(()) if deleted == before => break,
                Ok(()) => retries.after("a client is still writing them".to_owned()).await?,
                Err(error) => retries.after(error).await?,
            }
        }
        while let Err(error) = keyspace.forget(record).await {
            // A user who may not use the index has no record in it.
            if is_permanent(&error) && self.state().stored.is_none() {
                let records = keyspace.records(&record.index()).await.unwrap_or_default();
                if !records.iter().any(|text| text.contains(record.id())) {
                    break;
                }
            }
            retries.after(format!("their list is still in `{}`; {error}", record.index())).await?;
        }
        // It expires by itself if this fails.
        let _ = keyspace.delete_expiring(&heartbeat::heartbeat_key(record)).await;
        Ok(deleted)
    }
}

/// Paces the attempts at one request.
struct Retries<'a> {
    servers: &'a Servers,
    deadline: Instant,
    pause: Duration,
}

impl<'a> Retries<'a> {
    fn new(servers: &'a Servers) -> Self {
        let deadline = Instant::now() + if servers.can_fail_over() { FAILOVER_WAIT } else { SERVER_WAIT };
        Retries { servers, deadline, pause: Duration::ZERO }
    }

    /// Prepares the next attempt, or returns `error` if there is none.
    async fn after(&mut self, error: String) -> Result<(), String> {
        if is_permanent(&error) || !self.pause.is_zero() && Instant::now() >= self.deadline {
            return Err(error);
        }
        sleep(std::mem::replace(&mut self.pause, RETRY_PAUSE)).await;
        self.servers.rediscover().await;
        Ok(())
    }
}

struct Tracked {
    client: Box<dyn Client>,
    footprint: Arc<Footprint>,
}

#[async_trait]
impl Perform for Tracked {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let names = Vec::from_iter(keys(op).iter().map(|name| key_group::prefix() + name));
        if !names.is_empty() {
            if let Err(error) = self.footprint.check_room(&names) {
                return Outcome::mistake(error);
            }
            if let Err(error) = self.footprint.add(&names) {
                return Outcome::fail(error);
            }
            self.footprint.await_sent(|record| names.iter().all(|name| record.has(name))).await;
        }
        self.client.invoke_with_cause(op).await
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.client)
    }
}
