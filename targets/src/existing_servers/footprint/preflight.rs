//! Finds the settings of a server that endanger its data or the run.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::Footprint;
use super::primaries::{Command, Primaries, command, is_forbidden};
use crate::clients::redis::Info;
use crate::clients::resp::Reply;
use crate::existing_servers::discovery::Topology;

/// The free memory below which a run could fill a Redis, in bytes.
const MIN_ROOM: u64 = 16 << 20;

/// One use of each command. `@` stands for the run's prefix. Redis checks the number of arguments before
/// the permission, and `ACL DRYRUN` is for administrators, so the commands are really run. Those that
/// change the state of the connection are last.
const PROBES: &[&str] = &[
    "GET @probe",
    "SET @probe 0",
    "INCRBY @probe 1",
    "PEXPIRE @probe 1",
    "EVAL return 1 @probe",
    "SADD @probe-set 0",
    "SMEMBERS @probe-set",
    "RPUSH @probe-list 0",
    "LPUSH @probe-list 0",
    "LRANGE @probe-list 0 0",
    "RPOPLPUSH @probe-list @probe-list",
    "LPOP @probe-list",
    "LREM @probe-list 0 0",
    "XGROUP CREATE @probe-stream g $ MKSTREAM",
    "XADD @probe-stream * f 0",
    "XRANGE @probe-stream - +",
    "XREADGROUP GROUP g c STREAMS @probe-stream >",
    "XPENDING @probe-stream g",
    "XCLAIM @probe-stream g c 0 0-1",
    "XACK @probe-stream g 0-1",
    "WAIT 0 1",
    "WAITAOF 0 0 1",
    "UNLINK @probe",
    "DEL @probe",
    "WATCH @probe",
    "UNWATCH",
    "MULTI",
    "EXEC",
];
/// Either of these can remove the run's keys.
const REMOVALS: [&str; 2] = ["UNLINK", "DEL"];

/// The memory of one Redis primary.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Memory {
    /// The address of the server.
    pub address: String,
    /// Its `maxmemory-policy`.
    pub policy: String,
    /// The number of keys that it has evicted since its statistics were reset.
    pub evicted: u64,
    used: u64,
    /// Zero means unlimited. Some managed services do not reveal it.
    limit: Option<u64>,
}

impl Memory {
    fn read(address: &str, info: &Info) -> Option<Self> {
        let number = |name| info.get(name)?.parse().ok();
        Some(Memory {
            address: address.to_owned(),
            policy: info.get("maxmemory_policy").unwrap_or("unknown").to_owned(),
            evicted: number("evicted_keys")?,
            used: number("used_memory").unwrap_or(0),
            limit: number("maxmemory"),
        })
    }

    fn warning(&self) -> Option<String> {
        let Memory { address, policy, used, limit, .. } = self;
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let usage = match limit {
            Some(0) => return None,
            Some(limit) => format!("{:.1} of {:.1} MiB used", mib(*used), mib(*limit)),
            None => format!("{:.1} MiB used", mib(*used)),
        };
        if policy != "noeviction" {
            return Some(format!(
                "{address} evicts keys when it is full (maxmemory-policy {policy}, {usage}), so the run can \
                 displace other keys or lose its own; prefer a server with the policy noeviction"
            ));
        }
        ((*limit)?.saturating_sub(*used) < MIN_ROOM).then(|| {
            format!("{address} has little room ({usage}) and refuses the writes of all clients when it is full; raise maxmemory")
        })
    }
}

impl Footprint {
    /// Returns the memory of each Redis primary, or why it is unknown.
    pub async fn memory(&self) -> Vec<Result<Memory, String>> {
        let mut keyspace = self.keyspace().await;
        let Some(primaries) = keyspace.redis() else { return Vec::new() };
        primaries.forget_failures();
        let mut all = Vec::new();
        for address in primaries.addresses() {
            let memory = match primaries.call(&address, &[command(&["INFO"])], false).await.pop() {
                Some(Reply::Text(text)) => Ok(Memory::read(&address, &Info(text))),
                Some(Reply::Error(error)) => Err(format!("{address}: {error}")),
                _ => Ok(None),
            };
            all.push(memory.and_then(|memory| memory.ok_or(format!("{address}: INFO has no evicted_keys"))));
        }
        all
    }

    /// Returns what the user should know before the run. `workload` is `None` for a client program, whose
    /// commands are unknown.
    pub async fn preflight(&self, workload: Option<&str>) -> Vec<String> {
        let Some(system) = self.servers.system() else { return Vec::new() };
        let mut needed = Vec::new();
        if let Some((redis, workload)) = system.redis().zip(workload) {
            needed = redis.usage.commands(workload);
            // Redlock takes its fencing tokens from the harness.
            needed.retain(|name| *name != "INCRBY" || system.topology() != Topology::Independent);
        }
        let mut probes: Vec<Command> = Vec::new();
        let mut warnings = Vec::new();
        for probe in PROBES.iter().filter(|_| system.redis().is_some()) {
            let words: Vec<_> = probe.split(' ').collect();
            let keys: Vec<_> =
                words.iter().filter_map(|word| Some(word.strip_prefix('@')?.to_owned())).collect();
            if (needed.contains(&words[0]) || REMOVALS.contains(&words[0])) && self.add(&keys).is_ok() {
                probes.push(words.iter().map(|word| word.replace('@', system.prefix())).collect());
            }
        }
        if let Err(error) = self.publish().await {
            warnings.push(format!(
                "cannot store the list of the run's keys on the server ({error}); if keys remain, \
                 `stormglass clean` will need the run's directory"
            ));
        }
        let memory = self.memory().await;
        warnings.extend(memory.iter().flatten().filter_map(Memory::warning));
        warnings.extend(memory.into_iter().find_map(Result::err).map(|error| {
            format!("cannot tell whether the server evicts keys ({error}), so an evicted key would count as lost; allow INFO")
        }));
        if let Some(redis) = system.redis() {
            let mut primaries = Primaries::new(system, &redis.dialer);
            warnings.extend(forbidden(&mut primaries, &probes, &needed).await);
        }
        if let Some(etcd) = system.etcd() {
            let (servers, mut asked) = (system.servers(), Vec::new());
            for server in &servers {
                asked.push(timeout(2 * system.limit(), etcd.warnings(&server.address)));
            }
            for warning in join_all(asked).await.into_iter().flatten().flatten() {
                if !warnings.contains(&warning) {
                    warnings.push(warning);
                }
            }
        }
        warnings
    }
}

/// Runs the probes and returns warnings about the commands that a server withholds.
async fn forbidden(primaries: &mut Primaries, probes: &[Command], needed: &[&str]) -> Vec<String> {
    let mut errors = BTreeMap::new();
    for (index, answer) in primaries.send(probes).await {
        if let Some(error) = answer.err().filter(|error| is_forbidden(error)) {
            errors.insert(probes[index][0].as_str(), error);
        }
    }
    let mut warnings = Vec::new();
    let missing: Vec<_> = needed.iter().copied().filter(|name| errors.contains_key(name)).collect();
    if let Some(first) = missing.first() {
        warnings.push(format!(
            "the workload needs {}, which the server refuses ({}); change the ACL or --opt prefix, or choose \
             another workload",
            missing.join(", "),
            errors[first]
        ));
    }
    if let [Some(_), Some(error)] = REMOVALS.map(|name| errors.get(name)) {
        warnings.push(format!("the run will not be able to remove its keys ({error}); allow UNLINK or DEL"));
    }
    warnings
}
