//! What a cluster says about a pod.

use async_trait::async_trait;
use model::deployment::{Container, ContainerOrigin, Deployment, Volume};
use serde_json::Value as Json;

use super::Cluster;
use crate::backend::attached::platform::{Inspected, Inventory, Member};
use crate::backend::attached::pods::read;
use crate::backend::kubectl::{list, parse, text};

/// Where charts put their name and version, today and in the past.
const CHART_LABELS: [&str; 2] = ["helm.sh/chart", "chart"];
/// The labels that differ between two versions of one controller.
const CHANGING_LABELS: [&str; 3] =
    ["pod-template-hash", "controller-revision-hash", "pod-template-generation"];
/// Every pod has this mount.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

impl Cluster {
    async fn version(&self) -> Option<String> {
        let asked = self.call("ask for the version", |pods| {
            parse(&pods.kubectl.call(&["get", "--raw", "/version"], "")?)
        });
        Some(format!("Kubernetes {}", asked.await.ok()?["gitVersion"].as_str()?.trim_start_matches('v')))
    }

    /// Returns the pod of a node, and the container in it that has the server.
    fn pod_and_container(&self, node: &str) -> Option<(Json, Json)> {
        let pod = self.slot(node).ok()?.pod.borrow().clone();
        let main = self.pods.container_of(node, &pod, &self.options.ports).clone();
        Some((pod, main))
    }
}

fn volume(pod: &Json, mount: &Json) -> Volume {
    let declared = list(&pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == mount["name"]);
    let mut fields = declared.and_then(Json::as_object).into_iter().flat_map(|fields| fields.keys());
    let kind = fields.find(|field| *field != "name").cloned().unwrap_or_default();
    let is_provided = ["configMap", "secret", "projected", "downwardAPI"].contains(&kind.as_str());
    Volume {
        path: text(&mount["mountPath"]).to_owned(),
        read_only: is_provided || mount["readOnly"] == true,
        kind,
    }
}

fn selector(pod: &Json) -> String {
    let labels = pod["metadata"]["labels"].as_object().into_iter().flatten();
    let lasting = labels.filter(|(name, _)| !CHANGING_LABELS.contains(&name.as_str()));
    Vec::from_iter(lasting.map(|(name, value)| format!("{name}={}", text(value)))).join(",")
}

fn container(node: &str, pod: &Json, main: &Json) -> Container {
    let status = read::statuses(pod).find(|status| status["name"] == main["name"]);
    let image_id = status.map_or("", |status| text(&status["imageID"]));
    let words = ["command", "args"].into_iter().flat_map(|field| list(&main[field]));
    let mounts = list(&main["volumeMounts"]).iter().filter(|mount| mount["mountPath"] != SERVICE_ACCOUNT);
    Container {
        node: node.to_owned(),
        image: text(&main["image"]).to_owned(),
        digest: image_id.rsplit('@').next().unwrap_or_default().to_owned(),
        command: words.map(|word| text(word).to_owned()).collect(),
        volumes: mounts.map(|mount| volume(pod, mount)).collect(),
        server: None,
        origin: Some(ContainerOrigin::Pod {
            name: text(&pod["metadata"]["name"]).to_owned(),
            container: text(&main["name"]).to_owned(),
            selector: (!read::keeps_its_name(pod)).then(|| selector(pod)),
        }),
    }
}

#[async_trait]
impl Inventory for Cluster {
    async fn inspect(&self, node: &str, _: &Member) -> Option<Inspected> {
        let (pod, main) = self.pod_and_container(node)?;
        let mut versions = Vec::new();
        if self.slots.keys().next().is_some_and(|first| first == node) {
            versions.extend(self.version().await);
        }
        let chart = CHART_LABELS.iter().find_map(|label| pod["metadata"]["labels"][label].as_str());
        versions.extend(chart.map(|chart| format!("the chart {chart}")));
        let variable = |entry: &Json| (text(&entry["name"]).to_owned(), text(&entry["value"]).to_owned());
        Some(Inspected {
            deployment: Deployment { versions, commit: None, containers: vec![container(node, &pod, &main)] },
            environment: list(&main["env"]).iter().map(variable).collect(),
        })
    }

    async fn execute(
        &self,
        node: &str,
        member: &Member,
        words: &[String],
        _: Option<&str>,
    ) -> Option<String> {
        // A run without sidecars has not asked for the right to execute anything.
        self.options.agent_image.as_ref()?;
        let (_, main) = self.pod_and_container(node)?;
        let mut args =
            ["exec", &member.id, "--container", text(&main["name"]), "--"].map(str::to_owned).to_vec();
        args.extend_from_slice(words);
        let asked = self.call("ask a server", move |pods| {
            pods.kubectl.call(&Vec::from_iter(args.iter().map(String::as_str)), "")
        });
        asked.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_has_its_digest_the_kinds_of_its_volumes_and_a_selector_that_lasts() {
        let main = json!({"name": "db", "image": "redis:7", "args": ["--save", ""], "volumeMounts": [
            {"name": "data", "mountPath": "/data"}, {"name": "conf", "mountPath": "/etc/db"},
            {"name": "token", "mountPath": SERVICE_ACCOUNT},
        ]});
        let pod = json!({
            "metadata": {"name": "db-5f-x", "generateName": "db-5f-", "labels": {"app": "db", "pod-template-hash": "5f"},
                         "ownerReferences": [{"controller": true, "kind": "ReplicaSet"}]},
            "spec": {"volumes": [{"name": "data", "emptyDir": {}}, {"name": "conf", "configMap": {}}]},
            "status": {"containerStatuses": [{"name": "db", "imageID": "docker.io/library/redis@sha256:12"}]},
        });
        let expected = json!({
            "node": "db-1", "image": "redis:7", "digest": "sha256:12", "command": ["--save", ""],
            "volumes": [{"path": "/data", "kind": "emptyDir", "read_only": false},
                        {"path": "/etc/db", "kind": "configMap", "read_only": true}],
            "origin": {"kind": "pod", "name": "db-5f-x", "container": "db", "selector": "app=db"},
        });
        assert_eq!(json!(container("db-1", &pod, &main)), expected);
    }
}
