//! Guesses from the settings which servers belong together, and which commands would test them.
//!
//! A wrong guess gives no wrong verdict: the running servers must show that they are one system.

use std::cmp::Reverse;

use super::companions::{is_sentinel, is_setup_step};
use super::products::is_proxy;
use super::proxies::entrance;
use crate::adapter::attachment::ServiceOutline;
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::{Product, Variant, words};

/// Parts of the names of services that are one of several servers.
const ROLE_WORDS: [&str; 9] =
    ["master", "primary", "replica", "slave", "secondary", "standby", "arbiter", "node", "shard"];

/// A run that tests one system of a deployment with a built-in client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuggestedRun {
    /// The name of the target.
    pub target: &'static str,
    /// The values of `--service`. There are none if the deployment has no other system of this product.
    pub services: Vec<String>,
    /// The values of `--service` with which clients go through a proxy instead.
    pub proxies: Vec<String>,
}

/// A service with the texts of its settings.
struct Described<'a> {
    service: &'a ServiceOutline,
    /// In lower case.
    texts: Vec<String>,
}

impl<'a> Described<'a> {
    fn of(service: &'a ServiceOutline) -> Self {
        let settings = ContainerSettings::of_outline(service);
        let others = service.files.values().flat_map(|text| words::of_text(text));
        let others = Vec::from_iter(others.chain(words::of_arguments(&service.health_check)));
        let texts = settings.texts().chain(others.iter().map(String::as_str)).chain([service.image.as_str()]);
        Described { service, texts: texts.map(str::to_lowercase).collect() }
    }

    fn has_any(&self, parts: &[&str]) -> bool {
        self.texts.iter().any(|text| parts.iter().any(|part| text.contains(part)))
    }

    fn mentions(&self, other: &ServiceOutline) -> bool {
        let names =
            Vec::from_iter([&other.name].into_iter().chain(&other.aliases).map(|name| name.to_lowercase()));
        let is_in_host = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let mut hosts = self.texts.iter().flat_map(|text| text.split(|c| !is_in_host(c)));
        other.name != self.service.name && hosts.any(|host| names.iter().any(|name| name == host))
    }

    fn refers_to(&self, other: &ServiceOutline) -> bool {
        self.service.needs.contains(&other.name) || self.mentions(other)
    }

    fn has_role_name(&self) -> bool {
        ROLE_WORDS.iter().any(|word| self.service.name.contains(word))
    }
}

/// Returns whether the settings of a service name another as a host, or make it wait for that one.
pub(super) fn refers_to(service: &ServiceOutline, other: &ServiceOutline) -> bool {
    Described::of(service).refers_to(other)
}

/// Returns whether the settings of a service show that its server is part of a cluster.
pub(super) fn is_clustered(product: &Product, service: &ServiceOutline) -> bool {
    Described::of(service).has_any(product.cluster_marks)
}

/// Returns the built-in target that knows what the servers with these `names` promise.
pub(super) fn variant_of(product: &Product, names: &[String], all: &[ServiceOutline]) -> &'static str {
    let is_in = |variant: &Variant, server: &ServiceOutline| {
        let has_image = |part: &&str| server.image.contains(part) || server.base_image.contains(part);
        variant.images.iter().any(has_image) || Described::of(server).has_any(variant.marks)
    };
    let is_used = |variant: &&Variant| all.iter().any(|it| names.contains(&it.name) && is_in(variant, it));
    product.variants.iter().find(is_used).map_or(product.protocol, |variant| variant.target)
}

/// Divides the services with these `names` into systems. Each has the names of its servers and Sentinels.
pub(super) fn systems(product: &Product, names: &[String], all: &[ServiceOutline]) -> Vec<Vec<String>> {
    let described = Vec::from_iter(all.iter().map(Described::of));
    let (members, others): (Vec<_>, Vec<_>) =
        described.iter().partition(|it| names.contains(&it.service.name));
    let is_marked =
        |it: &Described<'_>| it.has_any(product.cluster_marks) || is_sentinel(product, it.service);
    let knows_members = |it: &Described<'_>| members.iter().any(|other| it.refers_to(other.service));
    // The settings in an image of the project are unknown.
    let may_join = |it: &Described<'_>| is_marked(it) || it.service.is_built;
    let joiners = Vec::from_iter(others.iter().filter(|it| {
        let is_own_step = is_setup_step(it.service) && (is_marked(it) || product.is_in(it.service));
        is_own_step || is_proxy(it.service)
    }));
    let are_linked = |one: &Described<'_>, other: &Described<'_>| {
        let is_undirected = may_join(one) && !knows_members(one) && may_join(other) && !knows_members(other);
        may_join(one) && one.refers_to(other.service)
            || one.service.needs.contains(&other.service.name)
            || is_undirected
            || one.has_role_name() && other.has_role_name() && !knows_members(one) && !knows_members(other)
            || is_sentinel(product, one.service) && !knows_members(one)
            || joiners.iter().any(|step| step.refers_to(one.service) && step.refers_to(other.service))
    };
    let mut systems: Vec<Vec<&Described<'_>>> = Vec::new();
    for member in &members {
        let is_linked = |system: &mut Vec<&Described<'_>>| {
            system.iter().any(|it| are_linked(it, member) || are_linked(member, it))
        };
        let mut joined = Vec::from_iter(systems.extract_if(.., is_linked).flatten());
        joined.push(member);
        systems.push(joined);
    }
    let in_order = |system: Vec<&Described<'_>>| {
        Vec::from_iter(names.iter().filter(|name| system.iter().any(|it| it.service.name == **name)).cloned())
    };
    systems.into_iter().map(in_order).collect()
}

/// Returns the names of the services that keep running a server or a Sentinel of a product.
pub(super) fn servers_of(product: &Product, all: &[ServiceOutline]) -> Vec<String> {
    // Such a container only offers the tools of its image.
    let is_idle =
        |it: &ServiceOutline| it.command.first().is_some_and(|word| word == "sleep" || word == "tail");
    let keeps_running = |it: &ServiceOutline| !it.nodes.is_empty() && !is_setup_step(it);
    let servers = all.iter().filter(|it| product.is_in(it) && keeps_running(it) && !is_idle(it));
    servers.map(|service| service.name.clone()).collect()
}

/// Returns the servers to which a proxy passes its connections.
pub(super) fn behind(product: &Product, proxy: &ServiceOutline, all: &[ServiceOutline]) -> Vec<String> {
    let mut systems = systems(product, &servers_of(product, all), all);
    let described = Described::of(proxy);
    if systems.len() > 1 || !is_proxy(proxy) {
        systems.retain(|system| all.iter().any(|it| system.contains(&it.name) && described.refers_to(it)));
    }
    systems.concat()
}

/// Returns the services in which the servers with these `names` elect their primary. They need not wait for those.
pub(super) fn coordinators(names: &[String], all: &[ServiceOutline]) -> Vec<String> {
    let servers = Vec::from_iter(all.iter().filter(|it| names.contains(&it.name)).map(Described::of));
    let is_patroni =
        |it: &Described<'_>| it.has_any(&["patroni", "spilo"]) || it.service.name.contains("patroni");
    let mut needed = Vec::new();
    for product in Product::all().filter(|product| product.is_coordinator) {
        let members = servers_of(product, all);
        let is_used = |member: &ServiceOutline| {
            let users = servers.iter().filter(|it| !product.is_in(it.service));
            members.contains(&member.name)
                && users.into_iter().any(|it| it.refers_to(member) || is_patroni(it))
        };
        if all.iter().any(is_used) {
            needed.extend(members);
        }
    }
    needed
}

/// Returns a run for each system of a deployment that a built-in client can test. The main one is first.
pub fn suggested_runs(all: &[ServiceOutline]) -> Vec<SuggestedRun> {
    let mut ranked = Vec::new();
    for product in Product::all() {
        let systems = systems(product, &servers_of(product, all), all);
        for names in &systems {
            let members = Vec::from_iter(all.iter().filter(|it| names.contains(&it.name)));
            let others = all.iter().filter(|it| super::target_for(it).is_some() && !product.is_in(it));
            let others = Vec::from_iter(others.map(|it| it.name.clone()));
            let is_auxiliary = coordinators(&others, all).iter().any(|name| names.contains(name));
            let stores_nothing = !product.storage_marks.is_empty()
                && !members.iter().any(|it| Described::of(it).has_any(product.storage_marks));
            let nodes: usize = members.iter().map(|it| it.nodes.len()).sum();
            let services = if systems.len() > 1 { names.clone() } else { Vec::new() };
            let to_member = |proxy| {
                members
                    .iter()
                    .find_map(|server| entrance(product, proxy, server).filter(|_| refers_to(proxy, server)))
            };
            let proxies = all.iter().filter_map(to_member).collect();
            let position = all.iter().position(|it| names.contains(&it.name));
            let rank = (stores_nothing, is_auxiliary, Reverse(nodes), position, product.precedence);
            ranked.push((rank, SuggestedRun { target: product.protocol, services, proxies }));
        }
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, run)| run).collect()
}

/// Lists the flags that select each of several systems.
pub(super) fn choices(systems: &[Vec<String>]) -> String {
    let flags =
        |names: &Vec<String>| Vec::from_iter(names.iter().map(|name| format!("--service {name}"))).join(" ");
    Vec::from_iter(systems.iter().map(|names| format!("`{}`", flags(names)))).join(" or ")
}
