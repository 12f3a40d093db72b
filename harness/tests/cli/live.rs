//! A test that starts real nodes or servers has a name that begins with `live_`.
//!
//! `ci/test` runs the other tests beside the compilers, and sets [`VARIABLE`] for them. A missing label then fails the
//! test every time, and not only when the machine is too busy for it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use serde_json::Value as Json;

const VARIABLE: &str = "STORMGLASS_NO_LIVE_TESTS";
/// The runs of a hunt's finding lie this deep below the directory of its command.
const MAX_DEPTH: u32 = 7;

/// Fails a test that lacks the label.
#[track_caller]
pub fn require_label() {
    assert!(!is_forbidden(), "this test starts real nodes or servers, so begin its name with `live_`");
}

fn is_forbidden() -> bool {
    std::env::var_os(VARIABLE).is_some() && !std::thread::panicking()
}

/// Requires the label when it is dropped, if its command has stored a run on real nodes by then.
pub struct Watch {
    dir: Option<PathBuf>,
    since: SystemTime,
}

impl Watch {
    pub fn of(command: &Command) -> Self {
        let out = command.get_args().skip_while(|arg| *arg != "--out").nth(1).map(Path::new);
        let dir = match (command.get_current_dir(), out) {
            (Some(dir), Some(out)) => Some(dir.join(out)),
            (dir, out) => dir.or(out).map(Path::to_owned),
        };
        Watch { dir, since: SystemTime::now() }
    }

    fn has_live_run(&self, dir: &Path, depth: u32) -> bool {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let mut dirs = entries.filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir()));
        self.is_new_live_plan(&dir.join("plan.json"))
            || depth < MAX_DEPTH && dirs.any(|entry| self.has_live_run(&entry.path(), depth + 1))
    }

    fn is_new_live_plan(&self, path: &Path) -> bool {
        let is_new = fs::metadata(path).and_then(|it| it.modified()).is_ok_and(|time| time >= self.since);
        let plan = || serde_json::from_slice::<Json>(&fs::read(path).ok()?).ok();
        is_new && plan().is_some_and(|plan| plan["backend"].as_str().is_some_and(|it| it != "simulated"))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if is_forbidden() && self.dir.as_ref().is_some_and(|dir| self.has_live_run(dir, 0)) {
            require_label();
        }
    }
}
