//! Probes for kernel features. Each runs in a separate child process and may change that process freely.

use std::fs::OpenOptions;
use std::os::fd::AsRawFd;
use std::time::Instant;

use machines::sandbox::{Privilege, support};
use network::support as net;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};

/// Enters new namespaces for a probe. The new PID namespace applies only to the next child.
fn enter_namespaces() -> Result<Privilege, String> {
    support::enter_namespaces().map_err(|error| format!("cannot create namespaces for the probe: {error}"))
}

pub(super) fn sandbox() -> Result<String, String> {
    let started = Instant::now();
    let privilege = support::enter_namespaces().map_err(|error| error.to_string())?;
    // The next child is process 1 of the new namespace, and may mount its /proc.
    super::probe::in_child(|| match support::set_up() {
        Ok(()) => Ok(String::new()),
        Err(error) => Err(error.to_string()),
    })?;
    let by = match privilege {
        Privilege::Own => "with existing privileges",
        Privilege::UserNamespace => "in a user namespace",
    };
    Ok(format!(
        "created PID, mount, IPC, UTS and network namespaces {by} in {} us",
        started.elapsed().as_micros()
    ))
}

pub(super) fn user_namespace() -> Result<String, String> {
    support::enter_user_namespace().map_err(|error| error.to_string())?;
    Ok("created one and became root in it".to_owned())
}

pub(super) fn tap() -> Result<String, String> {
    enter_namespaces()?;
    net::tap().map_err(|error| error.cause())?;
    Ok("created a device".to_owned())
}

pub(super) fn packet() -> Result<String, String> {
    enter_namespaces()?;
    net::packet_port().map_err(|error| error.to_string())?;
    Ok("opened a port on a veth pair".to_owned())
}

pub(super) fn nftables() -> Result<String, String> {
    enter_namespaces()?;
    net::nftables().map_err(|error| match error.errno() {
        Errno::EPROTONOSUPPORT | Errno::EINVAL | Errno::EOPNOTSUPP => {
            format!("not supported by the kernel ({})", error.errno())
        }
        _ => error.to_string(),
    })?;
    Ok("supported by the kernel".to_owned())
}

pub(super) fn iptables() -> Result<String, String> {
    enter_namespaces()?;
    machines::agent::iptables::probe()?;
    Ok("listed the rules".to_owned())
}

/// Checks for root, which is needed to change the host's network outside any namespace.
pub(super) fn root() -> Result<String, String> {
    if nix::unistd::geteuid().is_root() {
        Ok("running as root".to_owned())
    } else {
        Err("not running as root, which the host's packet filter requires; log in as root or add --sudo"
            .to_owned())
    }
}

pub(super) fn packet_queue() -> Result<String, String> {
    enter_namespaces()?;
    // The queue has a thread, which a process cannot start after it has unshared its PID namespace.
    super::probe::in_child(|| {
        net::packet_queue().map_err(|error| error.to_string())?;
        Ok("opened a queue".to_owned())
    })
}

pub(super) fn fuse() -> Result<String, String> {
    enter_namespaces()?;
    let device = OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .map_err(|error| format!("could not open /dev/fuse: {error}"))?;
    let options = format!("fd={},rootmode=40000,user_id=0,group_id=0", device.as_raw_fd());
    // No server backs this mount, so any access to it would hang. It disappears with this process.
    mount(
        Some("stormglass"),
        "/tmp",
        Some("fuse"),
        MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
        Some(options.as_str()),
    )
    .map_err(|error| format!("could not mount on /tmp: {error}"))?;
    Ok("mounted a file system".to_owned())
}

pub(super) fn ptrace() -> Result<String, String> {
    clock::probe().map_err(|error| error.to_string())?;
    Ok("changed the clock of a child process".to_owned())
}
