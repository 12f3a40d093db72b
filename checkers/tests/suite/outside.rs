//! Finds test inputs that are not in this repository. The tests of other crates include this file too.

use std::collections::BTreeSet;
use std::io::Write;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// Returns `path`, which is absolute or below `../shared` beside the workspace. If it does not exist, this
/// function says that the caller's checks are skipped.
#[track_caller]
pub fn outside(path: impl AsRef<Path>) -> Option<PathBuf> {
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let shared = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared");
    let full = shared.join(&path);
    if full.exists() {
        return Some(full);
    }
    let (caller, shown) = (Location::caller(), Path::new("../shared").join(path));
    let line = format!("skipped the checks at {caller}: {} does not exist\n", shown.display());
    // A property test asks once for each case.
    if REPORTED.lock().unwrap().insert(line.clone()) {
        // The test runner hides what `eprintln!` prints in a test that passes.
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    }
    None
}
