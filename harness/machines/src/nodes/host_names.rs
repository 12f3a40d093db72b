//! Makes the names of nodes resolve, with private mounts on `/etc/hosts`.
//!
//! The controller's mount namespace gets two files, one above the other. The upper one has the client
//! addresses. A local server unmounts it in its own namespace, and so sees the peer addresses. Every
//! common resolver reads this file, unlike a preloaded library or an environment variable.

use std::cell::Cell;
use std::io;
use std::net::IpAddr;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use targets::NodeAddress;

/// The file that resolves the names of nodes.
pub const HOSTS: &str = "/etc/hosts";
const NONE: Option<&str> = None;

thread_local! {
    /// Whether this thread's mounts are invisible to the machine.
    static IS_PRIVATE: Cell<bool> = const { Cell::new(false) };
}

/// Gives the calling thread and its later threads their own mounts, if it has the privilege.
pub fn prepare() {
    IS_PRIVATE.set(unshare(CloneFlags::CLONE_NEWNS).and_then(|()| propagate(MsFlags::MS_SLAVE)).is_ok());
}

/// Makes the names resolve for the controller and its children, and returns whether that worked. The
/// directory `scratch` is covered for a moment.
pub fn install(nodes: &[NodeAddress], scratch: &Path) -> bool {
    let installed = mount_files(nodes, scratch);
    installed
        .inspect_err(|error| tracing::warn!(%error, "node names do not resolve: cannot mount {HOSTS}"))
        .is_ok()
}

fn mount_files(nodes: &[NodeAddress], scratch: &Path) -> io::Result<()> {
    if !IS_PRIVATE.get() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let machine = String::from_utf8_lossy(&std::fs::read(HOSTS)?).into_owned();
    let cover = |name: &str, address: fn(&NodeAddress) -> IpAddr| -> io::Result<()> {
        let file = scratch.join(name);
        std::fs::write(&file, contents(&machine, nodes, address))?;
        Ok(mount(Some(&file), HOSTS, NONE, MsFlags::MS_BIND, NONE)?)
    };
    mount(Some("tmpfs"), scratch, Some("tmpfs"), MsFlags::empty(), NONE)?;
    let covered = cover("peers", |node| node.peer).and_then(|()| cover("clients", |node| node.client));
    umount2(scratch, MntFlags::MNT_DETACH)?;
    covered?;
    // A power failure unmounts a disk. The copies in the namespaces of other servers must go with it.
    Ok(propagate(MsFlags::MS_SHARED)?)
}

/// Gives the calling process a node's name and its view of the other nodes. It does not allocate, so it
/// may run between fork and exec.
pub(super) fn enter(name: &str) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)?;
    propagate(MsFlags::MS_SLAVE)?;
    match umount2(HOSTS, MntFlags::MNT_DETACH) {
        // The machine's file was replaced, which removes the mounts. Servers that use addresses still work.
        Err(Errno::EINVAL) => Ok(()),
        unmounted => Ok(unmounted.and_then(|()| nix::unistd::sethostname(name))?),
    }
}

fn propagate(how: MsFlags) -> nix::Result<()> {
    mount(NONE, "/", NONE, MsFlags::MS_REC | how, NONE)
}

/// Adds the nodes to the machine's file, and removes its own entries for their names.
fn contents(machine: &str, nodes: &[NodeAddress], address: fn(&NodeAddress) -> IpAddr) -> String {
    let own = nodes.iter().map(|node| format!("{} {}\n", address(node), node.name));
    let is_other = |word: &&str| !nodes.iter().any(|node| node.name.as_str().eq_ignore_ascii_case(word));
    let others = machine.lines().filter_map(|line| {
        let words: Vec<&str> = line.split('#').next()?.split_whitespace().filter(is_other).collect();
        (words.len() > 1).then(|| words.join(" ") + "\n")
    });
    own.chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_replace_the_machines_entries_of_the_same_name() {
        let (peer, client) = ([10, 77, 0, 1].into(), [10, 78, 1, 2].into());
        let nodes = [NodeAddress { name: "n1".into(), peer, client, log: None }];
        let machine = "# lab\n127.0.0.1\tlocalhost N1\r\n::1 n1 # old\n127.0.0.2 n10";
        let expected = "10.77.0.1 n1\n127.0.0.1 localhost\n127.0.0.2 n10\n";
        assert_eq!(contents(machine, &nodes, |node| node.peer), expected);
    }
}
