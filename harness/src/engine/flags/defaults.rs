//! The values of flags whose default depends on the target or on other flags.

use targets::Target;

use super::args::RunArgs;
use crate::engine::backend::BackendKind;

/// The default cluster size.
const DEFAULT_NODES: usize = 5;

/// Returns the cluster size of a run without `--nodes`.
pub(crate) fn default_nodes(target: &dyn Target) -> usize {
    target.default_nodes().unwrap_or(DEFAULT_NODES).clamp(*target.nodes().start(), *target.nodes().end())
}

/// Returns the selected backend. `--endpoint`, `--node` and `--image` each imply one.
pub(crate) fn backend_kind(args: &RunArgs) -> BackendKind {
    if args.backend == Some(BackendKind::Simulated) {
        return BackendKind::Simulated;
    }
    if !args.endpoint.is_empty() {
        return BackendKind::Endpoints;
    }
    args.backend.unwrap_or(match (args.hosts.is_empty(), &args.image) {
        (false, _) => BackendKind::Ssh,
        (true, Some(_)) => BackendKind::Docker,
        (true, None) => BackendKind::Local,
    })
}
