//! The results of reachability probes.

use serde::Serialize;

use crate::endpoint::Endpoint;
use crate::partition::LinkState;

/// The maximum number of mismatches in a summary.
const EXAMPLES: usize = 8;

/// The outcome of one probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Finding {
    /// The probe arrived.
    Reached {
        /// The one-way latency, from just before the send until the probe was read.
        latency_us: u64,
    },
    /// The probe did not arrive before the timeout.
    NotArrived {
        /// Whether the drop was observed: the switch dropped this probe, or the receiver's interface
        /// ignored a frame in the meantime. `None` if the kernel has no such counter (client links
        /// before Linux 5.19).
        seen_dropped: Option<bool>,
    },
    /// The probe could not be sent, so the state of the link is unknown.
    NotSent {
        /// The error from the sender's kernel.
        error: String,
    },
}

/// The expected and observed state of one directed link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct LinkEvidence {
    /// The sender of the probe.
    pub source: Endpoint,
    /// The intended receiver.
    pub destination: Endpoint,
    /// The state that the link should be in.
    pub expected: LinkState,
    /// The outcome of the probe.
    pub found: Finding,
}

impl LinkEvidence {
    /// Records the outcome of a probe from `source` to `destination`.
    pub fn new(source: Endpoint, destination: Endpoint, expected: LinkState, found: Finding) -> Self {
        Self { source, destination, expected, found }
    }

    /// Returns whether the link was in the expected state.
    ///
    /// A cut needs positive evidence. A missing probe could also mean a lost datagram or a missing
    /// interface.
    pub fn holds(&self) -> bool {
        match (self.expected, &self.found) {
            (LinkState::Open, Finding::Reached { .. }) => true,
            (LinkState::Cut, Finding::NotArrived { seen_dropped }) => seen_dropped.unwrap_or(true),
            _ => false,
        }
    }
}

/// The results of probing every directed link once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Evidence {
    /// One entry for each pair of source and destination.
    pub links: Vec<LinkEvidence>,
    /// The time spent probing.
    pub took_us: u64,
}

/// A compact form of [`Evidence`] for the history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct EvidenceSummary {
    /// The number of probes that arrived.
    pub reached: usize,
    /// The number of probes that did not arrive.
    pub not_arrived: usize,
    /// The highest latency of a probe that arrived.
    pub slowest_us: Option<u64>,
    /// The number of links that were not in the expected state.
    pub mismatches: usize,
    /// The first few mismatches.
    pub examples: Vec<LinkEvidence>,
    /// The time spent probing.
    pub took_us: u64,
}

impl Evidence {
    /// Collects the results of one round of probes.
    pub fn new(links: Vec<LinkEvidence>, took_us: u64) -> Self {
        Self { links, took_us }
    }

    /// Returns whether every link was in the expected state.
    pub fn holds(&self) -> bool {
        self.links.iter().all(LinkEvidence::holds)
    }

    /// Returns the links that were not in the expected state.
    pub fn mismatches(&self) -> impl Iterator<Item = &LinkEvidence> {
        self.links.iter().filter(|link| !link.holds())
    }

    /// Returns the counts and the first few mismatches.
    pub fn summary(&self) -> EvidenceSummary {
        let latencies = || {
            self.links.iter().filter_map(|link| match link.found {
                Finding::Reached { latency_us } => Some(latency_us),
                _ => None,
            })
        };
        EvidenceSummary {
            reached: latencies().count(),
            not_arrived: self
                .links
                .iter()
                .filter(|link| matches!(link.found, Finding::NotArrived { .. }))
                .count(),
            slowest_us: latencies().max(),
            mismatches: self.mismatches().count(),
            examples: self.mismatches().take(EXAMPLES).cloned().collect(),
            took_us: self.took_us,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(expected: LinkState, found: Finding) -> LinkEvidence {
        LinkEvidence { source: Endpoint::Node(0), destination: Endpoint::Clients, expected, found }
    }

    #[test]
    fn cut_requires_observed_drop_if_drops_are_counted() {
        let silence = |seen_dropped| Finding::NotArrived { seen_dropped };
        assert!(link(LinkState::Cut, silence(Some(true))).holds());
        assert!(link(LinkState::Cut, silence(None)).holds());
        assert!(!link(LinkState::Cut, silence(Some(false))).holds());
        assert!(!link(LinkState::Open, silence(Some(true))).holds());
    }

    #[test]
    fn unsent_probe_proves_nothing() {
        let found = Finding::NotSent { error: "ENETDOWN".to_owned() };
        assert!(!link(LinkState::Cut, found.clone()).holds());
        assert!(!link(LinkState::Open, found).holds());
    }

    #[test]
    fn summary_includes_mismatches() {
        let evidence = Evidence {
            links: vec![
                link(LinkState::Open, Finding::Reached { latency_us: 90 }),
                link(LinkState::Cut, Finding::Reached { latency_us: 120 }),
            ],
            took_us: 700,
        };
        let text = serde_json::to_string(&evidence.summary()).unwrap();
        assert_eq!(
            text,
            r#"{"reached":2,"not_arrived":0,"slowest_us":120,"mismatches":1,"examples":[{"source":"n1","destination":"clients","expected":"cut","found":{"reached":{"latency_us":120}}}],"took_us":700}"#
        );
    }
}
