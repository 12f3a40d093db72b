//! What `--opt` says of Redis, and the configuration files that follow.

use std::path::Path;
use std::time::Duration;

use serving::server::parse_duration;

use super::{PORT, SENTINEL_PORT};
use crate::target::{FileContent, NodeAddress, NodeFile, OptionError, TargetOptions, resolve_program};

/// The name by which sentinels know the primary.
pub(super) const PRIMARY: &str = "main";
/// Three primaries, and a replica for each.
const MIN_CLUSTER_NODES: usize = 6;

/// How servers belong together.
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

/// Whom reads are asked of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reads {
    Primary,
    Home,
}

/// What is left when a server dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// The append-only file, fsynced as `appendfsync` says.
    Log(&'static str),
    Snapshots,
    None,
}

/// The options, understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) topology: Topology,
    pub(super) reads: Reads,
    pub(super) binary: String,
    persistence: Persistence,
    min_replicas: u32,
    down_after: Duration,
}

impl Settings {
    pub(super) fn read(options: &TargetOptions) -> Result<Self, OptionError> {
        let given = |name: &str| {
            options.options.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.as_str())
        };
        let reject = |reason: String| Err(OptionError { reason });
        let nodes = options.nodes;
        let default = if nodes == 1 { Topology::Single } else { Topology::Sentinel };
        let topology = choice("topology", given("topology"), TOPOLOGIES, default)?;
        match topology {
            Topology::Single if nodes > 1 => {
                return reject(format!("--opt topology=single is one server, not {nodes}; say --nodes 1"));
            }
            Topology::Replicas if nodes < 2 => {
                return reject(
                    "--opt topology=replicas: a primary and replicas are two nodes or more".to_owned(),
                );
            }
            Topology::Sentinel if nodes < 3 => {
                return reject(
                    "--opt topology=sentinel: most sentinels must agree, so say --nodes 3 or more".into(),
                );
            }
            Topology::Cluster if nodes < MIN_CLUSTER_NODES => {
                return reject(format!(
                    "--opt topology=cluster has three primaries and a replica for each; say --nodes {MIN_CLUSTER_NODES}"
                ));
            }
            _ => {}
        }
        let all = [("primary", Reads::Primary), ("home", Reads::Home)];
        let reads = choice("reads", given("reads"), &all, Reads::Primary)?;
        if reads == Reads::Home && topology == Topology::Cluster {
            return reject("--opt reads=home: servers of a cluster send clients to the primary".to_owned());
        }
        let all = [
            ("always", Persistence::Log("always")),
            ("everysec", Persistence::Log("everysec")),
            ("no", Persistence::Log("no")),
            ("snapshots", Persistence::Snapshots),
            ("off", Persistence::None),
        ];
        let persistence = choice("appendfsync", given("appendfsync"), &all, Persistence::Log("always"))?;
        let min_replicas = given("min-replicas").unwrap_or("0").parse().map_err(|_| OptionError {
            reason: format!(
                "--opt min-replicas={}: write a number",
                given("min-replicas").unwrap_or_default()
            ),
        })?;
        let down_after = parse_duration(given("down-after").unwrap_or("1s"))
            .map_err(|error| OptionError { reason: format!("--opt down-after: {error}") })?;
        let binary = resolve_program(given("binary").unwrap_or("redis-server"));
        Ok(Settings { topology, reads, binary, persistence, min_replicas, down_after })
    }
}

fn choice<T: Copy>(name: &str, given: Option<&str>, all: &[(&str, T)], default: T) -> Result<T, OptionError> {
    let Some(given) = given else { return Ok(default) };
    let known = || all.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let found = all.iter().find(|(name, _)| *name == given).map(|(_, value)| *value);
    found.ok_or_else(|| OptionError { reason: format!("--opt {name}={given}: there are {}", known()) })
}

/// The files that a node's servers want. They write into them whom they follow, and must find that again.
pub(super) fn files(
    settings: &Settings,
    node: &NodeAddress,
    cluster: &[NodeAddress],
    data: &Path,
) -> Vec<NodeFile> {
    let file =
        |path: &str, text| NodeFile { path: path.to_owned(), content: FileContent::Text(text), once: true };
    let first = cluster.first().unwrap_or(node);
    let mut files = vec![file("redis.conf", server(settings, node, first, data))];
    if settings.topology == Topology::Sentinel {
        files.push(file("sentinel.conf", sentinel(settings, node, first, cluster.len())));
    }
    files
}

/// Nobody can listen twice at one address.
fn listen(node: &NodeAddress) -> String {
    let NodeAddress { client, peer, .. } = node;
    if client == peer { format!("bind {client}") } else { format!("bind {client} {peer}") }
}

fn server(settings: &Settings, node: &NodeAddress, first: &NodeAddress, data: &Path) -> String {
    let Settings { persistence, min_replicas, .. } = settings;
    let (peer, ms) = (node.peer, settings.down_after.as_millis());
    let mut lines = vec![
        listen(node),
        format!("port {PORT}"),
        "protected-mode no".to_owned(),
        format!("dir {}", data.display()),
        format!("replica-announce-ip {peer}"),
        // A replica that waits for others to synchronise with it waits in vain.
        "repl-diskless-sync-delay 0".to_owned(),
        "repl-timeout 5".to_owned(),
        "repl-ping-replica-period 1".to_owned(),
        format!("min-replicas-to-write {min_replicas}"),
        "min-replicas-max-lag 2".to_owned(),
    ];
    let (save, log) = match persistence {
        Persistence::Log(when) => ("\"\"", format!("appendonly yes\nappendfsync {when}")),
        // Every second in which something was written.
        Persistence::Snapshots => ("1 1", "appendonly no".to_owned()),
        Persistence::None => ("\"\"", "appendonly no".to_owned()),
    };
    lines.extend([format!("save {save}"), log]);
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
    lines.join("\n") + "\n"
}

fn sentinel(settings: &Settings, node: &NodeAddress, first: &NodeAddress, nodes: usize) -> String {
    let ms = settings.down_after.as_millis();
    let lines = [
        listen(node),
        format!("port {SENTINEL_PORT}"),
        "protected-mode no".to_owned(),
        format!("sentinel announce-ip {}", node.peer),
        format!("sentinel monitor {PRIMARY} {} {PORT} {}", first.peer, nodes / 2 + 1),
        format!("sentinel down-after-milliseconds {PRIMARY} {ms}"),
        format!("sentinel failover-timeout {PRIMARY} {}", 3 * ms),
        format!("sentinel parallel-syncs {PRIMARY} {nodes}"),
    ];
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: usize, options: &[(&str, &str)]) -> Result<Settings, OptionError> {
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Settings::read(&TargetOptions { nodes, options: pairs.collect(), ..TargetOptions::default() })
    }

    #[test]
    fn the_topology_follows_from_the_number_of_nodes() {
        assert_eq!(settings(1, &[]).unwrap().topology, Topology::Single);
        assert_eq!(settings(5, &[]).unwrap().topology, Topology::Sentinel);
    }

    #[test]
    fn options_that_make_no_sense_are_refused_with_what_would() {
        for (nodes, option, value, expected) in [
            (5, "topology", "ring", "sentinel"),
            (5, "topology", "single", "--nodes 1"),
            (1, "topology", "replicas", "two nodes"),
            (2, "topology", "sentinel", "--nodes 3"),
            (5, "topology", "cluster", "--nodes 6"),
            (5, "reads", "some", "home"),
            (5, "appendfsync", "later", "everysec"),
            (5, "min-replicas", "most", "number"),
            (5, "down-after", "soon", "300ms"),
        ] {
            let error = settings(nodes, &[(option, value)]).unwrap_err().reason;
            assert!(error.contains(expected), "{option}={value}: {error}");
        }
    }
}
