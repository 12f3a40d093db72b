//! Says how a copy differs from its project.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use serde_json::Value as Json;

use super::binds::{is_copyable, is_written, source_of};
use super::data::{Data, Sieve};
use super::hazards::is_foreign_volume;
use super::left_out::{LeftOut, VOLUME_PREFIX};
use super::private::{BRIDGE_NAME, DROPPED_FIELDS};
use super::stand_ins::{Use, started};
use super::{Allowance, Project, entries};
use crate::backend::attached::Options;
use crate::backend::kubectl::{list, text};

/// Writes a path as the user would type it here.
fn shown(path: &Path) -> String {
    let here = std::env::current_dir().and_then(|dir| dir.canonicalize()).unwrap_or_default();
    match path.strip_prefix(here) {
        Ok(inside) if inside.as_os_str().is_empty() => ".".to_owned(),
        Ok(inside) => Path::new(".").join(inside).display().to_string(),
        Err(_) => path.display().to_string(),
    }
}

fn listed(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    Vec::from_iter(names.into_iter().map(|name| format!("`{}`", name.as_ref()))).join(", ")
}

impl Project {
    fn started_services<'a>(&'a self, options: &'a Options) -> impl Iterator<Item = (&'a String, &'a Json)> {
        entries(&self.resolved["services"]).filter(|(name, _)| options.services.contains(name))
    }

    fn started_mounts<'a>(&'a self, options: &'a Options) -> impl Iterator<Item = &'a Json> {
        self.started_services(options).flat_map(|(_, service)| list(&service["volumes"]))
    }

    fn started_networks<'a>(&'a self, options: &'a Options) -> BTreeSet<&'a String> {
        let networks = self.started_services(options).flat_map(|(_, service)| entries(&service["networks"]));
        networks.map(|(key, _)| key).collect()
    }

    fn copied_sources(&self, options: &Options) -> BTreeSet<PathBuf> {
        self.started_mounts(options)
            .filter(|mount| is_copyable(mount) && is_written(mount))
            .map(source_of)
            .collect()
    }

    /// Returns the places in the writable bind mounts at which the user's instance has stored data.
    fn stored_data(&self, options: &Options) -> Vec<String> {
        let mut known = self.stored_data.lock().unwrap_or_else(PoisonError::into_inner);
        let mut places = BTreeSet::new();
        for source in self.copied_sources(options) {
            let found =
                known.entry(source).or_insert_with_key(|source| Sieve::of(&self.resolved).data_in(source));
            places.extend(found.iter().cloned());
        }
        places.iter().map(|place| shown(place)).collect()
    }

    /// Returns the places whose data the copy starts with.
    pub(in crate::backend::attached) fn copied_data(&self, options: &Options) -> Vec<String> {
        if self.data == Data::Copied { self.stored_data(options) } else { Vec::new() }
    }

    /// Returns the differences that can change what a test finds.
    pub(in crate::backend::attached) fn differences(&self, options: &Options) -> BTreeSet<String> {
        let mut lines = BTreeSet::from_iter(self.file_warning.clone());
        for Use { name, .. } in started(&self.replaced.volumes, options) {
            lines.insert(format!("the copy has an empty volume in place of `{name}`"));
        }
        for Use { service, name, has_fixed_address } in started(&self.replaced.networks, options) {
            if !options.allowed.contains(&Allowance::ExternalNetworks) {
                lines.insert(format!("the copy has a private network in place of `{name}`"));
            }
            if *has_fixed_address {
                lines.insert(format!("the copy of `{service}` does not have its fixed address in `{name}`"));
            }
            if self.hidden_host_name(service, options).is_some() {
                lines.insert(format!(
                    "the copy of `{service}` has another host name, because a real network would announce it"
                ));
            }
        }
        for LeftOut { service, mount } in &self.left_out {
            lines.extend(
                mount.iter().map(|mount| format!("the copy of `{service}` lacks your mount at {mount}")),
            );
        }
        let stored = self.stored_data(options);
        if !stored.is_empty() {
            lines.insert(match self.data {
                Data::Empty => format!("the copy starts without your data in {}, and without any settings that lie among a database's files", stored.join(", ")),
                Data::Copied => format!("the copy starts with a copy of your data in {}", stored.join(", ")),
            });
        }
        lines
    }

    /// Returns the other differences: those that every copy has, and those that the user has asked for.
    pub(in crate::backend::attached) fn routine_differences(&self, options: &Options) -> Vec<String> {
        let mut lines = vec!["the project, its containers, networks and volumes have other names".to_owned()];
        let services = self.left_out.iter().filter(|part| part.mount.is_none());
        lines.extend(services.map(|part| format!("`{}` is left out", part.service)));
        let idle =
            self.services.iter().map(|service| &service.name).filter(|name| !options.services.contains(name));
        let idle = Vec::from_iter(idle);
        if !idle.is_empty() {
            lines.push(format!("not started, because the servers do not need them: {}", listed(idle)));
        }
        for (field, consequence) in DROPPED_FIELDS {
            let owners = self.started_services(options).filter(|(_, service)| !service[field].is_null());
            let owners = Vec::from_iter(owners.map(|(name, _)| name));
            if !owners.is_empty() {
                lines.push(format!("no `{field}` in {}: {consequence}", listed(owners)));
            }
        }
        lines.extend(self.differences_of_networks(options));
        lines.extend(self.differences_of_mounts(options));
        lines
    }

    fn differences_of_networks(&self, options: &Options) -> Vec<String> {
        let mut lines = Vec::new();
        if !options.allowed.contains(&Allowance::Internet) {
            lines.push("no other machine and no outside DNS server is reachable".to_owned());
        }
        for key in self.started_networks(options) {
            if self.lacks_route(key, options) {
                lines.push(format!("the network `{key}` gives no default route"));
            }
            if !self.resolved["networks"][key]["driver_opts"][BRIDGE_NAME].is_null() {
                lines.push(format!("the bridge of the network `{key}` has another name"));
            }
        }
        lines
    }

    fn differences_of_mounts(&self, options: &Options) -> Vec<String> {
        let mut lines = Vec::new();
        let named = self.started_mounts(options).filter(|mount| mount["type"] == "volume");
        let mut volumes = BTreeSet::from_iter(named.map(|mount| text(&mount["source"])));
        volumes.retain(|name| {
            !name.is_empty()
                && !name.starts_with(VOLUME_PREFIX)
                && !is_foreign_volume(&self.resolved["volumes"][name])
        });
        if !volumes.is_empty() {
            lines.push(format!("new, empty volumes: {}", listed(volumes)));
        }
        let sources = Vec::from_iter(self.copied_sources(options).iter().map(|source| shown(source)));
        if !sources.is_empty() {
            lines.push(format!("copies in place of writable bind mounts: {}", sources.join(", ")));
        }
        let on_disks = self
            .services
            .iter()
            .filter(|service| service.takes_disk && options.services.contains(&service.name));
        let on_disks = Vec::from_iter(on_disks.map(|service| &service.name));
        if options.needs.disks && !on_disks.is_empty() {
            lines.push(format!("a simulated disk under the volumes of {}", listed(on_disks)));
        }
        lines
    }
}
