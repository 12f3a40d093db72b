//! The password of the Redis servers and sentinels that Stormglass starts outside a sandbox.
//!
//! Other users or machines can reach those servers.

use crate::clients::redis::Redis;
use crate::types::unsandboxed::{self, PASSWORD};
use crate::types::{Access, FileContent, Kind, NodeAddress, NodeFile, OptionError, PRIVATE_DIR};

/// Only the local backend reads the logs of its nodes directly.
fn is_sandboxed(node: &NodeAddress) -> bool {
    node.log.is_some() && unsandboxed::password().is_none()
}

/// Returns the password of the server and the sentinel on `node`, if they have one.
pub(crate) fn password(node: &NodeAddress) -> Option<&'static str> {
    if is_sandboxed(node) { None } else { PASSWORD.as_deref().ok() }
}

/// Returns a client that can log in to the server and the sentinel on `node`.
pub(crate) fn protocol(node: &NodeAddress) -> Redis {
    Redis { password: password(node).map(str::to_owned), ..Redis::default() }
}

/// Returns how a client program logs in to the servers at each node's `address`.
pub(crate) fn access(cluster: &[NodeAddress], address: fn(&NodeAddress) -> String) -> Access {
    let password = cluster.first().and_then(password).map(str::to_owned);
    Access { kind: Some(Kind::Redis), password, ..Access::new(cluster.iter().map(address)) }
}

/// Returns a configuration file with `lines`. If the node needs a password, the file requires it and
/// also passes it to each of `login_directives`.
///
/// The file is written only once, because Redis records the current primary in it.
pub(crate) fn config_file(
    node: &NodeAddress,
    name: &str,
    mut lines: Vec<String>,
    login_directives: &[&str],
) -> Result<NodeFile, OptionError> {
    let path = if is_sandboxed(node) {
        lines.push("protected-mode no".to_owned());
        name.to_owned()
    } else {
        let password = PASSWORD.as_deref().map_err(|error| OptionError {
            reason: format!("cannot generate a password for Redis from /dev/urandom: {error}"),
        })?;
        let directives = ["requirepass"].iter().chain(login_directives);
        lines.extend(directives.map(|directive| format!("{directive} {password}")));
        format!("{PRIVATE_DIR}/{name}")
    };
    Ok(NodeFile { path, content: FileContent::Text(lines.join("\n") + "\n"), once: true })
}
