//! Replaces the networks and volumes that exist outside a project by ordinary ones, which each copy then gets anew.
//!
//! A network is replaced even if the user allows the real one. The services find each other in the stand-in, and
//! `real_networks` adds the real one without their names.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use super::hazards::is_foreign_volume;
use super::{Allowance, Options, entries};
use crate::backend::kubectl::{list, text};

/// The network of containers that name none. It has no DNS.
pub(super) const DEFAULT_BRIDGE: &str = "bridge";
/// These belong to the subnet of the real network, which a stand-in cannot have too.
const FIXED_ADDRESSES: [&str; 2] = ["ipv4_address", "ipv6_address"];

/// A service's use of something outside the project.
#[derive(Clone, Debug)]
pub(super) struct Use {
    pub(super) service: String,
    /// The name that the engine has for the network or volume.
    pub(super) name: String,
    pub(super) has_fixed_address: bool,
}

/// What the stand-ins of a project replace.
#[derive(Clone, Default)]
pub(super) struct Replaced {
    pub(super) networks: Vec<Use>,
    pub(super) volumes: Vec<Use>,
}

fn is_foreign_network(network: &Json) -> bool {
    network["external"] == true || network["driver"].as_str().is_some_and(|driver| driver != "bridge")
}

/// Returns the network of the engine that `network_mode` names, if it names one.
fn network_of_mode(service: &Json) -> Option<String> {
    match text(&service["network_mode"]) {
        "" | "none" | "host" => None,
        "default" => Some(DEFAULT_BRIDGE.to_owned()),
        mode => (!mode.contains(':')).then(|| mode.to_owned()),
    }
}

/// The foreign entries of `networks` or `volumes`. Several keys can name the same thing, and then share a stand-in.
struct Foreign {
    /// The engine's name for each key.
    names: BTreeMap<String, String>,
}

impl Foreign {
    /// Makes the foreign entries of a section ordinary ones.
    fn take(section: &mut Json, is_foreign: fn(&Json) -> bool) -> Self {
        let mut names = BTreeMap::new();
        for (key, entry) in section.as_object_mut().into_iter().flatten().filter(|(_, it)| is_foreign(it)) {
            names.insert(key.clone(), entry["name"].as_str().unwrap_or(key).to_owned());
            *entry = json!({});
        }
        Foreign { names }
    }

    /// Returns the key of the stand-in for the engine's `name`.
    fn stand_in(&self, name: &str) -> String {
        let first = self.names.iter().find(|(_, known)| *known == name);
        first.map_or_else(|| format!("outside.{name}"), |(key, _)| key.clone())
    }
}

fn replace_networks(project: &mut Json) -> Vec<Use> {
    let foreign = Foreign::take(&mut project["networks"], is_foreign_network);
    let mut uses = Vec::new();
    for (service, original) in entries(&project["services"].clone()) {
        let mut outside = Vec::from_iter(network_of_mode(original).map(|name| (name, json!({}))));
        let mut networks = json!({});
        for (key, settings) in entries(&original["networks"]) {
            match foreign.names.get(key) {
                Some(name) => outside.push((name.clone(), settings.clone())),
                None => networks[key] = settings.clone(),
            }
        }
        if outside.is_empty() {
            continue;
        }
        for (name, mut settings) in outside {
            let has_fixed_address = FIXED_ADDRESSES.iter().any(|field| !settings[field].is_null());
            if let Some(fields) = settings.as_object_mut() {
                fields
                    .retain(|field, _| !FIXED_ADDRESSES.contains(&field.as_str()) && field != "driver_opts");
            }
            let key = foreign.stand_in(&name);
            project["networks"][&key] = json!({});
            networks[&key] = settings;
            uses.push(Use { service: service.clone(), name, has_fixed_address });
        }
        if let Some(fields) = project["services"][service].as_object_mut() {
            fields.remove("network_mode");
            fields.insert("networks".to_owned(), networks);
        }
    }
    uses
}

fn replace_volumes(project: &mut Json) -> Vec<Use> {
    let foreign = Foreign::take(&mut project["volumes"], is_foreign_volume);
    let mut uses = Vec::new();
    for (service, original) in entries(&project["services"].clone()) {
        for (at, mount) in list(&original["volumes"]).iter().enumerate() {
            let name = foreign.names.get(text(&mount["source"])).filter(|_| mount["type"] == "volume");
            if let Some(name) = name {
                project["services"][service]["volumes"][at]["source"] = json!(foreign.stand_in(name));
                uses.push(Use { service: service.clone(), name: name.clone(), has_fixed_address: false });
            }
        }
    }
    uses
}

/// Returns the uses by the services that a run starts.
pub(super) fn started<'a>(uses: &'a [Use], options: &'a Options) -> impl Iterator<Item = &'a Use> {
    uses.iter().filter(|used| options.services.contains(&used.service))
}

/// Gives `project` its stand-ins. Only volumes that the user allows stay the real ones.
pub(super) fn replace(project: &mut Json, allowed: &BTreeSet<Allowance>) -> Replaced {
    let mut replaced = Replaced { networks: replace_networks(project), volumes: Vec::new() };
    if !allowed.contains(&Allowance::ExternalVolumes) {
        replaced.volumes = replace_volumes(project);
    }
    replaced
}
