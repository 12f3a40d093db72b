//! Rewrites a resolved Compose file, so that its copy shares no name, port, network or volume with another.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::hazards::{is_foreign_volume, uses_parts_of};
use super::repairs::repair;
use super::{Allowance, Project, entries};
use crate::backend::attached::Options;
use crate::backend::attached::engine::successor::{IRREPLACEABLE, PROVIDED_FILES};
use crate::backend::docker::owner::Owner;
use crate::backend::kubectl::{list, text};

/// The fields of a service that a copy lacks, each with what follows from that.
pub(super) const DROPPED_FIELDS: [(&str, &str); 10] = [
    ("ports", "nothing is published, also if a server announces such a port"),
    ("container_name", "the name is a network alias"),
    ("build", "the copy uses the image that was built last"),
    ("pull_policy", "the copy uses the image that the engine has"),
    ("pull_refresh_after", "the copy uses the image that the engine has"),
    ("develop", "no files are watched"),
    ("profiles", "the profile is active"),
    ("labels", "a proxy cannot route your requests to the copy"),
    ("label_file", "a proxy cannot route your requests to the copy"),
    ("logging", "the run reads the engine's default log"),
];
/// Leaves room for the id of the run in the 63 bytes of a host name.
const MAX_HOST_NAME_CHARS: usize = 50;
pub(super) const BRIDGE_NAME: &str = "com.docker.network.bridge.name";

/// Returns the name of a run's project. Those of its containers begin with it, as `stormglass clean` requires.
pub(super) fn project_name(owner: &Owner) -> String {
    format!("stormglass-{}", owner.run)
}

impl Project {
    /// Returns the file of a copy with the services of `options`. The project must have its stand-ins.
    pub(super) fn private_copy(&self, options: &Options, owner: &Owner) -> Json {
        let project = project_name(owner);
        let mut copy = json!({"name": project, "services": {}, "networks": {}, "volumes": {}});
        for kind in ["secrets", "configs", "models"] {
            if let Some(section) = self.resolved.get(kind) {
                copy[kind] = section.clone();
            }
        }
        for name in &options.services {
            copy["services"][name] = self.private_service(name, options, owner);
        }
        let services = Vec::from_iter(entries(&copy["services"]).map(|(_, service)| service.clone()));
        let networks = services.iter().flat_map(|service| entries(&service["networks"]));
        for name in BTreeSet::from_iter(networks.map(|(name, _)| name)) {
            let mut network = self.resolved["networks"][name].clone();
            network["name"] = json!(format!("{project}_{name}"));
            network["labels"] = json!(owner.labels());
            if !options.allowed.contains(&Allowance::Internet) {
                network["internal"] = json!(true);
            }
            network.get_mut("driver_opts").and_then(Json::as_object_mut).map(|it| it.remove(BRIDGE_NAME));
            copy["networks"][name] = network;
        }
        let mounts = services.iter().flat_map(|service| list(&service["volumes"]));
        for name in
            mounts.filter(|mount| mount["type"] == "volume").filter_map(|mount| mount["source"].as_str())
        {
            let mut volume = self.resolved["volumes"][name].clone();
            if !is_foreign_volume(&volume) {
                volume["name"] = json!(format!("{project}_{name}"));
                volume["labels"] = json!(owner.labels());
            }
            copy["volumes"][name] = volume;
        }
        copy
    }

    /// Returns the paths of the configs and secrets that Compose writes into a container, because they are no files.
    fn provided_files(&self, service: &Json) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for (kind, dir) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for used in list(&service[kind]) {
                let name = text(&used["source"]);
                if self.resolved[kind][name]["file"].is_null() {
                    paths.push(Path::new(dir).join(used["target"].as_str().unwrap_or(name)));
                }
            }
        }
        paths
    }

    /// Says why a new container would not be what Compose makes of the service.
    fn obstacle_to_replacement(&self, name: &str) -> Option<String> {
        if !list(&self.resolved["services"][name]["post_start"]).is_empty() {
            return Some("only Compose runs its `post_start` hooks".to_owned());
        }
        let (other, _) = entries(&self.resolved["services"]).find(|(_, other)| uses_parts_of(other, name))?;
        Some(format!("the service `{other}` uses its namespaces or volumes"))
    }

    fn private_service(&self, name: &str, options: &Options, owner: &Owner) -> Json {
        let original = &self.resolved["services"][name];
        let mut service = original.clone();
        if let Some(fields) = service.as_object_mut() {
            fields.retain(|field, _| DROPPED_FIELDS.iter().all(|(dropped, _)| field != dropped));
        }
        repair(&mut service);
        service["image"] = json!(self.image_of(name));
        service["labels"] = json!(owner.labels());
        let provided = self.provided_files(original);
        if !provided.is_empty() {
            service["labels"][PROVIDED_FILES] = json!(json!(provided).to_string());
        }
        if let Some(reason) = self.obstacle_to_replacement(name) {
            service["labels"][IRREPLACEABLE] = json!(reason);
        }
        // Other containers may know this one by the name that it has in the user's project.
        let is_single = self.services.iter().any(|it| it.name == name && it.nodes.len() == 1);
        let default_name = is_single.then(|| format!("{}-{name}-1", text(&self.resolved["name"])));
        let mut names =
            Vec::from_iter(original["container_name"].as_str().map(str::to_owned).or(default_name));
        if let Some(host_name) = self.hidden_host_name(name, options) {
            // Unlike the default one, it survives a replacement. Some servers name their data after it.
            let label = host_name.split('.').next().unwrap_or_default();
            service["hostname"] = json!(format!("{label:.MAX_HOST_NAME_CHARS$}-{}", owner.run));
            names.push(host_name.to_owned());
        }
        for (_, settings) in service.get_mut("networks").and_then(Json::as_object_mut).into_iter().flatten() {
            let mut aliases = list(&settings["aliases"]).to_vec();
            aliases.extend(
                names.iter().map(|name| json!(name)).filter(|it| !list(&settings["aliases"]).contains(it)),
            );
            if !aliases.is_empty() {
                settings["aliases"] = Json::Array(aliases);
            }
        }
        service
    }
}
