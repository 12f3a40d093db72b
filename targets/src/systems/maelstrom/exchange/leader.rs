//! Guesses the leader, which the protocol does not reveal: it writes to every other node, and hears from a majority.
//!
//! The guess only aims faults. It names a node even if the program has no leader, so no result shows it.

/// A node has heard from another if a message arrived within this time. Heartbeats take up to a second.
const HEARD_US: u64 = 1_500_000;
/// The counts of messages are halved at this interval.
const HALF_LIFE_US: u64 = 500_000;
/// A rival must be this much busier, so that the guess stays put among equals.
const MARGIN: f32 = 1.5;

#[derive(Clone, Copy, Default)]
struct Link {
    sent: f32,
    arrived_at: Option<u64>,
}

pub(super) struct Leader {
    /// By sender, then by receiver.
    links: Vec<Vec<Link>>,
    halved_at: u64,
    guess: usize,
}

impl Leader {
    pub(super) fn new(nodes: usize) -> Self {
        Leader { links: vec![vec![Link::default(); nodes]; nodes], halved_at: 0, guess: 0 }
    }

    pub(super) fn note_sent(&mut self, from: usize, to: usize, now: u64) {
        self.decay(now);
        self.links[from][to].sent += 1.0;
    }

    pub(super) fn note_arrival(&mut self, from: usize, to: usize, now: u64) {
        self.links[from][to].arrived_at = Some(now);
    }

    fn decay(&mut self, now: u64) {
        let halvings = now.saturating_sub(self.halved_at) / HALF_LIFE_US;
        if halvings > 0 {
            self.halved_at += halvings * HALF_LIFE_US;
            let factor = 0.5_f32.powi(halvings.min(200) as i32);
            self.links.iter_mut().flatten().for_each(|link| link.sent *= factor);
        }
    }

    fn score(&self, node: usize, now: u64) -> f32 {
        let others = (0..self.links.len()).filter(|other| *other != node);
        let is_heard =
            |from: &usize| self.links[*from][node].arrived_at.is_some_and(|at| now < at + HEARD_US);
        let has_majority = others.clone().filter(is_heard).count() >= self.links.len() / 2;
        others.map(|to| self.links[node][to].sent).reduce(f32::min).filter(|_| has_majority).unwrap_or(0.0)
    }

    pub(super) fn guess(&mut self, now: u64) -> usize {
        self.decay(now);
        let mut needed = MARGIN * self.score(self.guess, now);
        for node in 0..self.links.len() {
            let score = self.score(node, now);
            if score > needed {
                (self.guess, needed) = (node, score);
            }
        }
        self.guess
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_in_a_minority_yields_to_its_successor() {
        let mut leader = Leader::new(5);
        let mut lead = |rounds: std::ops::Range<u64>, sides: &[(usize, &[usize])]| {
            for (now, (hub, followers)) in
                rounds.clone().flat_map(|at| sides.iter().map(move |it| (at * 100_000, it)))
            {
                (0..5).filter(|to| to != hub).for_each(|to| leader.note_sent(*hub, to, now));
                for follower in *followers {
                    leader.note_arrival(*hub, *follower, now);
                    leader.note_sent(*follower, *hub, now);
                    leader.note_arrival(*follower, *hub, now);
                }
            }
            leader.guess(rounds.end * 100_000)
        };
        assert_eq!(lead(0..30, &[(3, &[0, 1, 2, 4])]), 3);
        assert_eq!(lead(30..60, &[(3, &[4])]), 3);
        assert_eq!(lead(60..62, &[(3, &[4]), (1, &[0, 2])]), 1);
    }
}
