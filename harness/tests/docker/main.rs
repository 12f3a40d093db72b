//! Tests the Docker backend against a private Docker engine.
//!
//! The test binary re-executes itself under `ci/docker`, which starts the engine, and runs the tests
//! sequentially. Some tests start the binary once more as a controller that they can kill. The tests are
//! skipped with a reason if the machine cannot run an engine.

mod cleanup;
mod controller;
mod engine;
mod errors;
mod faults;
mod inside;
#[path = "../remote/programs.rs"]
mod programs;
mod runs;
#[path = "../suite/mod.rs"]
mod suite;

use std::os::unix::process::CommandExt;
use std::panic::catch_unwind;
use std::path::Path;
use std::process::{Command as Process, ExitCode};

use clap::Parser;
use harness::cli::args::{Cli, Command};
use harness::commands::{agent, node};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;

const TESTS: &[(&str, fn())] = &[
    ("injects_and_heals_faults_in_containers", faults::cluster),
    ("full_run_in_containers_is_valid", runs::full_run),
    ("controller_killed_during_faults_leaves_nothing", runs::killed_during_faults),
    ("faults_reach_named_processes_in_containers", runs::processes_of_a_node),
    ("lost_container_ends_the_run", runs::lost),
    ("killed_controller_leaves_nothing", cleanup::killed_controller),
    ("clean_removes_only_leftovers_of_dead_runs", cleanup::clean),
    ("engine_errors_name_the_remedy", errors::engines),
    ("missing_image_leaves_nothing", errors::image),
    ("doctor_and_errors_name_the_flags_of_a_container", inside::flags),
];

/// The first argument when the binary runs under `ci/docker`.
const BESIDE_ENGINE: &str = "--beside-engine";
/// The exit code of `ci/docker` if it cannot start an engine. Under `STORMGLASS_REQUIRE_SERVERS=1`, only a lack of root
/// or namespaces gives it.
const UNSUPPORTED: i32 = 77;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.first().map(String::as_str) {
        Some(controller::FLAG) => controller::run(&arguments[1..]),
        Some(BESIDE_ENGINE) => run_tests(&arguments[1..]),
        // Containers run the binary that created them, which here is the test binary.
        Some("agent" | "node") => match Cli::parse().command {
            Command::Agent(args) => agent::agent(&args).into(),
            Command::Node(args) => node::node(args).into(),
            other => panic!("unexpected command in a container: {other:?}"),
        },
        _ if arguments.iter().any(|argument| argument == "--list") => {
            TESTS.iter().for_each(|(name, _)| println!("{name}: test"));
            ExitCode::SUCCESS
        }
        _ => start_engine(&arguments),
    }
}

fn start_engine(arguments: &[String]) -> ExitCode {
    // Other users cannot start an engine, and may not have `dockerd` in their PATH.
    if nix::unistd::geteuid().is_root()
        && let Err(reason) = programs::require("dockerd")
    {
        println!("skipped: {reason}");
        return ExitCode::SUCCESS;
    }
    let mut command = Process::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../ci/docker"));
    command.arg(std::env::current_exe().expect("the test process")).arg(BESIDE_ENGINE).args(arguments);
    // SAFETY: between fork and exec only prctl(2) is called, which is a bare system call.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    match command.status().expect("ci/docker runs").code() {
        Some(UNSUPPORTED) => {
            println!("skipped: all Docker tests, for the reason above");
            ExitCode::SUCCESS
        }
        Some(0) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn run_tests(arguments: &[String]) -> ExitCode {
    let filters: Vec<_> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let wanted = |name: &str| filters.is_empty() || filters.iter().any(|part| name.contains(*part));
    let mut exit = ExitCode::SUCCESS;
    for (name, test) in TESTS.iter().filter(|(name, _)| wanted(name)) {
        let verdict = catch_unwind(test).map_or("FAILED", |()| "ok");
        if verdict != "ok" {
            exit = ExitCode::FAILURE;
        }
        println!("test {name} ... {verdict}");
    }
    exit
}
