//! Decides how much a kind of run is still worth, from the runs so far.

use std::collections::BTreeMap;

/// No kind of run is given up entirely.
const MIN_APPEAL: f64 = 0.05;
/// A workload is drawn less often once it has used more than this many equal shares of the time.
const FAIR_SHARES: f64 = 1.2;

#[derive(Default)]
pub(super) struct Appeal {
    /// The runs, and those that repeated a finding, by workload and class of faults.
    repeats: BTreeMap<(String, String), (u32, u32)>,
    /// The time used, by workload.
    costs: BTreeMap<String, f64>,
}

impl Appeal {
    pub(super) fn note(&mut self, workload: &str, classes: &[String], cost: f64, is_repeat: bool) {
        *self.costs.entry(workload.to_owned()).or_default() += cost;
        for class in classes {
            let (runs, repeats) = self.repeats.entry((workload.to_owned(), class.clone())).or_default();
            (*runs, *repeats) = (*runs + 1, *repeats + u32::from(is_repeat));
        }
    }

    /// Returns the probability with which to accept a drawn run. A finding that recurs would hide the others, and a
    /// slow workload would take their time.
    pub(super) fn of(&self, workload: &str, classes: &[String]) -> f64 {
        let novelty = |class: &String| {
            let (runs, repeats) =
                self.repeats.get(&(workload.to_owned(), class.clone())).copied().unwrap_or_default();
            1.0 - f64::from(repeats) / f64::from(runs + 1)
        };
        let fair = FAIR_SHARES * self.costs.values().sum::<f64>() / self.costs.len() as f64;
        let thrift =
            self.costs.get(workload).filter(|cost| **cost > fair).map_or(1.0, |cost| (fair / cost).powi(4));
        (classes.iter().map(novelty).fold(1.0, f64::min) * thrift).max(MIN_APPEAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_findings_and_slow_workloads_lose_appeal() {
        let (mut appeal, [kill, pause]) =
            (Appeal::default(), ["kill", "pause"].map(|class| [class.to_owned()]));
        assert_eq!(appeal.of("set", &kill), 1.0);
        (0..3).for_each(|_| appeal.note("set", &kill, 1.0, true));
        appeal.note("lock", &kill, 3.0, false);
        assert_eq!(
            [appeal.of("set", &kill), appeal.of("set", &pause), appeal.of("lock", &kill)],
            [0.25, 1.0, 1.0]
        );
        appeal.note("lock", &kill, 100.0, false);
        assert!(appeal.of("lock", &pause) < 0.2);
    }
}
