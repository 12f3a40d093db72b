//! The progress display of a run: a live status with a bar on a terminal, periodic plain lines otherwise.

mod status;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use machines::output;
use results::nemesis::events::WarningEvent;
use results::text::visible;

use crate::faults::FaultRunner;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use status::Status;

/// How often the live line is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(200);
/// How often a plain line is printed if standard error is not a terminal.
const PRINT_INTERVAL: Duration = Duration::from_secs(5);

/// Shown in place of a phase that an interrupt ends.
const STOPPING: &str = "stopping";

/// How much progress output to print.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verbosity {
    /// Prints nothing.
    Quiet,
    /// Prints phases and progress.
    Normal,
}

/// Reports the progress of a run on standard error.
pub struct Progress {
    shared: Arc<Shared>,
    ticker: Option<JoinHandle<()>>,
}

struct Shared {
    began: Instant,
    phase: Mutex<String>,
    /// The start and the planned length of the load, while it runs.
    load: Mutex<Option<(Instant, Duration)>>,
    watched: Mutex<Option<(Arc<Recorder>, Arc<FaultRunner>)>>,
    stop: AtomicBool,
    bar: Option<ProgressBar>,
    verbosity: Verbosity,
}

impl Shared {
    fn println(&self, line: &str) {
        let line = match &*self.watched.lock().unwrap_or_else(PoisonError::into_inner) {
            Some((recorder, _)) => recorder.addresses().replace(line),
            None => line.to_owned(),
        };
        match (&self.bar, self.verbosity) {
            (_, Verbosity::Quiet) => {}
            (Some(bar), _) if !bar.is_finished() => bar.suspend(|| output::note(&line)),
            _ => output::note(&line),
        }
    }
}

impl Progress {
    /// Starts the display.
    pub fn start(verbosity: Verbosity) -> Self {
        let live = verbosity != Verbosity::Quiet && output::has_escapes(&std::io::stderr());
        let bar = live.then(|| {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            // The echo of Ctrl-C moves the cursor down, which leaves the first line behind. It is blank.
            let style = ProgressStyle::with_template(" \n{msg}");
            bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        });
        let shared = Arc::new(Shared {
            began: Instant::now(),
            phase: Mutex::default(),
            load: Mutex::default(),
            watched: Mutex::default(),
            stop: AtomicBool::new(false),
            bar,
            verbosity,
        });
        let ticker = (verbosity != Verbosity::Quiet)
            .then(|| {
                let shared = Arc::clone(&shared);
                std::thread::Builder::new().name("progress".to_owned()).spawn(move || tick(&shared)).ok()
            })
            .flatten();
        Progress { shared, ticker }
    }

    /// Adds operation counts and active faults to the status line.
    pub fn watch(&self, recorder: Arc<Recorder>, runner: Arc<FaultRunner>) {
        *self.shared.watched.lock().unwrap_or_else(PoisonError::into_inner) = Some((recorder, runner));
    }

    /// Stops showing counts and faults, and releases the recorder and the fault runner.
    pub fn unwatch(&self) {
        *self.shared.watched.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Shows that a new phase has started.
    pub fn phase(&self, name: &str) {
        *self.shared.phase.lock().unwrap_or_else(PoisonError::into_inner) = name.to_owned();
        *self.shared.load.lock().unwrap_or_else(PoisonError::into_inner) = None;
        if self.shared.bar.is_none() {
            self.println(&format!("{:6.1}s  {name}", self.shared.began.elapsed().as_secs_f64()));
        }
    }

    /// Shows the time left until `limit` has passed or the phase ends.
    pub(crate) fn count_down(&self, limit: Duration) {
        *self.shared.load.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), limit));
    }

    /// Ends the countdown, and says which faults the run must wait for.
    pub(crate) fn note_interrupt(&self) {
        *self.shared.phase.lock().unwrap_or_else(PoisonError::into_inner) = STOPPING.to_owned();
        *self.shared.load.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let watched = self.shared.watched.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(line) = watched.and_then(|(_, runner)| awaited_faults(&runner)) {
            self.println(&line);
        }
    }

    /// Prints a line above the status line.
    pub fn println(&self, line: &str) {
        self.shared.println(line);
    }

    /// Prints a warning and records it, so that the results of the run repeat it.
    pub fn warn(&self, recorder: &Recorder, text: &str) {
        self.println(&format!("warning: {}", visible(text)));
        record_event(recorder, &WarningEvent::new(text));
    }

    /// Returns a closure that prints `line` and can be called from any thread.
    pub fn deferred_println(&self, line: &'static str) -> impl FnOnce() + Send + 'static {
        let shared = Arc::clone(&self.shared);
        move || shared.println(line)
    }

    /// Returns a closure that prints lines from any thread.
    pub(crate) fn printer(&self) -> impl Fn(&str) + Send + Sync + use<> {
        let shared = Arc::clone(&self.shared);
        move |line| shared.println(line)
    }

    /// Returns a closure that replaces the display with `line`, for an exit from another thread.
    pub(crate) fn deferred_stop(&self, line: String) -> impl FnOnce() + Send + 'static {
        let shared = Arc::clone(&self.shared);
        move || {
            shared.stop.store(true, SeqCst);
            shared.bar.iter().for_each(ProgressBar::finish_and_clear);
            shared.println(&line);
        }
    }

    /// Stops the updates and clears the status line.
    pub fn stop(&mut self) {
        self.shared.stop.store(true, SeqCst);
        if let Some(ticker) = self.ticker.take() {
            ticker.thread().unpark();
            let _ = ticker.join();
        }
        if let Some(bar) = &self.shared.bar {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.stop();
    }
}

fn awaited_faults(runner: &FaultRunner) -> Option<String> {
    let faults = runner.unfinished_faults();
    (!faults.is_empty()).then(|| format!("waiting for {} to end", visible(&faults.join(" and "))))
}

fn tick(shared: &Shared) {
    let every = if shared.bar.is_some() { DRAW_INTERVAL } else { PRINT_INTERVAL };
    let (mut last_count, mut last_time) = (0, Instant::now());
    let mut next = Instant::now() + every;
    while !shared.stop.load(SeqCst) {
        let now = Instant::now();
        if now < next {
            std::thread::park_timeout(next - now);
            continue;
        }
        next = now + every;
        let load = *shared.load.lock().unwrap_or_else(PoisonError::into_inner);
        let mut status = Status {
            elapsed: shared.began.elapsed(),
            phase: shared.phase.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            load: load.map(|(began, limit)| (began.elapsed(), limit)),
            ..Status::default()
        };
        if let Some((recorder, runner)) = &*shared.watched.lock().unwrap_or_else(PoisonError::into_inner) {
            let counts = recorder.counts();
            let (ok, fail, info) =
                (counts.ok.load(Relaxed), counts.fail.load(Relaxed), counts.info.load(Relaxed));
            let all = ok + fail + info;
            let rate = (all - last_count) as f64 / last_time.elapsed().as_secs_f64().max(0.001);
            (last_count, last_time) = (all, now);
            status.counts = vec![
                format!("ok {ok}"),
                format!("failed {}", fail.saturating_sub(recorder.declined())),
                format!("unknown {info}"),
                format!("{rate:.0} ops/s"),
            ];
            let faults = runner.fault_states();
            let faults = if faults.is_empty() { "no faults".to_owned() } else { faults.join(", ") };
            let waiting = runner.waiting_for().map(|what| format!("; next fault waits for {what}"));
            status.faults = recorder.addresses().replace(&(faults + &waiting.unwrap_or_default()));
            if status.phase == STOPPING {
                status.faults =
                    awaited_faults(runner).unwrap_or_else(|| "waiting for open requests".to_owned());
            }
        }
        match &shared.bar {
            Some(bar) => {
                let line = status.live(output::width(&std::io::stderr()));
                bar.set_message(output::runner_commands::escape(&line).into_owned());
            }
            None => output::note(&status.plain()),
        }
    }
}
