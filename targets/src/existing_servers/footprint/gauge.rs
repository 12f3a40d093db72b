//! Reads how full a server is. No request here changes anything.

use std::sync::Arc;

use super::primaries::{Primaries, command};
use super::{Footprint, expiring};
use crate::clients::etcd::EtcdClient;
use crate::clients::redis::Info;
use crate::clients::resp::Reply;
use crate::existing_servers::discovery::{System, within};

/// Connections and the first use of a command take memory, so a look at a full Redis can evict this many bytes.
const EVICTED_BY_LOOKING: u64 = 512 << 10;
const MAX_REUSE_FACTOR: u64 = 3;

/// The memory of a Redis server, or the database of an etcd member.
#[derive(Clone, Debug)]
pub struct Reading {
    /// The bytes that count toward the limit.
    pub used: u64,
    /// The limit in bytes. Zero means unlimited, and `None` that the server does not reveal it.
    pub limit: Option<u64>,
    /// What only this product has.
    pub store: StoreState,
}

/// The part of a [`Reading`] that depends on the product.
#[derive(Clone, Debug)]
pub enum StoreState {
    /// A Redis server.
    Redis(Evictions),
    /// An etcd member.
    Etcd {
        /// The current revision.
        revision: Option<u64>,
        /// Whether the cluster has a NOSPACE alarm.
        has_alarm: bool,
    },
}

/// What a Redis does when it is full.
#[derive(Clone, Debug, Default)]
pub struct Evictions {
    /// Its `maxmemory-policy`.
    pub policy: String,
    /// The keys that it has evicted since its statistics were reset.
    pub keys: u64,
    /// Whether it has keys that its policy can evict.
    pub are_possible: bool,
    /// The evicted bytes that a lowered `maxmemory` and our own connections explain.
    pub explained: u64,
    /// The keys that are left to evict, if its policy takes only those that expire.
    pub candidates: Option<u64>,
    /// The average size of a key with its value.
    pub bytes_per_key: u64,
    /// Changes with every write.
    pub writes: u64,
    /// A replica gets all data, but ignores its limit until it is promoted.
    pub is_replica: bool,
    /// Whether the limit is that of its container, at which the kernel kills it.
    pub is_confined: bool,
}

impl Evictions {
    /// Returns whether it has evicted more than is explained. One key can be larger than what had to be freed.
    pub fn are_usual(&self) -> bool {
        self.keys.saturating_sub(1).saturating_mul(self.bytes_per_key) > self.explained
    }
}

/// Why there is no [`Reading`].
#[derive(Clone, Debug)]
pub enum NoReading {
    /// The server does not answer now.
    Down(String),
    /// It does not show its statistics to this user.
    Withheld(String),
    /// A Redis replica lacks its primary's data, or may not be promoted.
    Replica,
}

/// Measures one server, on a connection of its own.
pub struct Gauge {
    system: Arc<System>,
    address: String,
    redis: Option<Primaries>,
    /// Before etcd 3.6, the quota is only on the large page of metrics.
    quota: Option<u64>,
    container: Option<ContainerLimit>,
}

/// The memory that the container of a Redis may use.
struct ContainerLimit {
    bytes: u64,
    /// What the process has beside its data. The first reading sets it, so that the limit does not waver.
    overhead: Option<u64>,
}

impl ContainerLimit {
    /// Takes the place of `maxmemory` if the server would reach it first.
    fn apply(&mut self, reading: &mut Reading, info: &Info) {
        let resident = info.get("used_memory_rss").and_then(|bytes| bytes.parse().ok()).unwrap_or(0_u64);
        let overhead = *self.overhead.get_or_insert(resident.saturating_sub(reading.used));
        let limit = self.bytes.saturating_sub(overhead).max(1);
        if let StoreState::Redis(evictions) = &mut reading.store
            && reading.limit.is_some_and(|maxmemory| maxmemory == 0 || maxmemory > limit)
        {
            reading.limit = Some(limit);
            evictions.are_possible = false;
            evictions.is_confined = true;
        }
    }
}

impl Footprint {
    /// Returns a gauge for each Redis or etcd server that is known so far.
    #[doc(hidden)]
    pub fn gauges(&self) -> Vec<Gauge> {
        let Some(system) = self.servers.system() else { return Vec::new() };
        let gauge = |address| Gauge {
            system: Arc::clone(system),
            address,
            redis: system.redis().map(|redis| Primaries::new(system, &redis.dialer)),
            quota: None,
            container: None,
        };
        system.servers().into_iter().map(|server| gauge(server.address)).collect()
    }

    /// Returns whether the cluster may have members for which [`Footprint::gauges`] has no gauge.
    #[doc(hidden)]
    pub fn has_hidden_members(&self) -> bool {
        self.servers.system().is_some_and(|system| system.has_hidden_members())
    }
}

impl Gauge {
    /// Returns the address of the server.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Declares that the server's container may use this many bytes of memory.
    pub fn confine(&mut self, bytes: u64) {
        self.container = Some(ContainerLimit { bytes, overhead: None });
    }

    /// Asks the server.
    ///
    /// # Errors
    /// Says why it has no figures.
    pub async fn read(&mut self) -> Result<Reading, NoReading> {
        if let Some(etcd) = self.system.etcd().cloned() {
            return self.read_etcd(&etcd).await;
        }
        let incomplete = || NoReading::Withheld("INFO has no evicted_keys".to_owned());
        let redis = self.redis.as_mut().ok_or_else(incomplete)?;
        redis.forget_failures();
        match redis.call(&self.address, &[command(&["INFO"])], false).await.pop() {
            Some(Reply::Text(text)) => match Info(text) {
                info if is_replica(&info) && !can_take_over(&info) => Err(NoReading::Replica),
                info => {
                    let mut reading = of_redis(&info).ok_or_else(incomplete)?;
                    if let Some(container) = &mut self.container {
                        container.apply(&mut reading, &info);
                    }
                    Ok(reading)
                }
            },
            Some(Reply::Error(error)) if redis.is_down(&self.address) => Err(NoReading::Down(error)),
            Some(Reply::Error(error)) => Err(NoReading::Withheld(error)),
            _ => Err(incomplete()),
        }
    }

    /// Estimates the average bytes of a Redis key that expires. Returns `None` if the server does not allow that.
    pub async fn size_of_expiring_keys(&mut self) -> Option<u64> {
        expiring::average_size(self.redis.as_mut()?, &self.address).await
    }

    async fn read_etcd(&mut self, etcd: &EtcdClient) -> Result<Reading, NoReading> {
        let member = within(self.system.limit(), etcd.describe(&self.address)).await;
        let member = member.map_err(|error| NoReading::Down(error.reason))?;
        let withheld = || NoReading::Withheld("it serves neither its status nor /metrics".to_owned());
        let file = member.db_size.ok_or_else(withheld)?;
        self.quota = member.quota.or(self.quota);
        if self.quota.is_none() {
            self.quota = etcd.describe_by_http(&self.address).await.quota;
        }
        let used = used_of_quota(file, member.db_size_in_use.unwrap_or(file), self.quota.unwrap_or(0));
        let store = StoreState::Etcd { revision: member.revision, has_alarm: member.is_out_of_space };
        Ok(Reading { used, limit: self.quota, store })
    }
}

/// The quota limits the file, which etcd extends only if none of the pages that a compaction has freed fits. Those
/// count in proportion to the file's own room, so a run still stops in time if the file grows.
fn used_of_quota(file: u64, in_use: u64, quota: u64) -> u64 {
    let reusable = quota.saturating_sub(file).saturating_mul(MAX_REUSE_FACTOR);
    file.saturating_sub(reusable).max(in_use)
}

fn is_replica(info: &Info) -> bool {
    info.get("role") == Some("slave")
}

fn can_take_over(replica: &Info) -> bool {
    replica.get("master_link_status") == Some("up") && replica.get("slave_priority") != Some("0")
}

fn of_redis(info: &Info) -> Option<Reading> {
    let number = |name| info.get(name)?.parse::<u64>().ok();
    let or_zero = |name| number(name).unwrap_or(0);
    let used = or_zero("used_memory").saturating_sub(or_zero("mem_not_counted_for_evict"));
    let limit = number("maxmemory");
    let policy = info.get("maxmemory_policy").unwrap_or("unknown");
    let evicted = number("evicted_keys")?;

    let keys = info.databases().map(|it| it.keys).fold(0, u64::saturating_add);
    let bytes_per_key = used.saturating_sub(or_zero("used_memory_startup")).checked_div(keys).unwrap_or(0);
    let lowered_by = or_zero("used_memory_peak").saturating_sub(limit.unwrap_or(0));
    // The factor allows for evicted keys that were smaller than the remaining ones.
    let explained = lowered_by.saturating_mul(2).saturating_add(EVICTED_BY_LOOKING);
    let expiring = info.databases().map(|it| it.expiring).fold(0, u64::saturating_add);
    let candidates = policy.starts_with("volatile").then_some(expiring);
    let evictions = Evictions {
        candidates,
        bytes_per_key,
        policy: policy.to_owned(),
        keys: evicted,
        are_possible: policy.starts_with("allkeys") || candidates.is_some_and(|keys| keys > 0),
        explained,
        writes: or_zero("rdb_changes_since_last_save"),
        is_replica: is_replica(info),
        is_confined: false,
    };
    Some(Reading { used, limit, store: StoreState::Redis(evictions) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compacted_pages_are_room_unless_the_file_is_at_its_quota() {
        assert_eq!(used_of_quota(50, 5, 100), 5);
        assert_eq!(used_of_quota(90, 5, 100), 60);
        assert_eq!(used_of_quota(90, 90, 100), 90);
        assert_eq!(used_of_quota(100, 5, 100), 100);
    }

    #[test]
    fn only_evictions_by_writes_show_the_normal_use_of_a_cache() {
        for (policy, expires, peak, evicted, is_cache) in [
            ("allkeys-lru", 0, 6_100_000, 3000, true),
            ("volatile-ttl", 9, 6_100_000, 3000, true),
            ("volatile-ttl", 0, 6_100_000, 3000, false),
            ("noeviction", 9, 6_100_000, 3000, false),
            // The limit was lowered.
            ("allkeys-lru", 0, 9_000_000, 3000, false),
            // Clients have only connected.
            ("allkeys-lru", 0, 6_000_000, 200, false),
        ] {
            let info = Info(format!(
                "used_memory:6000000\nused_memory_startup:1000000\nmaxmemory:6000000\nused_memory_peak:{peak}\n\
                 maxmemory_policy:{policy}\nevicted_keys:{evicted}\ndb0:keys=5000,expires={expires},avg_ttl=0"
            ));
            let StoreState::Redis(found) = of_redis(&info).unwrap().store else { unreachable!() };
            assert_eq!(found.are_possible && found.are_usual(), is_cache, "{}", info.0);
        }
    }
}
