//! The message and the line with which a test has failed.

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::panic::{self, Location};
use std::path::Path;
use std::sync::{Arc, Once};
use std::thread;

use serde_json::{Value as Json, json};

const MAX_MESSAGE_CHARS: usize = 4000;

thread_local! {
    static LAST_PANIC: RefCell<Option<Arc<Failure>>> = const { RefCell::new(None) };
}

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) message: String,
    file: Option<String>,
    line: Option<u32>,
    backtrace: Backtrace,
}

impl Failure {
    pub(crate) fn new(message: &str, location: Option<&Location<'_>>) -> Arc<Self> {
        Arc::new(Failure {
            message: shorten(message),
            file: location.map(|location| location.file().to_owned()),
            line: location.map(Location::line),
            backtrace: Backtrace::force_capture(),
        })
    }

    /// Returns the protocol's `failure`. It prefers a line of the test to one of the code that the test has called.
    pub(crate) fn describe(&self, test_file: &str, during: &[u64]) -> Json {
        let mut file = self.file.as_deref();
        let mut line = self.line;
        if file.is_some_and(|file| file != test_file)
            && let Some(caller) = self.line_in(test_file)
        {
            file = Some(test_file);
            line = Some(caller);
        }
        json!({"message": self.message, "file": file.map(find_source), "line": line, "during": during})
    }

    /// Stable Rust gives the frames only as text, and their lines only with debug information.
    fn line_in(&self, file: &str) -> Option<u32> {
        let marker = format!("{}:", find_source(file));
        let frames = format!("{:#}", self.backtrace);
        let (_, position) = frames.split_once(&marker)?;
        position.split([':', '\n']).next()?.parse().ok()
    }
}

/// Keeps a message within a line of the protocol.
pub(crate) fn shorten(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_CHARS).collect()
}

/// The compiler's paths begin at the workspace, but a test runs in the directory of its package, and may leave it.
pub(crate) fn find_source(file: &str) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default();
    let dirs = Path::new(&package).ancestors().filter(|dir| dir.is_absolute()).chain(here.ancestors());
    let found = dirs.map(|dir| dir.join(file)).find(|path| path.is_file());
    found.as_deref().unwrap_or(Path::new(file)).to_string_lossy().into_owned()
}

/// A destructor cannot see the message of a panic, so a hook notes it and then calls the previous hook.
pub(crate) fn watch_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let failure = Failure::new(info.payload_as_str().unwrap_or("panic"), info.location());
            // The thread may be destroying its variables.
            let _ = LAST_PANIC.try_with(|last| last.replace(Some(failure)));
            previous(info);
        }));
    });
    LAST_PANIC.set(None);
}

/// Returns the panic that is unwinding this thread.
pub(crate) fn current_panic() -> Option<Arc<Failure>> {
    thread::panicking().then(last_panic).flatten()
}

/// Fails this thread with the failure of another one.
pub(crate) fn resume(failure: Arc<Failure>) -> ! {
    let message = failure.message.clone();
    eprintln!("\n{message}");
    LAST_PANIC.set(Some(failure));
    panic::resume_unwind(Box::new(message))
}

/// Returns the panic that this thread is in, or has just caught.
pub(crate) fn last_panic() -> Option<Arc<Failure>> {
    // `resume_unwind` calls no hook, and the user may have replaced the hook.
    let unknown = || Failure::new("panic; see the output of the test", None);
    LAST_PANIC.try_with(|last| Arc::clone(last.borrow_mut().get_or_insert_with(unknown))).ok()
}
