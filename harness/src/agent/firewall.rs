//! What arrives at this machine, how and when: a table of nftables of our own, or a chain of iptables
//! where there is no nftables, and a queue for packets that are to suffer more than a quick end. Rules
//! of others are never touched.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use nix::errno::Errno;

use super::home::Home;
use super::iptables::Iptables;
use super::prober::Dropped;
use crate::net::{
    Action, Conditions, Direction, ExemptConnection, HostFilter, HostQueue, QueueCounts, Rule,
    unsupported_by_queue,
};
use crate::nodes::Incoming;

/// Why something about this machine cannot be changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FaultError {
    /// Not here: why, and what would help. Nothing has changed.
    Cannot(String),
    /// It should have worked; nobody knows what holds now.
    Failed(String),
}

/// The means that this machine has.
pub(super) struct Firewall {
    home: Home,
    exempt: Option<ExemptConnection>,
    filter: PacketFilter,
    /// Where packets wait; opened when it is needed first.
    queue: Option<HostQueue>,
    /// A chain that fills the queue, beside a table of nftables that cannot.
    queue_chain: Option<Iptables>,
    /// For whom there was ever a rule; what it counted is still known.
    peers: BTreeSet<IpAddr>,
}

enum PacketFilter {
    Nftables(HostFilter),
    Iptables(Iptables),
    None(String),
}

impl Firewall {
    /// Finds out what there is, and changes nothing yet that anybody would notice. `exempt` is the
    /// connection to the controller.
    pub(super) fn open(home: &Home, exempt: Option<ExemptConnection>) -> Self {
        let filter = match install_table(home, exempt) {
            Ok(filter) => PacketFilter::Nftables(filter),
            Err(nftables) => match Iptables::install(home, exempt) {
                Ok(chain) => PacketFilter::Iptables(chain),
                Err(iptables) => PacketFilter::None(format!(
                    "no packet filter can be had, which needs root (or CAP_NET_ADMIN) and nftables or iptables: \
                     {nftables}; {iptables}"
                )),
            },
        };
        Firewall {
            home: home.clone(),
            exempt,
            filter,
            queue: None,
            queue_chain: None,
            peers: BTreeSet::new(),
        }
    }

    /// In one word, for the record.
    pub(super) fn name(&self) -> &str {
        match &self.filter {
            PacketFilter::Nftables(_) => "nftables",
            PacketFilter::Iptables(_) => "iptables",
            PacketFilter::None(reason) => reason,
        }
    }

    /// Has exactly this become of what arrives.
    pub(super) fn set(&mut self, incoming: &BTreeMap<IpAddr, Incoming>) -> Result<(), FaultError> {
        let queued = queued(incoming)?;
        if let (PacketFilter::None(reason), false) = (&self.filter, incoming.is_empty()) {
            return Err(FaultError::Cannot(reason.clone()));
        }
        let number = self.queue(!queued.is_empty())?;
        let (queue, rest): (Vec<Rule>, Vec<Rule>) =
            rules(incoming, number).into_iter().partition(|rule| matches!(rule.action, Action::Queue(_)));
        let all = [rest.as_slice(), &queue].concat();
        let failed = |error: &dyn std::fmt::Display| FaultError::Failed(error.to_string());
        match &mut self.filter {
            PacketFilter::None(_) => {}
            PacketFilter::Iptables(chain) => chain.set(&all).map_err(|error| failed(&error))?,
            PacketFilter::Nftables(filter) => match (&mut self.queue_chain, filter.set(&all)) {
                (None, Ok(())) => {}
                // The kernel's nftables know no queues, while its iptables may.
                (_, Err(error)) if error.errno() == Errno::ENOENT && !queue.is_empty() => {
                    self.queue_with_iptables(&queue)?;
                    if let PacketFilter::Nftables(filter) = &mut self.filter {
                        filter.set(&rest).map_err(|error| failed(&error))?;
                    }
                }
                (Some(queue_chain), Ok(())) => queue_chain.set(&[]).map_err(|error| failed(&error))?,
                (_, Err(error)) => return Err(failed(&error)),
            },
        }
        if let Some(queue) = &self.queue {
            queue.set(queued);
        }
        self.peers.extend(incoming.keys());
        Ok(())
    }

    /// The number of the queue, which is opened if it is wanted.
    fn queue(&mut self, is_wanted: bool) -> Result<u16, FaultError> {
        if self.queue.is_none() && is_wanted {
            let seed = u64::from(crc32fast::hash(self.home.table().as_bytes()));
            self.queue = Some(HostQueue::open(seed).map_err(|error| FaultError::Cannot(error.to_string()))?);
        }
        Ok(self.queue.as_ref().map_or(0, HostQueue::number))
    }

    /// Fills the queue by a chain of iptables.
    fn queue_with_iptables(&mut self, rules: &[Rule]) -> Result<(), FaultError> {
        let cannot =
            |reason| FaultError::Cannot(format!("packets cannot be held back on this node: {reason}"));
        if self.queue_chain.is_none() {
            self.queue_chain = Some(Iptables::install(&self.home, self.exempt).map_err(cannot)?);
        }
        self.queue_chain.as_mut().map_or(Ok(()), |queue_chain| queue_chain.set(rules).map_err(cannot))
    }

    /// What packets have suffered in the queue so far, by sender.
    pub(super) fn queue_counts(&self) -> BTreeMap<IpAddr, QueueCounts> {
        self.queue.as_ref().map(HostQueue::counts).unwrap_or_default()
    }

    /// How many packets were dropped so far; `None` where nobody counts.
    pub(super) fn dropped(&mut self) -> Option<Dropped> {
        match &mut self.filter {
            PacketFilter::None(_) => None,
            PacketFilter::Nftables(filter) => {
                let mut count = |direction| {
                    self.peers.iter().map(|&peer| (peer, filter.dropped(direction, peer))).collect()
                };
                Some(Dropped { from: count(Direction::From), to: count(Direction::To) })
            }
            PacketFilter::Iptables(chain) => chain.dropped(),
        }
    }
}

/// Makes the table. One that outlives us is noted, and before it is there.
fn install_table(home: &Home, exempt: Option<ExemptConnection>) -> Result<HostFilter, String> {
    home.expect_table(true).map_err(|error| error.to_string())?;
    let installed = HostFilter::install(&home.table(), exempt);
    if installed.as_ref().map_or(true, HostFilter::is_deleted_on_exit) {
        // A note that stays has somebody look for the table in vain.
        let _ = home.expect_table(false);
    }
    installed.map_err(|error| error.to_string())
}

/// Whose packets must wait in a queue, and how they suffer there.
fn queued(incoming: &BTreeMap<IpAddr, Incoming>) -> Result<BTreeMap<IpAddr, Conditions>, FaultError> {
    let mut queued = BTreeMap::new();
    for (&peer, incoming) in incoming.iter().filter(|(_, incoming)| !incoming.cut) {
        let conditions = incoming.conditions;
        if let Some(reason) = unsupported_by_queue(peer, &conditions) {
            return Err(FaultError::Cannot(reason.to_owned()));
        }
        if !conditions.is_normal() && !is_plain_loss(&conditions) {
            queued.insert(peer, conditions);
        }
    }
    Ok(queued)
}

/// Whether a packet filter can do it by itself.
fn is_plain_loss(conditions: &Conditions) -> bool {
    let rest = Conditions { loss: None, ..*conditions };
    rest.is_normal() && conditions.loss.is_some_and(|loss| loss.burst <= 1.0)
}

fn rules(incoming: &BTreeMap<IpAddr, Incoming>, queue: u16) -> Vec<Rule> {
    let mut rules = Vec::new();
    for (&peer, incoming) in incoming {
        let mut rule = |direction, action| rules.push(Rule { direction, peer, action });
        if incoming.unanswered {
            rule(Direction::To, Action::Drop(1.0));
        }
        let conditions = &incoming.conditions;
        match conditions.loss {
            _ if incoming.cut => rule(Direction::From, Action::Drop(1.0)),
            Some(loss) if is_plain_loss(conditions) => rule(Direction::From, Action::Drop(loss.share)),
            _ if conditions.is_normal() => {}
            _ => rule(Direction::From, Action::Queue(queue)),
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::{Delay, Distribution, Loss};

    fn actions(incoming: Incoming) -> Vec<(Direction, Action)> {
        let incoming = BTreeMap::from([("10.0.0.2".parse().unwrap(), incoming)]);
        rules(&incoming, 7).into_iter().map(|rule| (rule.direction, rule.action)).collect()
    }

    #[test]
    fn a_cut_comes_first_and_only_what_must_wait_is_queued() {
        let delay = Delay { mean_us: 1000, jitter_us: 0, distribution: Distribution::Uniform };
        let slow = Conditions { delay: Some(delay), ..Conditions::default() };
        let lossy = |burst| Conditions { loss: Some(Loss { share: 0.1, burst }), ..Conditions::default() };
        let with = |conditions| Incoming { conditions, ..Incoming::default() };
        assert_eq!(actions(Incoming::default()), []);
        assert_eq!(actions(with(slow)), [(Direction::From, Action::Queue(7))]);
        assert_eq!(actions(with(lossy(0.0))), [(Direction::From, Action::Drop(0.1))]);
        assert_eq!(actions(with(lossy(5.0))), [(Direction::From, Action::Queue(7))]);
        let cut = Incoming { cut: true, conditions: slow, unanswered: true };
        assert_eq!(actions(cut), [(Direction::To, Action::Drop(1.0)), (Direction::From, Action::Drop(1.0))]);
    }

    #[test]
    fn what_no_queue_can_do_is_refused() {
        let twice = Conditions { duplicate: 0.1, ..Conditions::default() };
        let incoming = Incoming { conditions: twice, ..Incoming::default() };
        let refused = queued(&BTreeMap::from([("10.0.0.2".parse().unwrap(), incoming)]));
        assert!(matches!(refused, Err(FaultError::Cannot(reason)) if reason.contains("doubled")));
    }
}
