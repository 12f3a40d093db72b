//! Ctrl-C: the first asks the run to heal, tear down and judge; a second ends it at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

use crate::exit::Exit;

/// What was to be made was not, because the user wants the run to end.
#[derive(Debug, Error)]
#[error("interrupted before it began")]
pub struct Interrupted;

/// Whether the user wants the run to end.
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

    /// Whether it was asked to end.
    pub fn is_raised(&self) -> bool {
        self.0.raised.load(SeqCst)
    }

    /// Ends when the run is asked to end.
    pub async fn raised(&self) {
        let notified = self.0.notify.notified();
        tokio::pin!(notified);
        // Registered before the flag is read, so that a raise in between is not missed.
        notified.as_mut().enable();
        if !self.is_raised() {
            notified.await;
        }
    }

    /// What the future comes to, unless the run is asked to end before. Then it is dropped.
    ///
    /// # Errors
    /// Then, and what it fails with.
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

    /// Listens for SIGINT and SIGTERM on a thread of its own, so that a second one ends the
    /// program even while a checker has the processor. `on_first_signal` is called at the first.
    ///
    /// # Errors
    /// When the thread or the handlers cannot be had.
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
                        // The sandbox's init takes every process down with us.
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
