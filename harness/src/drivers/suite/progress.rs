//! The progress display of a suite: a line per active run and an overall bar on a terminal, plain lines
//! otherwise.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use checkers::registry::anomaly_name;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use machines::output;
use results::suite::SuiteRun;
use results::text::{shorten, visible};

use super::{Case, SuiteEvent};

/// The first character of the line for a finished run.
const SIGNS: [char; 3] = ['✓', '!', '✕'];
/// The maximum length of the line for a finished run.
const LINE_CHARS: usize = 500;
/// A log announces a run of this many seconds, so that it shows what the suite is waiting for.
const LONG_RUN: f64 = 20.0;
/// How often the elapsed times are redrawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(250);

/// Reports the progress of a suite on standard error.
pub struct SuiteProgress {
    lines: Option<(MultiProgress, ProgressBar, Vec<ProgressBar>)>,
    planned: AtomicUsize,
    done: AtomicUsize,
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

fn overall_style(estimate: &str) -> ProgressStyle {
    let start = match output::width(&std::io::stderr()) {
        80.. => "{bar:30} {pos} of {len} runs, {elapsed}",
        _ => "{wide_bar} {pos} of {len} runs",
    };
    style(&format!("{start}{estimate}"))
}

impl SuiteProgress {
    /// Starts the display for `jobs` parallel runs.
    pub fn start(jobs: usize) -> Self {
        if !output::has_escapes(&std::io::stderr()) {
            return SuiteProgress { lines: None, planned: 0.into(), done: 0.into() };
        }
        let all = MultiProgress::with_draw_target(ProgressDrawTarget::stderr());
        let workers = (0..jobs)
            .map(|_| {
                all.add(ProgressBar::new_spinner().with_style(style("{spinner} {elapsed:>4} {wide_msg}")))
            })
            .collect();
        let whole = ProgressBar::new(0).with_style(overall_style(""));
        let whole = all.add(whole);
        whole.enable_steady_tick(DRAW_INTERVAL);
        SuiteProgress { lines: Some((all, whole, workers)), planned: 0.into(), done: 0.into() }
    }

    /// Updates the display for an event.
    pub fn update(&self, event: &SuiteEvent<'_>) {
        if let SuiteEvent::Planned(all, done) = event {
            self.planned.store(*all, Relaxed);
            self.done.store(*done, Relaxed);
        }
        match (&self.lines, event) {
            (Some((_, whole, _)), SuiteEvent::Planned(all, done)) => {
                whole.set_length(*all as u64);
                whole.set_position(*done as u64);
                whole.reset_eta();
            }
            (_, SuiteEvent::Anew) => output::note(
                "there is no interrupted suite with this plan to resume; starting from the beginning",
            ),
            (None, SuiteEvent::Planned(all, 0)) => output::err(format_args!("runs to do: {all}")),
            (None, SuiteEvent::Planned(all, done)) => {
                output::err(format_args!("resuming: {done} of {all} runs are already done"))
            }
            (Some((_, _, workers)), SuiteEvent::Began(worker, case, job)) => {
                if let Some(line) = workers.get(*worker) {
                    line.reset();
                    line.enable_steady_tick(DRAW_INTERVAL);
                    let name = format!("{}{}, seed {}", case.name, control_suffix(job.control), job.seed);
                    line.set_message(output::runner_commands::escape(&visible(&name)).into_owned());
                }
            }
            (None, SuiteEvent::Began(_, case, job)) if case.seconds >= LONG_RUN => {
                let (name, control) = (visible(&case.name), control_suffix(job.control));
                let time = output::rough_time(case.seconds as u64);
                output::note(&format!("starting {name}{control}, seed {} (about {time})", job.seed));
            }
            (None, SuiteEvent::Began(..)) => {}
            (lines, SuiteEvent::Ended(worker, case, job, run)) => {
                let expected = if job.control { run.exit_code == 0 } else { run.meets(&case.expected) };
                let line = ended(case, job.control, expected, run);
                match lines {
                    None => {
                        let done = self.done.fetch_add(1, Relaxed) + 1;
                        output::note(&format!("{line} [{done}/{}]", self.planned.load(Relaxed)));
                    }
                    Some((all, whole, workers)) => {
                        whole.inc(1);
                        // There is no estimate before the first result.
                        whole.set_style(overall_style(", about {eta} left"));
                        if let Some(line) = workers.get(*worker) {
                            line.set_message("");
                        }
                        // With a progress bar, only unexpected results get a line.
                        if !expected || run.served_little() {
                            all.suspend(|| output::note(&line));
                        }
                    }
                }
            }
        }
    }

    /// Clears the live lines.
    pub fn stop(&self) {
        if let Some((all, whole, workers)) = &self.lines {
            workers.iter().for_each(ProgressBar::finish_and_clear);
            whole.finish_and_clear();
            let _ = all.clear();
        }
    }
}

/// Returns whether a line of a pod's log reports a finished run. The lines of the summary have signs too.
pub(crate) fn is_line_of_run(line: &str) -> bool {
    let counter = line.strip_suffix(']').and_then(|line| line.rsplit_once(" ["));
    let done = counter.and_then(|(_, counter)| counter.split_once('/'));
    line.starts_with(SIGNS) && done.is_some_and(|(done, _)| done.parse::<usize>().is_ok())
}

fn control_suffix(control: bool) -> &'static str {
    if control { " (control)" } else { "" }
}

fn ended(case: &Case, control: bool, expected: bool, run: &SuiteRun) -> String {
    let [good, doubtful, bad] = SIGNS;
    let sign = match expected {
        true if run.served_little() => doubtful,
        true => good,
        false => bad,
    };
    let found = run.anomalies.first().map_or_else(String::new, |name| format!(", {}", anomaly_name(name)));
    let SuiteRun { exit_code, reason, .. } = run;
    let case = format!("{}{}, {}", case.name, control_suffix(control), run.name());
    let line = format!("{sign} {case}: exit code {exit_code}{found}: {reason}");
    visible(&shorten(&line, LINE_CHARS)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_of_the_summary_is_no_finished_run() {
        assert!(is_line_of_run("✕ a, seed 1: exit code 1, lost: Lost element [4] [1/4]"));
        for line in ["✕ a", "✓ a  4 of 4  valid", "✕ a [redis/set]", "runs to do: 4"] {
            assert!(!is_line_of_run(line), "{line}");
        }
    }
}
