//! The remedies in a container, where most capabilities depend on the flags of `docker run`.

use machines::sandbox::container::{self, REMEDY};

use super::{Finding, PROBED_IN_SANDBOX};

/// Each flag was found by trying. A container needs all of them at once, so the list is always complete.
const FLAGS: &str = "\
Stormglass runs in a container. For every fault, start it as root with:
  --cap-add SYS_ADMIN --cap-add NET_ADMIN   for local nodes
  --cap-add SYS_PTRACE                      for clock faults
  --device /dev/fuse                        for disk faults
  --security-opt apparmor=unconfined        if the host has AppArmor
Simulation, `check` and `--endpoint` need none of these flags.";

/// Replaces the remedy of a failed probe with the one for containers.
pub(super) fn advise(finding: &mut Finding, has_sandbox: impl FnOnce() -> bool) {
    if PROBED_IN_SANDBOX.contains(&finding.name) && !has_sandbox() {
        finding.detail = "it needs the sandbox".to_owned();
        finding.fix = Some(REMEDY);
        return;
    }
    finding.fix = Some(match finding.name {
        "sandbox" | "AF_PACKET" => REMEDY,
        "user namespaces" => "start the container with `--cap-add SYS_ADMIN`",
        "TAP" => "start the container with `--device /dev/net/tun`; without TAP, Stormglass uses AF_PACKET",
        "FUSE" => "start the container as root with `--device /dev/fuse`",
        "ptrace" => "start the container as root with `--cap-add SYS_PTRACE`",
        _ => return,
    });
}

/// Returns the flags for `docker run`, if this is a container that lacks any of them.
pub(crate) fn missing_container_flags(findings: &[Finding]) -> Option<&'static str> {
    let mut needed = findings.iter().filter(|finding| matches!(finding.name, "sandbox" | "ptrace" | "FUSE"));
    let lacks_any = needed.any(|finding| !finding.works);
    (lacks_any && container::is_inside()).then_some(FLAGS)
}
