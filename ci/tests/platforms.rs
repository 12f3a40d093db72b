//! A build for a system that Stormglass does not support ends at once, and says what to use instead.

use std::path::Path;
use std::process::Command;

/// The build stops before it needs the standard library of the other system, which is not installed.
#[test]
fn build_for_macos_or_windows_stops_first_and_names_the_image() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for target in ["aarch64-apple-darwin", "x86_64-pc-windows-msvc"] {
        let output = Command::new(env!("CARGO"))
            .args(["build", "--locked", "--offline", "--color=never", "--target", target, "--target-dir"])
            .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join("platforms"))
            .current_dir(root)
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        let mut compiled = text.lines().filter_map(|line| line.trim().strip_prefix("Compiling "));
        assert!(compiled.all(|package| package.starts_with("harness ")), "{text}");
        let first_error = text.lines().find(|line| line.starts_with("error")).unwrap_or_default();
        assert!(!output.status.success() && first_error.contains("use its container image"), "{text}");
    }
}
