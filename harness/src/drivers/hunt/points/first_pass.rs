//! Gives each point its first try, in one run after the other, beside the other runs of a hunt.

use rand_chacha::ChaCha8Rng;
use results::internal::Hunt;

use super::{Points, count_tried, has_points, random_of};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::hunt::draw::{Drawer, Drawn};
use crate::drivers::hunt::trials::COVERING_RATE;

/// The pass ends after this many runs in a row without a first try. The target may promise no fault for the points
/// that are left, or keep no files at all.
const MAX_FRUITLESS: usize = 3;

#[derive(Default)]
pub(super) struct FirstPass {
    /// The seed of its run that is under way.
    running: Option<u64>,
    fruitless: usize,
}

impl FirstPass {
    pub(super) fn note_end(&mut self, seed: u64, has_advanced: bool) {
        if self.running.take_if(|running| *running == seed).is_some() {
            self.fruitless += 1;
        }
        if has_advanced {
            self.fruitless = 0;
        }
    }
}

impl Points {
    /// Returns whether a point awaits its first try, or no run has shown the points yet.
    pub(in crate::drivers::hunt) fn is_in_first_pass(&self, drawer: &Drawer<'_>, hunt: &Hunt) -> bool {
        let is_untried = |name: &String| hunt.points.get(name).is_none_or(|point| point.tried == 0);
        let mut names = self.loads.iter().flat_map(|load| load.points.keys());
        let has_work = self.loads.is_empty() || names.any(is_untried);
        has_work && self.first_pass.fruitless < MAX_FRUITLESS && has_points(drawer)
    }

    pub(in crate::drivers::hunt) fn has_first_pass_running(&self) -> bool {
        self.first_pass.running.is_some()
    }

    /// Returns the next run of the pass, unless one is under way or the pass is over.
    pub(in crate::drivers::hunt) fn draw_for_first_pass(
        &mut self,
        seed: u64,
        drawer: &Drawer<'_>,
        hunt: &Hunt,
    ) -> Option<Drawn> {
        if self.has_first_pass_running() || !self.is_in_first_pass(drawer, hunt) {
            return None;
        }
        let random = &mut random_of(seed);
        let scenario = match self.loads.is_empty() {
            true => self.light_recording(seed, drawer, random),
            false => self.first_tries(drawer, hunt, random).map(|scenario| scenario.with_seed(seed)),
        };
        let drawn = scenario.and_then(|scenario| self.begin(scenario));
        match drawn {
            Some(_) => self.first_pass.running = Some(seed),
            None => self.first_pass.fruitless += 1,
        }
        drawn
    }

    /// The later runs of the pass repeat its rate, and must leave the machine to the others.
    fn light_recording(
        &mut self,
        seed: u64,
        drawer: &Drawer<'_>,
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        let mut scenario = self.recording(seed, drawer, random)?;
        if drawer.is_free("rate") && drawer.menu.plan().nodes.len() > 1 {
            scenario.args.rate = scenario.args.rate.min(COVERING_RATE);
        }
        Some(scenario)
    }

    fn first_tries(&self, drawer: &Drawer<'_>, hunt: &Hunt, random: &mut ChaCha8Rng) -> Option<Scenario> {
        let untried = hunt.points.len() - count_tried(hunt);
        // A cluster takes about as long to serve after a crash as after its start. A single server is much quicker.
        let is_cluster = drawer.menu.plan().nodes.len() > 1;
        let needed = if is_cluster { untried as f64 * drawer.measured.start_seconds } else { 0.0 };
        let mut scenario = self.trial(drawer.kept_load(needed), drawer, hunt, random)?;
        // A violation that follows any crash would end each run at its first point.
        scenario.args.keep_going |= drawer.args.first.is_none();
        Some(scenario)
    }
}
