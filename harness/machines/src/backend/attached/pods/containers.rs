//! Selects the containers of pods that the user has named as `ROLE/CONTAINER`.
//!
//! After `--service`, such a container stands for its pods. In a fault, it is a role of its own, whose nodes are
//! *parts*: they have processes, and leave the network to the node of their pod.

use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;

use super::{Pods, read};
use crate::backend::attached::{AttachError, names};
use crate::backend::kubectl::text;

impl Pods {
    /// Makes a container the one that the nodes of `service` stand for.
    pub(in crate::backend::attached) fn choose(
        &mut self,
        service: &str,
        name: &str,
    ) -> Result<(), AttachError> {
        let (at, container) = self.find(service, name)?;
        let service = &mut self.services[at];
        for node in &service.nodes {
            if self.named.insert(node.clone(), name.to_owned()).is_some_and(|earlier| earlier != name) {
                let role = &service.role;
                return Err(AttachError::Refused(format!(
                    "--service names two containers of `{role}`; name one, and aim faults at the other, as in \
                     crash@{role}/{name}"
                )));
            }
        }
        read::describe_container(service, &container);
        Ok(())
    }

    /// Adds the role `SERVICE/NAME`, with a node for that container in each pod.
    pub(in crate::backend::attached) fn add_part(
        &mut self,
        service: &str,
        name: &str,
    ) -> Result<(), AttachError> {
        let (at, container) = self.find(service, name)?;
        let whole = self.services[at].clone();
        let role = format!("{}/{name}", whole.role);
        let mut nodes = Vec::new();
        for host in &whole.nodes {
            let node = format!("{host}-{}", names::role(name));
            self.named.insert(node.clone(), name.to_owned());
            self.hosts.insert(node.clone(), host.clone());
            nodes.push(node);
        }
        self.services.push(ServiceOutline {
            name: role.clone(),
            role,
            nodes,
            image: text(&container["image"]).to_owned(),
            restart: whole.restart,
            is_part: true,
            ..ServiceOutline::default()
        });
        names::check(&self.services)
    }

    /// Fails if a part is the container that the node of its pod stands for already.
    pub(in crate::backend::attached) fn check_parts(&self, ports: &[u16]) -> Result<(), AttachError> {
        for (part, host) in &self.hosts {
            let name = text(&self.container_of(host, &self.first[host], ports)["name"]);
            let service = self.services.iter().find(|service| service.nodes.contains(host));
            if let Some(ServiceOutline { role, .. }) = service.filter(|_| self.named[part] == name) {
                return Err(AttachError::Refused(format!(
                    "the faults of `{role}` hit its container `{name}` already; write @{role} for @{role}/{name}"
                )));
            }
        }
        Ok(())
    }

    /// Returns the node whose pod has this node's container. That is the node itself, unless it is a part.
    pub(super) fn host_of<'a>(&'a self, node: &'a str) -> &'a str {
        self.hosts.get(node).map_or(node, String::as_str)
    }

    /// Returns the container that the process faults of a node affect. It is null if a successor lacks a named one.
    pub(super) fn container_of<'a>(&self, node: &str, pod: &'a Json, ports: &[u16]) -> &'a Json {
        match self.named.get(node) {
            Some(name) => read::containers(pod).find(|it| it["name"] == *name).unwrap_or(&Json::Null),
            None => read::main_container(pod, ports),
        }
    }

    /// Returns the position of a service, and the container that all its pods have under this name.
    fn find(&self, service: &str, name: &str) -> Result<(usize, Json), AttachError> {
        let refuse = |reason: String| AttachError::Refused(format!("`{service}/{name}`: {reason}"));
        let wholes = self.services.iter().filter(|it| !it.is_part);
        let Some(at) = wholes.clone().position(|it| it.name == service || it.role == service) else {
            let known = Vec::from_iter(wholes.map(|it| it.role.as_str())).join(", ");
            return Err(refuse(format!("unknown role `{service}`; expected one of: {known}")));
        };
        let mut found = &Json::Null;
        for node in &self.services[at].nodes {
            let containers = read::containers(&self.first[node]);
            found = containers.clone().find(|it| it["name"] == name).ok_or_else(|| {
                let known = Vec::from_iter(containers.map(|it| text(&it["name"]))).join(", ");
                refuse(format!("{node} has no container `{name}`; expected one of: {known}"))
            })?;
        }
        Ok((at, found.clone()))
    }
}
