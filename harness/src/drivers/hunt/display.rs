//! The progress of a hunt: a live status on a terminal, and periodic lines otherwise.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use machines::output;
use results::internal::Hunt;
use results::text::visible;

const DRAW_INTERVAL: Duration = Duration::from_millis(200);
const PRINT_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct Display {
    bar: Option<ProgressBar>,
    is_quiet: bool,
    shown: Instant,
}

impl Display {
    pub(super) fn start(is_quiet: bool) -> Self {
        let bar = (!is_quiet && output::has_escapes(&std::io::stderr())).then(|| {
            // The echo of Ctrl-C moves the cursor down, which leaves the first line behind. It is blank.
            let style = ProgressStyle::with_template(" \n{spinner} {elapsed_precise}  {wide_msg}");
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
            bar.set_message("measuring the system");
            bar.enable_steady_tick(DRAW_INTERVAL);
            bar
        });
        Display { bar, is_quiet, shown: Instant::now() }
    }

    /// Prints a line that stays.
    pub(super) fn say(&self, line: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| output::note(&visible(line))),
            None if self.is_quiet => {}
            None => output::note(&visible(line)),
        }
    }

    /// Shows a line until the next replaces it.
    pub(super) fn status(&self, line: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(output::runner_commands::escape(&visible(line.trim())).into_owned());
        }
    }

    pub(super) fn update(&mut self, hunt: &Hunt, left: Duration) {
        if self.bar.is_none() && self.shown.elapsed() < PRINT_INTERVAL {
            return;
        }
        self.shown = Instant::now();
        let runs = hunt.runs;
        let faults = hunt.total(Hunt::ANY).faults;
        let findings = hunt.listed().len();
        let line = format!(
            "{} left   runs {runs}  faults {faults}  findings {findings}",
            output::rough_time(left.as_secs())
        );
        match self.bar {
            Some(_) => self.status(&line),
            None => self.say(&format!("{:6.1}s  {line}", hunt.seconds)),
        }
    }

    pub(super) fn stop(&self) {
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
    }
}
