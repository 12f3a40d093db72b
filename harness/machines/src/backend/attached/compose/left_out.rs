//! Removes the services and mounts that `--without` names, and the dependencies on services that do not start.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use serde_json::{Value as Json, json};
use workloads::nearest::did_you_mean;

use super::binds::{is_copyable, source_of};
use super::entries;
use super::hazards::uses_parts_of;
use crate::backend::attached::AttachError;
use crate::backend::kubectl::{list, text};

/// Begins the keys of the volumes that replace directories.
pub(super) const VOLUME_PREFIX: &str = "without.";

/// A value of `--without`: `SERVICE`, or `SERVICE:PATH` for the mount at that path in its container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    pub(super) service: String,
    pub(super) mount: Option<String>,
}

impl FromStr for LeftOut {
    type Err = AttachError;

    fn from_str(text: &str) -> Result<Self, AttachError> {
        let (service, mount) = match text.split_once(':') {
            Some((service, mount)) => (service, Some(mount)),
            None => (text, None),
        };
        if service.is_empty() || mount.is_some_and(|mount| !mount.starts_with('/')) {
            let remedy =
                "write a service, such as `metrics`, or a mount, such as `worker:/var/run/docker.sock`";
            return Err(AttachError::Refused(remedy.to_owned()));
        }
        Ok(LeftOut { service: service.to_owned(), mount: mount.map(str::to_owned) })
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.service)?;
        self.mount.as_ref().map_or(Ok(()), |mount| write!(f, ":{mount}"))
    }
}

impl LeftOut {
    fn refusal(&self, reason: &str) -> AttachError {
        AttachError::Refused(format!("cannot leave out `{self}`: {reason}"))
    }

    fn is_mount(&self, mount: &Json) -> bool {
        self.mount.as_ref().is_some_and(|path| Path::new(path) == Path::new(text(&mount["target"])))
    }

    /// Fails unless the project has this part, and works without `all`.
    fn check(&self, project: &Json, all: &[LeftOut]) -> Result<(), AttachError> {
        let services = &project["services"];
        let Some(service) = services.get(&self.service) else {
            let known = Vec::from_iter(entries(services).map(|(name, _)| name.as_str()));
            let hint = did_you_mean(&self.service, &known);
            return Err(
                self.refusal(&format!("unknown service{hint}; expected one of: {}", known.join(", ")))
            );
        };
        let mounts = list(&service["volumes"]);
        if self.mount.is_some() {
            if mounts.iter().any(|mount| self.is_mount(mount)) {
                return Ok(());
            }
            let known = Vec::from_iter(mounts.iter().map(|mount| text(&mount["target"])));
            return Err(self.refusal(&match known.is_empty() {
                true => "the service has no mounts".to_owned(),
                false => format!("the service has no such mount; expected one of: {}", known.join(", ")),
            }));
        }
        let stays = |name: &str| !all.iter().any(|other| other.service == name && other.mount.is_none());
        match entries(services).find(|(name, other)| stays(name) && uses_parts_of(other, &self.service)) {
            Some((user, _)) => {
                Err(self.refusal(&format!("`{user}` uses its namespaces or volumes; leave out both")))
            }
            None => Ok(()),
        }
    }
}

/// Removes these parts from a resolved project.
pub(super) fn remove(project: &mut Json, all: &[LeftOut]) -> Result<(), AttachError> {
    all.iter().try_for_each(|part| part.check(project, all))?;
    let mut replaced = Vec::new();
    for part in all.iter().filter(|part| part.mount.is_some()) {
        let mut mounts = list(&project["services"][&part.service]["volumes"]).to_vec();
        for mount in mounts.iter_mut().filter(|mount| part.is_mount(mount) && needs_volume(mount)) {
            let source = source_of(mount);
            if !replaced.contains(&source) {
                replaced.push(source.clone());
            }
            let key = format!(
                "{VOLUME_PREFIX}{}",
                replaced.iter().position(|known| *known == source).unwrap_or_default()
            );
            project["volumes"][&key] = json!({});
            *mount = json!({"type": "volume", "source": key, "target": mount["target"]});
        }
        mounts.retain(|mount| !part.is_mount(mount) || text(&mount["source"]).starts_with(VOLUME_PREFIX));
        project["services"][&part.service]["volumes"] = Json::Array(mounts);
    }
    if let Some(services) = project["services"].as_object_mut() {
        services.retain(|name, _| !all.iter().any(|part| part.service == *name && part.mount.is_none()));
    }
    forget_absent_services(project);
    Ok(())
}

/// What services write to a directory must still be shared and outlive their containers, or it would seem lost.
fn needs_volume(mount: &Json) -> bool {
    is_copyable(mount) && mount["read_only"] != true && !source_of(mount).is_file()
}

/// Compose keeps an optional dependency on a service whose profile is off.
pub(super) fn forget_absent_services(project: &mut Json) {
    let present = Vec::from_iter(entries(&project["services"]).map(|(name, _)| name.clone()));
    let is_present = |name: &str| present.iter().any(|known| known == name);
    for service in project["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        if let Some(Json::Object(needs)) = service.get_mut("depends_on") {
            needs.retain(|name, _| is_present(name));
        }
        if let Some(Json::Array(links)) = service.get_mut("links") {
            links.retain(|link| text(link).split(':').next().is_some_and(is_present));
        }
    }
}
