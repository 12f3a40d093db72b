//! An override file with which `docker compose` alone starts a second instance of a project beside the user's own.
//!
//! Another project name is not enough. Both instances would have the same ports, container names, named volumes, named
//! networks and directories. The file takes what replaces them from the private copy of a run.

mod copies;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::files::Files;
use super::{Allowance, Options, Project, entries, hazards};
use crate::backend::docker::owner::Owner;
use crate::backend::kubectl::{list, text};

/// The fields of a service that the second instance lacks, also if the project gains them later.
const RESET_FIELDS: [&str; 4] = ["container_name", "ports", "labels", "pull_policy"];
/// The fields that it takes from the private copy, and lacks if that does.
const COPIED_FIELDS: [&str; 5] = ["network_mode", "networks", "depends_on", "links", "volumes"];

/// What starts a second instance.
pub struct SecondInstance {
    /// The project's own files, as full paths.
    pub files: Vec<PathBuf>,
    /// The `.env` files, if Compose would not find them all beside those.
    pub env_files: Vec<PathBuf>,
    /// The text of the file that follows them.
    pub override_file: String,
    /// The shell commands that copy the writable bind mounts. The file needs their variable.
    pub preparation: Vec<String>,
    /// The command that removes those copies.
    pub removal: Option<String>,
    /// Whether the engine refuses it while the user's own instance has its networks.
    pub has_fixed_subnets: bool,
    services: Json,
}

/// How a container is connected to one network.
pub struct Membership {
    /// The key of the network in the project.
    pub network: String,
    /// The names by which the others find it.
    pub aliases: Vec<String>,
    /// Its fixed address.
    pub address: Option<String>,
}

/// Why plain commands cannot keep a second instance apart from the first.
#[derive(Debug, thiserror::Error)]
pub enum Inseparable {
    /// Its containers run, but the files have changed since.
    #[error("the service {0} is not in the project's files")]
    Unknown(String),
    /// It needs `--allow`.
    #[error("the service {0} reaches beyond its project")]
    Hazard(String),
    /// The files of a writable bind mount are unreadable, or too many lie between its data.
    #[error("a few commands cannot copy {} without its data", .0.display())]
    Mount(PathBuf),
}

impl SecondInstance {
    /// Its project name, with which the names of its containers and networks begin.
    pub const NAME: &str = "stormglass-steps";

    /// Returns what a container of this service loses when it is disconnected.
    pub fn memberships(&self, service: &str) -> Vec<Membership> {
        let membership = |(network, settings): (&String, &Json)| {
            let mut aliases = vec![service.to_owned()];
            aliases.extend(list(&settings["aliases"]).iter().map(|alias| text(alias).to_owned()));
            let address = settings["ipv4_address"].as_str().map(str::to_owned);
            Membership { network: network.clone(), aliases, address }
        };
        entries(&self.services[service]["networks"]).map(membership).collect()
    }
}

impl Project {
    /// Returns an instance of the services of `options` that shares nothing with another. The project must have its
    /// stand-ins.
    ///
    /// # Errors
    /// Says what two instances would share.
    pub fn second_instance(&self, options: &Options) -> Result<SecondInstance, Inseparable> {
        for name in &options.services {
            if self.resolved["services"][name].is_null() {
                return Err(Inseparable::Unknown(name.clone()));
            }
            if hazards::check(&self.resolved, std::slice::from_ref(name), &BTreeSet::new()).is_err() {
                return Err(Inseparable::Hazard(name.clone()));
            }
        }
        let owner = Owner::default();
        let sieve = self.sieve();
        let mut copy = self.private_copy(options, &owner);
        self.add_renamed_aliases(&mut copy);
        copies::replace_data_by_volumes(&mut copy, &sieve)?;
        let files = Files::redirect(&mut copy, Path::new(copies::ROOT), &[], &owner);
        let preparation = copies::commands(&files, &sieve)?;
        let absolute = |file: &PathBuf| std::path::absolute(file).unwrap_or_else(|_| file.clone());
        Ok(SecondInstance {
            files: self.location.files().iter().map(absolute).collect(),
            env_files: self.env_files().iter().map(absolute).collect(),
            override_file: self.override_file(&copy, options),
            removal: (!preparation.is_empty()).then(copies::removal),
            preparation,
            has_fixed_subnets: self.has_fixed_subnets(),
            services: copy["services"].take(),
        })
    }

    fn env_files(&self) -> Vec<PathBuf> {
        let dirs = self.location.settings_dirs();
        if dirs.len() == 1 {
            return Vec::new();
        }
        dirs.iter().map(|dir| dir.join(".env")).filter(|file| file.is_file()).collect()
    }

    /// A host name that a setting builds from `COMPOSE_PROJECT_NAME` changes with the name of the project.
    fn add_renamed_aliases(&self, copy: &mut Json) {
        let services = copy["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut());
        let networks = services.filter_map(|service| service.get_mut("networks")?.as_object_mut()).flatten();
        for aliases in networks.filter_map(|(_, settings)| settings.get_mut("aliases")?.as_array_mut()) {
            let with_name = aliases.iter().map(text).filter(|alias| alias.contains(self.name()));
            let renamed = Vec::from_iter(
                with_name.map(|alias| json!(alias.replacen(self.name(), SecondInstance::NAME, 1))),
            );
            aliases.extend(renamed);
        }
    }

    /// Whole lists are replaced, so a mount or a network that the project gains later is not shared either.
    fn override_file(&self, copy: &Json, options: &Options) -> String {
        let mut file = "services:\n".to_owned();
        for (name, service) in entries(&copy["services"]) {
            // Compose would look for a built image under the name of the new project.
            let _ = writeln!(file, "  {}:\n    image: {}", json!(name), service["image"]);
            let label_file = self.resolved["services"][name].get("label_file").map(|_| "label_file");
            for field in RESET_FIELDS.into_iter().chain(label_file) {
                let _ = writeln!(file, "    {field}: !reset null");
            }
            for field in COPIED_FIELDS {
                let tag = if service[field].is_null() { "!reset" } else { "!override" };
                let _ = writeln!(file, "    {field}: {tag} {}", service[field]);
            }
        }
        // Compose also checks the networks and volumes of the services that do not start.
        let networks = entries(&self.resolved["networks"]);
        let networks = Json::from_iter(networks.map(|(key, network)| (key, own_network(network, options))));
        let volumes = entries(&self.resolved["volumes"]).chain(entries(&copy["volumes"]));
        let volumes = Json::from_iter(volumes.map(|(key, _)| (key, json!({}))));
        file + &format!("networks: !override {networks}\nvolumes: !override {volumes}\n")
    }
}

fn own_network(original: &Json, options: &Options) -> Json {
    let is_internal = original["internal"] == true || !options.allowed.contains(&Allowance::Internet);
    let mut network = json!({"internal": is_internal});
    if !list(&original["ipam"]["config"]).is_empty() {
        network["ipam"] = original["ipam"].clone();
    }
    if original["enable_ipv6"] == true {
        network["enable_ipv6"] = json!(true);
    }
    network
}
