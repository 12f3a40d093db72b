//! A soak test for faults. It injects and heals each fault many times, then kills the controller while
//! the fault is active. It verifies that every injection was observed and that nothing leaked.
//!
//! Usage: `cargo run --release -p ci --bin soak -- [TIMES [FAULT…]] [-- OPTION…]`. Build `stormglass`
//! with the same profile first. Each fault gets one run on three nodes, with a schedule of TIMES steps.
//! FAULT uses the syntax of `--faults` and defaults to every variety that the nodes support. Each OPTION is passed to
//! `stormglass run`, for example `--backend docker`.

mod machine;
mod runs;

use std::process::{Command, ExitCode};

use serde_json::Value as Json;

use runs::{Refused, Runner};

type AnyError = Box<dyn std::error::Error>;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (soak_args, options) = match args.iter().position(|arg| arg == "--") {
        Some(at) => (&args[..at], &args[at + 1..]),
        None => (&args[..], &[][..]),
    };
    let times: u64 = soak_args.first().and_then(|n| n.parse().ok()).unwrap_or(100);
    match soak(times, soak_args.get(1..).unwrap_or_default(), options) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn soak(times: u64, only: &[String], options: &[String]) -> Result<bool, AnyError> {
    let runner = Runner::new(options)?;
    println!(
        "| fault | installed | healed | result | machine after the run | after SIGKILL during the fault |"
    );
    println!("|---|---|---|---|---|---|");
    runner.warm_up()?;
    let mut all_passed = true;
    let faults = if only.is_empty() { every_fault(&runner)? } else { only.to_vec() };
    for fault in faults {
        let before = runner.machine();
        let row = match runner.repeat_fault(&fault, times) {
            // Some varieties need a simulation, an endpoint or another target.
            Err(error) if only.is_empty() && error.is::<Refused>() => {
                println!("| `{fault}` | | | does not apply to these nodes | | |");
                continue;
            }
            row => row?,
        };
        let leaks = before.leaks(&runner.machine());
        let after_kill = runner.kill_during(&row.pattern, &before)?;
        let passed = row.installed == times && row.healed == times && leaks.is_empty() && after_kill.is_ok();
        all_passed &= passed;
        let leaks = if leaks.is_empty() { "clean".to_owned() } else { leaks.join("; ") };
        let after_kill = match after_kill {
            Ok(ms) => format!("clean within {ms} ms"),
            Err(left) => left,
        };
        println!(
            "| `{fault}` | {} of {times} | {} | {} | {leaks} | {after_kill} |",
            row.installed, row.healed, row.verdict
        );
        for error in row.errors.iter().take(3) {
            println!("|  | {error} | | | | |");
        }
    }
    Ok(all_passed)
}

/// Returns every fault variety in `stormglass list faults`, excluding patterns.
fn every_fault(runner: &Runner) -> Result<Vec<String>, AnyError> {
    let listed = Command::new(&runner.program).args(["list", "faults", "--json"]).output()?;
    let listed: Json = serde_json::from_slice(&listed.stdout)?;
    let mut faults = Vec::new();
    for class in listed["faults"].as_array().into_iter().flatten() {
        let name = class["name"].as_str().unwrap_or_default();
        let more = || class["more"].as_array().into_iter().flatten();
        let varieties: Vec<String> = more()
            .filter_map(|more| more["variety"].as_str())
            .filter_map(|text| text.split([':', '=']).nth(1).map(|variety| format!("{name}:{variety}")))
            .collect();
        let is_class = more().any(|more| more["aims"].is_string() || more["shapes"].is_string());
        match (varieties.is_empty(), is_class) {
            (false, _) => faults.extend(varieties),
            (true, true) => faults.push(name.to_owned()),
            (true, false) => {}
        }
    }
    Ok(faults)
}
