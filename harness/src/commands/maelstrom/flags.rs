//! Translates Maelstrom's flags into those of `stormglass run maelstrom`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use targets::internal::maelstrom::NAME;

use crate::commands::cli::TestArgs;
use crate::drivers::failure_search::scenario::Scenario;
use crate::engine::flags::RunArgs;
use crate::engine::flags::shell::shell_words;
use crate::engine::plan::MIN_RATE;

/// The directory in which Maelstrom keeps its runs.
pub(super) const STORE: &str = "store";
const DEFAULT_NAMES: &str = "n1,n2,n3,n4,n5";
/// A run with fewer successful operations than 20 is `unknown`, so a short and slow load continues up to this.
const MIN_OPERATIONS: u64 = 30;
const MAX_NODES_FILE_BYTES: u64 = 64 << 10;

pub(super) fn translate(test: &TestArgs) -> Result<RunArgs, String> {
    if !test.rate.is_finite() || test.rate < 0.0 {
        return Err(format!("--rate {}: expected requests per second", test.rate));
    }
    let mut listed = match &test.nodes_file {
        Some(path) => names_in(path).map_err(|error| {
            format!("--nodes-file {}: {error}; name a text file with one node on each line", path.display())
        })?,
        None => Vec::new(),
    };
    // As in Maelstrom, --node-count replaces --nodes, but adds to the file.
    match test.node_count {
        Some(count) => listed.extend((0..count.min(u16::MAX.into())).map(|number| format!("n{number}"))),
        None => listed.extend(test.nodes.iter().cloned()),
    }
    let count = test.node_count.filter(|_| test.nodes_file.is_none());
    let names = match (count, listed.join(",")) {
        (Some(_), _) => None,
        (None, names) => Some(if names.is_empty() { DEFAULT_NAMES.to_owned() } else { names }),
    };
    let nodes = count.or(names.as_ref().map(|names| names.split(',').count())).unwrap_or_default();
    // One node cannot be partitioned, and Maelstrom does not mind.
    let nemesis = test.nemesis.iter().filter(|fault| nodes > 1 || *fault != "partition");
    let faults: Vec<&str> = nemesis.chain(&test.faults).map(String::as_str).collect();
    let words = [NAME, "--workload", &test.workload, "--concurrency", &test.concurrency];
    let mut args = Scenario::parse(&words.map(str::to_owned))?.args;
    args.faults = Some(if faults.is_empty() { "none".to_owned() } else { faults.join(",") });
    args.time_limit = Duration::from_secs_f64(test.time_limit);
    if !faults.is_empty() {
        // Maelstrom may end before its first fault, but here each requested fault must take effect.
        args.fault_interval = Duration::from_secs_f64(test.nemesis_interval.min(test.time_limit / 2.0));
    }
    // These are Maelstrom's timeouts.
    let latency_ms =
        test.latency.as_ref().and_then(|ms| ms.parse().ok()).filter(|ms| (0.0..1e6).contains(ms));
    let timeout =
        if test.workload == "lin-kv" { f64::max(latency_ms.unwrap_or(0.0) / 100.0, 1.0) } else { 5.0 };
    args.op_timeout = Duration::from_secs_f64(timeout);
    args.min_operations = (test.rate > 0.0).then_some(MIN_OPERATIONS);
    if test.rate == 0.0 {
        // Maelstrom then only lets the nodes run, so that their logs can be read. For `run`, 0 means no limit.
        args.recovery_limit = Duration::from_millis(1);
    }
    args.opt = options(test, names);
    (args.nodes, args.rate, args.seed, args.keep_going) =
        (Some(nodes), test.rate.max(MIN_RATE), test.seed, test.keep_going);
    (args.out, args.junit) = (STORE.into(), test.junit.clone());
    Ok(args)
}

fn names_in(path: &Path) -> io::Result<Vec<String>> {
    let text = io::read_to_string(File::open(path)?.take(MAX_NODES_FILE_BYTES + 1))?;
    if text.len() as u64 > MAX_NODES_FILE_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim);
    let names: Vec<String> = lines.filter(|line| !line.is_empty()).map(str::to_owned).collect();
    if names.is_empty() { Err(io::Error::other("it is empty")) } else { Ok(names) }
}

/// Says where Maelstrom would act differently on these flags. `args` is their translation.
pub(super) fn differences(test: &TestArgs, args: &RunArgs) -> Vec<String> {
    let mut notes = Vec::new();
    let is_multiple = |text: &str, of: usize| text.parse().is_ok_and(|count: usize| count.is_multiple_of(of));
    let has_pairs = match test.concurrency.strip_suffix('n') {
        Some(per_node) => is_multiple(per_node, 2),
        None => is_multiple(&test.concurrency, args.nodes.unwrap_or(1).saturating_mul(2)),
    };
    if test.workload == "lin-kv" && test.rate > 0.0 && !has_pairs {
        notes.push("Maelstrom runs lin-kv only with --concurrency 2n, 4n and so on".to_owned());
    }
    if !test.nemesis.is_empty() && args.nodes > Some(1) && test.nemesis_interval > test.time_limit / 2.0 {
        notes.push("faults come sooner than in Maelstrom, so that this short run has one".to_owned());
    }
    if test.rate > 0.0 && test.rate * test.time_limit < MIN_OPERATIONS as f64 {
        notes.push(format!(
            "unlike in Maelstrom, the load continues until {MIN_OPERATIONS} operations have ended"
        ));
    }
    notes
}

/// Maelstrom demands an answer to every echo. A fault that stops a node or cuts off its clients excuses it here.
fn availability(test: &TestArgs) -> Option<String> {
    let can_answer = test.faults.is_none() && test.nemesis.iter().all(|fault| fault == "partition");
    let is_total = test.workload == "echo" && test.rate > 0.0 && can_answer;
    if is_total { Some("total".to_owned()) } else { test.availability.clone() }
}

/// Like Maelstrom, ignores the flags that the workload has no use for.
fn options(test: &TestArgs, names: Option<String>) -> Vec<String> {
    let (is_txn, is_kafka) = (test.workload.starts_with("txn"), test.workload == "kafka");
    let logs = [("stderr", test.log_stderr), ("send", test.log_net_send), ("recv", test.log_net_recv)];
    let logs: Vec<&str> = logs.into_iter().filter(|(_, is_on)| *is_on).map(|(name, _)| name).collect();
    let levels = test
        .consistency_models
        .as_ref()
        .map(|list| list.split(',').map(str::trim).collect::<Vec<_>>().join("+"));
    let all = [
        ("bin", Some(test.bin.clone())),
        ("args", (!test.args.is_empty()).then(|| shell_words(&test.args))),
        ("names", names),
        ("latency", test.latency.clone()),
        ("latency-dist", test.latency_dist.clone()),
        ("topology", test.topology.clone()),
        ("availability", availability(test)),
        ("log", (!logs.is_empty()).then(|| logs.join(","))),
        ("isolation", levels.filter(|_| is_txn)),
        ("keys", test.key_count.filter(|_| is_txn || is_kafka).map(|count| count.to_string())),
        ("max-steps", (is_txn && test.max_txn_length != 4).then(|| test.max_txn_length.to_string())),
        ("writes-per-key", is_txn.then(|| test.max_writes_per_key.to_string())),
        ("messages-per-key", is_kafka.then(|| test.max_writes_per_key.clamp(2, 1000).to_string())),
    ];
    let own = all.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    own.chain(test.opt.iter().cloned()).collect()
}
