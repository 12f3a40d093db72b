//! A target file with `[role.NAME]` tables. Each role is a target of its own, and this one passes calls on to them.
//!
//! | Module | Contents |
//! |---|---|
//! | `read`, `order` | the `[role.NAME]` tables, and the order in which the roles start |
//! | `mix` | the built-in and running servers that a test names without a file |
//! | `adapter` | the interface to the harness |
//! | `delegate` | the capabilities that the roles provide |
//! | `variables` | the addresses that templates and client programs get as `roles` |
//! | `once` | the steps that run once |
//!
//! # Related code
//!
//! | part | place |
//! |---|---|
//! | Starting them in that order | `harness/machines/src/nodes/cluster/roles.rs` |
//! | The nodes among which a fault selects | `harness/src/faults/place.rs`, from `harness/src/engine/plan/faults/places.rs` |
//! | Restart policies and the fault `crash` | `harness/src/faults/runner/restarts.rs` |
//! | Resets and late requests between roles, on TCP segments | `harness/network/src/switch/connections.rs` |
//! | The reports of job functions, which arrive on the clients' network and so escape faults between nodes | `harness/src/engine/gather/job_reports.rs` |
//! | Holding a worker inside a job until its fault | `harness/src/faults/runner/job_gate.rs` |
//! | What each client and worker has done since a fault, and the test of a silent worker | `harness/src/faults/runner/parts/`, set up by `harness/src/engine/gather/parts.rs` |
//! | New elements before the load and after healing, and the rate that follows the backlog | `harness/src/engine/gather/first_delivery.rs`, `harness/src/engine/load/backlog.rs`, `harness/src/engine/gather/final_reads/{fresh,workers}.rs` |
//! | Keeping a client's library object, or watching one | `targets/src/client_program/kept.rs`, `harness/src/engine/run/witness.rs` |
//! | The life of each job, and its picture | `checkers/src/invariants/jobs/`, `results/src/outputs/report/scene/jobs.rs` |

mod adapter;
mod delegate;
mod mix;
mod once;
mod order;
mod read;
mod variables;

use std::ops::Range;
use std::sync::Arc;

use workloads::internal::{Location, Text};

use super::restart::Restart;
use super::{FileTarget, option_error};
use crate::adapter::Adapter;
use crate::adapter::service::Role;
use crate::types::given_server::GivenServer;
use crate::types::{NodeAddress, OptionError, TargetOptions};

pub(super) use delegate::tune_for_backlogs;
pub use mix::Mix;

/// The table whose presence makes a file a service.
pub(super) const TABLE: &str = "role";

/// Finds a built-in target by its name.
pub(crate) type BuiltIn = fn(&str) -> Option<Arc<dyn Adapter>>;

pub(super) struct ServiceTarget {
    /// Has what the file says about the whole service, such as its options and workloads.
    front: Arc<FileTarget>,
    /// In the order of the file.
    parts: Vec<Part>,
    /// The index of the part that serves clients.
    serving: usize,
    /// The indices of the parts, in the order in which they start.
    order: Vec<usize>,
    /// The roles that have nodes, in the order of the nodes.
    roles: Vec<Role>,
    workloads: Vec<&'static str>,
    /// Set, even if empty, if a test has named the servers without a file.
    running_servers: Option<Vec<GivenServer>>,
}

/// One `[role.NAME]` table.
struct Part {
    role: Role,
    adapter: Arc<dyn Adapter>,
    kind: Kind,
    /// The positions of its nodes among all nodes.
    positions: Range<usize>,
    location: Location,
}

enum Kind {
    /// A command of the user's, which the same file defines.
    Own(Arc<FileTarget>),
    /// Another target.
    Target {
        /// Its options from the file, with their templates.
        options: Vec<(String, Text)>,
        /// The names of all its options after `--opt`, such as `queue.appendfsync`, in their order.
        typed_names: Vec<String>,
        restart: Restart,
    },
}

impl Part {
    /// Returns the role's nodes among `nodes`, which need not be the whole cluster.
    fn among(&self, nodes: &[NodeAddress]) -> Vec<NodeAddress> {
        nodes.iter().filter(|node| self.role.has(&node.name)).cloned().collect()
    }
}

impl ServiceTarget {
    fn serving(&self) -> &Part {
        &self.parts[self.serving]
    }

    /// Returns the parts that have nodes.
    fn running(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| !part.positions.is_empty())
    }

    fn part_of(&self, node: &str) -> Result<&Part, String> {
        self.parts
            .iter()
            .find(|part| part.role.has(node))
            .ok_or_else(|| format!("no role has the node {node}"))
    }

    /// Returns the options of the file itself, for a role with this many nodes.
    fn own_options(&self, options: &TargetOptions, nodes: usize) -> TargetOptions {
        let is_own = |name: &String| self.front.definition.options.iter().any(|option| option.name == *name);
        let own = options.options.iter().filter(|(name, _)| is_own(name)).cloned().collect();
        TargetOptions { options: own, bugs: Vec::new(), nodes, ..options.clone() }
    }

    /// Returns the options with which the adapter of a part runs.
    fn options_of(&self, part: &Part, options: &TargetOptions) -> Result<TargetOptions, OptionError> {
        let own = self.own_options(options, part.positions.len().max(1));
        let Kind::Target { options: templates, typed_names, .. } = &part.kind else { return Ok(own) };
        let scope = self.front.scope(&own);
        let mut values = Vec::new();
        for (name, template) in templates {
            values.push((name.clone(), self.front.templates.render(template, &scope).map_err(option_error)?));
        }
        for (typed_name, option) in typed_names.iter().zip(part.adapter.options()) {
            values.extend(options.get(typed_name).map(|value| (option.name.to_owned(), value.to_owned())));
        }
        let known = part.adapter.bugs();
        let bugs =
            options.bugs.iter().filter(|bug| known.iter().any(|it| it.name == *bug)).cloned().collect();
        Ok(TargetOptions { options: values, bugs, ..own })
    }
}

#[cfg(test)]
mod tests;
