//! Tells the runs that still live from those that were aborted, and lets a run notice that it was mistaken for one.
//!
//! A run keeps a key alive that the servers expire by their own clock. An outage, a failover or an eviction can take
//! that key from a live run too. So a run counts as aborted only if, for two renewals more, neither the key returns
//! nor its record changes. Before its keys are removed, it gets a notice: another key, which also expires.

use std::time::{Duration, SystemTime};

use tokio::time::sleep;

use super::keyspace::{self, Keyspace};
use super::{Footprint, RENEWAL_INTERVAL, Record};

const HEARTBEAT_LIFE: Duration = Duration::from_secs(60);
const NOTICE_LIFE: Duration = Duration::from_secs(3600);
const SECOND_LOOK: Duration = RENEWAL_INTERVAL.saturating_mul(2);

/// Why a run cannot rely on its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// It has found the notice.
    Announced,
    /// It was out of contact for longer than a notice lasts.
    Possible,
}

/// Both keys lie beside the run's prefix, where no workload writes and the removal does not reach.
pub(super) fn heartbeat_key(record: &Record) -> String {
    format!("{}.alive", record.prefix.trim_end_matches('/'))
}

fn notice_key(record: &Record) -> String {
    format!("{}.removed", record.prefix.trim_end_matches('/'))
}

impl Footprint {
    /// Renews the heartbeat until the run's keys turn out to be removed.
    pub async fn keep_alive(&self) -> Removal {
        loop {
            if let Some(removal) = self.removal().await {
                return removal;
            }
            self.beat().await;
            sleep(RENEWAL_INTERVAL).await;
        }
    }

    async fn beat(&self) {
        let mut keyspace = self.keyspace().await;
        // A run that could not read a notice must not invite a removal.
        let has_looked = self.state().last_look.is_some();
        if !has_looked || self.state().is_leaving {
            return;
        }
        let key = heartbeat_key(&self.record());
        if keyspace.set_expiring(&key, HEARTBEAT_LIFE).await.is_ok() {
            // If the journal cannot be written, the next operation says so.
            let _ = self.change(|record| Ok(record.begin_heartbeat()));
        }
    }

    /// Asks the servers whether another process has removed the keys of this run.
    pub async fn removal(&self) -> Option<Removal> {
        self.servers.system()?;
        let key = notice_key(self.state().stored.as_ref()?);
        if self.keyspace().await.exists(&key).await.ok()? {
            return Some(Removal::Announced);
        }
        // Unlike the monotonic clock, this one goes on while the machine sleeps.
        let last_look = self.state().last_look.replace(SystemTime::now())?;
        let silence = last_look.elapsed().unwrap_or_default();
        (silence >= NOTICE_LIFE).then_some(Removal::Possible)
    }

    /// Returns the records of the other runs that have certainly lost their heartbeat. Only those that `may_be_gone`
    /// accepts are examined. It takes ten seconds if there are any.
    pub async fn aborted_runs(&self, may_be_gone: fn(&Record) -> bool) -> Vec<Record> {
        let Some(system) = self.servers.system() else { return Vec::new() };
        // The run's own connection must stay free for its heartbeat.
        let mut keyspace = keyspace::open(system);
        let first = self.without_heartbeat(keyspace.as_mut(), may_be_gone).await;
        if first.is_empty() {
            return first;
        }
        sleep(SECOND_LOOK).await;
        let mut second = self.without_heartbeat(keyspace.as_mut(), may_be_gone).await;
        // Independent servers each have a version of a record, and a change of any one is a sign of life.
        let changed: Vec<Record> = second.extract_if(.., |record| !first.contains(record)).collect();
        second.retain(|record| changed.iter().all(|other| other.id() != record.id()));
        second
    }

    async fn without_heartbeat(
        &self,
        keyspace: &mut dyn Keyspace,
        may_be_gone: fn(&Record) -> bool,
    ) -> Vec<Record> {
        let own = self.record();
        let mut found = Vec::new();
        for text in keyspace.records(&own.index()).await.unwrap_or_default() {
            let Ok(record) = Record::parse(&text) else { continue };
            let is_other = record.index() == own.index() && record.id() != own.id();
            let is_suspect = is_other && record.has_heartbeat() && may_be_gone(&record);
            if is_suspect
                && !found.contains(&record)
                && keyspace.exists(&heartbeat_key(&record)).await == Ok(false)
            {
                found.push(record);
            }
        }
        found
    }

    /// Leaves the notice for a run that may still be alive.
    ///
    /// # Errors
    /// Fails if the servers do not accept it.
    pub async fn announce_removal(&self, record: &Record) -> Result<(), String> {
        self.keyspace().await.set_expiring(&notice_key(record), NOTICE_LIFE).await
    }

    /// Removes the keys of one of the [aborted runs](Self::aborted_runs), and returns their number.
    ///
    /// # Errors
    /// Fails if keys may remain.
    pub async fn remove_aborted(&self, record: &Record) -> Result<u64, String> {
        let Some(system) = self.servers.system() else { return Ok(0) };
        self.announce_removal(record).await?;
        self.remove_through(keyspace::open(system).as_mut(), record).await
    }
}
