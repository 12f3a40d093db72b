//! Collects details about the kernel, the machine and the Git checkout for `plan.json`.

use std::path::Path;

use serde_json::{Value as Json, json};

/// Returns kernel and machine details. Unreadable values are null.
pub fn kernel() -> Json {
    let read = |path: &str| std::fs::read_to_string(path).map(|text| text.trim().to_owned()).ok();
    json!({
        "release": read("/proc/sys/kernel/osrelease"),
        "machine": std::env::consts::ARCH,
        "processors": std::thread::available_parallelism().map(usize::from).ok(),
        "congestion_control": read("/proc/sys/net/ipv4/tcp_congestion_control"),
        "clocksource": read("/sys/devices/system/clocksource/clocksource0/current_clocksource"),
    })
}

/// Returns the commit and branch of the working directory, or null outside a Git checkout. Reads `.git`
/// directly, so Git need not be installed.
pub fn git() -> Json {
    std::env::current_dir().ok().and_then(|here| checkout(&here)).unwrap_or_default()
}

/// Returns the commit of the checkout that has this file or directory.
pub(crate) fn commit_at(path: &Path) -> Option<String> {
    Some(checkout(&path.canonicalize().ok()?)?["commit"].as_str()?.to_owned())
}

fn checkout(here: &Path) -> Option<Json> {
    let root = here.ancestors().find(|dir| dir.join(".git").exists())?;
    // In a worktree or submodule, `.git` is a file that names the directory.
    let own = match first_line(&root.join(".git")) {
        Some(line) => root.join(line.strip_prefix("gitdir: ")?),
        None => root.join(".git"),
    };
    let head = first_line(&own.join("HEAD"))?;
    let dir = own.join(first_line(&own.join("commondir")).unwrap_or_default());
    match head.strip_prefix("ref: ") {
        None => Some(json!({"commit": head})),
        Some(reference) => {
            let commit = first_line(&dir.join(reference)).or_else(|| packed(&dir, reference));
            let branch = reference.strip_prefix("refs/heads/").unwrap_or(reference);
            Some(json!({"commit": commit?, "branch": branch}))
        }
    }
}

fn first_line(path: &Path) -> Option<String> {
    let text = std::fs::read_to_string(path).ok()?;
    text.lines().next().map(|line| line.trim().to_owned())
}

fn packed(dir: &Path, reference: &str) -> Option<String> {
    let text = std::fs::read_to_string(dir.join("packed-refs")).ok()?;
    let line = text.lines().find(|line| line.ends_with(reference))?;
    line.split_whitespace().next().map(str::to_owned)
}
