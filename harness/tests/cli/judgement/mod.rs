//! All commands agree on the failures of a run.

mod excuses;
mod kinds;
mod known;
mod searches;
mod snapshots;
mod table;

use std::os::unix::process::CommandExt;
use std::time::Duration;

use serde_json::Value as Json;

use crate::program::{Ended, LIMIT, Running, TestDir, stormglass};

const SIMULATED: &str = "simulated.toml -n 2 -c 2 -r 40 -t 4s -f kill@all --fault-interval 1s --op-timeout 300ms \
                         --recovery-limit 3s";
const REAL: &str = "real.toml -c 1 -r 200 -t 200ms --min-operations 40 -f none --op-timeout 20s";
/// These hunts end by `--runs`, so that they do not depend on the speed of the machine.
const HUNT: &str = "--budget 1h --seed 1 --jobs 1 --no-shrink";

/// A directory with both servers.
struct Project(TestDir);

impl Project {
    fn new() -> Self {
        let dir = TestDir::new();
        let helper = include_str!("../../../../targets/helpers/simulated/python/stormglass_simulation.py");
        dir.file("stormglass_simulation.py", helper);
        dir.file("simulated.py", include_str!("simulated.py"));
        dir.file("simulated.toml", include_str!("simulated.toml"));
        dir.file("real.py", include_str!("real.py"));
        dir.file("real.toml", include_str!("real.toml"));
        Project(dir)
    }

    #[track_caller]
    fn execute(&self, args: &str) -> Ended {
        self.execute_within(args, LIMIT)
    }

    #[track_caller]
    fn execute_within(&self, args: &str, limit: Duration) -> Ended {
        let mut command = stormglass(args.split_whitespace());
        // Commands in the output begin with this name, which therefore decides their line breaks.
        command.arg0("stormglass");
        command.current_dir(self.0.path());
        Running::start(command).end_within(limit)
    }

    #[track_caller]
    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    /// Writes `suite.toml` with one case that must be valid. `rest` follows its fields.
    fn write_suite(&self, run: &str, rest: &str) {
        self.0.file(
            "suite.toml",
            &format!("title = 't'\n[[case]]\nname = 'c'\nrun = '{run}'\nexpect = 'valid'\n{rest}"),
        );
    }
}

/// Returns this field of each object in a list.
fn each<'a>(list: &'a Json, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|it| it[field].as_str().unwrap()).collect()
}
