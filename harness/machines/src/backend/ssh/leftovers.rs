//! Finds and removes the node directories and binaries that earlier runs left on a host.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use super::error::SshError;
use super::session::{ExitStatus, Session};

const LIMIT: Duration = Duration::from_secs(60);

/// Prints `stormglass:KIND PATH` for each leftover in the directory `$1`, except the binary `$2`. The
/// directory may contain the user's files, so a binary counts only if its name is its hash.
const LIST: &str = r#"
cd "$1" 2>/dev/null || exit 0
d=$(pwd -P); h='[0-9a-f]'; h=$h$h$h$h$h$h$h$h
for n in $h-n*; do
  test -e "$n/.stormglass/agent.json" || { test -d "$n" && ! test -x "$n"; } || continue
  if printf '%s\n' "$d/$n" | grep -qsF -f - /proc/[0-9]*/cmdline; then kind=running
  elif test "$(cat "$n/.stormglass/host" 2>/dev/null || uname -n)" != "$(uname -n)"; then kind=elsewhere
  else kind=stale; fi
  echo "stormglass:$kind $d/$n"
done
for f in $h$h$h$h; do
  test "$f" != "$2" && test -x "$f" && test "$(sha256sum < "$f" | cut -c 1-32)" = "$f" &&
    grep -q stormglass "$f" && echo "stormglass:binary $d/$f"
done
for f in $(find $h$h$h$h.[0-9]*.part -prune -type f -mmin +15 2>/dev/null); do echo "stormglass:binary $d/$f"; done
exit 0"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The directory of a node whose agent is running.
    Running,
    /// The directory of a node on another host that shares the file system.
    Elsewhere,
    /// The directory of a node whose agent is gone.
    Stale,
    /// An uploaded binary, or a part of one.
    Binary,
}

const KINDS: [(&str, Kind); 4] = [
    ("running", Kind::Running),
    ("elsewhere", Kind::Elsewhere),
    ("stale", Kind::Stale),
    ("binary", Kind::Binary),
];

/// Lists the leftovers in `dir` with their absolute paths, without the binary named `except`.
pub(super) async fn list(
    session: &Session,
    dir: &str,
    except: &str,
) -> Result<Vec<(Kind, String)>, SshError> {
    let parse = |line: &str| {
        let (kind, path) = line.strip_prefix("stormglass:")?.split_once(' ')?;
        Some((KINDS.iter().find(|(name, _)| *name == kind)?.1, path.to_owned()))
    };
    Ok(run(session, LIST, &[dir, except]).await?.lines().filter_map(parse).collect())
}

/// Removes the binaries of other builds, unless a node directory exists. Its agent needs its binary to
/// restart servers and to undo changes.
pub(super) async fn remove_other_builds(session: &Session, dir: &str, current: &str) -> Result<(), SshError> {
    let found = list(session, dir, current).await?;
    if found.iter().all(|(kind, _)| *kind == Kind::Binary) {
        for (_, path) in found {
            remove_binary(session, &path).await?;
        }
    }
    Ok(())
}

pub(super) async fn remove_binary(session: &Session, path: &str) -> Result<(), SshError> {
    run(session, r#"rm -rf "$1.libraries" && rm -f "$1""#, &[path]).await.map(drop)
}

/// Runs a cleanup script and returns its output.
pub(super) async fn run(session: &Session, script: &str, arguments: &[&str]) -> Result<String, SshError> {
    let reason = match timeout(LIMIT, session.run(script, arguments, Bytes::new())).await {
        Ok(Ok(result)) if result.end == ExitStatus::Code(0) => return Ok(result.output),
        Ok(Ok(result)) => result.describe(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} s", LIMIT.as_secs()),
    };
    Err(SshError::Clean { host: session.host.to_string(), reason })
}
