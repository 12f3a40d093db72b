//! Tries whether a server accepts the commands of a run.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::Footprint;
use super::primaries::{Command, Primaries, command, is_forbidden};
use crate::clients::resp::Reply;
use crate::existing_servers::discovery::Topology;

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
/// The probes of these commands have a key, but can pass for a user who may not write.
const READS: [&str; 7] = ["GET", "EVAL", "SMEMBERS", "LRANGE", "XRANGE", "XPENDING", "WATCH"];

impl Footprint {
    /// Returns what the user should know before the run. `workload` is `None` for a client program, whose
    /// commands are unknown.
    ///
    /// # Errors
    /// Fails if the workload could write none of its keys.
    #[doc(hidden)]
    pub async fn try_commands(&self, workload: Option<&str>) -> Result<Vec<String>, String> {
        let Some(system) = self.servers.system() else { return Ok(Vec::new()) };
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
        // A hash tag in the prefix keeps the run from the other shards.
        if let Some(redis) = system.redis().filter(|_| !needed.is_empty() && !system.prefix().contains('{')) {
            require_every_shard(&mut Primaries::new(system, &redis.dialer), system.prefix()).await?;
        }
        if let Err(error) = self.publish().await {
            warnings.push(format!(
                "cannot store the list of the run's keys on the server ({error}); if keys remain, \
                 `stormglass clean` will need the run's directory"
            ));
        }
        if let Some(redis) = system.redis() {
            let mut primaries = Primaries::new(system, &redis.dialer);
            warnings.extend(forbidden(&mut primaries, &probes, &needed, system.prefix()).await?);
            if let [front] = system.fronts().as_slice()
                && primaries.is_down(front)
            {
                probes.retain(|probe| needed.contains(&probe[0].as_str()));
                require_support(&mut primaries, front, &probes).await?;
            }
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
        Ok(warnings)
    }
}

/// Each node of a cluster has its own ACL, and applies it before it redirects.
async fn require_every_shard(primaries: &mut Primaries, prefix: &str) -> Result<(), String> {
    let shards = if primaries.is_cluster() { primaries.addresses() } else { Vec::new() };
    for address in shards {
        let replies = primaries.call(&address, &[command(&["GET", &format!("{prefix}probe")])], false).await;
        if let Some(error) =
            replies.iter().find_map(Reply::as_error).filter(|it| is_forbidden(it) && it.contains("key"))
        {
            return Err(format!(
                "{address} forbids keys with the prefix `{prefix}` ({error}); change its ACL or --opt prefix"
            ));
        }
    }
    Ok(())
}

/// Proxies such as twemproxy close the connection at a command that they lack.
async fn require_support(primaries: &mut Primaries, front: &str, probes: &[Command]) -> Result<(), String> {
    for probe in probes {
        if !is_answered(primaries, front, probe).await
            && is_answered(primaries, front, &command(&["PING"])).await
            && !is_answered(primaries, front, probe).await
        {
            return Err(format!(
                "the workload needs {}, which {front} does not answer; choose `set` or `counter`",
                probe[0]
            ));
        }
    }
    Ok(())
}

/// Runs the probes and returns warnings about the commands that a server withholds. Fails if it forbids all writes.
async fn forbidden(
    primaries: &mut Primaries,
    probes: &[Command],
    needed: &[&str],
    prefix: &str,
) -> Result<Vec<String>, String> {
    let is_write = |probe: &Command| {
        !READS.contains(&probe[0].as_str()) && probe.iter().any(|word| word.starts_with(prefix))
    };
    let mut errors = BTreeMap::new();
    let mut may_write = needed.is_empty();
    for (index, answer) in primaries.send(probes).await {
        match answer {
            Err(error) if is_forbidden(&error) => drop(errors.insert(probes[index][0].as_str(), error)),
            _ => may_write |= probes.get(index).is_some_and(is_write),
        }
    }
    if let Some(error) = errors.get("DEL").filter(|_| !may_write) {
        return Err(format!(
            "this user may not write keys with the prefix `{prefix}` ({error}); change the ACL or --opt prefix"
        ));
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
    Ok(warnings)
}

async fn is_answered(primaries: &mut Primaries, address: &str, probe: &Command) -> bool {
    primaries.forget_failures();
    primaries.call(address, std::slice::from_ref(probe), false).await;
    !primaries.is_down(address)
}
