//! Finds the running containers that `--containers` selects.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use bollard::Docker;
use bollard::models::{ContainerConfig, ContainerInspectResponse, RestartPolicyNameEnum};
use bollard::query_parameters::ListContainersOptionsBuilder;
use targets::internal::RestartPolicy;
use targets::internal::attached::{Invocation, ServiceOutline};
use tokio::task::JoinSet;

use super::agents::{self, AgentImage};
use super::{NUMBER, Ownership, PROJECT, Parts, SERVICE, watch};
use crate::backend::attached::platform::Started;
use crate::backend::attached::{AttachError, names};
use crate::backend::docker::engine::{connect, engine_error};
use crate::backend::docker::owner::RUN;
use crate::backend::docker::{CleanupProcess, states};

/// The label of the containers of `docker compose run`.
const ONE_OFF: &str = "com.docker.compose.oneoff";

/// The containers that a selector has matched. No other is ever added.
pub struct Containers {
    pub(in crate::backend::attached) services: Vec<ServiceOutline>,
    selector: String,
    /// The id and the name of each node's container.
    containers: BTreeMap<String, (String, String)>,
}

/// A container must have one of the values of each label, and one of the names if there are any.
#[derive(Debug, Default)]
struct Selector {
    labels: BTreeMap<String, Vec<String>>,
    names: Vec<String>,
}

impl Selector {
    fn parse(text: &str) -> Result<Self, AttachError> {
        let mut selector = Selector::default();
        for term in text.split(',').map(str::trim) {
            match term.split_once('=').unwrap_or(("name", term)) {
                ("", _) | (_, "") => {
                    return Err(AttachError::Refused(format!(
                        "--containers `{text}`: write project=NAME, LABEL=VALUE or the names of containers"
                    )));
                }
                ("name", name) => selector.names.push(name.to_owned()),
                ("project", name) => selector.accept(PROJECT, name),
                ("service", name) => selector.accept(SERVICE, name),
                (label, value) => selector.accept(label, value),
            }
        }
        Ok(selector)
    }

    fn accept(&mut self, label: &str, value: &str) {
        self.labels.entry(label.to_owned()).or_default().push(value.to_owned());
    }

    fn matches(&self, names: &[String], labels: &HashMap<String, String>) -> bool {
        let is_named = |name: &String| self.names.iter().any(|wanted| name.strip_prefix('/') == Some(wanted));
        let has_value = |(label, values): (&String, &Vec<String>)| {
            labels.get(label).is_some_and(|value| values.contains(value))
        };
        (self.names.is_empty() || names.iter().any(is_named)) && self.labels.iter().all(has_value)
    }

    async fn find(&self, docker: &Docker) -> Result<Vec<ContainerInspectResponse>, AttachError> {
        let options = ListContainersOptionsBuilder::new().all(true).build();
        let mut found = Vec::new();
        for listed in states::list(docker, options).await.map_err(engine_error("list containers"))? {
            let labels = listed.labels.unwrap_or_default();
            let is_selected = self.matches(&listed.names.unwrap_or_default(), &labels);
            if is_selected && !labels.contains_key(RUN) && labels.get(ONE_OFF).is_none_or(|it| it != "True") {
                let inspected = states::inspect(docker, &listed.id.unwrap_or_default()).await;
                found.push(inspected.map_err(engine_error("inspect a container"))?);
            }
        }
        match self.names.iter().find(|name| found.iter().all(|container| name_of(container) != *name)) {
            Some(name) => {
                let among = if self.labels.is_empty() { "" } else { " with these labels" };
                Err(AttachError::Refused(format!(
                    "--containers: no container{among} is called `{name}`; see `docker ps`"
                )))
            }
            None => Ok(found),
        }
    }
}

fn name_of(container: &ContainerInspectResponse) -> &str {
    container.name.as_deref().unwrap_or_default().trim_start_matches('/')
}

fn label<'a>(container: &'a ContainerInspectResponse, name: &str) -> Option<&'a str> {
    container.config.as_ref()?.labels.as_ref()?.get(name).map(String::as_str)
}

pub(super) fn invocation(config: ContainerConfig) -> Invocation {
    let variables = config.env.iter().flatten().filter_map(|entry| entry.split_once('='));
    let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Invocation { environment, words: config.entrypoint.into_iter().chain(config.cmd).flatten().collect() }
}

impl Containers {
    /// Asks the engine for the containers of a selector.
    ///
    /// # Errors
    /// Fails if there are none, or one is unhealthy or shares a namespace with its host.
    pub fn select(text: &str) -> Result<Self, AttachError> {
        let selector = Selector::parse(text)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|source| AttachError::local("start the runtime", source))?;
        let mut found = runtime.block_on(async { selector.find(&connect().await?).await })?;
        found.sort_by_key(|it| {
            (label(it, NUMBER).and_then(|number| number.parse::<u32>().ok()), name_of(it).to_owned())
        });
        let mut selection =
            Containers { services: Vec::new(), selector: text.to_owned(), containers: BTreeMap::new() };
        for container in found {
            selection.add(container)?;
        }
        if selection.services.is_empty() {
            return Err(AttachError::Refused(format!(
                "--containers {text}: no running container matches; see `docker ps` and `docker compose ls`"
            )));
        }
        selection.services.sort_by(|one, other| one.name.cmp(&other.name));
        names::check(&selection.services)?;
        Ok(selection)
    }

    fn add(&mut self, container: ContainerInspectResponse) -> Result<(), AttachError> {
        let name = name_of(&container).to_owned();
        let service = label(&container, SERVICE).unwrap_or(&name).to_owned();
        let config = container.config.clone().unwrap_or_default();
        let host = container.host_config.clone().unwrap_or_default();
        let member = watch::describe(container);
        let restart = match host.restart_policy.as_ref().and_then(|policy| policy.name) {
            Some(RestartPolicyNameEnum::ALWAYS | RestartPolicyNameEnum::UNLESS_STOPPED) => Some(true),
            Some(RestartPolicyNameEnum::ON_FAILURE) => Some(false),
            _ => None,
        };
        let problem = match (member.is_running, &member.unready) {
            // A step that runs once, or a container that its owner has shut down.
            (false, _) if member.last_exit == Some(0) && restart != Some(true) => return Ok(()),
            (false, _) => Some("is not running; start it, or leave it out of the selection".to_owned()),
            (true, Some(unready)) => Some(format!("{unready}; faults must wait until it is healthy")),
            (true, None) if agents::duty(&host).is_none() => Some(
                "shares the network or the processes of its host, which a fault would reach too".to_owned(),
            ),
            (true, None) => None,
        };
        if let Some(problem) = problem {
            return Err(AttachError::Refused(format!("the container {name} {problem}")));
        }
        let Invocation { environment, words } = invocation(config.clone());
        let at = self.services.iter().position(|known| known.name == service).unwrap_or_else(|| {
            self.services.push(ServiceOutline {
                role: names::role(&service),
                name: service,
                image: config.image.unwrap_or_default(),
                command: words,
                environment,
                aliases: member.aliases.clone(),
                ports: member.ports.clone(),
                restart: restart.map(|after_success| RestartPolicy { after_success, delay: None }),
                ..ServiceOutline::default()
            });
            self.services.len() - 1
        });
        let service = &mut self.services[at];
        let node = format!("{}-{}", service.role, service.nodes.len() + 1);
        service.nodes.push(node.clone());
        self.containers.insert(node, (member.id, name));
        Ok(())
    }

    /// Returns the name that the engine has for the container of a node.
    pub(in crate::backend::attached) fn name_of(&self, node: &str) -> Option<&str> {
        self.containers.get(node).map(|(_, name)| name.as_str())
    }

    pub(in crate::backend::attached) async fn open(
        &self,
        nodes: &[(String, PathBuf)],
        mut cleanup: CleanupProcess,
        tasks: &mut JoinSet<()>,
    ) -> Result<Started, AttachError> {
        let docker = connect().await?;
        let image = AgentImage::provide(&docker, cleanup.owner()).await?;
        cleanup.begin();
        let id_of =
            |(node, _): &(String, PathBuf)| Some((node.clone(), self.containers.get(node)?.0.clone()));
        let parts = Parts {
            docker,
            image,
            ownership: Ownership::Others,
            containers: nodes.iter().filter_map(id_of).collect(),
            disks: BTreeMap::new(),
            cleanup,
            description: format!("the running containers {}", self.selector),
        };
        parts.follow(tasks).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_is_never_empty() {
        for text in ["", " ", ",", "project=", "=x", "a,,b"] {
            assert!(Selector::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn different_labels_narrow_a_selection_and_a_repeated_one_lists_alternatives() {
        let labels = [(PROJECT, "cache"), (SERVICE, "r1"), ("tier", "db")];
        let labels = HashMap::from(labels.map(|(label, value)| (label.to_owned(), value.to_owned())));
        for (text, is_selected) in [
            ("project=cache, tier=db,first", true),
            ("project=cache,service=r2,service=r1", true),
            ("project=other,service=r1", false),
            ("project=cache,second", false),
            ("fir", false),
            ("absent=db", false),
        ] {
            let selector = Selector::parse(text).unwrap();
            assert_eq!(selector.matches(&["/first".to_owned()], &labels), is_selected, "{text}");
        }
    }
}
