//! Network faults on the agent's host.
//!
//! Packets are dropped by a dedicated nftables table, or by an iptables chain if nftables is missing.
//! Other link conditions use a packet queue. Existing rules are never modified.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use calls::{Ends, Watch};
use network::{
    Action, Conditions, Direction, ExemptConnection, HostCalls, HostFilter, HostQueue, NetlinkError,
    QueueCounts, Rule, unsupported_by_queue,
};
use nix::errno::Errno;

use super::home::Home;
use super::iptables::Iptables;
use super::prober::Dropped;
use crate::nodes::Incoming;

/// An error from injecting or healing a fault on the host.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FaultError {
    /// The fault is unsupported here, and nothing changed. The message includes a remedy.
    Cannot(String),
    /// The change failed, and the host's state is unknown.
    Failed(String),
}

/// The packet filter and queue of the host.
pub(super) struct Firewall {
    home: Home,
    exempt: Option<ExemptConnection>,
    filter: PacketFilter,
    /// Opened on first use.
    queue: Option<HostQueue>,
    /// An iptables chain that feeds the queue if nftables cannot.
    queue_chain: Option<Iptables>,
    /// Every peer that has had a rule. Their counters outlive the rules.
    peers: BTreeSet<IpAddr>,
    pub(super) watch: Watch,
    /// Feeds the watch. It has a table of its own, because a packet leaves a chain at its first queue.
    calls: Option<HostCalls>,
    /// A new container gets its watch in the background, which can be after the announcement of its end.
    is_ending: bool,
}

enum PacketFilter {
    Nftables(HostFilter),
    Iptables(Iptables),
    None(String),
}

impl Firewall {
    /// Sets up the available packet filter without any rules. `exempt` is the controller's connection.
    pub(super) fn open(home: &Home, exempt: Option<ExemptConnection>) -> Self {
        let filter = match install_table(home, exempt) {
            Ok(filter) => PacketFilter::Nftables(filter),
            Err(nftables) => match Iptables::install(home, exempt) {
                Ok(chain) => PacketFilter::Iptables(chain),
                Err(iptables) => PacketFilter::None(format!(
                    "no packet filter is available (it needs root or CAP_NET_ADMIN, and nftables or \
                     iptables): {nftables}; {iptables}"
                )),
            },
        };
        Self::with(home, exempt, filter)
    }

    /// Leaves the packet filter to another agent of this network namespace.
    pub(super) fn without_filter(home: &Home) -> Self {
        Self::with(home, None, PacketFilter::None("this agent does not filter packets".to_owned()))
    }

    fn with(home: &Home, exempt: Option<ExemptConnection>, filter: PacketFilter) -> Self {
        Firewall {
            home: home.clone(),
            exempt,
            filter,
            queue: None,
            queue_chain: None,
            peers: BTreeSet::new(),
            watch: Watch::default(),
            calls: None,
            is_ending: false,
        }
    }

    /// Returns the name of the packet filter, or the reason why there is none.
    pub(super) fn name(&self) -> &str {
        match &self.filter {
            PacketFilter::Nftables(_) => "nftables",
            PacketFilter::Iptables(_) => "iptables",
            PacketFilter::None(reason) => reason,
        }
    }

    pub(super) fn has_filter(&self) -> bool {
        !matches!(self.filter, PacketFilter::None(_))
    }

    /// Replaces the faults for all peers.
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
                // This kernel's nftables cannot queue packets, but its iptables may.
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

    /// Replaces the addresses whose calls are watched.
    pub(super) fn watch_calls(&mut self, callers: BTreeMap<IpAddr, Ends>) -> Result<(), FaultError> {
        let cannot = |error: NetlinkError| FaultError::Cannot(error.to_string());
        let calls = match self.calls.take() {
            Some(calls) => calls,
            None => HostCalls::open(&format!("{}-calls", self.home.table()), self.watch.clone())
                .map_err(cannot)?,
        };
        let calls = self.calls.insert(calls);
        if self.is_ending {
            calls.prepare_end(false).map_err(cannot)?;
        }
        calls.follow(callers).map_err(cannot)
    }

    /// Keeps the watch of calls, also a later one, from hiding the container's end.
    pub(super) fn prepare_end(&mut self, is_kill: bool) -> Result<(), FaultError> {
        self.is_ending = true;
        let prepared = self.calls.as_mut().map_or(Ok(()), |calls| calls.prepare_end(is_kill));
        prepared.map_err(|error| FaultError::Failed(error.to_string()))
    }

    /// Returns the queue number, opening the queue first if it is wanted.
    fn queue(&mut self, is_wanted: bool) -> Result<u16, FaultError> {
        if self.queue.is_none() && is_wanted {
            let seed = u64::from(crc32fast::hash(self.home.table().as_bytes()));
            self.queue = Some(HostQueue::open(seed).map_err(|error| FaultError::Cannot(error.to_string()))?);
        }
        Ok(self.queue.as_ref().map_or(0, HostQueue::number))
    }

    fn queue_with_iptables(&mut self, rules: &[Rule]) -> Result<(), FaultError> {
        let cannot = |reason| FaultError::Cannot(format!("cannot queue packets on this node: {reason}"));
        if self.queue_chain.is_none() {
            self.queue_chain = Some(Iptables::install(&self.home, self.exempt).map_err(cannot)?);
        }
        self.queue_chain.as_mut().map_or(Ok(()), |queue_chain| queue_chain.set(rules).map_err(cannot))
    }

    /// Returns the queue's counters for each sender.
    pub(super) fn queue_counts(&self) -> BTreeMap<IpAddr, QueueCounts> {
        self.queue.as_ref().map(HostQueue::counts).unwrap_or_default()
    }

    /// Returns the drop counters, if they are available.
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

/// Creates the table. A marker file is written first, in case the table outlives this process.
fn install_table(home: &Home, exempt: Option<ExemptConnection>) -> Result<HostFilter, String> {
    home.expect_table(true).map_err(|error| error.to_string())?;
    let installed = HostFilter::install(&home.table(), exempt);
    if installed.as_ref().map_or(true, HostFilter::is_deleted_on_exit) {
        // A stale marker only causes an unnecessary delete during cleanup.
        let _ = home.expect_table(false);
    }
    installed.map_err(|error| error.to_string())
}

/// Returns the peers whose conditions require the queue.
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

/// Returns whether the packet filter can apply the conditions without the queue.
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
    use network::{Delay, Distribution, Loss};

    fn actions(incoming: Incoming) -> Vec<(Direction, Action)> {
        let incoming = BTreeMap::from([("10.0.0.2".parse().unwrap(), incoming)]);
        rules(&incoming, 7).into_iter().map(|rule| (rule.direction, rule.action)).collect()
    }

    #[test]
    fn cut_takes_precedence_and_simple_loss_is_not_queued() {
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
    fn rejects_duplication() {
        let twice = Conditions { duplicate: 0.1, ..Conditions::default() };
        let incoming = Incoming { conditions: twice, ..Incoming::default() };
        let refused = queued(&BTreeMap::from([("10.0.0.2".parse().unwrap(), incoming)]));
        assert!(matches!(refused, Err(FaultError::Cannot(reason)) if reason.contains("duplication")));
    }
}
