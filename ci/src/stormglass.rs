//! Runs the `stormglass` binary for measurements.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value as Json;

/// The `stormglass` binary from the same build as this program, and a directory for its runs.
pub struct Stormglass {
    /// The path of the binary.
    pub program: PathBuf,
    out: PathBuf,
}

/// The result of one run.
pub struct Run {
    /// The exit code (see `docs/start/concepts.md`), or -1 if a signal ended the run.
    pub exit_code: i32,
    /// The output of `--json`.
    pub results: Json,
}

impl Run {
    /// Returns the reason for the verdict.
    pub fn reason(&self) -> &str {
        self.results["reason"].as_str().unwrap_or("no result")
    }
}

impl Stormglass {
    /// Locates the binary next to the current executable. `purpose` names the temporary directory for
    /// its runs, which is removed on drop.
    ///
    /// # Errors
    /// Fails if the path of the current executable is unknown.
    pub fn locate(purpose: &str) -> std::io::Result<Self> {
        let program = std::env::current_exe()?.with_file_name("stormglass");
        let out = std::env::temp_dir().join(format!("stormglass-{purpose}-{}", std::process::id()));
        Ok(Stormglass { program, out })
    }

    /// Executes `stormglass run` with these options and waits for it.
    ///
    /// # Errors
    /// Fails if the binary cannot be started.
    pub fn run(&self, options: &[&str], seed: u64) -> std::io::Result<Run> {
        let output = Command::new(&self.program)
            .arg("run")
            .args(options)
            .args(["--seed", &seed.to_string(), "--json", "--quiet", "--out"])
            .arg(&self.out)
            .output()?;
        let results = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let run = Run { exit_code: output.status.code().unwrap_or(-1), results };
        eprintln!("{} seed {seed}: {} {}", options.join(" "), run.exit_code, run.reason());
        Ok(run)
    }

    /// Returns the greatest staleness of any read in the latest run, in milliseconds.
    ///
    /// # Errors
    /// Fails if the binary cannot be started.
    pub fn stalest_read_ms(&self) -> std::io::Result<f64> {
        let mut check = Command::new(&self.program);
        check.arg("check").arg(self.out.join("latest"));
        check.args(["--model", "per-key-register", "-c", "staleness", "--json"]);
        let results: Json = serde_json::from_slice(&check.output()?.stdout).unwrap_or_default();
        let stalest = results.pointer("/checkers/staleness/details/stale_ms_max");
        Ok(stalest.and_then(Json::as_f64).unwrap_or_default())
    }
}

impl Drop for Stormglass {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.out);
    }
}
