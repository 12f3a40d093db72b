//! Needs `stormglass` in PATH. A failure prints its seed and the path of its report.

use std::process::Command;

#[test]
fn the_register_is_linearizable() {
    let words = ["explore", "target.toml", "--seeds", "20", "--faults", "all"];
    let ended = Command::new("stormglass").args(words).output().expect("stormglass is in PATH");
    let [stdout, stderr] = [&ended.stdout, &ended.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(ended.status.success(), "{stdout}{stderr}");
}
