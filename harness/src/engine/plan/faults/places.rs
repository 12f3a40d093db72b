//! Decides which nodes each fault may affect, from the roles and nodes that the flags name or spare.

use network::Partition;
use targets::internal::Role;

use super::{ClusterInfo, PlanError};
use crate::faults::entry::Entry;
use crate::faults::kinds::client::CLIENTS;
use crate::faults::kinds::network_fault::Carrier;
use crate::faults::place::{Place, PlacedEntry, Request};
use crate::faults::spec::{FaultError, NamedSpec, parse_selector};
use crate::faults::{Fault, FaultClass, FaultSpec, NodeFaultSpec, NodeSelector};

/// The roles and nodes of a run, as places for faults.
pub(super) struct Places<'a> {
    cluster: &'a ClusterInfo<'a>,
    roles: &'a [Role],
    spared: Vec<String>,
}

impl<'a> Places<'a> {
    /// `spare` has the names after `--spare`.
    pub(super) fn new(cluster: &'a ClusterInfo<'a>, spare: &[String]) -> Result<Self, PlanError> {
        let roles = cluster.target.roles();
        if let Some(server) = cluster.target.given_servers().iter().find(|it| is_reserved(&it.name)) {
            return Err(PlanError::Bad(format!(
                "`{}` has another meaning in faults; rename the server",
                server.name
            )));
        }
        if let Some(Role { place, name, .. }) = roles.iter().find(|role| is_reserved(&role.name)) {
            return Err(PlanError::Bad(format!(
                "{place}: `{name}` has another meaning in --faults; rename the role"
            )));
        }
        let mut places = Places { cluster, roles, spared: Vec::new() };
        for name in spare {
            let unknown = || PlanError::unknown("role or node after --spare", name, &places.names());
            let nodes = places.nodes_of(name).ok_or_else(unknown)?;
            places.spared.extend(nodes);
        }
        places.spared.extend(roles.iter().filter(|role| role.is_spared).flat_map(|role| role.nodes.clone()));
        Ok(places)
    }

    pub(super) fn is_spared(&self, node: &String) -> bool {
        self.spared.contains(node)
    }

    fn names(&self) -> Vec<&str> {
        self.roles.iter().map(|role| &role.name).chain(self.cluster.nodes).map(String::as_str).collect()
    }

    fn nodes_of(&self, name: &str) -> Option<Vec<String>> {
        let of_role = self.roles.iter().find(|role| role.name == name).map(|role| role.nodes.clone());
        of_role
            .or_else(|| self.cluster.nodes.iter().find(|node| *node == name).map(|node| vec![node.clone()]))
    }

    fn role_of(&self, node: &str) -> Option<&Role> {
        self.roles.iter().find(|role| role.has(node))
    }

    /// Returns the nodes of a name after `@`.
    fn named(&self, name: &str) -> Result<Vec<String>, PlanError> {
        self.nodes_of(name).ok_or_else(|| {
            let selectors = NodeSelector::ALL.map(NodeSelector::name).into_iter().chain([CLIENTS]);
            let known: Vec<&str> = selectors.chain(self.names()).collect();
            let what = if self.roles.is_empty() { "node selector" } else { "role or node selector" };
            FaultError::unknown(what, name, &known).into()
        })
    }

    /// Parses an entry that names a place. `parse` reads the rest of it.
    pub(super) fn request(
        &self,
        entry: &str,
        placed: &PlacedEntry<'_>,
        parse: impl Fn(&str) -> Result<FaultSpec, PlanError>,
    ) -> Result<Request, PlanError> {
        if placed.fault == FaultClass::Partition.name() {
            return self.partition(entry, placed);
        }
        let mut spec = parse(&placed.without_place())?;
        let names = Vec::from_iter(placed.name.split('+'));
        if let FaultSpec::OnNodes(spec) = &spec
            && spec.class == FaultClass::Network
            && (names.len() > 1 || is_client(placed.name))
        {
            return self.network_between(entry, placed, spec.clone());
        }
        if names.iter().any(|name| is_client(name)) {
            return refuse(entry, "write the fault on `clients` as an entry of its own");
        }
        let mut nodes = Vec::new();
        for name in &names {
            let mut further = self.named(name)?;
            further.retain(|node| !nodes.contains(node));
            nodes.extend(further);
        }
        let usual = if names.len() > 1 { NodeSelector::All } else { NodeSelector::One };
        match &mut spec {
            FaultSpec::OnNodes(spec) => spec.aim = spec.aim.or(Some(usual)),
            FaultSpec::Named(NamedSpec { fault: Fault::Command(command), .. }) => {
                command.aim = command.aim.or(Some(usual));
            }
            FaultSpec::Named(named)
                if named.fault.selector() == Some(NodeSelector::One) && placed.selector.is_none() =>
            {
                named.fault.select(usual);
            }
            _ => {}
        }
        Ok(Request { place: Some(place(placed, nodes)), ..spec.into() })
    }

    /// Rewrites a fault on the links of a node if they can only lead to the clients, one of which is the user's test.
    pub(super) fn toward_the_test(&self, entry: &str) -> Option<String> {
        let (fault, place) = entry.split_once('@').map_or((entry, None), |(fault, it)| (fault, Some(it)));
        let is_running = place.is_some_and(|name| self.cluster.target.given_server(name).is_some());
        let has_no_other_links =
            is_running || self.cluster.nodes.len() == 1 || self.cluster.backend().has_proxy();
        let is_on_links = match fault.parse().ok()? {
            FaultSpec::OnNodes(spec) => spec.class == FaultClass::Network && spec.files.is_none(),
            other => other == FaultSpec::AnyPartition,
        };
        match place {
            _ if !has_no_other_links || !is_on_links => None,
            Some("all") if fault == FaultClass::Partition.name() => Some(format!("{fault}@{CLIENTS}")),
            Some(name) => self.nodes_of(name).map(|_| format!("{fault}@{CLIENTS}+{name}")),
            None => Some(Entry::parse(&format!("{fault}@{CLIENTS}")).ok()?.fault),
        }
    }

    /// Returns the two ends of `a+b`. The clients are one name.
    fn sides(&self, entry: &str, placed: &PlacedEntry<'_>) -> Result<[Vec<String>; 2], PlanError> {
        let side = |name: &str| if is_client(name) { Ok(vec![name.to_owned()]) } else { self.named(name) };
        let names = Vec::from_iter(placed.name.split('+'));
        let has_selector =
            placed.selector.is_some() || names.iter().any(|name| NodeSelector::named(name).is_some());
        if let ([one, other], false) = (names.as_slice(), has_selector) {
            let one = side(one)?;
            let other = side(other)?;
            if !one.iter().any(|node| other.contains(node)) {
                return Ok([one, other]);
            }
        }
        match has_selector && names.contains(&CLIENTS) {
            true => refuse(
                entry,
                "to cut the clients off from selected nodes, use `network:cut@clients+primaries`",
            ),
            false => refuse(entry, "name two different roles or nodes, without a selector"),
        }
    }

    /// Narrows a `network` fault to the links between two places, or to the connections of the clients.
    fn network_between(
        &self,
        entry: &str,
        placed: &PlacedEntry<'_>,
        mut spec: NodeFaultSpec,
    ) -> Result<Request, PlanError> {
        if spec.files.is_some() {
            return refuse(entry, "name the ends either in the parentheses or after the `@`");
        }
        let mut nodes = self.cluster.nodes.to_vec();
        let (clients, others): (Vec<&str>, Vec<&str>) =
            placed.name.split('+').partition(|name| is_client(name));
        match others[..] {
            [] => {}
            [name] => match NodeSelector::named(name) {
                Some(selector) => spec.aim = Some(selector),
                None => nodes = self.named(name)?,
            },
            _ => {
                let sides = self.sides(entry, placed)?;
                let nodes = sides.concat();
                // Their order gives a held link its direction.
                spec.files = Some(nodes.join("+"));
                let [side, _] = sides;
                let place = Some(Place { side, ..place(placed, nodes) });
                return Ok(Request { place, ..FaultSpec::OnNodes(spec).into() });
            }
        }
        if spec.kind.as_deref().is_some_and(|kind| !Carrier::Proxy.varieties().any(|known| known == kind)) {
            let known = Vec::from_iter(Carrier::Proxy.varieties()).join(", ");
            return refuse(entry, &format!("the connections of clients can get only: {known}"));
        }
        spec.files = Some(match clients.contains(&CLIENTS) {
            true => Vec::from_iter((0..self.cluster.clients).map(network::client_name)).join("+"),
            false => clients.join("+"),
        });
        Ok(Request { place: Some(place(placed, nodes)), ..FaultSpec::OnNodes(spec).into() })
    }

    /// Parses `partition@a`, which cuts `a` off from all other nodes, or `partition@a+b`, which separates the two.
    fn partition(&self, entry: &str, placed: &PlacedEntry<'_>) -> Result<Request, PlanError> {
        let all = self.cluster.nodes;
        let exactly = |partition, nodes| {
            Ok(Request { place: Some(place(placed, nodes)), ..FaultSpec::Custom(partition).into() })
        };
        if placed.name.contains('+') {
            let [one, other] = self.sides(entry, placed)?;
            let partition = Partition::between(&borrowed(&one), &borrowed(&other));
            return exactly(partition, one.into_iter().chain(other).filter(|end| !is_client(end)).collect());
        }
        let (nodes, selector) = match NodeSelector::named(placed.name) {
            Some(NodeSelector::All) if all.len() > 1 && self.spared.is_empty() => {
                return exactly(Partition::isolate(all, all), all.to_vec());
            }
            Some(selector) => (all.to_vec(), selector),
            None => {
                (self.named(placed.name)?, placed.selector.map_or(Ok(NodeSelector::One), parse_selector)?)
            }
        };
        if nodes.len() == all.len() && (nodes.len() == 1 || selector == NodeSelector::All) {
            return refuse(entry, "there is no other node to cut it off from");
        }
        let elects = |node: &String| self.role_of(node).is_none_or(|role| role.elects_primary);
        if selector.depends_on_primaries() && !(self.cluster.has_primaries() && nodes.iter().any(elects)) {
            return refuse(entry, "these nodes elect no primary; use `one` or `minority`");
        }
        Ok(Request {
            place: Some(Place { isolated: Some(selector), ..place(placed, nodes) }),
            ..FaultSpec::AnyPartition.into()
        })
    }

    /// Replaces each role in a partition by its nodes.
    pub(super) fn expanded(&self, partition: &Partition) -> Partition {
        let nodes = |name: &str| self.nodes_of(name).unwrap_or_else(|| vec![name.to_owned()]);
        let mut whole = Partition::default();
        for (from, to) in partition.blocked() {
            whole.merge(&Partition::one_way(&borrowed(&nodes(to)), &borrowed(&nodes(from))));
        }
        whole
    }

    /// Leaves out the nodes that are spared or that the fault cannot affect. The error says why none is left.
    pub(super) fn narrow(&self, request: &mut Request) -> Result<(), String> {
        let class = match &request.spec {
            // The user has named its links.
            FaultSpec::Custom(_) => return Ok(()),
            _ if request.place.as_ref().is_some_and(|place| !place.side.is_empty()) => return Ok(()),
            FaultSpec::Named(named)
                if matches!(named.fault, Fault::PauseClient(_) | Fault::KillClient(_)) =>
            {
                return Ok(());
            }
            FaultSpec::Named(named) => named.fault.class(),
            other => other.classes()[0],
        };
        let subject =
            request.place_name().map_or_else(|| "node".to_owned(), |name| format!("node of `{name}`"));
        let mut nodes = request.nodes(self.cluster.nodes).to_vec();
        nodes.retain(|node| !self.spared.contains(node));
        if nodes.is_empty() {
            return Err(format!("every {subject} is spared"));
        }
        let hits_processes = matches!(class, FaultClass::Pause | FaultClass::Crash | FaultClass::Clock);
        if !hits_processes || request.place_name().is_none() {
            nodes.retain(|node| !self.role_of(node).is_some_and(|role| role.is_part));
        }
        if nodes.is_empty() {
            return Err("one container of a pod can get only `pause`, `crash` and `clock`".to_owned());
        }
        for (suits, lack) in self.conditions(class, &request.spec) {
            nodes.retain(|node| suits(node));
            if nodes.is_empty() {
                return Err(format!("no {subject} {lack}"));
            }
        }
        let has_shape = class == FaultClass::Partition && request.isolated().is_none();
        let spared = if has_shape { self.spared_peers(request, &nodes) } else { Vec::new() };
        if request.place.is_some() || nodes.len() < self.cluster.nodes.len() {
            request.place = Some(Place { nodes, spared, ..request.place.take().unwrap_or_default() });
        }
        Ok(())
    }

    /// Returns the spared nodes of a request that share a role with one of its other `nodes`.
    fn spared_peers(&self, request: &Request, nodes: &[String]) -> Vec<String> {
        let role = |node: &str| self.role_of(node).map(|role| &role.name);
        let is_peer = |spared: &&String| nodes.iter().any(|node| role(node) == role(spared));
        let spared = request.nodes(self.cluster.nodes).iter().filter(|node| self.spared.contains(node));
        spared.filter(is_peer).cloned().collect()
    }

    /// Returns what a node needs for a fault, each with the words for a place where none has it.
    fn conditions<'b>(
        &'b self,
        class: FaultClass,
        spec: &'b FaultSpec,
    ) -> Vec<(Condition<'b>, &'static str)> {
        let target = self.cluster.target;
        let is_attached = self.cluster.backend().is_attached();
        let of_role = |has: fn(&Role) -> bool| -> Condition<'b> {
            Box::new(move |node| self.role_of(node).is_none_or(has))
        };
        let mut all: Vec<(Condition<'b>, &'static str)> = match class {
            FaultClass::Crash => vec![(
                Box::new(move |node| !target.restart_policies(node).is_empty()),
                match is_attached {
                    true => "has a restart policy, so none would start again; use `kill`",
                    false => "has a restart policy; set `restart` in the target file, or use `kill`",
                },
            )],
            FaultClass::Disk if is_attached => {
                vec![(
                    of_role(|role| role.has_data),
                    "is the only container of its service, and shares no volume",
                )]
            }
            FaultClass::Disk | FaultClass::Wipe => {
                vec![(of_role(|role| role.has_data), "keeps data in {{ node.data }}")]
            }
            FaultClass::Membership => {
                vec![(of_role(|role| role.has_membership), "supports membership changes")]
            }
            FaultClass::Failpoint => vec![(of_role(|role| role.has_failpoints), "has failpoints")],
            _ => Vec::new(),
        };
        if !matches!(class, FaultClass::Partition | FaultClass::Network) {
            all.push((Box::new(move |node| target.given_server(node).is_none()), "is started by Stormglass"));
        }
        if super::triggers::selects_primaries(spec) && !matches!(spec, FaultSpec::Partition(_)) {
            all.push((of_role(|role| role.elects_primary), "belongs to a role that elects a primary"));
        }
        if let FaultSpec::Named(NamedSpec { fault: Fault::Process(fault), .. }) = spec {
            let has_it =
                move |node: &str| fault.nodes.as_ref().is_none_or(|nodes| nodes.iter().any(|it| it == node));
            all.push((Box::new(has_it), "has this process"));
        }
        all
    }
}

type Condition<'a> = Box<dyn Fn(&str) -> bool + 'a>;

/// Returns whether `name` already means something after `@`, or its nodes would have the names of clients.
fn is_reserved(name: &str) -> bool {
    NodeSelector::named(name).is_some()
        || name == CLIENTS
        || network::client_number(&format!("{name}-1")).is_some()
}

fn is_client(name: &str) -> bool {
    name == CLIENTS || network::client_number(name).is_some()
}

fn place(placed: &PlacedEntry<'_>, nodes: Vec<String>) -> Place {
    Place::new(Some(placed.name.to_owned()), nodes)
}

fn refuse<T>(entry: &str, reason: &str) -> Result<T, PlanError> {
    Err(FaultError::Amount { given: entry.to_owned(), reason: reason.to_owned() }.into())
}

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}
