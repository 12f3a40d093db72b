//! Translates Maelstrom's flags into those of `stormglass run maelstrom`.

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

pub(super) fn translate(test: &TestArgs) -> Result<RunArgs, String> {
    if !test.rate.is_finite() || test.rate < 0.0 {
        return Err(format!("--rate {}: expected requests per second", test.rate));
    }
    let names = match (test.node_count, test.nodes.join(",")) {
        (Some(_), _) => None,
        (None, names) => Some(if names.is_empty() { DEFAULT_NAMES.to_owned() } else { names }),
    };
    let nodes = test.node_count.or(names.as_ref().map(|names| names.split(',').count())).unwrap_or_default();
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
        ("availability", test.availability.clone()),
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
