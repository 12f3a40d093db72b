//! Lets a run of a hunt wait past its limits, on the same cluster.
//!
//! A hunt performs many runs at once, so it can make a correct system miss a limit. A fresh run could not tell that
//! from a rare race. The run therefore asks the hunt for the machine, and waits longer once the other runs are held.
//!
//! A real run is a child process. It talks to its hunt through the files of a [`Mailbox`].

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use machines::interrupt::Interrupt;
use results::internal::{Awaited, LongerWaitEvent};
use results::store::{read_file, write_json_atomic};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::faults::runner::record_event;
use crate::recorder::Recorder;

/// The variable in which a hunt passes the [`Terms`] to a run, as JSON.
pub(crate) const TERMS_VARIABLE: &str = "STORMGLASS_HUNT_RUN";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a hunt allows one of its runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Terms {
    /// The length of a longer wait. It is zero if the run gets none.
    pub(crate) wait: Duration,
    /// The timeout of operations from then on. Clients that give up early can keep a server busy for ever.
    pub(crate) op_timeout: Duration,
    /// A simulation has none, because no other run can slow it down.
    pub(crate) mailbox: Option<Mailbox>,
}

impl Terms {
    /// Reads those of the hunt that has started this process, if one has.
    pub(crate) fn from_environment() -> Option<Self> {
        serde_json::from_str(&std::env::var(TERMS_VARIABLE).ok()?).ok()
    }
}

/// A directory that a run and its hunt share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Mailbox {
    dir: PathBuf,
    /// For how long the run waits for an answer.
    answer_limit: Duration,
}

impl Mailbox {
    const REQUEST: &str = "request.json";
    const GRANTED: &str = "granted";
    const END_LOAD: &str = "end-load";

    pub(crate) fn new(dir: &Path, answer_limit: Duration) -> std::io::Result<Self> {
        Ok(Mailbox { dir: std::path::absolute(dir)?, answer_limit })
    }

    /// Returns what the run wants to wait longer for.
    pub(crate) fn request(&self) -> Option<Awaited> {
        serde_json::from_slice(&read_file(&self.dir.join(Self::REQUEST)).ok()?).ok()
    }

    /// Tells the run that it has the machine until it ends.
    pub(crate) fn grant(&self) {
        if std::fs::write(self.dir.join(Self::GRANTED), "").is_err() {
            self.refuse();
        }
    }

    pub(crate) fn refuse(&self) {
        // The run also gives up by itself.
        let _ = std::fs::remove_file(self.dir.join(Self::REQUEST));
    }

    /// Asks the run to end its load, and to go through its other phases as usual.
    pub(crate) fn end_load(&self) -> std::io::Result<()> {
        std::fs::write(self.dir.join(Self::END_LOAD), "")
    }

    fn has(&self, name: &str) -> bool {
        self.dir.join(name).exists()
    }

    /// Returns whether the hunt has given the machine to the run.
    async fn ask(&self, awaited: Awaited) -> bool {
        if !self.has(Self::GRANTED) && write_json_atomic(&self.dir, Self::REQUEST, &awaited).is_ok() {
            let answered = async {
                while self.has(Self::REQUEST) && !self.has(Self::GRANTED) {
                    sleep(POLL_INTERVAL).await;
                }
            };
            let _ = timeout(self.answer_limit, answered).await;
        }
        self.has(Self::GRANTED)
    }
}

/// The ways in which a user or a search can shorten or lengthen a run.
pub(crate) struct Controls<'a> {
    pub(crate) interrupt: &'a Interrupt,
    pub(crate) patience: Arc<Patience>,
}

/// The side of the run. By default, a run keeps its limits.
#[derive(Default)]
pub(crate) struct Patience {
    terms: Option<Terms>,
    has_asked: AtomicBool,
    has_raised_timeout: AtomicBool,
    /// Several nodes can be late at once, and the mailbox holds one request.
    asking: tokio::sync::Mutex<()>,
    /// Raised once the hunt has no time for more load.
    pub(crate) load_end: Interrupt,
}

impl Patience {
    pub(crate) fn new(terms: Option<Terms>) -> Self {
        Patience { terms: terms.filter(|terms| !terms.wait.is_zero()), ..Patience::default() }
    }

    /// Asks to wait past a limit. Returns for how long, once the machine is free.
    pub(crate) async fn longer_wait(
        &self,
        awaited: Awaited,
        recorder: &Recorder,
        interrupt: &Interrupt,
    ) -> Option<Duration> {
        let terms = self.terms.as_ref().filter(|_| !interrupt.is_raised())?;
        self.has_asked.store(true, SeqCst);
        if let Some(mailbox) = &terms.mailbox {
            let _turn = self.asking.lock().await;
            tokio::select! {
                biased;
                () = interrupt.raised() => return None,
                is_granted = mailbox.ask(awaited) => is_granted.then_some(())?,
            }
        }
        record_event(recorder, &LongerWaitEvent { awaited, seconds: terms.wait.as_secs_f64() });
        Some(terms.wait)
    }

    pub(crate) fn has_asked(&self) -> bool {
        self.has_asked.load(SeqCst)
    }

    /// Notes that operations get [`op_timeout`](Self::op_timeout) from now on, and returns it.
    pub(crate) fn raise_timeout(&self) -> Option<Duration> {
        self.has_raised_timeout.store(true, SeqCst);
        self.op_timeout()
    }

    pub(crate) fn has_raised_timeout(&self) -> bool {
        self.has_raised_timeout.load(SeqCst)
    }

    /// Returns the timeout of operations in a longer wait.
    pub(crate) fn op_timeout(&self) -> Option<Duration> {
        self.terms.as_ref().map(|terms| terms.op_timeout)
    }

    /// Completes when the hunt asks the run to end its load.
    pub(crate) async fn load_end_requested(&self) {
        let Some(mailbox) = self.terms.as_ref().and_then(|terms| terms.mailbox.as_ref()) else {
            return std::future::pending().await;
        };
        while !mailbox.has(Mailbox::END_LOAD) {
            sleep(POLL_INTERVAL).await;
        }
    }
}
