//! Formats the state of a run at one moment.

use std::time::Duration;

use results::text::{columns, fill, visible, wrap};

const MAX_BAR_COLUMNS: usize = 30;

#[derive(Default)]
pub(super) struct Status {
    pub(super) elapsed: Duration,
    pub(super) phase: String,
    /// The time spent in the load phase, and its planned length.
    pub(super) load: Option<(Duration, Duration)>,
    /// The rate and the outcomes of operations.
    pub(super) counts: Vec<String>,
    pub(super) faults: String,
}

impl Status {
    fn time_left(&self) -> Option<String> {
        let (spent, limit) = self.load?;
        Some(match limit.saturating_sub(spent).as_secs_f64().ceil() as u64 {
            // The load continues while faults or operations are unfinished.
            0 => "finishing".to_owned(),
            seconds => format!("{} left", machines::output::rough_time(seconds)),
        })
    }

    fn head(&self) -> String {
        format!("{:6.1}s  {}", self.elapsed.as_secs_f64(), self.phase)
    }

    /// Returns a line for a log.
    pub(super) fn plain(&self) -> String {
        let mut parts = vec![self.head()];
        parts.extend(self.time_left());
        parts.extend([self.counts.join("  "), visible(&self.faults).into_owned()]);
        parts.join("   ").trim_end().to_owned()
    }

    /// Returns the live display. The faults have their own lines, so that they are never cut off.
    pub(super) fn live(&self, width: usize) -> String {
        let mut head = self.head();
        if let Some(((spent, limit), left)) = self.load.zip(self.time_left()) {
            let length =
                width.saturating_sub(columns(&head) + "  59 min 59 s left".len()).min(MAX_BAR_COLUMNS);
            let done = ((spent.div_duration_f64(limit) * length as f64) as usize).min(length);
            head += &format!(" {}{} {left}", "█".repeat(done), "░".repeat(length - done));
        }
        let margin = " ".repeat(if width < 60 { 2 } else { 9 });
        let width = width.saturating_sub(margin.len());
        let mut lines = fill(self.counts.iter().map(String::as_str), "  ", width);
        lines.extend(wrap(&self.faults, width, usize::MAX));
        lines.iter().filter(|line| !line.is_empty()).fold(head, |text, line| text + "\n" + &margin + line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_the_time_left_and_every_fault_at_any_width() {
        let status = Status {
            elapsed: Duration::from_secs(31),
            phase: "load".to_owned(),
            load: Some((Duration::from_secs(30), Duration::from_secs(120))),
            counts: vec!["900 ops/s".to_owned(), "ok 27000".to_owned()],
            faults: ["partition primaries"; 12].join(", "),
        };
        for width in [40, 80, 200] {
            let text = status.live(width);
            assert!(text.lines().all(|line| columns(line) <= width), "{text}");
            assert!(text.contains("█░") && text.contains("1 min 30 s left"), "{text}");
            assert_eq!(text.matches("primaries").count(), 12);
        }
        assert!(
            status.plain().starts_with("  31.0s  load   1 min 30 s left   900 ops/s  ok 27000   partition")
        );
    }
}
