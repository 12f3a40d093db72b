//! Derives the rules of each container from the faults, and says whether they still cover a partition.

use std::net::IpAddr;

use network::{CLIENTS, Partition, client_number};

use super::Presence;
use crate::backend::agent_links::Rules;
use crate::backend::{LinkConditions, LinkError};

fn position(members: &[Presence], name: &str) -> Result<usize, LinkError> {
    let reason = || match client_number(name) {
        Some(_) => "only the local backend can partition a single client".to_owned(),
        None => format!("unknown node `{name}`"),
    };
    members.iter().position(|member| member.name == name).ok_or_else(|| LinkError::Cannot(reason()))
}

/// Returns whether packets can pass between two ends now.
pub(super) fn are_linked(members: &[Presence], from: &str, to: &str) -> bool {
    let running =
        |name: &str| members.iter().find(|member| member.name == name && member.namespace.is_some());
    match (running(from), running(to)) {
        (Some(from), Some(to)) => from.path_to(to).is_some(),
        (Some(_), None) => to == CLIENTS,
        (None, Some(_)) => from == CLIENTS,
        (None, None) => false,
    }
}

/// Returns the addresses that packets of `name` have at the container `at`. A stopped container often gets its last
/// addresses back, unless another has taken them.
pub(super) fn addresses(members: &[Presence], name: &str, at: usize) -> Result<Vec<IpAddr>, LinkError> {
    if name == CLIENTS {
        let reason =
            "the clients connect through the agents, where no packet filter sees them; use network:cut";
        let (_, known_as) = members[at].route.ok_or_else(|| LinkError::Cannot(reason.to_owned()))?;
        return Ok(vec![known_as]);
    }
    let member = &members[position(members, name)?];
    let running = members.iter().filter(|other| other.namespace.is_some() && other.name != name);
    let taken = Vec::from_iter(running.flat_map(Presence::all_addresses));
    Ok(member.all_addresses().filter(|address| !taken.contains(address)).collect())
}

pub(super) fn wanted(
    partition: &Partition,
    conditions: &LinkConditions,
    members: &[Presence],
) -> Result<Vec<Rules>, LinkError> {
    let mut rules = vec![Rules::new(); members.len()];
    for (from, to) in partition.blocked() {
        let receiver = (to != CLIENTS).then(|| position(members, to)).transpose()?;
        if let Some(receiver) = receiver {
            for address in addresses(members, from, receiver)? {
                rules[receiver].entry(address).or_default().cut = true;
            }
        }
        // Without an agent at the receiver, the sender drops its own packets.
        if from != CLIENTS && receiver.is_none_or(|receiver| members[receiver].host().is_none()) {
            let sender = position(members, from)?;
            for address in addresses(members, to, sender)? {
                rules[sender].entry(address).or_default().unanswered = true;
            }
        }
    }
    for ((from, to), conditions) in conditions.iter().filter(|(_, conditions)| !conditions.is_normal()) {
        if to == CLIENTS {
            return Err(LinkError::Cannot(
                "the clients have no agent that could delay their packets".to_owned(),
            ));
        }
        let receiver = position(members, to)?;
        for address in addresses(members, from, receiver)? {
            rules[receiver].entry(address).or_default().conditions = *conditions;
        }
    }
    Ok(rules)
}

/// Describes a link of the partition that the rules of the last update no longer cut, if there is one.
pub(super) fn open_link(
    partition: &Partition,
    before: &[(Presence, Option<Rules>)],
    now: &[Presence],
) -> Option<String> {
    // The rules in `holder` keep TCP from working with `other`, in whichever direction they drop.
    let blocks = |holder: usize, other: &str| {
        let (earlier, Some(rules)) = before.get(holder)? else { return None };
        let is_blocked =
            |address: &IpAddr| rules.get(address).is_some_and(|rule| rule.cut || rule.unanswered);
        Some(earlier.has_agent_of(&now[holder]) && addresses(now, other, holder).ok()?.iter().all(is_blocked))
    };
    // An agent ends a moment before the platform reports the end of its container.
    let is_ending = |at: usize| {
        let earlier = before.get(at).map(|(earlier, _)| earlier);
        now[at].agent.is_none()
            && earlier.is_some_and(|it| it.agent.is_some() && it.namespace == now[at].namespace)
    };
    let is_open = |(from, to): &(&str, &str)| {
        let ends = [(position(now, from).ok(), *to), (position(now, to).ok(), *from)];
        let holds = |(end, other): &(Option<usize>, &str)| {
            end.is_some_and(|end| is_ending(end) || blocks(end, other) == Some(true))
        };
        are_linked(now, from, to) && !ends.iter().any(holds)
    };
    let (from, to) = partition.blocked().find(is_open)?;
    Some(format!("a restart opened the link from {from} to {to} until its rules were back"))
}
