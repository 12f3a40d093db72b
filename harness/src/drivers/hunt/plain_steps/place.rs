//! Where the plain steps run, and the platform's commands for each fault.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use machines::backend::attached::{
    CopySettings, Data, Inseparable, Membership, Options, Project, SecondInstance, Source,
};
use results::internal::{Container, ContainerOrigin, Deployment};

use super::PlainFault;
use crate::drivers::hunt::Hunter;
use crate::engine::backend::Backend;
use crate::engine::flags::shell::{quote, shell_words};

pub(super) const OVERRIDE_FILE: &str = "second-instance.yaml";
const PROJECT: &str = SecondInstance::NAME;
/// No command works until the reader has set it.
const NAMESPACE: &str = r#""${STEPS_NAMESPACE:?set it to a namespace whose data may be lost}""#;

pub(super) enum Place {
    Compose { instance: SecondInstance, services: Vec<String> },
    Cluster { flags: Vec<String> },
}

/// Why there are no steps. It completes "because …".
#[derive(Debug, thiserror::Error)]
pub(super) enum NoPlace {
    #[error("the containers are not from one Compose project, or were started with --env-file")]
    NoProject,
    #[error("the files of the project cannot be read")]
    Unreadable,
    #[error("the run has not recorded the container")]
    NoContainer,
    #[error(transparent)]
    Inseparable(#[from] Inseparable),
}

impl Place {
    pub(super) fn of(
        hunter: &Hunter<'_>,
        deployment: &Deployment,
        hit: &[&Container],
    ) -> Result<Self, NoPlace> {
        let flags = &hunter.base.args.containers;
        if flags.pods.is_some() {
            let kubeconfig = flags.kubeconfig.as_ref().and_then(|file| std::path::absolute(file).ok());
            let mut words = Vec::from_iter(kubeconfig.map(|file| format!("--kubeconfig={}", file.display())));
            words.extend(flags.context.as_ref().map(|context| format!("--context={context}")));
            return Ok(Place::Cluster { flags: words });
        }
        let options = match &hunter.menu.plan().backend {
            Backend::Attached(options) if !hit.is_empty() => options,
            _ => return Err(NoPlace::NoContainer),
        };
        let project = match &options.source {
            Source::Compose(project) => Arc::clone(project),
            Source::Containers(_) | Source::Pods(_) => Arc::new(project_of(deployment)?),
        };
        let services = with_needs(&project, options.services.clone());
        let options = Options { services, ..Options::clone(options) };
        let instance = project.second_instance(&options)?;
        Ok(Place::Compose { instance, services: options.services })
    }

    pub(super) fn write_files(&self, folder: &Path) -> std::io::Result<()> {
        let Place::Compose { instance, .. } = self else { return Ok(()) };
        let header =
            "# Keeps the instance that ISSUE.md starts apart from yours. Use it only with those commands.";
        std::fs::write(folder.join(OVERRIDE_FILE), format!("{header}\n{}", instance.override_file))
    }

    /// Says what the steps touch.
    pub(super) fn opening(&self) -> String {
        match self {
            Place::Compose { instance, .. } => {
                let mut text = format!(
                    "Run these commands in the folder of this file, with any variables that you export for Compose. \
                     They start a second instance of the project, \
                     named `{PROJECT}`, and remove it again. `{OVERRIDE_FILE}` gives it empty volumes, copies of the \
                     directories that it can write to, networks of its own and no ports, so your own instance and its \
                     data stay untouched. That file needs Compose 2.24.4 or later. It has the mounts as they were \
                     tested, so check a fix with `stormglass confirm`."
                );
                if instance.has_fixed_subnets {
                    text += " The project has fixed subnets, so use an engine on which your own instance is not up.";
                }
                text
            }
            Place::Cluster { .. } => "**These commands delete pods, and with them any data that the finding is about.** \
                 Install the same release in a namespace whose data may be lost, and set `STEPS_NAMESPACE` to its name. \
                 Until then, they do nothing."
                .to_owned(),
        }
    }

    /// Returns the shell functions of the platform. A line that is run without them fails, and touches nothing.
    pub(super) fn definitions(&self) -> Vec<String> {
        vec![match self {
            Place::Compose { instance, .. } => {
                let flag =
                    |name: &str, file: &Path| format!("{name} {} ", quote(&file.display().to_string()));
                let env_files = instance.env_files.iter().map(|file| flag("--env-file", file));
                let own = env_files.chain(instance.files.iter().map(|file| flag("-f", file)));
                format!(
                    "second() {{ docker compose -p {PROJECT} {}-f {OVERRIDE_FILE} \"$@\"; }}",
                    String::from_iter(own)
                )
            }
            Place::Cluster { flags } => {
                format!("kube() {{ kubectl {} --namespace={NAMESPACE} \"$@\"; }}", shell_words(flags))
            }
        }]
    }

    pub(super) fn start(&self) -> Vec<String> {
        match self {
            Place::Compose { instance, services } => {
                let mut lines = instance.preparation.clone();
                lines.push(format!("second up --detach --no-build --no-deps {}", shell_words(services)));
                lines
            }
            // `retry` would hide the error for a namespace that is not set.
            Place::Cluster { .. } => vec!["kube get pods".to_owned()],
        }
    }

    pub(super) fn end(&self) -> Vec<String> {
        let Place::Compose { instance, services } = self else { return Vec::new() };
        // Compose would pass over the services of a profile.
        let mut lines = vec![format!("second down --volumes --timeout 1 {}", shell_words(services))];
        lines.extend(instance.removal.clone());
        lines
    }

    /// Returns the words that run a program in a container.
    pub(super) fn exec(&self, container: &Container) -> Option<String> {
        Some(match container.origin.as_ref()? {
            ContainerOrigin::Compose { .. } => format!("docker exec {}", name(container)?),
            ContainerOrigin::Pod { container: inner, .. } => {
                format!("kube exec {} -c {} --", name(container)?, quote(inner))
            }
        })
    }

    /// Returns the commands that inject a fault, and those that heal it.
    pub(super) fn fault(&self, fault: PlainFault, hit: &[&Container]) -> Option<[Vec<String>; 2]> {
        let names = hit.iter().map(|container| name(container)).collect::<Option<Vec<_>>>()?.join(" ");
        let Place::Compose { instance, .. } = self else {
            // kubectl can neither signal process 1 of a container nor cut its links.
            let is_possible = fault == PlainFault::Replace && !hit.is_empty();
            return is_possible.then(|| [vec![format!("kube delete pod {names}")], Vec::new()]);
        };
        let pair =
            |inject: &str, heal: &str| [inject, heal].map(|verb| vec![format!("docker {verb} {names}")]);
        let mut services = hit.iter().map(|container| service(container)).collect::<Option<Vec<_>>>()?;
        services.dedup();
        Some(match fault {
            // No restart policy answers `docker kill`.
            PlainFault::Kill | PlainFault::Crash => pair("kill", "start"),
            PlainFault::Terminate => pair("stop", "start"),
            PlainFault::Pause => pair("pause", "unpause"),
            PlainFault::Replace => {
                let command = format!(
                    "second up --detach --no-build --no-deps --force-recreate {}",
                    shell_words(&services)
                );
                [vec![command], Vec::new()]
            }
            PlainFault::Isolate => {
                let memberships = instance.memberships(services.first()?);
                if memberships.is_empty() {
                    return None;
                }
                let cut = |it| format!("docker network disconnect {} {names}", network_name(it));
                let heal = |it| reconnection(it, &names);
                [memberships.iter().map(cut).collect(), memberships.iter().map(heal).collect()]
            }
        })
    }
}

fn network_name(membership: &Membership) -> String {
    quote(&format!("{PROJECT}_{}", membership.network))
}

/// The engine forgets the names and the address of a container that it disconnects.
fn reconnection(membership: &Membership, container: &str) -> String {
    let mut flags =
        Vec::from_iter(membership.aliases.iter().map(|alias| format!("--alias {}", quote(alias))));
    flags.extend(membership.address.as_ref().map(|address| format!("--ip {}", quote(address))));
    format!("docker network connect {} {} {container}", flags.join(" "), network_name(membership))
}

/// Returns the project of running containers, as a copy without data would have it.
fn project_of(deployment: &Deployment) -> Result<Project, NoPlace> {
    let files = files_of_all(deployment).ok_or(NoPlace::NoProject)?;
    let settings = CopySettings { allowed: &BTreeSet::new(), left_out: &[], data: Data::Empty };
    Project::read(&files).and_then(|project| project.for_copy(&settings)).map_err(|_| NoPlace::Unreadable)
}

/// Returns the files of the one project to which all running containers belong.
fn files_of_all(deployment: &Deployment) -> Option<Vec<std::path::PathBuf>> {
    let files_of = |container: &Container| match &container.origin {
        Some(ContainerOrigin::Compose { files, .. }) if !files.is_empty() => Some(files.clone()),
        _ => None,
    };
    let first = files_of(deployment.containers.first()?)?;
    deployment
        .containers
        .iter()
        .all(|container| files_of(container).as_ref() == Some(&first))
        .then_some(first)
}

/// Adds the services that Compose starts with these.
fn with_needs(project: &Project, mut services: Vec<String>) -> Vec<String> {
    let mut next = 0;
    while let Some(name) = services.get(next).cloned() {
        let outline = project.services().iter().find(|service| service.name == name);
        for need in outline.into_iter().flat_map(|service| &service.needs) {
            let exists = project.services().iter().any(|service| service.name == *need);
            if exists && !services.contains(need) {
                services.push(need.clone());
            }
        }
        next += 1;
    }
    services
}

fn service(container: &Container) -> Option<String> {
    match container.origin.as_ref()? {
        ContainerOrigin::Compose { service, .. } => Some(service.clone()),
        ContainerOrigin::Pod { .. } => None,
    }
}

/// Returns the word for a container of the second instance, or for a pod.
pub(super) fn name(container: &Container) -> Option<String> {
    Some(match container.origin.as_ref()? {
        ContainerOrigin::Compose { service, number, .. } => quote(&format!("{PROJECT}-{service}-{number}")),
        ContainerOrigin::Pod { selector: None, name, .. } => quote(name),
        ContainerOrigin::Pod { selector: Some(selector), .. } => {
            format!("\"$(kube get pods -l {} -o 'jsonpath={{.items[0].metadata.name}}')\"", quote(selector))
        }
    })
}
