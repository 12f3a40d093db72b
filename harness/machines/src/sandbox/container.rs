//! Detects that Stormglass itself runs in a container, where sysctls and `sudo` do not help.

use std::path::Path;

/// How to make the sandbox work in a container. Docker's AppArmor profile forbids every mount.
pub const REMEDY: &str = "start the container as root with `--cap-add SYS_ADMIN --cap-add NET_ADMIN`, and if \
                          its host has AppArmor, with `--security-opt apparmor=unconfined`";

/// Returns whether Docker, Podman or Kubernetes has left its mark on this process.
pub fn is_inside() -> bool {
    let has_file = ["/.dockerenv", "/run/.containerenv"].iter().any(|file| Path::new(file).exists());
    has_file || ["container", "KUBERNETES_SERVICE_HOST"].iter().any(|name| std::env::var_os(name).is_some())
}
