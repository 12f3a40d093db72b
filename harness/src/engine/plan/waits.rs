//! How long a run waits for a slow system, and for missing data at its end.

use std::time::Duration;

use results::internal::thresholds::clients::SLOW_RECOVERY;

use super::Plan;
use crate::engine::backend::Capabilities;
use crate::engine::flags::RunArgs;
use crate::engine::patience::Terms;

/// Each arrival renews the wait, up to this many times its length in all.
const MAX_WAITS: u32 = 8;

/// The load goes on for so many slow recoveries, which is one for each class of the default faults.
const SLOW_RECOVERIES: u32 = 3;

/// Returns the time after healing that a system gets before it is accused, if that is more than its limit.
pub(super) fn slow_limit(args: &RunArgs, backend: Capabilities) -> Duration {
    // A hunt grants that time itself, and only to confirm a finding.
    let keeps_limit =
        args.has_recovery_limit() || backend.has_virtual_time() || Terms::from_environment().is_some();
    if keeps_limit { Duration::ZERO } else { SLOW_RECOVERY }
}

impl Plan {
    /// Returns by how much slow recoveries can lengthen the load.
    pub(crate) fn time_for_slow_recoveries(&self) -> Duration {
        self.slow_limit * SLOW_RECOVERIES
    }

    /// Returns for how long nothing may arrive before missing data counts as lost.
    pub(crate) fn quiet_limit(&self) -> Duration {
        self.recovery_limit.saturating_add(self.redelivers_within)
    }

    /// Returns when the wait ends even if data is still arriving.
    pub(crate) fn longest_final_wait(&self) -> Duration {
        // Scenarios ask one object at a time, and each request to a blocked one takes its whole timeout.
        let asking = self.scenarios.as_ref().map_or(Duration::ZERO, |_| self.op_timeout);
        self.quiet_limit().saturating_add(asking).saturating_mul(MAX_WAITS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_real_run_without_a_stated_limit_waits_for_a_slow_system() {
        for (flags, seconds) in
            [("", 70), (" --recovery-limit 20s", 0), (" --recovery-limit 5s", 0), (" --backend simulated", 0)]
        {
            let plan = Plan::of_line(&format!("raft-kv{flags}"));
            assert_eq!(plan.slow_limit.as_secs(), seconds, "{flags}");
            assert!(plan.rerun.contains(flags), "{}", plan.rerun);
        }
    }
}
