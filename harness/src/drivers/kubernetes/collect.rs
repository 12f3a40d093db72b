//! Downloads a campaign's results from the volume, through a pod that mounts it.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{ChildStdout, Stdio};

use flate2::read::GzDecoder;
use nix::poll::{PollFd, PollFlags, poll};

use super::kubectl::{Kubectl, text};
use super::manifest::{COLLECT, COLLECT_LIMIT, Manifest};
use super::watch::Watch;
use super::{note, signals};

/// `kubectl exec` can drop the end of the output when the command exits, and still succeed. So `cat` keeps
/// the command running until the whole archive has arrived and its input is closed.
const PACK: &str = r#"mkdir -p "$1" && tar -czf - -C "$1" . && cat >/dev/null"#;
const TRIES: usize = 4;
const MAX_SILENT_SECONDS: usize = 120;

/// Copies the results to `into`, and returns the pods that have a directory on the volume.
pub(super) fn collect(
    kubectl: &Kubectl,
    manifest: &Manifest,
    into: &Path,
) -> Result<BTreeSet<String>, String> {
    if signals::count() > 1 {
        return Err("interrupted".to_owned());
    }
    note("collecting the results");
    let collector = manifest.collector();
    kubectl.create(&collector)?;
    let result = download_with_retries(kubectl, manifest, into);
    if let Err(error) = kubectl.delete(&collector) {
        note(&format!("warning: {error}"));
    }
    result
}

fn download_with_retries(
    kubectl: &Kubectl,
    manifest: &Manifest,
    into: &Path,
) -> Result<BTreeSet<String>, String> {
    let dir = format!("{}/{}", manifest.results_dir(), manifest.campaign.as_deref().unwrap_or_default());
    let (mut watch, mut tries) = (Watch::new(kubectl, manifest, COLLECT), 0);
    while watch.began.elapsed() < COLLECT_LIMIT {
        if signals::count() > 1 {
            return Err("interrupted".to_owned());
        }
        let now = watch.poll()?;
        if now.job.is_null() || now.condition("Failed").is_some() {
            return Err(
                "the collecting Job failed or was deleted; its image needs `sh`, `sleep`, `tar` and `gzip`"
                    .to_owned(),
            );
        }
        if let Some(problem) = watch.stuck(&now)? {
            return Err(problem);
        }
        if let Some(pod) = now.in_phase("Running").find(|pod| pod["metadata"]["deletionTimestamp"].is_null())
        {
            tries += 1;
            match download(kubectl, text(&pod["metadata"]["name"]), &dir, into) {
                Err(error) if tries < TRIES => note(&format!("warning: the download failed: {error}")),
                result => return result,
            }
        }
        watch.pause();
    }
    Err(format!("not finished after {} s", COLLECT_LIMIT.as_secs()))
}

fn download(kubectl: &Kubectl, pod: &str, dir: &str, into: &Path) -> Result<BTreeSet<String>, String> {
    let args = ["exec", "--stdin", pod, &format!("--container={COLLECT}"), "--", "sh", "-c", PACK, "sh", dir];
    let mut process =
        kubectl.spawn(&args, Stdio::piped(), Stdio::piped()).map_err(|error| error.to_string())?;
    let mut output = Download(process.child.stdout.take().ok_or("kubectl has no output")?);
    match unpack(&mut output, into) {
        // The exit code tells whether `tar` could read every file.
        Ok(pods) => process.finish().map(|()| pods),
        Err(error) => Err(process.message().unwrap_or_else(|| format!("{error} ({})", error.kind()))),
    }
}

/// Output that fails instead of blocking when the connection hangs or the user interrupts twice.
struct Download(ChildStdout);

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        for _ in 0..MAX_SILENT_SECONDS {
            if signals::count() > 1 {
                return Err(io::Error::other("interrupted"));
            }
            if poll(&mut [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)], 1_000_u16) == Ok(1) {
                return self.0.read(buffer);
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

/// Unpacks the shards' directories without symlinks and devices, which mean nothing on this machine.
fn unpack(input: &mut dyn Read, into: &Path) -> io::Result<BTreeSet<String>> {
    std::fs::create_dir_all(into)?;
    let mut archive = tar::Archive::new(GzDecoder::new(input));
    let mut pods = BTreeSet::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let mut parts = path.iter().filter(|part| *part != ".").map_while(|part| part.to_str());
        if !parts.next().is_some_and(|top| top.starts_with("shard-")) {
            continue;
        }
        pods.extend(parts.next().and_then(|name| name.strip_prefix("pod-")).map(str::to_owned));
        let kind = entry.header().entry_type();
        if kind.is_file() || kind.is_hard_link() && !into.join(&path).exists() {
            entry.unpack_in(into)?;
        }
    }
    // Only the checksum at the end proves that the archive is complete.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(pods)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_archive_counts_as_collected() {
        let (volume, out) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let shard = volume.path().join("shard-7");
        std::fs::create_dir_all(shard.join("pod-a")).unwrap();
        std::fs::write(shard.join("report.html"), "lost").unwrap();
        std::os::unix::fs::symlink("report.html", shard.join("latest")).unwrap();
        let packed = std::process::Command::new("sh")
            .args(["-c", PACK, "sh"])
            .arg(volume.path())
            .output()
            .unwrap()
            .stdout;
        for length in 0..packed.len() {
            assert!(unpack(&mut &packed[..length], out.path()).is_err(), "{length} bytes");
        }
        assert_eq!(unpack(&mut &packed[..], out.path()).unwrap(), BTreeSet::from(["a".to_owned()]));
        assert_eq!(std::fs::read(out.path().join("shard-7/report.html")).unwrap(), b"lost");
        assert!(!out.path().join("shard-7/latest").exists());
    }
}
