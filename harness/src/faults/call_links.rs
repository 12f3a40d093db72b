//! The connections on which a run can see calls, and those on which a step waits for one.

use std::collections::BTreeSet;

use calls::{CallPoint, Ends, Prelude};
use network::{CLIENTS, client_name, client_number};
use targets::internal::Role;

use super::fault::Fault;
use super::schedule::{Schedule, Step};
use super::selector::NodeSelector;

#[derive(Clone, Default)]
pub(crate) struct CallLinks {
    pub(crate) nodes: Vec<String>,
    pub(crate) roles: Vec<Role>,
    pub(crate) clients: u32,
    /// Whether the backend shows the calls between roles.
    pub(crate) sees_roles: bool,
    /// The roles and nodes after `--spare`.
    pub(crate) spared: Vec<String>,
}

pub(crate) fn is_of_client(ends: &Ends) -> bool {
    client_number(&ends.caller).is_some()
}

impl CallLinks {
    /// Returns the role of a node or client, or an empty name for a server of a target without roles.
    pub(crate) fn role_of(&self, end: &str) -> &str {
        match self.roles.iter().find(|role| role.has(end)) {
            Some(role) => &role.name,
            None if client_number(end).is_some() => CLIENTS,
            None => "",
        }
    }

    /// Returns the links by their roles, as a point names them.
    pub(crate) fn describe(&self, links: &BTreeSet<Ends>) -> String {
        let name = |ends: &Ends| {
            let callee = Some(self.role_of(&ends.callee)).filter(|it| !it.is_empty()).unwrap_or(&ends.callee);
            format!("{}->{callee}", self.role_of(&ends.caller))
        };
        Vec::from_iter(BTreeSet::from_iter(links.iter().map(name))).join(" or ")
    }

    fn is_spared(&self, node: &str) -> bool {
        self.spared.iter().any(|name| name == node || name == self.role_of(node))
            || self.roles.iter().any(|role| role.is_spared && role.has(node))
    }

    fn all(&self) -> impl Iterator<Item = Ends> {
        let nodes = self.nodes.iter().filter(|_| self.sees_roles).cloned();
        let callers = (0..self.clients).map(client_name).chain(nodes);
        let pairs = callers.flat_map(|caller| {
            self.nodes.iter().map(move |callee| Ends { caller: caller.clone(), callee: callee.clone() })
        });
        pairs.filter(|ends| self.role_of(&ends.caller) != self.role_of(&ends.callee))
    }

    pub(crate) fn between_roles(&self) -> BTreeSet<Ends> {
        self.all().filter(|ends| !is_of_client(ends)).collect()
    }

    pub(crate) fn of_caller(&self, caller: &str) -> BTreeSet<Ends> {
        self.all().filter(|ends| ends.caller == caller).collect()
    }

    /// Returns whether a step waits for a call of a client, which must then use the proxy.
    pub(crate) fn watches_clients(&self, schedule: &Schedule) -> bool {
        let mut points = schedule.steps.iter().filter_map(|step| Some((step, step.call_point()?)));
        points.any(|(step, point)| self.of_step(step, point).iter().any(is_of_client))
    }

    /// Returns the links that the point names. If the fault can hit an end of some, only those count.
    pub(crate) fn of_step(&self, step: &Step, point: &CallPoint) -> BTreeSet<Ends> {
        let is_named = |name: &str, end: &str| name.is_empty() || name == end || name == self.role_of(end);
        let named = self
            .all()
            .filter(|it| is_named(&point.caller, &it.caller) && is_named(&point.callee, &it.callee))
            .filter(|it| step.has_link(&it.caller, &it.callee))
            .filter(|it| point.prelude != Prelude::Restart || !self.is_spared(&it.caller));
        if matches!(step.fault, Fault::KillClient(_) | Fault::PauseClient(_)) {
            return named.filter(is_of_client).collect();
        }
        let exposed = self.exposed_to(step);
        // A fault that names both clients and nodes is for the connections between them.
        let needs_both = exposed.iter().any(|end| client_number(end).is_some())
            && exposed.iter().any(|end| self.nodes.contains(end));
        let (hit, others): (BTreeSet<_>, _) = named.partition(|ends| match needs_both {
            true => exposed.contains(&ends.caller) && exposed.contains(&ends.callee),
            false => exposed.contains(&ends.caller) || exposed.contains(&ends.callee),
        });
        if hit.is_empty() && !step.acts_on_one_call() { others } else { hit }
    }

    /// Returns the nodes that the fault may hit. A fault on one node goes to the node of the call.
    pub(crate) fn exposed_to<'a>(&'a self, step: &'a Step) -> &'a [String] {
        let candidates = step.among.as_ref().map_or(&self.nodes, |place| &place.nodes);
        step.fault.nodes().filter(|_| step.fault.selector() != Some(NodeSelector::One)).unwrap_or(candidates)
    }
}
