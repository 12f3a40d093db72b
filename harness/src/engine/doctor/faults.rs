//! Derives from the capabilities which faults each backend supports.

use std::fmt::Write;

use machines::backend::endpoints::FAULTS_UNSUPPORTED;
use machines::nodes::links::NO_MESSAGES;
use serde::Serialize;

use super::{Finding, has_sandbox, missing_reason};
use crate::engine::backend::{BackendKind, LinkControl, ONE_CLIENT, POWER_FAILURES, ServerPlace};
use crate::faults::kinds::network_fault::Carrier;
use crate::faults::kinds::{network, shuffle};
use crate::faults::{FaultClass, PartitionKind, simulated};

pub(crate) const NO_SANDBOX: &str = "there is no sandbox; to fix: see `stormglass doctor`";

/// Returns the kinds of a class that the proxy injects between clients and existing servers.
pub(crate) fn kinds_on_endpoints(class: FaultClass) -> Vec<&'static str> {
    match class {
        FaultClass::Partition => PartitionKind::ALL
            .into_iter()
            .filter(|shape| !shape.is_drawn())
            .map(PartitionKind::name)
            .collect(),
        FaultClass::Network => Carrier::Proxy.varieties().collect(),
        _ => Vec::new(),
    }
}

/// A column of the fault table: each backend with real nodes that Stormglass starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Backend {
    /// Sandboxed processes on this machine.
    Local,
    /// Docker containers.
    Docker,
    /// Remote hosts.
    Ssh,
}

impl Backend {
    const ALL: [Backend; 3] = [Backend::Local, Backend::Docker, Backend::Ssh];

    const fn kind(self) -> BackendKind {
        match self {
            Backend::Local => BackendKind::Local,
            Backend::Docker => BackendKind::Docker,
            Backend::Ssh => BackendKind::Ssh,
        }
    }
}

/// A list of requirements, each satisfied by any one of the capabilities that it names.
type Needs = &'static [&'static [&'static str]];

/// Returns the capabilities that a fault class needs on a backend, or why the backend never supports it.
const fn needs(backend: BackendKind, class: FaultClass) -> Result<Needs, &'static str> {
    use BackendKind::{
        Compose, Docker, Endpoints, Local, Loopback, Pods, Routed, RunningContainers, Simulated, Ssh,
    };
    use FaultClass::*;
    Ok(match (class, backend) {
        (Shuffle, Simulated | Routed) => &[],
        (Shuffle, _) => return Err(shuffle::NEEDS_MESSAGES),
        (Slow | Limit | Wipe, Compose | RunningContainers | Pods) => {
            return Err("containers of Compose or Kubernetes cannot take it; use a target file without them");
        }
        (Disk, RunningContainers | Pods) => {
            return Err("it would damage data of others; test a private copy with --compose");
        }
        (Replace, RunningContainers) => {
            return Err("Stormglass never removes your containers; test a private copy with --compose");
        }
        (Kill | Terminate | CrashLoop | Rolling, Pods) => {
            return Err("a pod cannot be held down, since Kubernetes restarts it; use `crash` or `replace`");
        }
        // The engine or the cluster may be on another machine.
        (_, Compose | RunningContainers | Pods) => &[],
        (Replace, _) => return Err("it recreates a container or a pod, and needs --compose or --pods"),
        (Disk, Loopback) => return Err("its file system needs a sandbox; `kill` and `wipe` do not"),
        (Clock, Loopback) => &[&["ptrace"]],
        (_, Loopback) => &[],
        // A kernel bridge supports partitions, though not link conditions.
        (Partition, Local) => &[&["sandbox"], &["TAP", "AF_PACKET", "nftables"]],
        (Partition, Docker) => &[&["Docker"], &["nftables"]],
        (Partition, Ssh) => &[&["root"], &["nftables", "iptables"]],
        (Network, Local) => &[&["sandbox"], &["TAP", "AF_PACKET"]],
        (Network, Docker) => &[&["Docker"], &["nftables"], &["packet queue"]],
        (Network, Ssh) => &[&["root"], &["nftables", "iptables"], &["packet queue"]],
        (Clock, Local | Routed) => &[&["sandbox"], &["ptrace"]],
        (Clock, Docker) => &[&["Docker"], &["ptrace"]],
        (Clock, Ssh) => &[&["ptrace"]],
        (Disk, Local | Routed) => &[&["sandbox"], &["FUSE"]],
        (Disk, Docker | Ssh) => return Err("disk faults need the local backend"),
        (Partition | Network, Routed | Endpoints) | (_, Ssh | Simulated) => &[],
        (_, Local | Routed) => &[&["sandbox"]],
        (_, Docker) => &[&["Docker"]],
        (_, Endpoints) => return Err(FAULTS_UNSUPPORTED),
    })
}

/// Returns why a backend has no fault of this class on any machine.
pub(crate) fn never_available(class: FaultClass, backend: BackendKind) -> Option<&'static str> {
    needs(backend, class).err()
}

/// Returns the rows of the fault table. No backend among its columns has `replace` or `shuffle`.
fn listed_classes() -> impl Iterator<Item = FaultClass> {
    FaultClass::ALL.into_iter().filter(|class| !matches!(class, FaultClass::Replace | FaultClass::Shuffle))
}

/// Whether a backend supports a fault class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FaultFinding {
    /// The name of the fault class.
    pub fault: &'static str,
    /// The backend to which the finding applies.
    pub backend: Backend,
    /// Whether the fault works. `None` if that depends on the host, which is probed when a run starts.
    pub works: Option<bool>,
    /// The reason why the fault is unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// Returns a finding for every combination of fault class and backend.
pub fn faults(findings: &[Finding]) -> Vec<FaultFinding> {
    let pairs = listed_classes().flat_map(|fault| Backend::ALL.map(|backend| (fault, backend)));
    let found = pairs.map(|(fault, backend)| {
        let found = find(findings, fault, backend);
        // Local findings do not apply to remote hosts.
        let is_known = backend != Backend::Ssh || needs(backend.kind(), fault).is_err();
        if is_known { found } else { FaultFinding { works: None, missing: None, ..found } }
    });
    completed(found.collect())
}

/// Returns a finding for every fault class, given the capabilities of an SSH host.
pub fn faults_on_host(findings: &[Finding]) -> Vec<FaultFinding> {
    completed(listed_classes().map(|fault| find(findings, fault, Backend::Ssh)).collect())
}

/// Notes that commands need a shell, and adds a row for the faults on clients, which need what `kill` needs.
fn completed(mut found: Vec<FaultFinding>) -> Vec<FaultFinding> {
    if !std::path::Path::new("/bin/sh").exists() {
        for finding in found.iter_mut().filter(|finding| finding.fault == FaultClass::Command.name()) {
            (finding.works, finding.missing) = (Some(false), Some("needs /bin/sh".to_owned()));
        }
    }
    let kills = found.iter().filter(|finding| finding.fault == FaultClass::Kill.name());
    let clients: Vec<FaultFinding> =
        kills.map(|kill| FaultFinding { fault: "@clients", ..kill.clone() }).collect();
    found.extend(clients);
    found
}

/// Probes the capabilities that a fault needs and returns why it is unavailable, as far as this machine
/// can determine. Without `kind`, one available kind of the class is enough.
pub(crate) fn unavailable_reason(
    class: FaultClass,
    kind: Option<&str>,
    backend: BackendKind,
) -> Option<String> {
    first_lack(class, kind, backend, lack_of_machine)
}

/// Like [`unavailable_reason`], without the probes of this machine, which need a process with one thread.
pub(crate) fn lack_of_backend(class: FaultClass, kind: Option<&str>, backend: BackendKind) -> Option<String> {
    first_lack(class, kind, backend, |_, _| None)
}

fn first_lack(
    class: FaultClass,
    kind: Option<&str>,
    backend: BackendKind,
    probe: fn(FaultClass, BackendKind) -> Option<String>,
) -> Option<String> {
    let capabilities = backend.capabilities();
    if capabilities.has_virtual_time() {
        return simulated::unavailable_reason(class, kind).map(str::to_owned);
    }
    if capabilities.links == LinkControl::Messages
        && matches!(class, FaultClass::Partition | FaultClass::Network)
    {
        return (kind == Some("tamper")).then(|| "the router passes whole messages".to_owned());
    }
    if class == FaultClass::Network && kind.is_some_and(|kind| network::HOLDS_MESSAGES.contains(&kind)) {
        return Some(NO_MESSAGES.to_owned());
    }
    if let Err(reason) = needs(backend, class) {
        return Some(reason.to_owned());
    }
    if capabilities.is_attached()
        && class == FaultClass::Disk
        && kind.is_some_and(|kind| !POWER_FAILURES.contains(&kind))
    {
        return Some(format!("a volume can only lose power; use {}", POWER_FAILURES.join(", ")));
    }
    if let (FaultClass::Network, Some(kind), Some(carrier)) = (class, kind, capabilities.carrier())
        && let Some(reason) = carrier.lack(kind)
    {
        let has_list = carrier == Carrier::Proxy;
        return Some(if has_list {
            format!("{reason}; use {}", kinds_on_endpoints(class).join(", "))
        } else {
            reason.to_owned()
        });
    }
    if capabilities.links == LinkControl::Firewall
        && kind.is_some_and(|kind| ONE_CLIENT.contains(&(class, kind)))
    {
        return Some("it needs the local backend".to_owned());
    }
    probe(class, backend)
}

/// Returns what this machine lacks for a class that the backend has, with the remedy.
pub(crate) fn lack_of_machine(class: FaultClass, backend: BackendKind) -> Option<String> {
    if backend == BackendKind::Loopback && class == FaultClass::Disk {
        return Some(NO_SANDBOX.to_owned());
    }
    let needs = needs(backend, class).ok()?;
    let place = backend.capabilities().servers;
    // SSH hosts probe themselves. A missing sandbox or Docker fails the run with a separate error.
    let needs = needs.iter().filter(|_| place != ServerPlace::OtherHosts);
    // Containers may have privileges that an ordinary user lacks.
    let is_conclusive = place != ServerPlace::Containers || nix::unistd::geteuid().is_root();
    let needs = needs.filter(|any| is_conclusive || matches!(any, ["ptrace"]));
    let lack = needs.filter(|any| !matches!(any, ["sandbox"] | ["Docker"])).find_map(|any| {
        let lacking: Option<Vec<String>> = any.iter().map(|name| missing_reason(name)).collect();
        lacking?.into_iter().next()
    })?;
    // Without a sandbox the other probes fail too, and their remedies would hide its error.
    let run_fails_anyway = backend == BackendKind::Local && !has_sandbox();
    (!run_fails_anyway).then_some(lack)
}

fn find(findings: &[Finding], fault: FaultClass, backend: Backend) -> FaultFinding {
    let works = |name: &&str| findings.iter().any(|finding| finding.name == *name && finding.works);
    let kind =
        if backend == Backend::Local && !works(&"sandbox") { BackendKind::Loopback } else { backend.kind() };
    let missing = match needs(kind, fault) {
        Err(reason) => Some(reason.to_owned()),
        Ok(needs) => {
            let unmet = needs.iter().find(|any| !any.iter().any(works));
            unmet.map(|any| format!("needs {}", any.join(" or ")))
        }
    };
    FaultFinding { fault: fault.name(), backend, works: Some(missing.is_none()), missing }
}

/// Formats the findings as a table with one row per fault class and footnotes for missing capabilities.
pub fn render_faults(findings: &[FaultFinding]) -> String {
    let mut table = format!("{:<12}", "fault");
    for backend in Backend::ALL {
        let _ = write!(table, " {:<14}", backend.kind().name());
    }
    let mut table = table.trim_end().to_owned() + "\n";
    let mut reasons: Vec<&str> = Vec::new();
    for row in findings.chunks(Backend::ALL.len()) {
        let Some(first) = row.first() else { continue };
        let mut line = format!("{:<12}", first.fault);
        for finding in row {
            let cell = match (finding.works, &finding.missing) {
                (Some(true), _) => "yes".to_owned(),
                (None, _) => "depends on host".to_owned(),
                (_, None) => "no".to_owned(),
                (_, Some(missing)) => {
                    let known = reasons.iter().position(|reason| reason == missing);
                    let number = known.unwrap_or_else(|| {
                        reasons.push(missing);
                        reasons.len() - 1
                    });
                    format!("no ({})", number + 1)
                }
            };
            let _ = write!(line, " {cell:<14}");
        }
        table += line.trim_end();
        table.push('\n');
    }
    for (at, reason) in reasons.iter().enumerate() {
        let _ = writeln!(table, "({}) {reason}", at + 1);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_is_available_if_its_capabilities_work() {
        let finding = |name, works| Finding {
            name,
            works,
            detail: "tried".to_owned(),
            fix: (!works).then_some("fix it"),
            faults: &[],
        };
        let findings = [
            finding("sandbox", true),
            finding("TAP", false),
            finding("AF_PACKET", true),
            finding("FUSE", false),
            finding("ptrace", true),
            finding("Docker", false),
        ];
        let faults = faults(&findings);
        let works = |fault: &str, backend: Backend| {
            faults.iter().find(|f| f.fault == fault && f.backend == backend).unwrap().works
        };
        assert_eq!(works("partition", Backend::Local), Some(true), "one kind of port is enough");
        assert_eq!(works("disk", Backend::Local), Some(false));
        assert_eq!(works("kill", Backend::Docker), Some(false));
        assert_eq!(works("clock", Backend::Ssh), None);
        assert_eq!(works("disk", Backend::Ssh), Some(false));
        let table = render_faults(&faults);
        assert!(
            table.contains("kill         yes            no (1)") && table.contains("(1) needs Docker\n"),
            "{table}"
        );
        assert!(table.lines().all(|line| line.chars().count() <= 80), "{table}");
    }
}
