//! An override file with which `docker compose` alone starts a second instance of a project beside the user's own.
//!
//! Another project name is not enough. Both instances would have the same ports, container names, named volumes, named
//! networks and directories.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};
use targets::internal::attached::target_for;

use super::{Project, entries, hazards};
use crate::backend::kubectl::{list, text};

/// A server only reads the directories that are mounted here.
const SETTINGS_DIRS: [&str; 4] = ["/etc", "/usr/local/etc", "/docker-entrypoint-initdb.d", "/run/secrets"];

/// What starts a second instance.
pub struct SecondInstance {
    /// The project's own files, as full paths.
    pub files: Vec<PathBuf>,
    /// The text of the file that follows them.
    pub override_file: String,
}

impl Project {
    /// Returns the files of an instance of these services that shares nothing with another, and reaches no other
    /// machine. The project must be as [`Project::read`] has returned it.
    ///
    /// # Errors
    /// Says what two instances would share.
    pub fn second_instance(&self, services: &[String]) -> Result<SecondInstance, String> {
        if self.has_fixed_subnets() {
            return Err("the project has fixed subnets".to_owned());
        }
        let mut file = "services:\n".to_owned();
        for name in services {
            file += &self.separated(name).map_err(|reason| format!("the service {name} {reason}"))?;
        }
        // Whole lists are replaced, so a mount or a network that the project gains later is not shared either.
        for (kind, own) in [("networks", json!({"internal": true})), ("volumes", json!({}))] {
            let all = Json::from_iter(entries(&self.resolved[kind]).map(|(name, _)| (name, own.clone())));
            let _ = writeln!(file, "{kind}: !override {all}");
        }
        let files = self
            .location
            .files()
            .iter()
            .map(|file| std::path::absolute(file).unwrap_or_else(|_| file.clone()));
        Ok(SecondInstance { files: files.collect(), override_file: file })
    }

    /// Returns the networks of a service.
    pub fn networks_of(&self, service: &str) -> Vec<String> {
        entries(&self.resolved["services"][service]["networks"]).map(|(name, _)| name.clone()).collect()
    }

    /// Returns the entry of a service. The error completes "the service …".
    fn separated(&self, name: &str) -> Result<String, String> {
        let service = &self.resolved["services"][name];
        if service.is_null() {
            return Err("is not in the project's files".to_owned());
        }
        let mode = text(&service["network_mode"]);
        let has_own_network = mode.is_empty() || mode == "none" || mode.starts_with("service:");
        if !has_own_network || hazards::check(&self.resolved, &[name.to_owned()], &BTreeSet::new()).is_err() {
            return Err("reaches beyond its project".to_owned());
        }
        // Compose would look for a built image under the name of the new project.
        let mut entry = format!("  {}:\n    image: {}\n", json!(name), json!(self.image_of(name)));
        for field in ["container_name", "ports", "labels"] {
            let _ = writeln!(entry, "    {field}: !reset null");
        }
        let mounts = list(&service["volumes"]).iter().map(|mount| self.private_mount(name, mount));
        let _ = writeln!(entry, "    volumes: !override {}", mounts.collect::<Result<Json, _>>()?);
        Ok(entry)
    }

    /// Replaces a mount through which the service could write to the user's files.
    fn private_mount(&self, service: &str, mount: &Json) -> Result<Json, String> {
        if mount["type"] != "bind" || mount["read_only"] == true {
            return Ok(mount.clone());
        }
        let source = Path::new(text(&mount["source"]));
        let target = text(&mount["target"]);
        let is_server = self.services.iter().any(|it| it.name == service && target_for(it).is_some());
        let has_settings = SETTINGS_DIRS.iter().any(|dir| Path::new(target).starts_with(dir));
        if source.is_file() || has_settings {
            Ok(json!({"type": "bind", "source": source, "target": target, "read_only": true}))
        } else if is_server {
            Ok(json!({"type": "volume", "target": target}))
        } else {
            // It can be code as well as data.
            Err(format!("can write to {}", source.display()))
        }
    }
}
