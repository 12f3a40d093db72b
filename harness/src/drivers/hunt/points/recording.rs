//! The runs that only show which file operations a system makes.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::step::{CATCH_UP, crash, ms};
use super::{PAUSE, has_points, random_of, with_class};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::hunt::classics::surest_workload;
use crate::drivers::hunt::draw::{Drawer, Drawn};
use crate::faults::choice::POWER_FAILURE;
use crate::faults::{NodeSelector, Step, Trigger};

/// The operations per second of a recording that precedes the measurement of the system's speed.
const FIRST_RATE: f64 = 300.0;
/// The seconds of load on a single node.
const LENGTH: f64 = 3.0;

pub(super) struct Recording {
    pub(super) workload: usize,
    pub(super) options: Vec<String>,
    pub(super) rate: f64,
}

/// Returns a recording for a single node, which has no failover to measure.
pub(in crate::drivers::hunt) fn first_recording(seed: u64, drawer: &Drawer<'_>) -> Option<Drawn> {
    if !has_points(drawer) || drawer.menu.plan().nodes.len() > 1 {
        return None;
    }
    let mut random = random_of(seed);
    let workload = surest_workload(drawer.menu);
    let options = drawer.other_values(&drawer.menu.workloads[workload].1, &mut random);
    with_class(Recording { workload, options, rate: FIRST_RATE }.scenario(seed, drawer, &mut random)?)
}

impl Recording {
    /// Returns a run in which one server restarts. Its trigger makes the run use simulated disks.
    pub(super) fn scenario(
        self,
        seed: u64,
        drawer: &Drawer<'_>,
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        let mut scenario = drawer.calm(seed).scenario;
        scenario.args.workload = Some(drawer.menu.workloads[self.workload].0.clone());
        scenario.args.opt.extend(self.options);
        if drawer.is_free("rate") {
            scenario.args.rate = self.rate;
        }
        let nodes = scenario.plan().ok()?.nodes;
        let (at_ms, for_ms, length) = match nodes.len() {
            // An early crash leaves the files the most time to grow.
            1 => (0, 1, LENGTH),
            // The server must have something to catch up on.
            _ => (ms(CATCH_UP), ms(CATCH_UP), 3.0 * CATCH_UP + PAUSE),
        };
        let crashes = [None, Some(POWER_FAILURE)].map(|variety| crash(variety, NodeSelector::One));
        let spec = crashes.iter().find(|spec| drawer.menu.promised_for(spec, for_ms).is_some())?;
        let step = Step::new(0, at_ms, for_ms, spec.draw(&nodes, 0, &[], random));
        scenario.args.time_limit = Duration::from_millis(ms(length));
        let after = Some(Trigger::File("after:write".parse().ok()?));
        Some(scenario.with_steps(vec![Step { after, within_ms: Some(ms(CATCH_UP)), ..step }]))
    }
}
