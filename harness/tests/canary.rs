//! Two runs on real processes under faults, started as a user's test would start them.

use std::time::Duration;

use stormglass_test::{Outcome, Run, Verdict};

fn run_raft(configure: impl FnOnce(Run) -> Run, check: impl FnOnce(&Outcome)) {
    let out = tempfile::tempdir().unwrap();
    let run = Run::new("raft-kv").program(env!("CARGO_BIN_EXE_stormglass")).out(out.path());
    let run = run.seed(1).args(["--fault-interval", "2s"]);
    check(&configure(run).run().unwrap());
}

#[test]
fn a_correct_cluster_is_valid() {
    run_raft(|run| run.time_limit(Duration::from_secs(10)), Outcome::assert_valid);
}

#[test]
fn a_seeded_bug_is_caught() {
    // The partitions go on until a stale read is proven, which ends the run.
    let configure = |run: Run| {
        run.faults("partition:primaries")
            .time_limit(Duration::from_secs(300))
            .args(["--bug", "raft.leader-reads-locally"])
    };
    run_raft(configure, |outcome| assert_eq!(outcome.verdict, Verdict::Invalid, "{}", outcome.output));
}
