//! The binary as the measurements drive it.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value as Json;

/// The `stormglass` binary that was built with this program, and a folder for its runs.
pub struct Stormglass {
    /// The binary.
    pub program: PathBuf,
    out: PathBuf,
}

/// What a run came to.
pub struct Run {
    /// As DESIGN §5 has it.
    pub exit_code: i32,
    /// What `--json` prints.
    pub results: Json,
}

impl Run {
    /// Why the verdict is what it is.
    pub fn reason(&self) -> &str {
        self.results["reason"].as_str().unwrap_or("no result")
    }
}

impl Stormglass {
    /// The binary beside this program. `purpose` names the folder of its runs, which is removed in the end.
    ///
    /// # Errors
    /// When nobody knows where this program is.
    pub fn locate(purpose: &str) -> std::io::Result<Self> {
        let program = std::env::current_exe()?.with_file_name("stormglass");
        let out = std::env::temp_dir().join(format!("stormglass-{purpose}-{}", std::process::id()));
        Ok(Stormglass { program, out })
    }

    /// `stormglass run` with these options.
    ///
    /// # Errors
    /// When it does not start.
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

    /// For how long what a read of the last run found had been overwritten, at most, ms.
    ///
    /// # Errors
    /// When the binary does not start.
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
