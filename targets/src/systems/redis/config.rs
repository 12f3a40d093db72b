//! Parses the options of the Redis target and generates its configuration files.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use serving::server::parse_duration;

use super::{PORT, SENTINEL_PORT, login};
use crate::clients::redis::usage::Usage;
use crate::types::unsandboxed::announced;
use crate::types::{ChangedSetting, NodeAddress, NodeFile, OptionError, TargetOptions, free_settings};

/// The name by which sentinels know the primary.
pub(super) const PRIMARY: &str = "main";
/// Three primaries with one replica each.
const MIN_CLUSTER_NODES: usize = 6;

/// When Redis 7 saves a snapshot by default.
pub(crate) const DEFAULT_SAVE: &str = "3600 1 300 100 60 10000";
/// The defaults of Redis 7 for the directives that can affect a result.
const DEFAULTS: [(&str, &str); 12] = [
    ("appendonly", "no"),
    ("appendfsync", "everysec"),
    ("save", DEFAULT_SAVE),
    ("min-replicas-to-write", "0"),
    ("down-after-milliseconds", "30000"),
    ("failover-timeout", "180000"),
    ("parallel-syncs", "1"),
    ("cluster-node-timeout", "15000"),
    ("min-replicas-max-lag", "10"),
    ("repl-timeout", "60"),
    ("repl-ping-replica-period", "10"),
    ("repl-diskless-sync-delay", "5"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    Single,
    Replicas,
    Sentinel,
    Cluster,
}

const TOPOLOGIES: &[(&str, Topology)] = &[
    ("single", Topology::Single),
    ("replicas", Topology::Replicas),
    ("sentinel", Topology::Sentinel),
    ("cluster", Topology::Cluster),
];

/// The node that serves reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    Primary,
    Home,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// An append-only file with this `appendfsync` policy.
    Log(&'static str),
    Snapshots,
    None,
}

/// The parsed options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) topology: Topology,
    pub(super) reads: Reads,
    pub(super) usage: Usage,
    persistence: Persistence,
    min_replicas: u32,
    down_after: Duration,
    /// The user's own lines of the configuration.
    free: Vec<String>,
}

impl Settings {
    pub(super) fn read(options: &TargetOptions) -> Result<Self, OptionError> {
        let reject = |reason: String| Err(OptionError { reason });
        let nodes = options.nodes;
        let default = if nodes == 1 { Topology::Single } else { Topology::Sentinel };
        let topology = options.choice("topology", TOPOLOGIES)?.unwrap_or(default);
        match topology {
            Topology::Single if nodes > 1 => {
                return reject(format!("--opt topology=single needs one node, not {nodes}; use --nodes 1"));
            }
            Topology::Replicas if nodes < 2 => {
                return reject(
                    "--opt topology=replicas needs at least two nodes; use --nodes 2 or more".to_owned(),
                );
            }
            Topology::Sentinel if nodes < 3 => {
                return reject(
                    "--opt topology=sentinel needs a majority to fail over; use --nodes 3 or more".into(),
                );
            }
            Topology::Cluster if nodes < MIN_CLUSTER_NODES => {
                return reject(format!(
                    "--opt topology=cluster needs three primaries with one replica each; use --nodes \
                     {MIN_CLUSTER_NODES}"
                ));
            }
            _ => {}
        }
        let all = [("primary", Reads::Primary), ("home", Reads::Home)];
        let reads = options.choice("reads", &all)?.unwrap_or(Reads::Primary);
        if reads == Reads::Home && topology == Topology::Cluster {
            return reject(
                "--opt reads=home: a cluster redirects reads to the primary; omit the option".to_owned(),
            );
        }
        let all = [
            ("always", Persistence::Log("always")),
            ("everysec", Persistence::Log("everysec")),
            ("no", Persistence::Log("no")),
            ("snapshots", Persistence::Snapshots),
            ("off", Persistence::None),
        ];
        let persistence = options.choice("appendfsync", &all)?.unwrap_or(Persistence::Log("always"));
        let min_replicas = options.get("min-replicas").unwrap_or("0").parse().map_err(|_| OptionError {
            reason: format!(
                "--opt min-replicas={}: expected a number",
                options.get("min-replicas").unwrap_or_default()
            ),
        })?;
        let down_after = parse_duration(options.get("down-after").unwrap_or("1s"))
            .map_err(|error| OptionError { reason: format!("--opt down-after: {error}") })?;
        let usage = Usage::read(options)?;
        if usage.acknowledgements.needs_fsync()
            && !matches!(persistence, Persistence::Log("always" | "everysec"))
        {
            return reject(
                "--opt waitaof needs servers that fsync; use --opt appendfsync=always or everysec".into(),
            );
        }
        let replicas = if topology == Topology::Cluster { 1 } else { nodes.saturating_sub(1) };
        usage
            .acknowledgements
            .check_replicas("a primary", replicas, replicas)
            .map_err(|reason| OptionError { reason })?;
        let free =
            free_settings::read(options)?.into_iter().map(|(name, value)| directive(name, value)).collect();
        Ok(Settings { topology, reads, usage, persistence, min_replicas, down_after, free })
    }
}

/// Returns the configuration file of a node's server, followed by that of its sentinel if it has one.
pub(super) fn files(
    settings: &Settings,
    node: &NodeAddress,
    cluster: &[NodeAddress],
    data: &Path,
) -> Result<Vec<NodeFile>, OptionError> {
    let first = cluster.first().unwrap_or(node);
    let lines = server(settings, node, first, data);
    let mut files = vec![login::config_file(node, "redis.conf", lines, &["masterauth"])?];
    if settings.topology == Topology::Sentinel {
        let mut lines = sentinel(settings, node, first, cluster.len());
        // Discovery takes up to 10 s. Behind NAT it is needed, because replicas announce other addresses.
        if cluster.iter().any(|listed| listed.peer == announced(node.peer)) {
            let replicas = cluster.iter().skip(1);
            lines.extend(
                replicas.map(|replica| format!("sentinel known-replica {PRIMARY} {} {PORT}", replica.peer)),
            );
        }
        let auth = format!("sentinel auth-pass {PRIMARY}");
        files.push(login::config_file(node, "sentinel.conf", lines, &[&auth])?);
    }
    Ok(files)
}

/// Compares the configuration files with the defaults.
pub(super) fn changed(settings: &Settings, nodes: usize) -> Vec<ChangedSetting> {
    let ip = Ipv4Addr::LOCALHOST.into();
    let node = NodeAddress { name: "n1".into(), peer: ip, client: ip, log: None };
    let mut lines = server(settings, &node, &node, Path::new(""));
    if settings.topology == Topology::Sentinel {
        lines.extend(sentinel(settings, &node, &node, nodes));
    }
    let text = lines.join("\n").replace("sentinel ", "").replace(&format!(" {PRIMARY} "), " ");
    let change = |(name, default): (&str, &str)| {
        let value = text.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
        ChangedSetting::new(name, value, default)
    };
    DEFAULTS.into_iter().filter_map(change).collect()
}

/// Returns the `bind` directive.
fn listen(topology: Topology, node: &NodeAddress) -> String {
    let NodeAddress { client, peer, .. } = node;
    if client == peer || topology == Topology::Single {
        return format!("bind {client}");
    }
    // Before 7.0, Redis uses the first address as the source of its connections to other nodes.
    format!("bind {peer} {client}")
}

/// Returns the directives that can change at a restart, with their values.
pub(super) fn changeable(settings: &Settings) -> Vec<(&'static str, String)> {
    let persistence: &[(&str, &str)] = match &settings.persistence {
        Persistence::Log(when) => &[("save", ""), ("appendonly", "yes"), ("appendfsync", when)],
        // Save every second if any key has changed.
        Persistence::Snapshots => &[("save", "1 1"), ("appendonly", "no")],
        Persistence::None => &[("save", ""), ("appendonly", "no")],
    };
    let mut all = vec![("min-replicas-to-write", settings.min_replicas.to_string())];
    all.extend(persistence.iter().map(|(name, value)| (*name, (*value).to_owned())));
    all
}

fn server(settings: &Settings, node: &NodeAddress, first: &NodeAddress, data: &Path) -> Vec<String> {
    let peer = announced(node.peer);
    let ms = settings.down_after.as_millis();
    let mut lines = vec![
        listen(settings.topology, node),
        format!("port {PORT}"),
        format!("dir \"{}\"", data.to_string_lossy().replace('\\', "\\\\").replace('"', "\\\"")),
        format!("replica-announce-ip {peer}"),
        // Start a full sync at once instead of waiting for more replicas.
        "repl-diskless-sync-delay 0".to_owned(),
        "repl-timeout 5".to_owned(),
        "repl-ping-replica-period 1".to_owned(),
        "min-replicas-max-lag 2".to_owned(),
    ];
    lines.extend(changeable(settings).into_iter().map(|(name, value)| directive(name, &value)));
    match settings.topology {
        Topology::Replicas | Topology::Sentinel if node.name != first.name => {
            lines.push(format!("replicaof {} {PORT}", first.peer));
        }
        Topology::Cluster => lines.extend([
            "cluster-enabled yes".to_owned(),
            "cluster-config-file nodes.conf".to_owned(),
            format!("cluster-node-timeout {ms}"),
            format!("cluster-announce-ip {peer}"),
        ]),
        _ => {}
    }
    lines.extend(settings.free.iter().cloned());
    lines
}

fn directive(name: &str, value: &str) -> String {
    format!("{name} {}", if value.is_empty() { "\"\"" } else { value })
}

fn sentinel(settings: &Settings, node: &NodeAddress, first: &NodeAddress, nodes: usize) -> Vec<String> {
    let ms = settings.down_after.as_millis();
    vec![
        listen(settings.topology, node),
        format!("port {SENTINEL_PORT}"),
        format!("sentinel announce-ip {}", announced(node.peer)),
        format!("sentinel monitor {PRIMARY} {} {PORT} {}", first.peer, nodes / 2 + 1),
        format!("sentinel down-after-milliseconds {PRIMARY} {ms}"),
        format!("sentinel failover-timeout {PRIMARY} {}", 3 * ms),
        format!("sentinel parallel-syncs {PRIMARY} {nodes}"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: usize, options: &[(&str, &str)]) -> Result<Settings, OptionError> {
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Settings::read(&TargetOptions { nodes, options: pairs.collect(), ..TargetOptions::default() })
    }

    #[test]
    fn default_topology_depends_on_node_count() {
        assert_eq!(settings(1, &[]).unwrap().topology, Topology::Single);
        assert_eq!(settings(5, &[]).unwrap().topology, Topology::Sentinel);
    }

    #[test]
    fn rejects_invalid_options_with_a_remedy() {
        for (nodes, option, value, expected) in [
            (5, "topology", "ring", "sentinel"),
            (5, "topology", "single", "--nodes 1"),
            (1, "topology", "replicas", "two nodes"),
            (2, "topology", "sentinel", "--nodes 3"),
            (5, "topology", "cluster", "--nodes 6"),
            (5, "reads", "some", "home"),
            (5, "appendfsync", "later", "everysec"),
            (5, "min-replicas", "most", "number"),
            (5, "down-after", "soon", "500ms"),
            (3, "wait", "3", "needs 3 replicas, but a primary has 2"),
            (3, "wait", "-1", "number of replicas"),
            (1, "waitaof", "1,1", "needs 1 replica with"),
            (3, "waitaof", "2,0", "0 or 1"),
            (3, "waitaof", "1,1,100", "LOCAL,REPLICAS"),
            (3, "transactions", "multi", "watch"),
            (3, "queue", "topic", "stream"),
            (3, "delivery", "exactly-once", "at-most-once"),
            (3, "ttl", "1ms", "10ms"),
        ] {
            let error = settings(nodes, &[(option, value)]).unwrap_err().reason;
            assert!(error.contains(expected), "{option}={value}: {error}");
        }
    }
}
