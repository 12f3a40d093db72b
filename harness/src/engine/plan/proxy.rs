//! Decides which clients connect through the proxy.

use std::collections::BTreeSet;
use std::sync::Arc;

use machines::backend::Links;
use targets::NodeAddress;
use targets::proxy::{Announcements, Proxy};

use super::Plan;
use super::faults::FaultPlan;
use crate::engine::backend::Capabilities;
use crate::engine::lookup::PlanError;
use crate::faults::call_links::CallLinks;
use crate::faults::{Fault, Step};

/// Returns whether the run has a proxy.
pub(super) fn is_used(backend: Capabilities, no_proxy: bool, faults: &FaultPlan) -> Result<bool, PlanError> {
    match (backend.has_proxy(), no_proxy, faults.classes.first()) {
        (true, true, Some(class)) => {
            Err(PlanError::Bad(format!("the fault `{class}` needs the proxy; remove --no-proxy")))
        }
        (true, true, None) if faults.schedule.watches_calls() => {
            Err(PlanError::Bad("a trigger at a network call needs the proxy; remove --no-proxy".to_owned()))
        }
        (true, ..) => Ok(!no_proxy),
        (false, true, _) => Err(PlanError::Bad("--no-proxy applies only with --endpoint".to_owned())),
        (false, false, _) => Ok(false),
    }
}

impl Plan {
    pub(crate) fn create_proxy(&self) -> Option<Proxy> {
        let proxy = self.uses_proxy.then(|| Proxy::new(self.endpoints.clone()))?;
        let target = Arc::clone(&self.target);
        Some(match self.needs_listeners() {
            true => proxy
                .with_listeners(move |address| target.existing_servers().resolve_announced(address))
                .with_outside_client(self.outside_client()),
            false => proxy,
        })
    }

    pub(crate) fn call_links(&self) -> CallLinks {
        CallLinks {
            nodes: self.nodes.clone(),
            roles: self.target.roles().to_vec(),
            clients: self.all_clients(),
            spared: self.fault_definitions.spared.clone(),
            sees_roles: self.backend.kind().capabilities().sees_calls_between_roles(),
        }
    }

    /// Returns the proxy in front of servers that the run starts, if a step needs the clients' connections.
    pub(crate) fn proxy_for(&self, cluster: &[NodeAddress], links: &dyn Links) -> Option<Proxy> {
        let acts_on_all = |step: &Step| step.fault.acts_on_connections() && !step.acts_on_one_call();
        let is_needed = self.schedule.steps.iter().any(acts_on_all)
            || self.call_links().watches_clients(&self.schedule)
            || self.driven.is_some();
        if self.uses_proxy || !is_needed {
            return None;
        }
        let mut hosts = BTreeSet::new();
        for thread in 0..self.all_clients() {
            // Servers announce their own addresses, whichever a client has for them.
            let of_client = links.nodes_for(thread, cluster);
            for (index, node) in of_client.iter().enumerate().chain(cluster.iter().enumerate()) {
                hosts.extend(
                    [node.name.to_string(), node.peer.to_string(), node.client.to_string()]
                        .map(|it| (it, index)),
                );
            }
        }
        let given = |node: &NodeAddress| Some(self.target.given_server(&node.name)?.address.clone());
        Some(
            Proxy::of_hosts(hosts.into_iter().collect())
                .with_servers(cluster.iter().map(|node| given(node).unwrap_or_default()).collect())
                .with_listeners(str::to_owned)
                .with_outside_client(self.outside_client()),
        )
    }

    /// Listeners cost a second connection and hide the servers' names, so programs get them only for faults.
    fn needs_listeners(&self) -> bool {
        let has_faults = self.schedule.faults().any(Fault::is_standard) || self.schedule.watches_calls();
        self.uses_proxy && (self.client.is_some() && has_faults || self.driven.is_some())
    }

    /// Returns a warning if a client program can learn addresses that lead past the proxy.
    pub(crate) fn proxy_warning(&self, cluster: &[NodeAddress]) -> Option<&'static str> {
        let access = (self.needs_listeners() && self.client.is_some())
            .then(|| self.target.access(cluster, &self.options))?
            .ok()?;
        (access.announcements() == Announcements::Opaque).then_some(
            "the proxy cannot rewrite addresses that etcd announces, or Redis over TLS; partitions and network \
             faults reach the client program only at the addresses of its handshake",
        )
    }
}
