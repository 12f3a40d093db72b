//! Ctrl-C handling. The first signal makes the run heal, tear down and check its history; the second
//! exits immediately.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

use crate::exit::Exit;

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

    /// Listens for SIGINT and SIGTERM on a dedicated thread, so that a second signal exits even while a
    /// checker is busy. Calls `on_first_signal` on the first signal.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn listen(&self, on_first_signal: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let interrupt = self.clone();
        std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            runtime.block_on(async {
                let mut on_first_signal = Some(on_first_signal);
                let (Ok(mut int), Ok(mut term)) =
                    (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
                else {
                    return;
                };
                loop {
                    tokio::select! { _ = int.recv() => {}, _ = term.recv() => {} }
                    if interrupt.is_raised() {
                        // The sandbox's init process then kills all remaining processes.
                        std::process::exit(i32::from(Exit::Interrupted.code()));
                    }
                    interrupt.raise();
                    if let Some(on_first_signal) = on_first_signal.take() {
                        on_first_signal();
                    }
                }
            });
        })?;
        Ok(())
    }
}
