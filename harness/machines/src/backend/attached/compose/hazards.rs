//! Finds the settings of a project with which a private copy would reach the user's machine or data.

use std::collections::BTreeSet;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use clap::ValueEnum;
use serde_json::Value as Json;

use crate::backend::attached::AttachError;
use crate::backend::docker::engine::host;
use crate::backend::kubectl::{list, text};

const NAMESPACES: [&str; 6] = ["network_mode", "pid", "ipc", "uts", "userns_mode", "cgroup"];
const ENGINE_SOCKETS: [&str; 2] = ["/var/run/docker.sock", "/run/docker.sock"];
const HOST_GATEWAY: &str = "host-gateway";
/// A directory for sockets has few entries.
const MAX_SOCKET_SEARCH: usize = 200;
const KERNEL_DIRS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// What a run on containers or running servers does only if the user allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Allowance {
    /// Build the images of a Compose project
    Build,
    /// Pull the images that the engine lacks
    Pull,
    /// Let a private copy reach other machines
    Internet,
    /// Let it use the real volumes from outside the project, and write to their data
    ExternalVolumes,
    /// Let it join the real networks from outside the project, and call their containers
    ExternalNetworks,
    /// Let services share namespaces with the host; they get no faults
    HostNamespaces,
    /// Let services be privileged, or have the host's devices and sockets
    Privileged,
    /// Let services use the Docker engine
    EngineSocket,
    /// Skew the clocks of running containers or pods; keys that expire do not return
    Clock,
    /// Run on a Redis or etcd that does not show how full it is; the limits that it shows still apply
    Unmeasured,
    /// Let a run fill a running Redis or etcd beyond its maxmemory or quota, and take a server's last connections
    Overfill,
}

impl Allowance {
    /// Returns the value of `--allow`.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the sentence that follows the safe remedy of a refusal.
    pub fn offer(self) -> String {
        let risk = match self {
            Allowance::Build => {
                "each run then rebuilds the project's images, and replaces those of the same names"
            }
            Allowance::Pull => "a run then downloads and starts whatever the registry has under that name",
            Allowance::Internet => {
                "the copy can then send requests and writes to the real servers on this and other machines"
            }
            Allowance::ExternalVolumes => {
                "the run then writes to your real data, and its faults can destroy them"
            }
            Allowance::ExternalNetworks => {
                "the copy can then send requests and writes to the real containers outside the project"
            }
            Allowance::HostNamespaces => {
                "the copy can then take the original's ports and requests, and reach its data and processes"
            }
            Allowance::Privileged => "the copy can then change this machine's devices, kernel and data",
            Allowance::EngineSocket => {
                "the copy can then change or remove any of your containers and volumes"
            }
            Allowance::Unmeasured => {
                "a full server can then evict the keys of other applications or refuse their writes, and an evicted \
                 key of the run looks like a lost write"
            }
            Allowance::Overfill => "other applications can then lose keys, or be unable to write or connect",
            Allowance::Clock => {
                "the keys and leases of other applications can then expire, and they do not return"
            }
        };
        format!("Or add --allow {}, but {risk}", self.name())
    }
}

/// A setting of a service with which its copy would not be private.
struct Hazard {
    allowance: Allowance,
    /// Completes "the service …".
    what: String,
    remedy: Remedy,
}

enum Remedy {
    /// What a second Compose file must do to remove the setting.
    SecondFile(String),
    /// Leaving out the mount at this path.
    WithoutMount(String),
}

impl Hazard {
    fn of_field(allowance: Allowance, field: &str, what: impl Into<String>) -> Self {
        Hazard {
            allowance,
            what: what.into(),
            remedy: Remedy::SecondFile(format!("give it `{field}: !reset null`")),
        }
    }

    /// The service needs the other entries of the list.
    fn of_entry(allowance: Allowance, field: &str, what: String) -> Self {
        let remedy = Remedy::SecondFile(format!("list only its other entries under `{field}: !override`"));
        Hazard { allowance, what, remedy }
    }
}

/// `project` has its stand-ins already, so its networks and volumes are no hazard.
pub(super) fn check(
    project: &Json,
    services: &[String],
    allowed: &BTreeSet<Allowance>,
) -> Result<(), AttachError> {
    let refused = |name: &String| {
        let found = of_service(&project["services"][name]).into_iter();
        found.filter(|hazard| !allowed.contains(&hazard.allowance))
    };
    for name in services {
        let service = &project["services"][name];
        // Its volumes would be indistinguishable from those of the copy, which the run removes.
        if list(&service["volumes_from"]).iter().any(|other| text(other).starts_with("container:")) {
            return Err(AttachError::Refused(format!(
                "the service `{name}` has the volumes of a container outside the project; in a second --compose file, \
                 give it `volumes_from: !reset null` and volumes of its own"
            )));
        }
        let Some(Hazard { allowance, what, remedy }) = refused(name).next() else { continue };
        let remedy = match remedy {
            Remedy::SecondFile(change) => {
                format!(
                    "leave the service out with `--without {name}`, or in a second --compose file, {change}"
                )
            }
            Remedy::WithoutMount(_) => {
                // One command should do for all mounts.
                let mounts = services.iter().flat_map(|name| {
                    refused(name).filter_map(move |hazard| match hazard.remedy {
                        Remedy::WithoutMount(path) => Some(format!("{name}:{path}")),
                        Remedy::SecondFile(_) => None,
                    })
                });
                let mounts = Vec::from_iter(mounts).join(",");
                let mounts = shlex::Quoter::new().quote(&mounts).unwrap_or_default().into_owned();
                format!(
                    "leave the mount out with `--without {mounts}`, or the service with `--without {name}`"
                )
            }
        };
        return Err(AttachError::Refused(format!(
            "the service `{name}` {what}, so its copy would not be private; {remedy}. {}",
            allowance.offer()
        )));
    }
    Ok(())
}

fn of_service(service: &Json) -> Vec<Hazard> {
    let mut found = Vec::new();
    for field in NAMESPACES {
        let value = text(&service[field]);
        if value == "host" || value.starts_with("container:") {
            found.push(Hazard::of_field(Allowance::HostNamespaces, field, format!("has `{field}: {value}`")));
        }
    }
    // An internal network still reaches the ports of the host, where the user's own servers listen.
    if service["extra_hosts"].to_string().contains(HOST_GATEWAY) {
        let what = format!("calls the host through `{HOST_GATEWAY}`");
        found.push(Hazard::of_entry(Allowance::Internet, "extra_hosts", what));
    }
    if service["privileged"] == true {
        found.push(Hazard::of_field(Allowance::Privileged, "privileged", "is privileged"));
    }
    if !list(&service["devices"]).is_empty() {
        found.push(Hazard::of_field(Allowance::Privileged, "devices", "has devices of the host"));
    }
    if service["use_api_socket"] == true {
        found.push(Hazard::of_field(Allowance::EngineSocket, "use_api_socket", "uses the engine"));
    }
    if !service["models"].is_null() {
        found.push(Hazard::of_field(Allowance::EngineSocket, "models", "uses the engine's models"));
    }
    if !service["provider"].is_null() {
        let remedy = Remedy::SecondFile("give it `provider: !reset null` and an `image`".to_owned());
        found.push(Hazard { allowance: Allowance::EngineSocket, what: "uses the engine".to_owned(), remedy });
    }
    if !list(&service["external_links"]).is_empty() {
        let remedy = Remedy::SecondFile(
            "give it `external_links: !reset null`, and add the services that it needs".to_owned(),
        );
        found.push(Hazard {
            allowance: Allowance::ExternalNetworks,
            what: "has external links".to_owned(),
            remedy,
        });
    }
    for mount in list(&service["volumes"]).iter().filter(|mount| mount["type"] == "bind") {
        let what = format!("mounts {}", text(&mount["source"]));
        let remedy = Remedy::WithoutMount(text(&mount["target"]).to_owned());
        let of_contents = || exposes_socket(mount).then_some(Allowance::Privileged);
        found.extend(of_bind(mount).or_else(of_contents).map(|allowance| Hazard { allowance, what, remedy }));
    }
    found
}

/// Returns whether `service` mounts the volumes of the service `name`.
pub(super) fn borrows_volumes(service: &Json, name: &str) -> bool {
    list(&service["volumes_from"]).iter().any(|from| text(from).split(':').next() == Some(name))
}

/// Returns whether `service` has the volumes or a namespace of the service `name`.
pub(super) fn uses_parts_of(service: &Json, name: &str) -> bool {
    let reference = format!("service:{name}");
    borrows_volumes(service, name) || NAMESPACES.iter().any(|field| service[field] == *reference)
}

/// Options of a driver name a directory or a server that has the user's data.
pub(super) fn is_foreign_volume(volume: &Json) -> bool {
    let has_place = !volume["driver_opts"].is_null() && volume["driver_opts"]["type"] != "tmpfs";
    volume["external"] == true
        || has_place
        || volume["driver"].as_str().is_some_and(|driver| driver != "local")
}

/// A read-only directory is not copied, and a socket in it would still lead to the user's server.
fn exposes_socket(mount: &Json) -> bool {
    let source = Path::new(text(&mount["source"]));
    let inside = source.read_dir().into_iter().flatten().flatten().take(MAX_SOCKET_SEARCH);
    let mut kinds = inside.filter_map(|entry| entry.file_type().ok());
    mount["read_only"] == true && kinds.any(|kind| kind.is_socket())
}

/// Returns what a bind mount needs if a copy cannot take its place.
pub(super) fn of_bind(mount: &Json) -> Option<Allowance> {
    let source = Path::new(text(&mount["source"]));
    let engine = host();
    let mut sockets = ENGINE_SOCKETS.into_iter().chain(engine.strip_prefix("unix://"));
    // A socket works on a read-only mount too.
    if sockets.any(|socket| Path::new(socket).starts_with(source)) {
        return Some(Allowance::EngineSocket);
    }
    let kind = source.metadata().map(|found| found.file_type());
    let is_special =
        kind.is_ok_and(|it| it.is_socket() || it.is_fifo() || it.is_block_device() || it.is_char_device());
    let changes_kernel = mount["read_only"] != true && KERNEL_DIRS.iter().any(|dir| source.starts_with(dir));
    (is_special || changes_kernel).then_some(Allowance::Privileged)
}
