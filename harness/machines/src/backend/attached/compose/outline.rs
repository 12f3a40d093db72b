//! Describes the services of a resolved Compose file.

use network::address::MAX_NODES;
use serde_json::Value as Json;
use targets::internal::RestartPolicy;
use targets::internal::attached::ServiceOutline;

use super::disks::can_have_disk;
use super::{entries, settings};
use crate::backend::attached::names;
use crate::backend::kubectl::{list, text};

pub(super) fn services(project: &Json) -> Vec<ServiceOutline> {
    let all = &project["services"];
    let runs_once = |name: &str| {
        entries(all)
            .any(|(_, other)| other["depends_on"][name]["condition"] == "service_completed_successfully")
    };
    let outline = |(name, service): (&String, &Json)| {
        let role = names::role(name);
        let replicas = service["deploy"]["replicas"].as_u64().or(service["scale"].as_u64()).unwrap_or(1);
        // One more than the maximum is enough for the refusal.
        let count = if runs_once(name) { 0 } else { replicas.min(MAX_NODES as u64 + 1) };
        let words = ["entrypoint", "command"].into_iter().flat_map(|field| list(&service[field]));
        let is_spared = service["network_mode"] == "host" || service["pid"] == "host";
        ServiceOutline {
            name: name.clone(),
            nodes: (1..=count).map(|number| format!("{role}-{number}")).collect(),
            role,
            image: text(&service["image"]).to_owned(),
            is_built: !service["build"].is_null(),
            command: words.map(settings::literal).collect(),
            ports: ports(service),
            needs: needs(service),
            needs_healthy: entries(&service["depends_on"])
                .filter(|(_, how)| how["condition"] == "service_healthy")
                .map(|(name, _)| name.clone())
                .collect(),
            restart: restart(service),
            // Replicas cannot be given different volumes.
            takes_disk: count == 1 && !is_spared && can_have_disk(project, name, &runs_once),
            is_spared,
            ..settings::of(project, service)
        }
    };
    entries(all).map(outline).collect()
}

fn ports(service: &Json) -> Vec<u16> {
    let published =
        list(&service["ports"]).iter().filter_map(|port| u16::try_from(port["target"].as_u64()?).ok());
    let exposed =
        list(&service["expose"]).iter().filter_map(|port| text(port).trim_end_matches("/tcp").parse().ok());
    published.chain(exposed).collect()
}

/// Compose has added the services of `links`, `volumes_from` and shared namespaces.
fn needs(service: &Json) -> Vec<String> {
    entries(&service["depends_on"]).map(|(name, _)| name.clone()).collect()
}

fn restart(service: &Json) -> Option<RestartPolicy> {
    let policy = &service["deploy"]["restart_policy"];
    let name = if policy.is_null() { text(&service["restart"]) } else { text(&policy["condition"]) };
    let after_success = match name.split(':').next()? {
        "always" | "unless-stopped" | "any" => true,
        "on-failure" => false,
        _ => return None,
    };
    Some(RestartPolicy { after_success, delay: None })
}
