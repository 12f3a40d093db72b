//! Starts this test binary again, for the tests in `cases`.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

pub struct Runner {
    pub child: Child,
    pub dir: PathBuf,
}

impl Runner {
    pub fn start(case: &str, threads: u32) -> Self {
        Self::start_with(case, |_| {
            let mut command = Command::new(env::current_exe().unwrap());
            command.arg(format!("--test-threads={threads}"));
            command
        })
    }

    pub fn start_with(case: &str, command_in: impl Fn(&Path) -> Command) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let dir = env::temp_dir().join(format!("stormglass-{}-{number}-case", process::id()));
        fs::create_dir(&dir).unwrap();
        let output = File::create(dir.join("output")).unwrap();
        let mut command = command_in(&dir);
        command.arg("--ignored").arg(format!("cases::{case}"));
        // ci/nightly sets this, and a case's output would then separate its name from its result.
        command.env_remove("RUST_TEST_NOCAPTURE");
        command.current_dir(&dir).env("CASE_DIR", &dir).process_group(0);
        command.stdout(output.try_clone().unwrap()).stderr(output);
        Runner { child: command.spawn().unwrap(), dir }
    }

    #[track_caller]
    pub fn expect_exit(&mut self, code: i32) -> String {
        wait_for("the runner's exit", || self.child.try_wait().unwrap().is_some());
        let output = read(self.dir.join("output"));
        assert_eq!(self.child.wait().unwrap().code(), Some(code), "{output}");
        output
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// Returns nothing for a file that is missing, such as that of a process which has just exited.
pub fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

#[track_caller]
pub fn wait_for(event: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {event}");
        thread::sleep(Duration::from_millis(50));
    }
}
