//! Whether a fault that took effect has also touched the test.

use std::collections::BTreeSet;

use calls::Nature;
use targets::internal::Role;

use super::Session;
use super::faults::{Miss, TestFault};
use crate::faults::FaultClass;
use crate::faults::call_links::is_of_client;
use crate::faults::kinds::network_fault::Carrier;
use crate::faults::runner::journal::Mark;

const CHECK_ADDRESS: &str = "check that the application uses the address that Stormglass has given";

impl TestFault {
    /// Returns whether a server can still show it after healing, as by its data.
    pub(super) fn leaves_traces(&self) -> bool {
        !matches!(self.planned.fault.class(), FaultClass::Partition | FaultClass::Network | FaultClass::Pause)
    }
}

impl Session<'_> {
    /// Judges a fault by the traffic from its injection until the latest mark of the journal.
    pub(super) fn misses(&self, fault: &TestFault) -> Vec<Miss> {
        let mut state = fault.step.state();
        // A partition names its smaller side, which can be the other one, or the clients.
        let is_node = |end: &String| self.plan.nodes.contains(end);
        match fault.planned.among.as_ref().filter(|place| place.nodes.iter().any(is_node)) {
            _ if fault.planned.fault.class() != FaultClass::Partition => {}
            Some(place) => {
                state.nodes = Vec::from_iter(place.nodes.iter().filter(|end| is_node(end)).cloned())
            }
            None => state.nodes.clone_from(&self.plan.nodes),
        }
        let text = &fault.text;
        let Some(node) =
            state.nodes.first().filter(|_| state.problem.is_none() && fault.planned.after.is_none())
        else {
            return Vec::new();
        };
        let mut misses = Vec::new();
        let roles = self.plan.target.roles();
        if roles.len() > 1
            && !text.contains(['@', '('])
            && state.nodes.len() < self.plan.nodes.len()
            && fault.is_aimed()
        {
            let role = self.runner.call_links().role_of(node);
            misses.push(Miss::Warning(format!(
                "the fault `{text}` has no place, so it went to {node}; add one, such as `@{role}`"
            )));
        }
        // A fault on connections is verified by the traffic that it has met.
        let is_in_proxy =
            fault.planned.fault.acts_on_connections() || self.plan.backend.kind().capabilities().has_proxy();
        if !state.has_met_test && !is_in_proxy && !self.driven.has_workload() {
            misses.extend(self.unnoticed(fault, &state.nodes));
        }
        misses
    }

    fn unnoticed(&self, fault: &TestFault, nodes: &[String]) -> Option<Miss> {
        let links = self.runner.call_links();
        let text = &fault.text;
        let places = BTreeSet::from_iter(nodes.iter().map(|node| links.role_of(node)));
        // The other nodes of a cluster can show what has happened to one.
        let is_affected = |end: &String| places.contains(links.role_of(end));
        let hides_attempts = fault.planned.fault.class() != FaultClass::Pause;
        let own_roles =
            Vec::from_iter(links.roles.iter().filter(|role| role.is_own && links.roles.len() > 1));
        let journal = self.runner.journal();
        let used = journal
            .used_since(fault.injected_at)
            .filter(|it| is_affected(&it.caller) || is_affected(&it.callee));
        let (by_test, by_roles): (Vec<&calls::Ends>, Vec<_>) = used.partition(|ends| is_of_client(ends));
        let (struck, others): (Vec<&Role>, Vec<&Role>) =
            own_roles.iter().partition(|role| places.contains(role.name.as_str()));
        let has_ever_called = |role: &&Role| journal.callers.iter().any(|caller| role.has(caller));
        // A worker is noticed by what it leaves undone.
        let is_worker = |role: &&Role| !role.has_readiness;
        let was_asked =
            |role: &&Role| journal.used_since(fault.injected_at).any(|ends| role.has(&ends.callee));
        let may_call = |role: &&Role| is_worker(role) || has_ever_called(role) || was_asked(role);
        let may_be_unseen =
            !links.sees_roles && !own_roles.is_empty() || hides_attempts && others.iter().any(may_call);
        // Links count even an attempt to connect, so their silence leaves no doubt about what the roles did.
        let is_on_links = matches!(fault.planned.fault.class(), FaultClass::Partition | FaultClass::Network);
        let were_links_silent = is_on_links && fault.step.state().has_met_nothing;
        if !were_links_silent && (!by_roles.is_empty() || may_be_unseen || struck.iter().any(is_worker)) {
            return None;
        }
        // A server that calls others may work in the background too.
        if !were_links_silent && let Some(role) = struck.iter().copied().find(has_ever_called) {
            return by_test.is_empty().then(|| {
                Miss::Doubt(format!(
                    "nothing called {} after the fault `{text}`; unless it works in the background, {CHECK_ADDRESS}",
                    role.name
                ))
            });
        }
        let Some(link) = by_test.first() else {
            // The kernel refuses a connection to a server that is down without telling the proxy.
            let may_have_tried =
                fault.planned.fault.brings_down() && self.state.borrow().addressed.iter().any(is_affected);
            let servers = nodes.join(" or ");
            if !may_have_tried {
                return Some(Miss::Unnoticed(format!(
                    "nothing could notice the fault `{text}`, because nothing called {servers}; {CHECK_ADDRESS}"
                )));
            }
            let has_called = journal.used_since(Mark::default()).any(|ends| is_affected(&ends.callee));
            return (!has_called).then(|| {
                Miss::Doubt(format!(
                    "nothing called {servers} before or after the fault `{text}`, and Stormglass cannot see a refused \
                     connection; {CHECK_ADDRESS}"
                ))
            });
        };
        let node = &link.callee;
        let is_cluster = links.nodes.iter().filter(|node| is_affected(node)).count() > places.len();
        let Some(variety) = fault.planned.network_fault() else {
            return (were_links_silent && !is_cluster).then(|| {
                Miss::Unnoticed(format!(
                    "nothing could notice the fault `{text}`, because nothing was sent over the links that it cut; make \
                     a request that needs them while it is active"
                ))
            });
        };
        if !is_cluster && !fault.planned.is_between_places() && Carrier::Proxy.refusal(variety).is_some() {
            // The first connection of the user's server to another role may not have got as far as a packet of TCP.
            let miss = match (own_roles.is_empty(), were_links_silent) {
                (true, _) => Miss::Failure,
                (false, true) => Miss::Unnoticed,
                (false, false) => Miss::Warning,
            };
            return Some(miss(format!(
                "the fault `{text}` acts on packets between nodes, and let the test's requests to {node} pass; use \
                 `partition` or `network:reset`"
            )));
        }
        let only_reads = journal
            .since(fault.injected_at)
            .iter()
            .all(|it| matches!(it.nature(), Nature::Read | Nature::Preparation));
        // A read from a cluster can depend on its other nodes.
        let miss = if were_links_silent && !is_cluster { Miss::Unnoticed } else { Miss::Warning };
        (!is_cluster || only_reads).then(|| {
            miss(format!(
                "the fault `{text}` acts between nodes, and did not touch the test's requests; for those, use the place \
                 `@clients+{node}`"
            ))
        })
    }
}
