//! Explains why no pod is running.

use serde_json::Value;

use super::kubectl::{list, text};
use super::snapshot::{Snapshot, container_state};

const VOLUME: &str = "pass a --storage-class or --volume-claim that supports ReadWriteMany, or --single-node";
const IMAGE: &str = "check --image, push the image, or pass --image-pull-secret";

/// Words of Kubernetes' messages, and their remedies. The first match applies.
const REMEDIES: [(&[&str], &str); 9] = [
    (
        &["PodSecurity"],
        "shards need privileged pods, so run `kubectl label --overwrite namespace NAMESPACE \
         pod-security.kubernetes.io/enforce=privileged`, or pass another --namespace",
    ),
    (&["namespaces \""], "run `kubectl create namespace NAMESPACE`, or pass another --namespace"),
    (&["ErrImage", "ImagePull", "InvalidImageName"], IMAGE),
    (
        &["quota:", "usage per"],
        "adjust --cpu, --memory or --volume-size, or the namespace's quota and limits",
    ),
    (&["CreateContainerConfigError"], "create the secret in namespace NAMESPACE, or correct --env-secret"),
    (&["volume", "Volume"], VOLUME),
    (
        &["Unschedulable"],
        "lower --cpu or --memory, check --node-selector and --toleration, or raise --start-timeout if nodes are being added",
    ),
    (&["ContainerCreating"], "raise --start-timeout if the image is large"),
    (&["forbidden", "denied", "invalid"], "pass another --namespace, or adapt the manifest from --print"),
];

/// Returns what the user can do about a message of Kubernetes.
pub(super) fn remedy(message: &str, namespace: &str) -> String {
    let found = REMEDIES.iter().find(|(words, _)| words.iter().any(|word| message.contains(word)));
    found
        .map_or("see `kubectl get events --namespace NAMESPACE`", |(_, remedy)| remedy)
        .replace("NAMESPACE", namespace)
}

/// Returns whether more time is unlikely to remove the obstacle.
pub(super) fn is_lasting(obstacle: &str) -> bool {
    let words = [
        "ErrImage",
        "ImagePull",
        "InvalidImageName",
        "ConfigError",
        "PodSecurity",
        "FailedBinding",
        "storageclass.storage",
        "only support",
        "not supported",
    ];
    words.iter().any(|word| obstacle.contains(word))
}

fn describe(status: &Value) -> String {
    format!("{}: {}", text(&status["reason"]), text(&status["message"]))
        .trim_end_matches([':', ' ', '.'])
        .to_owned()
}

/// Returns the most specific obstacle. There is none while the Job is queued or waits to retry a pod.
pub(super) fn find(now: &Snapshot, claim: &Value, events: &[Value]) -> Option<String> {
    // A failure from before the newest pod has been overcome.
    let newest = now.pods.iter().map(|pod| text(&pod["metadata"]["creationTimestamp"])).max();
    let failure = |object: &Value| {
        let about =
            events.iter().filter(|event| event["involvedObject"]["uid"] == text(&object["metadata"]["uid"]));
        about
            .filter(|event| {
                text(&event["reason"]).contains("Failed") && event["reason"] != "FailedScheduling"
            })
            .max_by_key(|event| text(&event["lastTimestamp"]))
            .filter(|event| object["kind"] != "Job" || event["lastTimestamp"].as_str() >= newest)
            .map(describe)
    };
    // A scheduled pod is the closest to starting, and may hold the resources that the others wait for.
    let Some(pod) = now.in_phase("Pending").max_by_key(|pod| pod["spec"]["nodeName"].is_string()) else {
        return failure(&now.job);
    };
    let waiting = &container_state(pod)["waiting"];
    let unscheduled =
        list(&pod["status"]["conditions"]).iter().find(|condition| condition["reason"] == "Unschedulable");
    let unbound = failure(claim).filter(|_| claim["status"]["phase"] != "Bound");
    unbound
        .map(|cause| format!("the volume claim {} is not bound: {cause}", text(&claim["metadata"]["name"])))
        .or_else(|| waiting["message"].is_string().then(|| describe(waiting)))
        .or_else(|| unscheduled.map(describe))
        .or_else(|| failure(pod))
        .or_else(|| Some(waiting["reason"].as_str().unwrap_or("Pending").to_owned()))
}
