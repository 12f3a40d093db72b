//! Reports what the shards are doing, and remembers it after their pods are gone.

use std::collections::BTreeSet;

use results::text::shorten;
use serde_json::Value;

use super::kubectl::{Kubectl, list, text};
use super::manifest::{Manifest, SHARDS, SUITE};
use super::note;
use super::snapshot::{Snapshot, container_state};

/// What has been seen of a campaign's pods.
#[derive(Default)]
pub(super) struct Progress {
    /// Whether a shard may have written to the volume.
    pub(super) may_have_results: bool,
    /// The pods that were seen running or gave a verdict. The volume must have their results.
    pub(super) writers: BTreeSet<String>,
    /// Why a shard could not start its runs.
    pub(super) failed_start: Option<String>,
    pods: BTreeSet<String>,
    ended: BTreeSet<String>,
    /// The lines of finished runs and the errors of shards, each of which is reported once.
    runs: BTreeSet<String>,
    errors: BTreeSet<String>,
    status: String,
}

/// Counts the indexes in a list such as `0,3-5`.
fn count(indexes: &Value) -> u64 {
    let length = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        last.parse::<u64>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(1)
    };
    text(indexes).split(',').filter_map(length).sum()
}

impl Progress {
    /// Prints what has changed, and returns whether a pod has ended.
    pub(super) fn update(&mut self, now: &Snapshot, shards: u64) -> bool {
        let name = |pod: &Value| text(&pod["metadata"]["name"]).to_owned();
        let pods: BTreeSet<_> = now.pods.iter().map(name).collect();
        let (passed, failed) =
            (count(&now.job["status"]["completedIndexes"]), count(&now.job["status"]["failedIndexes"]));
        // A pod that has disappeared may have run between two polls.
        self.may_have_results |= passed + failed > 0
            || now.in_phase("Pending").count() < pods.len()
            || !self.pods.is_subset(&pods);
        self.pods = pods;
        self.writers.extend(now.in_phase("Running").map(name));
        let before = self.ended.len();
        for pod in now.in_phase("Succeeded").chain(now.in_phase("Failed")) {
            if self.ended.insert(name(pod)) {
                self.report(pod, shards);
            }
        }
        let stopping =
            now.in_phase("Running").filter(|pod| pod["metadata"]["deletionTimestamp"].is_string()).count();
        let running = now.in_phase("Running").count() - stopping;
        let mut status =
            format!("{} of {shards} shards finished ({failed} failed), {running} running", passed + failed);
        if stopping > 0 {
            status += &format!(", {stopping} stopping or on a lost node");
        }
        if status != self.status {
            note(&status);
            self.status = status;
        }
        self.ended.len() > before
    }

    fn report(&mut self, pod: &Value, shards: u64) {
        let index = text(&pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"]);
        let shard = u64::from(index.parse::<u32>().unwrap_or(0)) + 1;
        let end = &container_state(pod)["terminated"];
        let code = end["exitCode"].as_i64();
        let is_disrupted =
            list(&pod["status"]["conditions"]).iter().any(|it| it["type"] == "DisruptionTarget");
        let hint = match code {
            Some(0..=3) => {
                self.writers.insert(text(&pod["metadata"]["name"]).to_owned());
                ""
            }
            _ if end["reason"] == "OOMKilled" => "; it ran out of memory, so raise --memory or lower --jobs",
            Some(126..=128) => "; the --image needs `sh` and `stormglass` in its PATH",
            Some(254) if !text(&end["message"]).contains("--campaign") => {
                "; check that the image has this version of Stormglass, and --include any missing file"
            }
            _ if is_disrupted => "; its pod was disrupted",
            _ => "",
        };
        let how = code.map_or("no exit code".to_owned(), |code| format!("exit code {code}"));
        let line = format!("shard {shard}/{shards} ended with {how}{hint}");
        note(&line);
        if matches!(code, Some(126 | 127 | 254)) {
            self.failed_start = Some(line);
        }
        let message = end["message"].as_str().unwrap_or(text(&pod["status"]["message"]));
        if !matches!(code, Some(0..=3 | 143)) && self.errors.insert(message.to_owned()) {
            message
                .lines()
                .filter(|line| !line.is_empty())
                .take(20)
                .for_each(|line| note(&format!("  {line}")));
        }
    }

    /// Prints the unexpected runs in the shards' recent logs. The verdict does not depend on them, so a
    /// failure to read them is ignored.
    pub(super) fn read_logs(&mut self, kubectl: &Kubectl, manifest: &Manifest) {
        let args =
            ["logs", &manifest.selector(SHARDS), "--container", SUITE, "--tail=500", "--ignore-errors"];
        let before = self.runs.len();
        for line in kubectl
            .call(&args, "")
            .unwrap_or_default()
            .lines()
            .filter(|line| crate::drivers::suite::progress::is_line_of_run(line))
        {
            if self.runs.insert(shorten(line, 500)) && line.starts_with('✕') {
                note(line);
            }
        }
        if self.runs.len() > before {
            note(&format!("runs finished: {}", self.runs.len()));
        }
    }
}
