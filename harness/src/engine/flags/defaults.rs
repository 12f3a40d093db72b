//! The values of flags whose default depends on the target or on other flags.

use std::path::PathBuf;

use targets::adapter::Adapter;
use targets::internal::attached::compose_fields;
use targets::internal::{is_routed, is_stepped};

use super::args::RunArgs;
use crate::engine::backend::{BackendKind, sandbox_policy};
use crate::engine::lookup::is_file_name;

/// The default cluster size.
const DEFAULT_NODES: usize = 5;

/// Returns the cluster size of a run without `--nodes`.
pub(crate) fn default_nodes(target: &dyn Adapter) -> usize {
    let about = target.about();
    about.default_nodes.unwrap_or(DEFAULT_NODES).clamp(*about.nodes.start(), *about.nodes.end())
}

/// Returns the files of the Compose project that the flags name, or else the target file.
pub(crate) fn compose_files(args: &RunArgs) -> Vec<PathBuf> {
    if args.containers.compose.is_empty() && is_file_name(&args.target) {
        return compose_fields(args.target.as_ref()).paths;
    }
    args.containers.compose.clone()
}

/// Returns the selected backend. `--endpoint`, `--node` and `--image` each imply one, and so does a target file
/// with a `[simulation]` table. Local nodes get a router if the target needs one.
pub(crate) fn backend_kind(args: &RunArgs) -> BackendKind {
    if args.backend == Some(BackendKind::Simulated) {
        return BackendKind::Simulated;
    }
    if !args.endpoint.is_empty() {
        return BackendKind::Endpoints;
    }
    if args.containers.pods.is_some() {
        return BackendKind::Pods;
    }
    if args.containers.containers.is_some() {
        return BackendKind::RunningContainers;
    }
    if !compose_files(args).is_empty() {
        return BackendKind::Compose;
    }
    let kind = args.backend.unwrap_or_else(|| match (args.hosts.is_empty(), &args.image) {
        (false, _) => BackendKind::Ssh,
        (true, Some(_)) => BackendKind::Docker,
        (true, None) if is_file_name(&args.target) && is_stepped(args.target.as_ref()) => {
            BackendKind::Simulated
        }
        (true, None) => BackendKind::Local,
    });
    match kind {
        BackendKind::Local if is_routed(&args.target) => BackendKind::Routed,
        BackendKind::Local if !sandbox_policy::uses_sandbox() => BackendKind::Loopback,
        kind => kind,
    }
}
