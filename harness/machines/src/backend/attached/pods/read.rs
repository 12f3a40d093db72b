//! Reads the JSON of a pod.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value as Json;
use targets::internal::RestartPolicy;
use targets::internal::attached::{ServiceOutline, target_for};

use super::security;
use crate::backend::attached::names;
use crate::backend::attached::platform::Member;
use crate::backend::kubectl::{list, text};

/// The default of the kubelet.
const CLUSTER_DOMAIN: &str = "cluster.local";
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// All pods are in one network.
const NETWORK: &str = "pods";
const DEFAULT_PROBE_SECONDS: u64 = 10;

/// Returns the object that recreates a pod.
pub(super) fn controller(pod: &Json) -> Option<&Json> {
    list(&pod["metadata"]["ownerReferences"]).iter().find(|owner| owner["controller"] == true)
}

pub(super) fn uid(pod: &Json) -> &str {
    text(&pod["metadata"]["uid"])
}

/// Returns whether the successor of a pod has the same name.
pub(super) fn keeps_its_name(pod: &Json) -> bool {
    // A StatefulSet sets this field too, although it chooses the names.
    let has_random_name = !pod["metadata"]["generateName"].is_null();
    controller(pod).is_none_or(|owner| owner["kind"] == "StatefulSet" || !has_random_name)
}

pub(super) fn has_ended(pod: &Json) -> bool {
    matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
}

pub(super) fn is_deleted(pod: &Json) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

fn ports_of(container: &Json) -> impl Iterator<Item = u16> {
    list(&container["ports"]).iter().filter_map(|port| u16::try_from(port["containerPort"].as_u64()?).ok())
}

/// Returns the name of a pod's Deployment. Its ReplicaSet has that name and a hash.
fn deployment(pod: &Json) -> Option<&str> {
    let hash = format!("-{}", pod["metadata"]["labels"]["pod-template-hash"].as_str()?);
    controller(pod).filter(|owner| owner["kind"] == "ReplicaSet")?["name"].as_str()?.strip_suffix(&hash)
}

/// Returns whether one object manages both pods. A Deployment has a new controller after each rollout.
pub(super) fn have_one_owner(one: &Json, other: &Json) -> bool {
    let has_controller = controller(one).map(|it| &it["uid"]) == controller(other).map(|it| &it["uid"]);
    has_controller || deployment(one).is_some() && deployment(one) == deployment(other)
}

/// Describes the service of a pod, without nodes.
pub(super) fn outline(pod: &Json) -> ServiceOutline {
    let name = deployment(pod).unwrap_or_else(|| text(&controller(pod).unwrap_or(&pod["metadata"])["name"]));
    let main = main_container(pod, &[]);
    let after_success = match text(&pod["spec"]["restartPolicy"]) {
        "Never" => None,
        policy => Some(policy != "OnFailure"),
    };
    ServiceOutline {
        name: name.to_owned(),
        role: names::role(name),
        image: text(&main["image"]).to_owned(),
        command: command_of(main),
        ports: containers(pod).flat_map(ports_of).collect(),
        restart: after_success.map(|after_success| RestartPolicy { after_success, delay: None }),
        ..ServiceOutline::default()
    }
}

/// Makes a service that of one container of its pods.
pub(super) fn describe_container(service: &mut ServiceOutline, container: &Json) {
    text(&container["image"]).clone_into(&mut service.image);
    service.command = command_of(container);
    service.ports = ports_of(container).collect();
}

/// Returns the containers that keep running. An init container does so if it has a restart policy.
pub(super) fn containers(pod: &Json) -> impl Iterator<Item = &Json> + Clone {
    let lasting = list(&pod["spec"]["initContainers"]).iter().filter(|it| it["restartPolicy"] == "Always");
    list(&pod["spec"]["containers"]).iter().chain(lasting)
}

fn command_of(container: &Json) -> Vec<String> {
    let words = ["command", "args"].into_iter().flat_map(|field| list(&container[field]));
    words.map(|word| text(word).to_owned()).collect()
}

/// Returns the container that process faults affect. `ports` are those that servers may have, the likeliest first.
pub(super) fn main_container<'a>(pod: &'a Json, ports: &[u16]) -> &'a Json {
    let declares = |port: &u16| containers(pod).find(|container| ports_of(container).any(|own| own == *port));
    let is_default =
        |container: &&Json| container["name"] == pod["metadata"]["annotations"][DEFAULT_CONTAINER];
    let is_known_server = |container: &&Json| {
        let image = text(&container["image"]).to_owned();
        target_for(&ServiceOutline { image, command: command_of(container), ..ServiceOutline::default() })
            .is_some()
    };
    let declared = ports.iter().find_map(declares);
    let chosen = declared.or_else(|| containers(pod).find(is_default));
    let recognized = chosen.or_else(|| containers(pod).find(is_known_server));
    recognized.or_else(|| containers(pod).next()).unwrap_or(&Json::Null)
}

/// Returns the status of each container that the pod's owner has defined.
pub(super) fn statuses(pod: &Json) -> impl Iterator<Item = &Json> {
    ["initContainerStatuses", "containerStatuses"].into_iter().flat_map(|field| list(&pod["status"][field]))
}

/// Says why Kubernetes does not call a pod ready. It completes "the pod …".
pub(super) fn unready(pod: &Json) -> Option<String> {
    if is_deleted(pod) {
        return Some("is being deleted".to_owned());
    }
    let conditions = list(&pod["status"]["conditions"]);
    if conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True") {
        return None;
    }
    let of_container = statuses(pod).find(|status| status["ready"] != true).map(|status| {
        let state = &status["state"];
        let reason = state["waiting"]["reason"].as_str().or(state["terminated"]["reason"].as_str());
        format!("container {}: {}", text(&status["name"]), reason.unwrap_or("its probe has not passed"))
    });
    let of_pod = || {
        conditions.iter().find_map(|condition| condition["reason"].as_str()).unwrap_or("Pending").to_owned()
    };
    Some(format!("is not ready ({})", of_container.unwrap_or_else(of_pod)))
}

/// Describes a pod by its container `main`. `services` are those of the namespace.
pub(super) fn member(pod: &Json, main: &Json, server_ports: &[u16], services: &[Json]) -> Member {
    let status = statuses(pod).find(|status| status["name"] == main["name"]).unwrap_or(&Json::Null);
    let id = text(&status["containerID"]);
    let exit = [&status["state"], &status["lastState"]]
        .into_iter()
        .find_map(|it| it["terminated"]["exitCode"].as_i64());
    let has_ended = has_ended(pod);
    let ips = list(&pod["status"]["podIPs"]).iter().filter_map(|entry| text(&entry["ip"]).parse().ok());
    let ips = Vec::from_iter(ips.filter(|_| !has_ended));
    let name = text(&pod["metadata"]["name"]);
    let mut aliases = vec![name.to_owned()];
    aliases.extend(pod["spec"]["hostname"].as_str().map(str::to_owned));
    for service in services.iter().filter(|service| selects(service, pod)) {
        aliases.extend(
            [&service["metadata"]["name"], &service["spec"]["clusterIP"]].map(|it| text(it).to_owned()),
        );
    }
    aliases.extend(dns_names(pod, &aliases));
    let is_awaiting_restart = |container: &Json| {
        let status = statuses(pod).find(|status| status["name"] == container["name"]);
        // The kubelet does not always report that it waits.
        status.is_some_and(|it| !text(&it["containerID"]).is_empty() && it["state"]["running"].is_null())
    };
    let grace = pod["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(0);
    let mut ports = Vec::from_iter(containers(pod).flat_map(ports_of));
    if ports.is_empty() {
        ports.extend(server_ports.first());
    }
    ports.sort_unstable();
    Member {
        id: name.to_owned(),
        container: id.rsplit('/').next().unwrap_or_default().to_owned(),
        life: id.to_owned(),
        is_running: !status["state"]["running"].is_null(),
        last_exit: exit.and_then(|code| i32::try_from(code).ok()),
        unready: unready(pod),
        is_backing_off: containers(pod).any(is_awaiting_restart) && !is_deleted(pod) && !has_ended,
        check_delay: containers(pod).map(check_delay).max().unwrap_or_default(),
        grace: Duration::from_secs(grace),
        namespace: ips.first().map(|ip| format!("{} {ip}", uid(pod))),
        addresses: BTreeMap::from_iter((!ips.is_empty()).then(|| (NETWORK.to_owned(), ips))),
        aliases,
        ports,
        published: BTreeMap::new(),
        has_custom_profile: security::has_custom_profile(pod, main),
        memory_limit: bytes(text(&main["resources"]["limits"]["memory"])),
        is_named: false,
    }
}

/// Parses a quantity such as `512Mi`.
fn bytes(quantity: &str) -> Option<u64> {
    let number = quantity.trim_end_matches(char::is_alphabetic);
    let unit = &quantity[number.len()..];
    let base: f64 = if unit.ends_with('i') { 1024.0 } else { 1000.0 };
    let power = match unit.trim_end_matches('i') {
        "m" => -1,
        "" => 0,
        "k" | "K" => 1,
        "M" => 2,
        "G" => 3,
        "T" => 4,
        _ => return None,
    };
    Some((number.parse::<f64>().ok()? * base.powi(power)) as u64).filter(|bytes| *bytes > 0)
}

fn selects(service: &Json, pod: &Json) -> bool {
    let Some(selector) = service["spec"]["selector"].as_object() else { return false };
    !selector.is_empty() && selector.iter().all(|(label, value)| pod["metadata"]["labels"][label] == *value)
}

fn check_delay(container: &Json) -> Duration {
    let seconds = |probe: &Json| {
        let period = probe["periodSeconds"].as_u64().unwrap_or(DEFAULT_PROBE_SECONDS);
        let successes = probe["successThreshold"].as_u64().unwrap_or(1);
        probe["initialDelaySeconds"].as_u64().unwrap_or(0) + period * successes
    };
    let probes = ["startupProbe", "readinessProbe"].into_iter().filter_map(|name| container.get(name));
    Duration::from_secs(probes.map(seconds).sum())
}

/// Returns the longer forms of a pod's `names`, which are its own and those of its Services.
pub(super) fn dns_names(pod: &Json, names: &[String]) -> Vec<String> {
    let namespace = text(&pod["metadata"]["namespace"]);
    let host = pod["spec"]["hostname"].as_str().unwrap_or(text(&pod["metadata"]["name"]));
    let own = pod["spec"]["subdomain"].as_str().map(|subdomain| format!("{host}.{subdomain}"));
    let labels = names.iter().filter(|name| !name.contains(['.', ':'])).chain(&own);
    let longer = |name: &String| {
        ["", ".svc", &format!(".svc.{CLUSTER_DOMAIN}")].map(|end| format!("{name}.{namespace}{end}"))
    };
    labels.flat_map(longer).chain(own.clone()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_server_is_the_container_with_the_port_and_services_are_aliases() {
        let pod = json!({
            "metadata": {"name": "db-5f-x", "generateName": "db-5f-", "uid": "u",
                         "labels": {"app": "db", "pod-template-hash": "5f"},
                         "ownerReferences": [{"controller": true, "kind": "ReplicaSet", "name": "db-5f"}]},
            "spec": {"containers": [{"name": "metrics"}, {"name": "redis", "ports": [{"containerPort": 6379}]}]},
            "status": {"podIPs": [{"ip": "10.0.0.7"}], "containerStatuses": [
                {"name": "metrics", "ready": true, "state": {"running": {}}},
                {"name": "redis", "containerID": "containerd://abc", "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                 "lastState": {"terminated": {"exitCode": 137}}},
            ]},
        });
        let service = |app| json!({"metadata": {"name": app}, "spec": {"clusterIP": "10.96.0.9", "selector": {"app": app}}});
        let member = member(&pod, main_container(&pod, &[6379]), &[6379], &[service("db"), service("other")]);
        assert_eq!(
            (member.container.as_str(), member.is_running, member.last_exit),
            ("abc", false, Some(137))
        );
        assert_eq!(member.unready.as_deref(), Some("is not ready (container redis: CrashLoopBackOff)"));
        assert_eq!(member.aliases[..3], ["db-5f-x", "db", "10.96.0.9"]);
        assert!(member.is_backing_off && !keeps_its_name(&pod));
        assert_eq!(outline(&pod).name, "db");
    }

    #[test]
    fn the_pods_of_a_deployment_have_one_owner_across_rollouts() {
        let pod = |deployment: &str, hash: &str| {
            let name = format!("{deployment}-{hash}");
            let owner = json!({"controller": true, "kind": "ReplicaSet", "name": name, "uid": name});
            json!({"metadata": {"labels": {"pod-template-hash": hash}, "ownerReferences": [owner]}})
        };
        assert!(have_one_owner(&pod("db", "5f"), &pod("db", "6a")));
        assert!(!have_one_owner(&pod("db", "5f"), &pod("web", "5f")));
        assert!(!have_one_owner(&pod("db", "5f"), &json!({})));
    }

    #[test]
    fn the_server_is_found_by_its_port_then_by_the_annotation_then_by_its_image() {
        let mut pod = json!({"spec": {
            "initContainers": [
                {"name": "once", "image": "redis:7"},
                {"name": "native", "restartPolicy": "Always", "ports": [{"containerPort": 7000}]},
            ],
            "containers": [{"name": "helper"}, {"name": "plain", "image": "redis:7"}, {"name": "own"}],
        }});
        assert_eq!(main_container(&pod, &[7000, 6379])["name"], "native");
        assert_eq!(main_container(&pod, &[6379])["name"], "plain");
        pod["metadata"] = json!({"annotations": {DEFAULT_CONTAINER: "own"}});
        assert_eq!(main_container(&pod, &[6379])["name"], "own");
    }

    #[test]
    fn a_memory_limit_can_have_any_unit() {
        let limits = ["512Mi", "2G", "129e6", "4096", "1500000m", "0", ""].map(bytes);
        assert_eq!(limits[..5], [512 << 20, 2_000_000_000, 129_000_000, 4096, 1500].map(Some));
        assert_eq!(limits[5..], [None, None]);
    }
}
