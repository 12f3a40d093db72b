//! Asks the load for bursts of new connections, before a fault restarts a process that an earlier one may have broken.

use crate::faults::schedule::Step;

/// What the nemesis and the load tell each other. A test is named by the time at which the latest fault ended.
#[derive(Default)]
pub(crate) struct ConnectionTest {
    /// The nodes that run the user's code. It is empty if the run sends no bursts.
    pub(crate) own_nodes: Vec<String>,
    /// Whether any fault waits for bursts. The requests that pile up in an outage make a balancer avoid a process that
    /// hangs, so that later bursts no longer reach it.
    pub(crate) follows_every_fault: bool,
    /// Whether the bursts of the wanted test have failed again and again.
    pub(crate) is_failing: bool,
    wanted: Option<u64>,
    passed: Option<u64>,
}

impl ConnectionTest {
    /// Returns whether the step could repair or hide a broken process of the user's.
    pub(super) fn could_be_hidden_by(&self, step: &Step) -> bool {
        let nodes = step.fault.nodes().or(step.among.as_ref().map(|place| place.nodes.as_slice()));
        let is_hit = |node: &String| nodes.is_none_or(|nodes| nodes.is_empty() || nodes.contains(node));
        self.follows_every_fault || step.fault.brings_down() && self.own_nodes.iter().any(is_hit)
    }

    pub(super) fn want(&mut self, since: Option<u64>) {
        self.wanted = since;
    }

    /// Returns the test that the next fault waits for.
    pub(crate) fn wanted_since(&self) -> Option<u64> {
        self.wanted.filter(|since| Some(*since) != self.passed)
    }

    pub(crate) fn note_pass(&mut self, since: u64) {
        self.passed = Some(since);
        self.is_failing = false;
    }
}
