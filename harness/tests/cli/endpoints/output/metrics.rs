//! `--metrics-file` and `/metrics`, read by Prometheus's own programs.

use std::fs::{self, File};
use std::process::Command;

use super::Trial;
use crate::fixtures::{Port, Redis, SYSTEM, Server, binary, eventually};
use crate::program::{TestDir, finish};
use crate::serve::Server as Site;

const TOKEN: &str = "0123456789abcdef";

/// Returns the sum of the samples of a metric.
fn sum(text: &str, metric: &str) -> Option<f64> {
    let samples = text.lines().filter(|line| line.starts_with(&format!("stormglass_{metric}")));
    samples.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).reduce(|a: f64, b| a + b)
}

fn lint(dir: &TestDir, text: &str) {
    let Some(promtool) = binary(SYSTEM, "promtool") else { return };
    let mut command = Command::new(promtool);
    command.args(["check", "metrics"]).stdin(File::open(dir.file("linted", text)).unwrap());
    let _ = finish(command).with_code(0);
}

fn scrape(site: &Site) -> String {
    String::from_utf8(site.request("GET /metrics", &format!("Authorization: Bearer {TOKEN}\r\n")).1).unwrap()
}

#[test]
fn live_metrics_follow_a_run_and_keep_its_result() {
    let Some(redis) = Redis::start(&[]) else { return };
    let collector = TestDir::new();
    let path = collector.path().join("cache.prom");
    let read = || fs::read_to_string(&path).unwrap();
    let _ =
        finish(collector.run(&format!("no-such-target --metrics-file {}", path.display()))).with_code(254);
    assert_eq!(sum(&read(), "last_run_exit_code{test=\"cache\"}"), Some(254.0));

    let trial = Trial::start(&format!(
        "redis --endpoint {} -t 10m --metrics-file {}",
        redis.address(),
        path.display()
    ));
    let site = Site::start(&trial.dir, &["--token", TOKEN]);
    assert!(site.get("/metrics").0.starts_with("HTTP/1.0 403"));
    eventually("counts", || {
        [read(), scrape(&site)].iter().all(|text| sum(text, "operations_total") > Some(0.0))
    });
    assert_eq!(
        (sum(&read(), "run_in_progress"), sum(&read(), "last_run_exit_code")),
        (Some(1.0), Some(254.0))
    );

    let output = trial.interrupt();
    assert_eq!(fs::read_dir(collector.path()).unwrap().count(), 1, "no temporary file remains");
    eventually("the result", || sum(&scrape(&site), "last_run_outages").is_some());
    let history = output.dir.history();
    let completed = history.iter().filter(|it| it["process"].is_number() && it["type"] != "invoke").count();
    for text in [read(), scrape(&site)] {
        lint(&collector, &text);
        assert_eq!(sum(&text, "operations_total"), Some(completed as f64));
        assert_eq!(
            (sum(&text, "run_in_progress"), sum(&text, "last_run_exit_code")),
            (Some(0.0), Some(130.0))
        );
        assert!(text.contains(&format!("server=\"{}\",product=\"Redis\"", redis.address())), "{text}");
    }
}

#[test]
fn the_number_of_series_is_bounded() {
    let dir = TestDir::new();
    for number in 0..120 {
        let run = dir.out().join(format!("a\"\\\n{}/20261121T005608Z-{number}", number / 2));
        fs::create_dir_all(&run).unwrap();
        fs::write(run.join("plan.json"), "{}").unwrap();
        fs::write(run.join("metrics.json"), "{}").unwrap();
    }
    let text = scrape(&Site::start(&dir, &["--token", TOKEN]));
    lint(&dir, &text);
    let sums =
        ["stored_runs", "run_info", "omitted_tests", "run_in_progress"].map(|metric| sum(&text, metric));
    assert_eq!(sums, [120.0, 50.0, 10.0, 0.0].map(Some));
}

#[test]
fn an_unsuitable_metrics_file_is_bad_input() {
    let dir = TestDir::new();
    let notes = dir.file("notes", "keep this");
    std::os::unix::fs::symlink(&notes, dir.path().join("link")).unwrap();
    for (name, error) in [
        ("notes", "did not write"),
        ("link", "regular file"),
        ("", "regular file"),
        ("no/a.prom", "create the directory"),
    ] {
        let ended = finish(dir.run(&format!("raft-kv --metrics-file {}/{name}", dir.path().display())))
            .with_code(254);
        assert!(ended.stderr.contains(error), "{}", ended.stderr);
    }
    assert_eq!(fs::read_to_string(notes).unwrap(), "keep this");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn prometheus_scrapes_a_running_test() {
    let Some((program, promtool)) = binary(SYSTEM, "prometheus").zip(binary(SYSTEM, "promtool")) else {
        return;
    };
    let trial = Trial::start("raft-kv --nodes 1 --faults none -t 10m");
    let (site, port) = (Site::start(&trial.dir, &["--token", TOKEN]), Port::reserve());
    let job = serde_json::json!({
        "job_name": "stormglass",
        "scrape_interval": "1s",
        "authorization": {"credentials": TOKEN},
        "static_configs": [{"targets": [site.address]}],
    });
    let config = trial.dir.file("prometheus.yml", &format!("scrape_configs: [{job}]"));
    let mut prometheus = Server::new(vec![
        program,
        format!("--config.file={config}"),
        format!("--web.listen-address={}", port.address()),
        "--storage.tsdb.path=data".to_owned(),
    ]);
    prometheus.spawn();
    prometheus.await_log(&["ready to receive web requests"]);
    eventually("a latency percentile", || {
        let query = "histogram_quantile(0.99, rate(stormglass_operation_duration_seconds_bucket[1m])) > 0";
        let mut command = Command::new(&promtool);
        command.args(["query", "instant", &format!("http://{}", port.address()), query]);
        finish(command).stdout.contains("test=\"raft-kv-register\"")
    });
}
