//! Takes the pairs of a fault and a place with which a default run begins, for the first run of a hunt.

use super::draw::{Drawer, time};
use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::Step;

/// In seconds: a load of this length has room for all that a default run has.
const LONGEST: f64 = 120.0;

impl Drawer<'_> {
    /// Returns the most revealing pairs that fit into this many seconds, in their order and without times. They keep
    /// to the target's promises and to `--spare`. There are none if a flag chooses the faults or their moments.
    pub(super) fn first_round(&self, scenario: &Scenario, seconds: f64) -> Vec<Step> {
        // Simulations and Maelstrom's programs have runs of their own.
        let has_sockets = self.menu.plan().backend.kind().capabilities().has_sockets();
        if self.menu.has_fixed_faults || !has_sockets {
            return Vec::new();
        }
        let mut default_run = self.base.with_seed(scenario.seed());
        let args = &mut default_run.args;
        args.workload.clone_from(&scenario.args.workload);
        args.opt.clone_from(&scenario.args.opt);
        args.nodes = scenario.args.nodes;
        if self.is_free("time_limit") {
            args.time_limit = time(seconds.min(self.room).min(LONGEST));
            args.given.time_limit = true;
        }
        default_run.plan().map(|plan| plan.promised_round).unwrap_or_default()
    }

    /// Returns whether the runs of the usual plan begin with these pairs. The plan for own code has them itself.
    pub(super) fn has_first_round(&self) -> bool {
        !self.menu.aims_at_own_code && !self.first_round(&self.calm(0).scenario, self.longest).is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use results::internal::Measured;

    use super::*;
    use crate::drivers::hunt::appeal::Appeal;
    use crate::drivers::hunt::menu::tests::prepared_as_given;
    use crate::drivers::hunt::own_code::OwnCode;
    use crate::faults::Trigger;

    const SERVICE: &str = "workloads = ['jobs']
        client = { role = 'broker', protocol = 'json-lines', command = ['true'] }
        role.broker = { command = 'true', port = 1 }
        role.worker = { command = 'true', count = 2, restart = 'always' }";
    const CLUSTER: &str = "workloads = ['register']
        default_nodes = 3
        node = { command = 'true' }
        client = { protocol = 'json-lines', address = '{{ node.client_ip }}:1', command = ['true'] }";

    /// Returns the steps of a hunt's first run, and the round of a default run with the same seed.
    fn first_steps(line: &str) -> (Vec<Step>, Vec<Step>) {
        let (args, base, menu) = &prepared_as_given(line);
        let measured = Measured { start_seconds: 1.0, operations_per_second: 100.0, ..Measured::default() };
        let drawer =
            Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 100.0, room: 600.0 };
        let drawn = match OwnCode::of(menu).filter(|_| menu.aims_at_own_code) {
            Some(mut plan) => plan.first(1, &drawer).unwrap(),
            None => drawer.draw(1, drawer.classics().first(), &Appeal::default()),
        };
        let mut default_run = base.with_seed(1);
        default_run.args.nodes = drawn.scenario.args.nodes;
        let mut round = default_run.plan().unwrap().schedule.steps;
        round.retain(Step::is_in_first_round);
        (drawn.scenario.plan().unwrap().schedule.steps, round)
    }

    fn first_steps_of(text: &str, flags: &str) -> (Vec<Step>, Vec<Step>) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("target.toml");
        std::fs::write(&file, text).unwrap();
        first_steps(&format!("{} {flags}", file.display()))
    }

    #[test]
    fn the_first_run_begins_with_the_pairs_of_a_default_run() {
        for (steps, round) in [
            first_steps("raft-kv"),
            first_steps("raft-kv --spare n1"),
            first_steps_of(CLUSTER, ""),
            first_steps_of(SERVICE, ""),
        ] {
            let trigger = |step: &Step| step.after.clone().filter(|it| *it != Trigger::Write);
            let pair = |step: &Step| (step.fault.clone(), trigger(step), step.idle_ms);
            assert!(round.len() >= 3, "{round:?}");
            let first = Vec::from_iter(steps.iter().take(round.len()).map(pair));
            assert_eq!(first, Vec::from_iter(round.iter().map(pair)));
        }
    }

    #[test]
    fn it_has_only_the_faults_and_lengths_that_the_target_promises() {
        let (steps, _) = first_steps_of(&format!("{CLUSTER}\nhunt.survives = ['kill=300ms@one']"), "");
        assert!(!steps.is_empty());
        for step in steps {
            assert_eq!(step.fault.label(), "kill:one");
            assert!(step.for_ms + step.effect_within_ms.unwrap_or(0) <= 300, "{step:?}");
        }
    }

    #[test]
    fn it_spares_what_the_user_names_and_kills_the_others_inside_a_job() {
        let (steps, _) =
            first_steps_of(&format!("{SERVICE}\nhunt.survives = ['kill@worker']"), "--spare worker-1");
        let faults = BTreeSet::from_iter(steps.iter().map(|it| (it.fault.label(), it.fault.nodes())));
        assert_eq!(Vec::from_iter(faults), [("kill:one".to_owned(), Some(&["worker-2".to_owned()][..]))]);
        assert!(steps.iter().any(|step| matches!(step.after, Some(Trigger::Job(_)))));
    }
}
