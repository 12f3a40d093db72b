//! Signal handling. The first signal makes the run heal, tear down and check its history. The second
//! exits as soon as the run has removed its keys from existing servers.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

use crate::exit::Exit;
use crate::output;

/// How long a second signal waits for a [`DelayedExit`].
const MAX_EXIT_DELAY: Duration = Duration::from_secs(5);

/// The error for a setup step that the user interrupted.
#[derive(Debug, Error)]
#[error("interrupted before the run started")]
pub struct Interrupted;

/// A shared flag that asks the run to end early.
#[derive(Clone, Default)]
pub struct Interrupt(Arc<Inner>);

#[derive(Default)]
struct Inner {
    raised: AtomicBool,
    notify: Notify,
    /// The request and the warning of the current [`DelayedExit`].
    delay: Mutex<Option<(Interrupt, String)>>,
    before_exit: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

/// Delays the exit after a second signal until it is dropped.
pub struct DelayedExit {
    interrupt: Interrupt,
    /// Raised by the second signal.
    pub requested: Interrupt,
}

impl Drop for DelayedExit {
    fn drop(&mut self) {
        if self.interrupt.replace_delay(None).is_none() {
            self.interrupt.exit();
        }
    }
}

/// Returns whether the program was started with SIGHUP ignored, as by `nohup`.
pub fn ignores_hangup() -> bool {
    // SAFETY: zeroes are a valid `sigaction`, and without a new action the call only reads the current one.
    unsafe {
        let mut current: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &raw mut current) == 0
            && current.sa_sigaction == libc::SIG_IGN
    }
}

async fn either([one, other]: &mut [Signal; 2]) {
    tokio::select! { _ = one.recv() => {}, _ = other.recv() => {} }
}

impl Interrupt {
    /// Asks the run to end early, as Ctrl-C does.
    pub fn raise(&self) {
        self.0.raised.store(true, SeqCst);
        self.0.notify.notify_waiters();
    }

    /// Returns whether the interrupt has been raised.
    pub fn is_raised(&self) -> bool {
        self.0.raised.load(SeqCst)
    }

    /// Waits until the interrupt is raised.
    pub async fn raised(&self) {
        let notified = self.0.notify.notified();
        tokio::pin!(notified);
        // Register before reading the flag, so that a concurrent `raise` is not missed.
        notified.as_mut().enable();
        if !self.is_raised() {
            notified.await;
        }
    }

    /// Awaits `future`, or drops it if the interrupt is raised first.
    ///
    /// # Errors
    /// Returns [`Interrupted`] or the future's error.
    pub async fn or<T, E>(
        &self,
        future: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Box<dyn std::error::Error>>
    where
        E: Into<Box<dyn std::error::Error>>,
    {
        tokio::select! {
            result = future => result.map_err(Into::into),
            () = self.raised() => Err(Interrupted.into()),
        }
    }

    /// Makes a second signal wait for the result to be dropped. If that takes too long, or a third signal
    /// arrives, the program prints `warning` and exits.
    #[doc(hidden)]
    pub fn delay_exit(&self, warning: String) -> DelayedExit {
        let requested = Interrupt::default();
        self.replace_delay(Some((requested.clone(), warning)));
        DelayedExit { interrupt: self.clone(), requested }
    }

    /// Sets what to do just before a second signal ends the program.
    #[doc(hidden)]
    pub fn before_exit(&self, action: impl FnOnce() + Send + 'static) {
        *self.0.before_exit.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(action));
    }

    fn exit(&self) -> ! {
        if let Some(action) = self.0.before_exit.lock().unwrap_or_else(PoisonError::into_inner).take() {
            action();
        }
        // The sandbox's init process then kills all remaining processes.
        std::process::exit(i32::from(Exit::Interrupted.code()))
    }

    fn replace_delay(&self, delay: Option<(Interrupt, String)>) -> Option<(Interrupt, String)> {
        std::mem::replace(&mut *self.0.delay.lock().unwrap_or_else(PoisonError::into_inner), delay)
    }

    /// Listens for SIGINT, SIGTERM and SIGHUP on a dedicated thread, so that a second signal exits even
    /// while a checker is busy. Calls `on_first_signal` on the first signal.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn listen(&self, on_first_signal: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (mut stops, mut hangup) = {
            let _context = runtime.enter();
            let hangup = (!ignores_hangup()).then(|| signal(SignalKind::hangup())).transpose()?;
            ([signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?], hangup)
        };
        let interrupt = self.clone();
        std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            runtime.block_on(async {
                // A closing terminal sends SIGHUP more than once, and a stopping suite sends it next to the
                // engine's SIGTERM, in either order. It therefore never counts toward the two signals.
                let remaining = tokio::select! {
                    () = either(&mut stops) => 1,
                    Some(()) = async { hangup.as_mut()?.recv().await } => 2,
                };
                // A request from `serve` may have raised the interrupt, but does not count as a signal.
                interrupt.raise();
                on_first_signal();
                for _ in 0..remaining {
                    either(&mut stops).await;
                }
                if let Some((requested, warning)) = interrupt.replace_delay(None) {
                    requested.raise();
                    let _ = tokio::time::timeout(MAX_EXIT_DELAY, either(&mut stops)).await;
                    output::err(format_args!("warning: {warning}"));
                }
            });
            interrupt.exit();
        })?;
        Ok(())
    }
}
