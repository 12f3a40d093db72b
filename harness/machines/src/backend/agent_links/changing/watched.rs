//! Has the agents watch the calls between containers, whatever their addresses are now.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use calls::{Ends, Order, Report};

use super::{Presence, rules};
use crate::backend::LinkError;
use crate::nodes::Task;
use crate::nodes::cluster::futures_all;

type Callers = BTreeMap<IpAddr, Ends>;

#[derive(Default)]
pub(super) struct WatchedLinks {
    pub(super) links: BTreeSet<Ends>,
    /// What the agent of each callee has confirmed.
    confirmed: BTreeMap<String, (Presence, Callers)>,
}

impl WatchedLinks {
    /// Tells each agent the addresses of its callers, unless it has them.
    pub(super) async fn update(&mut self, members: &[Presence]) -> Result<(), LinkError> {
        let mut result = Ok(());
        for (at, member) in members.iter().enumerate() {
            let callers = self.callers_of(members, at);
            let known = self.confirmed.get(&member.name).filter(|(before, _)| before.has_agent_of(member));
            let is_current = known.map_or(callers.is_empty(), |(_, known)| *known == callers);
            let Some(host) = member.host().filter(|_| !is_current) else { continue };
            match host.perform(Task::WatchCalls(callers.clone())).await {
                Ok(_) => _ = self.confirmed.insert(member.name.clone(), (member.clone(), callers)),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    fn callers_of(&self, members: &[Presence], callee: usize) -> Callers {
        let mut callers = Callers::new();
        for ends in self.links.iter().filter(|ends| ends.callee == members[callee].name) {
            let addresses = rules::addresses(members, &ends.caller, callee).unwrap_or_default();
            callers.extend(addresses.into_iter().map(|address| (address, ends.clone())));
        }
        callers
    }
}

/// Gives an order to the agents that it concerns. One that has ended holds nothing any more.
pub(super) async fn give(order: &Order, members: &[Presence]) -> Vec<Report> {
    let is_concerned = |member: &&Presence| match order {
        Order::Arm(_, trap) => trap.links.iter().any(|ends| ends.callee == member.name),
        _ => true,
    };
    let hosts = Vec::from_iter(members.iter().filter(is_concerned).filter_map(Presence::host));
    let answers =
        futures_all(hosts.iter().map(|host| host.perform(Task::Calls(Box::new(order.clone()))))).await;
    answers.into_iter().filter_map(|answer| serde_json::from_value(answer.ok()?).ok()).collect()
}
