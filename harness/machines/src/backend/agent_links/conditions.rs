//! Verifies link conditions by sending probes and reading the counters of the receivers' queues.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use network::{CLIENTS, Conditions, Partition, QueueCounts};
use serde_json::json;

use super::{Counts, Mesh, Pair};
use crate::backend::{LinkCheck, LinkConditions, LinkError};

/// The number of probes per link and round.
const SAMPLE: usize = 32;
/// The number of connections in their place. Each costs the server more than a probe.
const CONNECTION_SAMPLE: usize = 8;
const HANDSHAKE_LIMIT: Duration = Duration::from_millis(500);
/// Random effects may need several rounds to appear.
const MAX_ROUNDS: usize = 10;

struct DegradedLink<'a> {
    from: &'a str,
    to: usize,
    /// The sender's address as the receiver sees it.
    address: IpAddr,
    conditions: Conditions,
}

impl Mesh {
    /// Probes every degraded link until each condition has been observed on at least one of them.
    pub(super) async fn verify_conditions(
        &self,
        link_conditions: &LinkConditions,
        partition: &Partition,
    ) -> Result<LinkCheck, LinkError> {
        let cut: BTreeSet<(&str, &str)> = partition.blocked().collect();
        let mut links = Vec::new();
        for ((from, to), conditions) in link_conditions {
            if !conditions.is_normal() && !cut.contains(&(from, to)) {
                let to = self.position(to)?;
                links.push(DegradedLink {
                    from,
                    to,
                    address: self.address_at(from, to)?,
                    conditions: *conditions,
                });
            }
        }
        if links.is_empty() {
            let found = self.verify(partition).await?;
            return Ok(LinkCheck { holds: found.holds(), evidence: json!(found.summary()) });
        }
        let before = self.counts().await?;
        let pairs = Vec::from_iter(links.iter().filter_map(|link| self.connection_for(link)));
        let mut rounds = 0;
        loop {
            rounds += 1;
            let connected = self.connect_all(pairs.clone(), CONNECTION_SAMPLE, HANDSHAKE_LIMIT);
            let (probed, connected) = tokio::join!(self.sample(&links), connected);
            let round_trips = probed?.max(connected?.into_values().max());
            let after = self.counts().await?;
            let seen = total(links.iter().map(|link| link.fault_counts(&before, &after)));
            let arrived: u64 = links.iter().map(|link| link.received(&before, &after)).sum();
            let unseen: Vec<&str> = links.iter().flat_map(|link| unseen(&link.conditions, &seen)).collect();
            if unseen.is_empty() || rounds == MAX_ROUNDS {
                let unseen: BTreeSet<&str> = unseen.into_iter().collect();
                let mut evidence = json!({
                    "links": links.len(),
                    "sent": (links.len() - pairs.len()) * SAMPLE * rounds,
                    "arrived": arrived,
                    "seen": {"late": seen.late, "lost": seen.lost, "damaged": seen.damaged},
                    "unseen": unseen,
                    "slowest_round_trip_us": round_trips,
                });
                if !pairs.is_empty() {
                    evidence["connections"] = json!(pairs.len() * CONNECTION_SAMPLE * rounds);
                }
                return Ok(LinkCheck { holds: unseen.is_empty(), evidence });
            }
        }
    }

    /// Returns the connection that tests a link on which probes do not pass.
    fn connection_for(&self, link: &DegradedLink<'_>) -> Option<Pair> {
        let from = self.position(link.from).ok().filter(|from| self.path(*from, link.to).is_none())?;
        self.connection_between(from, link.to)
    }

    /// Sends one round of probes over each link and returns the highest median round-trip time.
    async fn sample(&self, links: &[DegradedLink<'_>]) -> Result<Option<u64>, LinkError> {
        let asked_by = |name: &str| {
            let receivers = links.iter().filter(|link| link.from == name).map(|link| link.to);
            let address = |to: usize| match self.position(name) {
                Ok(from) => self.path(from, to).map(|path| path.to),
                Err(_) => Some(self.hosts[to].client),
            };
            receivers
                .filter_map(address)
                .flat_map(|address| std::iter::repeat_n(address, SAMPLE))
                .collect::<Vec<_>>()
        };
        let clients = asked_by(CLIENTS);
        let nodes = self.probe_all(|at| asked_by(&self.hosts[at].name));
        let (nodes, clients) = tokio::join!(nodes, self.prober.probe(&clients));
        let answered = nodes?.into_iter().chain([clients]).flat_map(|result| result.answered.into_values());
        Ok(answered.max())
    }
}

impl DegradedLink<'_> {
    /// Returns how many packets on this link were affected between two snapshots.
    fn fault_counts(&self, before: &Counts, after: &Counts) -> QueueCounts {
        let read = |counts: &Counts| {
            let host = &counts.hosts[self.to];
            let mut faults = host.queue_counts.get(&self.address).copied().unwrap_or_default();
            // The firewall applies independent losses without a queue.
            let dropped = host.dropped.as_ref().and_then(|dropped| dropped.from.get(&self.address));
            faults.lost += dropped.copied().unwrap_or(0);
            faults
        };
        let (before, after) = (read(before), read(after));
        // The counters restart when a rule is recreated.
        QueueCounts {
            packets: after.packets.saturating_sub(before.packets),
            late: after.late.saturating_sub(before.late),
            lost: after.lost.saturating_sub(before.lost),
            damaged: after.damaged.saturating_sub(before.damaged),
        }
    }

    fn received(&self, before: &Counts, after: &Counts) -> u64 {
        let read = |counts: &Counts| count(&counts.hosts[self.to].heard, self.address);
        read(after).saturating_sub(read(before))
    }
}

fn count(counts: &BTreeMap<IpAddr, u64>, address: IpAddr) -> u64 {
    counts.get(&address).copied().unwrap_or(0)
}

fn total(faults: impl Iterator<Item = QueueCounts>) -> QueueCounts {
    faults.fold(QueueCounts::default(), |sum, one| QueueCounts {
        packets: sum.packets + one.packets,
        late: sum.late + one.late,
        lost: sum.lost + one.lost,
        damaged: sum.damaged + one.damaged,
    })
}

/// Returns the expected effects of `conditions` that have not been observed.
fn unseen(conditions: &Conditions, seen: &QueueCounts) -> Vec<&'static str> {
    let is_late = conditions.delay.is_some_and(|delay| delay.mean_us > 0) || conditions.reorder > 0.0;
    let is_damaged = conditions.corrupt > 0.0 || conditions.tamper > 0.0;
    let expected = [
        ("late", is_late, seen.late),
        ("lost", conditions.loss.is_some_and(|loss| loss.share > 0.0), seen.lost),
        ("damaged", is_damaged, seen.damaged),
        // A few probes cannot saturate a link, so only require that they reached the queue.
        ("slow", conditions.rate_kbit.is_some(), seen.packets),
    ];
    expected.into_iter().filter(|(_, wanted, seen)| *wanted && *seen == 0).map(|(what, ..)| what).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use network::{Delay, Distribution, Loss};

    #[test]
    fn every_condition_must_be_observed() {
        let delay = Delay { mean_us: 1000, jitter_us: 0, distribution: Distribution::Uniform };
        let loss = Loss { share: 0.1, burst: 1.0 };
        let degraded = Conditions {
            delay: Some(delay),
            loss: Some(loss),
            tamper: 0.1,
            rate_kbit: Some(100),
            ..Conditions::default()
        };
        let seen = QueueCounts::default();
        assert_eq!(unseen(&degraded, &seen), ["late", "lost", "damaged", "slow"]);
        assert_eq!(unseen(&degraded, &QueueCounts { packets: 9, late: 5, ..seen }), ["lost", "damaged"]);
        assert!(unseen(&Conditions::default(), &seen).is_empty());
    }
}
