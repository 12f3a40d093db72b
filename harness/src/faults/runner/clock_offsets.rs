//! Records how far the clocks of the servers are off, for the report.

use std::collections::BTreeMap;
use std::time::Duration;

use machines::nodes::{Answer, Task};
use results::nemesis::events::ClockOffsetsEvent;

use super::FaultRunner;
use super::events::record_event;

/// How often clock offsets are sampled for the report.
const CLOCK_SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

impl FaultRunner {
    /// Records clock offsets until the future is dropped.
    pub(super) async fn watch_clocks(&self) {
        let mut last = BTreeMap::new();
        loop {
            self.record_clock_offsets(&mut last).await;
            tokio::time::sleep(CLOCK_SAMPLE_INTERVAL).await;
        }
    }

    /// Records the clock offsets if they differ from `last`.
    pub(super) async fn record_clock_offsets(&self, last: &mut BTreeMap<String, f64>) {
        let mut offsets = BTreeMap::new();
        for name in self.cluster.names() {
            if let Ok(Answer::Done(seen)) = self.cluster.perform(name, Task::ClockOffset).await {
                offsets.extend(seen["offset_ms"].as_f64().map(|offset| (name.clone(), offset)));
            }
        }
        if offsets != *last {
            record_event(&self.recorder, &ClockOffsetsEvent { offset_ms: offsets.clone() });
            *last = offsets;
        }
    }
}
