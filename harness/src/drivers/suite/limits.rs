//! Size limits for suites, enforced before the memory is allocated.

/// The maximum number of cases, counting every combination of a matrix.
pub(crate) const MAX_CASES: usize = 10_000;
/// The maximum number of runs, including repetitions and controls.
pub(crate) const MAX_RUNS: usize = 1_000_000;
/// The maximum number of `[[known]]` entries per suite and `except` entries per matrix. Each is matched
/// against every case.
pub(crate) const MAX_PATTERNS: usize = 1_000;
/// The maximum amount of text that matrices and known issues may copy into cases.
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

/// Returns an error if `count` exceeds `limit`.
pub(super) fn within(count: usize, limit: usize, what: &str) -> Result<(), String> {
    if count > limit {
        return Err(format!("{count} {what} exceed the limit of {limit}; reduce them, or split the suite"));
    }
    Ok(())
}
