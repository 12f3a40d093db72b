//! Containers, on a real Docker engine that is started for these tests alone.
//!
//! The program starts itself again beside an engine (see `ci/docker`), and runs the tests there, one
//! after the other. A test plays *scenes*: the program once more, as a controller that may be killed.
//! What the machine cannot do is skipped with the reason.

mod cleanup;
mod controller;
mod engine;
mod errors;
mod faults;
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
    ("a_cluster_in_containers_breaks_and_heals", faults::cluster),
    ("a_run_in_containers_is_like_any_other", runs::full_run),
    ("nothing_survives_a_controller_in_mid_storm", runs::killed_during_faults),
    ("a_lost_container_ends_the_run", runs::lost),
    ("nothing_survives_the_controller", cleanup::killed_controller),
    ("clean_removes_what_dead_runs_left_and_nothing_else", cleanup::clean),
    ("what_is_missing_is_named_with_the_remedy", errors::engines),
    ("an_image_that_is_not_there_leaves_nothing", errors::image),
];

/// First argument of a program that has an engine beside it.
const BESIDE_ENGINE: &str = "--beside-engine";
/// Exit code of `ci/docker` where no engine can be.
const UNSUPPORTED: i32 = 77;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.first().map(String::as_str) {
        Some(controller::FLAG) => controller::run(&arguments[1..]),
        Some(BESIDE_ENGINE) => run_tests(&arguments[1..]),
        // Containers are made of the program that makes them.
        Some("agent" | "node") => match Cli::parse().command {
            Command::Agent(args) => agent::agent(&args).into(),
            Command::Node(args) => node::node(args).into(),
            other => panic!("{other:?} is not for containers"),
        },
        _ if arguments.iter().any(|argument| argument == "--list") => {
            TESTS.iter().for_each(|(name, _)| println!("{name}: test"));
            ExitCode::SUCCESS
        }
        _ => start_engine(&arguments),
    }
}

fn start_engine(arguments: &[String]) -> ExitCode {
    let mut command = Process::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../ci/docker"));
    command.arg(std::env::current_exe().expect("our own program")).arg(BESIDE_ENGINE).args(arguments);
    // SAFETY: between fork and exec only prctl(2) is called, which is a bare system call.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    match command.status().expect("ci/docker runs").code() {
        Some(UNSUPPORTED) => {
            println!("skipped: all tests of containers, for the reason above");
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
