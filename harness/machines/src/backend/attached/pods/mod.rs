//! The pods of a Kubernetes cluster, as members of a run.
//!
//! | module | contents |
//! |---|---|
//! | `read` | what the JSON of a pod means |
//! | `containers` | the containers of a pod that the user has named |
//! | `permissions` | what the user must be allowed, and the smallest Role |
//! | `cluster` | follows, joins and deletes pods |
//! | `ephemeral` | adds the container of an agent to a pod |
//! | `image` | lets one pod try the image of such containers alone |
//! | `security` | the security settings that such a container takes |
//! | `streams` | the kubectl processes that keep running |

mod cluster;
mod containers;
mod ephemeral;
mod image;
mod permissions;
mod read;
mod security;
mod settings;
mod streams;

use std::collections::BTreeMap;

use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;

use super::{AttachError, names};
use crate::backend::kubectl::{ClusterChoice, Kubectl, list, parse, text};

/// The pods that a selector has matched. Only their successors are ever added.
#[derive(Clone)]
pub struct Pods {
    pub(super) services: Vec<ServiceOutline>,
    kubectl: Kubectl,
    selector: String,
    /// The pod of each node when it was selected. It has the environment, and must never be stored.
    first: BTreeMap<String, Json>,
    /// The Services of the namespace.
    addressed: Vec<Json>,
    /// The container of each node for which the user has named one.
    named: BTreeMap<String, String>,
    /// For each node that is a further container of a pod, the node of that pod.
    hosts: BTreeMap<String, String>,
}

impl Pods {
    /// Asks the cluster for the pods of a label selector.
    ///
    /// # Errors
    /// Fails if there are none, or one is not ready or shares a namespace with its host.
    pub fn select(selector: &str, choice: &ClusterChoice) -> Result<Self, AttachError> {
        if selector.trim().is_empty() {
            return Err(AttachError::Refused(
                "--pods: the selector is empty; write labels, such as app=redis".to_owned(),
            ));
        }
        let kubectl = Kubectl::configure(choice).map_err(AttachError::Refused)?;
        let found =
            list_pods(&kubectl, selector).map_err(|reason| permissions::explain(&kubectl, &reason))?;
        // Without the right to list them, the addresses of Services stay unknown.
        let services =
            kubectl.call(&["get", "services", "--output=json"], "").and_then(|output| parse(&output));
        let mut pods = Pods {
            services: Vec::new(),
            selector: selector.to_owned(),
            first: BTreeMap::new(),
            addressed: list(&services.unwrap_or_default()["items"]).to_vec(),
            named: BTreeMap::new(),
            hosts: BTreeMap::new(),
            kubectl,
        };
        let mut found = Vec::from_iter(found.pods.values().filter(|pod| !read::has_ended(pod)));
        found.sort_by_key(|pod| text(&pod["metadata"]["name"]));
        for pod in found {
            pods.add(pod)?;
        }
        if pods.services.is_empty() {
            let namespace = &pods.kubectl.namespace;
            return Err(AttachError::Refused(format!(
                "--pods {selector}: no pod of the namespace {namespace} matches; see `kubectl get pods --show-labels`"
            )));
        }
        names::check(&pods.services)?;
        Ok(pods)
    }

    fn add(&mut self, pod: &Json) -> Result<(), AttachError> {
        let name = text(&pod["metadata"]["name"]);
        if pod["spec"]["hostNetwork"] == true || pod["spec"]["hostPID"] == true {
            return Err(AttachError::Refused(format!(
                "the pod {name} shares the network or the processes of its host, which a fault would reach too; \
                 use a selector that excludes it"
            )));
        }
        if let Some(unready) = read::unready(pod) {
            return Err(AttachError::Refused(format!(
                "the pod {name} {unready}; faults must wait until it is ready"
            )));
        }
        let outline = read::outline(pod);
        let at = self.services.iter().position(|known| known.name == outline.name).unwrap_or_else(|| {
            self.services.push(settings::complete(outline, pod, &self.kubectl));
            self.services.len() - 1
        });
        let service = &mut self.services[at];
        let node = match read::keeps_its_name(pod) {
            true => names::role(name),
            false => format!("{}-{}", service.role, service.nodes.len() + 1),
        };
        service.nodes.push(node.clone());
        self.first.insert(node, pod.clone());
        Ok(())
    }

    pub(super) fn namespace(&self) -> &str {
        &self.kubectl.namespace
    }

    /// Names the pod that a node is at the start, with the image of its server. Among several containers, it also
    /// names that one.
    pub(super) fn describe(&self, node: &str, ports: &[u16]) -> Option<String> {
        let pod = self.first.get(self.host_of(node))?;
        let name = text(&pod["metadata"]["name"]);
        let main = self.container_of(node, pod, ports);
        let image = text(&main["image"]);
        Some(match read::containers(pod).count() {
            1 => format!("{name} ({image})"),
            _ => format!("{name}, container {} ({image})", text(&main["name"])),
        })
    }
}

/// The pods of a selector at one moment.
struct Listing {
    /// By their uids.
    pods: BTreeMap<String, Json>,
    /// The version at which a watch continues.
    version: String,
}

fn path_of_pods(kubectl: &Kubectl) -> String {
    format!("/api/v1/namespaces/{}/pods", escaped(&kubectl.namespace))
}

fn path_of_selection(kubectl: &Kubectl, selector: &str) -> String {
    format!("{}?labelSelector={}", path_of_pods(kubectl), escaped(selector))
}

/// Escapes a part of a URL.
fn escaped(part: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || byte == b'-' {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    part.bytes().map(escape).collect()
}

/// `kubectl get pods` would drop the version of the list.
fn list_pods(kubectl: &Kubectl, selector: &str) -> Result<Listing, String> {
    let answer = parse(&kubectl.call(&["get", "--raw", &path_of_selection(kubectl, selector)], "")?)?;
    let pods = list(&answer["items"]).iter().map(|pod| (read::uid(pod).to_owned(), pod.clone()));
    Ok(Listing { pods: pods.collect(), version: text(&answer["metadata"]["resourceVersion"]).to_owned() })
}
