//! Warns if the names of nodes will not work as host names in the way that a target file expects.

use std::path::Path;

use machines::nodes::host_names::HOSTS;

use crate::engine::backend::Backend;

pub(super) fn warning(backend: &Backend, has_client_programs: bool) -> Option<String> {
    let problem = match backend {
        Backend::Ssh { .. } => {
            "Stormglass does not set host names on SSH hosts; use `ip` and `client_ip`, or make the names \
             resolve on every host and on this machine"
        }
        Backend::Docker(_) if !nix::unistd::geteuid().is_root() => {
            "they resolve only inside the containers; use `client_ip` in client programs and probes, or run \
             as root"
        }
        Backend::Loopback(_) => "only a sandbox has them; use `ip` and `client_ip`",
        Backend::Local(_) if !Path::new(HOSTS).exists() => "/etc/hosts is missing; create it",
        Backend::Local(options)
            if has_client_programs && options.lone_clients.iter().any(|it| !it.is_empty()) =>
        {
            "a partition of one client does not cut connections to these names; make sure that the client \
             program uses only the addresses of its greeting"
        }
        Backend::Local(_)
        | Backend::Docker(_)
        | Backend::Endpoints
        | Backend::Attached(_)
        | Backend::Simulated(_)
        | Backend::Routed(_) => return None,
    };
    Some(format!("the target file seems to use n1, n2, … as host names, but {problem}"))
}
