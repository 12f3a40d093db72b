//! Writes version 0.0.4 of the Prometheus text format.
//!
//! Samples have no timestamps, because node_exporter rejects a text file that has any.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::recorder::tally::{BUCKETS, FAULT_OUTCOMES, LastRun, OUTCOMES, Operations, Snapshot};

/// These limits bound the number of series of a run.
const MAX_NAMES: usize = 16;
const MAX_SERVERS: usize = 64;

/// The name without the prefix `stormglass_`, the type, and the help text.
type Metric = (&'static str, &'static str, &'static str);
type Label<'a> = (&'a str, &'a str);

const STORED: Metric = ("stored_runs", "gauge", "Runs in the directory, by verdict or else by state.");
const OMITTED: Metric = ("omitted_tests", "gauge", "Tests that exceed the limit and have no series.");
const INFO: Metric = ("run_info", "gauge", "The target, workload and phase of the newest run.");
const RUNNING: Metric = ("run_in_progress", "gauge", "1 until the newest run has ended.");
const STARTED: Metric = ("run_start_timestamp_seconds", "gauge", "When the newest run started.");
const UPDATED: Metric = ("run_update_timestamp_seconds", "gauge", "When the run last wrote its metrics.");
const WARNINGS: Metric = ("warnings_total", "counter", "Warnings during the run.");
const OPERATIONS: Metric = ("operations_total", "counter", "Completed operations.");
const DURATION: Metric = ("operation_duration_seconds", "histogram", "Latency of successful operations.");
const SUCCESS: Metric = ("last_success_timestamp_seconds", "gauge", "When the operation last succeeded.");
const BY_SERVER: Metric = ("server_operations_total", "counter", "Completed operations by server.");
const SERVER: Metric = ("server_info", "gauge", "The product, version and role that a server last reported.");
const FAULTS: Metric = ("faults_total", "counter", "Attempts to inject a fault.");
const ACTIVE: Metric = ("active_faults", "gauge", "Faults that are in force.");
const LAST_RUN: [Metric; 4] = [
    ("last_run_exit_code", "gauge", "The exit code of the last finished run: 0 valid, 1 invalid, 2 unknown."),
    ("last_run_end_timestamp_seconds", "gauge", "When the last finished run ended."),
    ("last_run_outages", "gauge", "Outages in the last finished run."),
    ("last_run_longest_outage_seconds", "gauge", "The longest outage in the last finished run."),
];

/// Collects samples. The format requires those of one metric to be adjacent.
#[derive(Default)]
pub(crate) struct Exposition(BTreeMap<Metric, String>);

impl Exposition {
    fn add(&mut self, metric: Metric, labels: &[Label<'_>], value: f64) {
        self.add_part(metric, "", labels, value);
    }

    fn add_part(&mut self, metric: Metric, suffix: &str, labels: &[Label<'_>], value: f64) {
        let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let labels: Vec<_> =
            labels.iter().map(|(name, text)| format!("{name}=\"{}\"", escape(text))).collect();
        let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        let _ =
            writeln!(self.0.entry(metric).or_default(), "stormglass_{}{suffix}{labels} {value}", metric.0);
    }

    pub(crate) fn add_stored_runs(&mut self, result: &str, count: usize) {
        self.add(STORED, &[("result", result)], count as f64);
    }

    pub(crate) fn add_omitted_tests(&mut self, count: usize) {
        self.add(OMITTED, &[], count as f64);
    }

    pub(crate) fn add_last_run(&mut self, test: &str, run: LastRun) {
        for (metric, value) in
            LAST_RUN.into_iter().zip([run.exit_code, run.ended, run.outages, run.longest_outage])
        {
            if let Some(value) = value {
                self.add(metric, &[("test", test)], value);
            }
        }
    }

    pub(crate) fn add_run(&mut self, test: &str, run: &Snapshot, is_running: bool) {
        let test = ("test", test);
        self.add(
            INFO,
            &[test, ("target", &run.target), ("workload", &run.workload), ("phase", &run.phase)],
            1.0,
        );
        self.add(RUNNING, &[test], u8::from(is_running).into());
        self.add(STARTED, &[test], run.started);
        self.add(UPDATED, &[test], run.updated);
        self.add(WARNINGS, &[test], run.warnings as f64);
        for (name, operations) in run.operations.iter().take(MAX_NAMES) {
            self.add_operations(test, ("operation", name), operations, run.started);
        }
        for (node, it) in run.servers.iter().take(MAX_SERVERS) {
            let server = ("server", it.address.as_deref().unwrap_or(node));
            for (outcome, count) in OUTCOMES.into_iter().zip(it.outcomes) {
                self.add(BY_SERVER, &[test, server, ("outcome", outcome)], count as f64);
            }
            if let Some(product) = &it.product {
                let [version, role] = [&it.version, &it.role].map(|text| text.as_deref().unwrap_or_default());
                self.add(
                    SERVER,
                    &[test, server, ("product", product), ("version", version), ("role", role)],
                    1.0,
                );
            }
        }
        for (class, faults) in run.faults.iter().take(MAX_NAMES) {
            self.add(ACTIVE, &[test, ("class", class)], faults.active.len() as f64);
            for (outcome, count) in FAULT_OUTCOMES.into_iter().zip(faults.outcomes) {
                self.add(FAULTS, &[test, ("class", class), ("outcome", outcome.name())], count as f64);
            }
        }
    }

    fn add_operations(&mut self, test: Label<'_>, name: Label<'_>, operations: &Operations, started: f64) {
        for (outcome, count) in OUTCOMES.into_iter().zip(operations.outcomes) {
            self.add(OPERATIONS, &[test, name, ("outcome", outcome)], count as f64);
        }
        // An alert on the age of this value must also fire if the operation never succeeds, unless it is
        // `crash`, which ends a client on purpose.
        if name.1 != "crash" {
            self.add(SUCCESS, &[test, name], operations.last_success.unwrap_or(started));
        }
        let mut below = 0.0;
        for (bound, count) in BUCKETS.into_iter().zip(operations.buckets) {
            below += count as f64;
            self.add_part(
                DURATION,
                "_bucket",
                &[test, name, ("le", &(bound as f64 / 1e6).to_string())],
                below,
            );
        }
        let count = operations.outcomes[0] as f64;
        self.add_part(DURATION, "_bucket", &[test, name, ("le", "+Inf")], count);
        self.add_part(DURATION, "_sum", &[test, name], operations.seconds);
        self.add_part(DURATION, "_count", &[test, name], count);
    }

    pub(crate) fn render(&self) -> String {
        let mut out = String::new();
        for ((name, kind, help), samples) in &self.0 {
            let _ =
                write!(out, "# HELP stormglass_{name} {help}\n# TYPE stormglass_{name} {kind}\n{samples}");
        }
        out
    }
}

/// Reads what [`Exposition::add_last_run`] wrote for a single test.
pub(super) fn read_last_run(text: &str) -> LastRun {
    let [exit_code, ended, outages, longest_outage] = LAST_RUN.map(|(name, ..)| {
        let rest = text.lines().find_map(|line| line.strip_prefix("stormglass_")?.strip_prefix(name))?;
        rest.rsplit(' ').next()?.parse::<f64>().ok().filter(|value| value.is_finite())
    });
    LastRun { exit_code, ended, outages, longest_outage }
}

#[cfg(test)]
mod tests {
    use checkers::jsonl::{self, TruncatedTail};

    use super::*;
    use crate::recorder::tally::Tally;

    #[test]
    fn events_become_samples_with_escaped_labels() {
        let lines = br#"{"time":0,"process":"nemesis","type":"info","f":"server","value":{"node":"n1","address":"db:1","product":"a\"\\\nb"}}
{"time":0,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"install"},"outcome":"installed"}
{"time":0,"process":"nemesis","type":"info","f":"kill","value":{"id":2,"action":"install"},"outcome":"installed"}
{"time":0,"process":"nemesis","type":"info","f":"kill","value":{"id":1,"action":"heal"},"outcome":"healed"}
{"time":0,"process":0,"type":"invoke","f":"read","value":null}
{"time":1000000,"process":0,"type":"ok","f":"read","value":null,"node":"n1"}
"#;
        let mut tally = Tally::default();
        let history = jsonl::read(&lines[..], TruncatedTail::Refuse).unwrap().history;
        history.events().for_each(|event| tally.add(&event.to_event()));
        let mut exposition = Exposition::default();
        exposition.add_run("t", &tally.snapshot(), true);
        exposition.add_last_run("a 7\n", LastRun { exit_code: Some(3.0), ..LastRun::default() });
        let text = exposition.render();
        for sample in [
            r#"active_faults{test="t",class="kill"} 1"#,
            r#"faults_total{test="t",class="kill",outcome="installed"} 2"#,
            r#"_bucket{test="t",operation="read",le="0.0005"} 0"#,
            r#"_bucket{test="t",operation="read",le="0.001"} 1"#,
            r#"_bucket{test="t",operation="read",le="10"} 1"#,
            r#"server="db:1",product="a\"\\\nb",version="",role=""} 1"#,
        ] {
            assert!(text.lines().any(|line| line.ends_with(sample)), "{sample} is not in\n{text}");
        }
        let last = read_last_run(&text);
        assert_eq!((last.exit_code, last.outages), (Some(3.0), None));
    }
}
