//! The adapter for the in-repo primary-backup store. Its clients search for the primary.

use std::path::Path;
use std::sync::LazyLock;

use async_trait::async_trait;
use checkers::{Process, Value};
use primary_backup::Node;
use primary_backup::api::{Failure, Request, Response};
use primary_backup::server::Args;
use serving::failpoints::FailpointCommand;
use workloads::{Capability, Client};

use crate::adapter::{About, Adapter, Capabilities, HuntSettings, Hunting};
use crate::clients::error::ClientError;
use crate::clients::store::from_text;
use crate::clients::store_client::Route;
use crate::systems::in_repo::kv::{self, KvApi};
use crate::systems::in_repo::servers::{ControlApi, Servers};
use crate::systems::in_repo::{self, unexpected};
use crate::types::{Bug, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOption, TargetOptions};

/// The target `primary-backup`.
pub struct PrimaryBackup;

static WORKLOADS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    workloads::supported_by(&[Capability::Registers, Capability::Set, Capability::Election])
});

const OPTIONS: &[TargetOption] = &[
    TargetOption::new(
        "replication",
        "replicas that must have a write before it is acknowledged: sync (a majority; default), \
         semi-sync (one backup) or async (none; a failover loses acknowledged writes)",
    ),
    TargetOption::new(
        "failover",
        "how a new primary is chosen: majority (by vote; default) or timeout (the next in rank takes \
         over without a vote)",
    ),
    TargetOption::new("witness", "member that votes but stores no data, such as n3"),
    TargetOption::new(
        "fencing",
        "whether backups reject a deposed primary: true (default) or false (allows split brain)",
    ),
    TargetOption::new(
        "reads",
        "nodes that serve reads: primary (linearizable; default) or any (may be stale)",
    ),
    TargetOption::new(
        "failover-timeout",
        "time without contact after which the primary is considered dead (default: 300ms)",
    ),
    TargetOption::new("request-timeout", "server-side timeout for a request (default: 1s)"),
    TargetOption::new(
        "backlog",
        "number of changes kept for lagging backups; a backup further behind gets a full copy (default: \
         10000)",
    ),
];

#[async_trait]
impl Adapter for PrimaryBackup {
    fn about(&self) -> About<'_> {
        let summary = "built-in primary-backup store; linearizable by default";
        About::new("primary-backup", summary, &WORKLOADS)
    }

    fn process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Ok(in_repo::process(self.about().name, node, cluster, data_dir, options))
    }

    async fn status(&self, node: &NodeAddress) -> Result<NodeStatus, String> {
        Servers::<Node>::status(node).await
    }

    async fn open(
        &self,
        cluster: &[NodeAddress],
        home: usize,
        _process: Process,
        options: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Ok(kv::client::<Node>(cluster, home, Route::Anywhere, options))
    }

    fn options(&self) -> Vec<TargetOption<'_>> {
        OPTIONS.to_vec()
    }

    fn bugs(&self) -> Vec<Bug> {
        in_repo::bugs::<primary_backup::bugs::Bug>()
    }

    fn validate(&self, options: &TargetOptions) -> Result<(), OptionError> {
        in_repo::validate::<Args>(self.about().name, options)?;
        let witness = options.options.iter().find(|(name, _)| name == "witness").map(|(_, node)| node);
        match witness {
            Some(node) if !(1..=options.nodes).any(|n| *node == format!("n{n}")) => {
                let reason = format!("--opt witness={node}: expected a node from n1 to n{}", options.nodes);
                Err(OptionError { reason })
            }
            _ => Ok(()),
        }
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { hunting: Some(self), ..Servers::<Node>::capabilities() }
    }
}

impl Hunting for PrimaryBackup {
    fn hunt_settings(&self) -> HuntSettings {
        HuntSettings::new(&["all"], &[("failover-timeout", &["150ms"]), ("backlog", &["10", "100"])])
    }
}

impl ControlApi for Node {
    const STATUS: Request = Request::Status;

    fn parse_status(response: Response) -> Result<NodeStatus, String> {
        let Response::Status(status) = response else { return Err(unexpected(&response)) };
        Ok(NodeStatus {
            primary: status.is_primary,
            term: Some(status.epoch),
            leader: status.primary.map(|primary| primary.name().to_owned()),
            applied: Some(status.changes),
        })
    }

    fn failpoint_request(command: FailpointCommand) -> Request {
        Request::Order(command)
    }
}

impl KvApi for Node {
    fn read_request(key: String) -> Request {
        Request::Read { key }
    }

    fn write_request(key: String, value: String) -> Request {
        Request::Write { key, value: Some(value) }
    }

    fn cas_request(key: String, from: String, to: String) -> Request {
        Request::CompareAndSet { key, from, to }
    }

    fn scan_request(prefix: String) -> Request {
        Request::Scan { prefix }
    }

    fn parse_result(response: Response) -> Result<Value, ClientError> {
        match response {
            Response::Written => Ok(Value::Nil),
            Response::Found(found) => Ok(found.map(|text| from_text(&text)).unwrap_or_default()),
            Response::Scanned(found) => Ok(Value::list(found.iter().map(|(_, text)| from_text(text)))),
            Response::Failed(failure @ Failure::Unavailable(_)) => Err(kv::unavailable(&failure)),
            Response::Failed(failure) if failure == Failure::mismatch() => Err(kv::mismatch(&failure)),
            Response::Failed(failure) => Err(kv::failed(&failure, failure.is_definite())),
            other => Err(ClientError::unanswered(unexpected(&other))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(name: &str, value: &str) -> TargetOptions {
        let options = vec![(name.to_owned(), value.to_owned())];
        TargetOptions { options, nodes: 3, ..TargetOptions::default() }
    }

    #[test]
    fn validates_option_values() {
        for (name, value) in [("replication", "semi-sync"), ("fencing", "false"), ("witness", "n3")] {
            assert_eq!(PrimaryBackup.validate(&options(name, value)), Ok(()));
        }
        let error = PrimaryBackup.validate(&options("failover", "never")).unwrap_err().reason;
        assert!(error.contains("never") && error.contains("majority"), "{error}");
        let error = PrimaryBackup.validate(&options("witness", "n4")).unwrap_err().reason;
        assert!(error.contains("n1 to n3"), "{error}");
    }

    #[test]
    fn server_accepts_every_listed_option() {
        let values = ["async", "timeout", "n1", "true", "any", "1s", "1s", "5"];
        for (option, value) in OPTIONS.iter().zip(values) {
            assert_eq!(PrimaryBackup.validate(&options(option.name, value)), Ok(()));
        }
    }
}
