//! Measures the consistency, availability and latency of each quorum-kv preset, for the table in
//! ci/measure/README.md.
//!
//! Usage: `cargo run --release -p ci --bin presets -- [RUNS [TIME [PRESET…]]]`. Build `stormglass` with
//! the same profile first. Each preset runs RUNS times for TIME (such as `10s`) in three settings:
//! without faults; with partitions, kills and pauses; and with clock faults.

use std::process::ExitCode;

use ci::Stormglass;
use serde_json::Value as Json;

const PRESETS: [&str; 6] = ["strong", "quorum", "eventual", "write-optimised", "read-optimised", "sloppy"];
const FAULT_SETS: [&str; 3] = ["none", "partition,kill,pause", "clock"];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let runs: u64 = args.first().and_then(|n| n.parse().ok()).unwrap_or(5);
    let time = args.get(1).map_or("20s", String::as_str);
    match measure(runs, time, args.get(2..).unwrap_or_default()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure(runs: u64, time: &str, only: &[String]) -> Result<(), Box<dyn std::error::Error>> {
    let stormglass = Stormglass::locate("presets")?;
    println!(
        "| preset | no faults | partition, kill, pause | clock faults | ok under faults | read, write \
         without faults (p50 ms) | stalest read (ms) |"
    );
    println!("|---|---|---|---|---|---|---|");
    for preset in PRESETS.iter().filter(|preset| only.is_empty() || only.iter().any(|one| one == *preset)) {
        let mut verdicts = Vec::new();
        let (mut answered, mut latency, mut stalest) = (Vec::new(), Vec::new(), 0.0f64);
        for faults in FAULT_SETS {
            let mut linearizable = 0;
            for seed in 1..=runs {
                let option = format!("preset={preset}");
                let options = ["quorum-kv", "--opt", &option, "--faults", faults, "--time-limit", time];
                let options = [&options[..], &["--fault-interval", "2s"]].concat();
                let run = stormglass.run(&options, seed)?;
                linearizable += u64::from(run.exit_code == 0);
                let stats = &run.results["stats"];
                let number = |at: &str| stats.pointer(at).and_then(Json::as_f64).unwrap_or_default();
                match faults {
                    "none" => latency.push((
                        number("/by_f/read/ok/latency/p50_ms"),
                        number("/by_f/write/ok/latency/p50_ms"),
                    )),
                    "clock" => {}
                    _ => answered.push(100.0 * number("/all/ok/count") / number("/all/count")),
                }
                stalest = stalest.max(stormglass.stalest_read_ms()?);
            }
            verdicts.push(format!("linearizable in {linearizable} of {runs}"));
        }
        latency.sort_by(|a, b| a.0.total_cmp(&b.0));
        answered.sort_by(f64::total_cmp);
        let (read, write) = latency[latency.len() / 2];
        println!(
            "| `{preset}` | {} | {:.0} % | {read:.1}, {write:.1} | {stalest:.0} |",
            verdicts.join(" | "),
            answered[answered.len() / 2]
        );
    }
    Ok(())
}
