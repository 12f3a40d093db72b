//! How large a suite may be. Sizes are counted before anything of that size is allocated.

/// Cases of a suite, counting every combination of a matrix.
pub(crate) const MAX_CASES: usize = 10_000;
/// Runs of a suite, including repetitions and controls.
pub(crate) const MAX_RUNS: usize = 1_000_000;
/// Runs at the same time; each has a thread and a cluster.
pub(crate) const MAX_JOBS: usize = 1_024;
/// `[[known]]` entries of a suite, and `but` entries of a matrix. Each is compared with every case.
pub(crate) const MAX_PATTERNS: usize = 1_000;
/// Text that matrices and known issues copy into cases, in MiB.
const MAX_COPIED_MIB: usize = 16;

/// The size of a suite so far.
#[derive(Default)]
pub(crate) struct Size {
    cases: usize,
    runs: usize,
    copied_bytes: usize,
}

impl Size {
    /// Adds cases that have `runs_each` runs and `controls_each` controls.
    pub(crate) fn add(&mut self, cases: usize, runs_each: usize, controls_each: usize) -> Result<(), String> {
        self.cases = self.cases.saturating_add(cases);
        self.runs = self.runs.saturating_add(cases.saturating_mul(runs_each.saturating_add(controls_each)));
        within(self.cases, MAX_CASES, "cases")?;
        within(self.runs, MAX_RUNS, "runs")
    }

    /// Adds text that is copied into cases.
    pub(super) fn add_text(&mut self, bytes: usize) -> Result<(), String> {
        self.copied_bytes = self.copied_bytes.saturating_add(bytes);
        within(self.copied_bytes.div_ceil(1 << 20), MAX_COPIED_MIB, "MiB of expanded text")
    }
}

/// Refuses a count above its limit.
pub(super) fn within(count: usize, limit: usize, what: &str) -> Result<(), String> {
    if count > limit {
        return Err(format!("{count} {what} exceed the limit of {limit}; reduce them, or split the suite"));
    }
    Ok(())
}
