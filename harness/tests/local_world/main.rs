//! The local sandbox and its network, tried on this machine.
//!
//! A test here plays a *scene*: this same program, started again, enters the
//! sandbox and acts there, and the test watches from outside. What the machine
//! cannot do is skipped with the reason.

mod clock;
mod clock_programs;
mod clock_servers;
mod disk;
mod disk_conformance;
mod disk_crash;
mod disk_databases;
mod disk_model;
mod disk_server;
mod doctor;
mod network;
mod network_conditions;
mod sandbox;
mod scenario;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use scenario::Skip;

type Test = fn() -> Result<(), Skip>;

const TESTS: &[(&str, Test)] = &[
    ("the_doctor_leaves_nothing_behind", doctor::leaves_nothing_behind),
    ("the_doctor_sees_an_ordinary_user", doctor::as_a_user),
    ("the_exit_code_is_the_controllers", sandbox::exit_code),
    ("a_late_entry_is_refused", sandbox::late_entry),
    ("a_signal_arrives_once", sandbox::signals),
    ("a_terminal_interrupt_arrives_once", sandbox::terminal_interrupt),
    ("stopping_and_continuing_reaches_the_controller", sandbox::stop_and_continue),
    ("nothing_survives_the_stub", sandbox::death_of_the_stub),
    ("nothing_survives_init", sandbox::death_of_init),
    ("nothing_survives_the_controller", sandbox::death_of_the_controller),
    ("nothing_survives_for_an_ordinary_user", sandbox::death_as_a_user),
    ("faults_on_tap_ports", network::tap),
    ("faults_on_packet_ports", network::packet),
    ("faults_on_a_bridge", network::bridge),
    ("one_client_is_cut_off_alone", network::lone_clients),
    ("what_cannot_be_had_is_replaced_by_the_next_best", network::fall_backs),
    ("conditions_on_tap_ports", network_conditions::on_tap),
    ("conditions_on_packet_ports", network_conditions::on_packet),
    ("no_conditions_on_a_bridge", network_conditions::on_a_bridge),
    ("faults_for_an_ordinary_user", network::as_a_user),
    ("the_clock_of_a_rust_program", clock::of_rust),
    ("the_clock_of_redis", clock::of_redis),
    ("the_clock_of_etcd", clock::of_etcd),
    ("the_clock_of_a_java_program", clock::of_java),
    ("a_clock_at_a_hundred_hertz", clock::at_a_hundred_hertz),
    ("a_clock_for_an_ordinary_user", clock::as_a_user),
    ("a_clock_from_the_first_instruction", clock::from_the_first_instruction),
    ("a_clock_beside_a_runtime", clock::beside_a_runtime),
    ("the_clock_of_a_stopped_process", clock::of_a_stopped_process),
    ("a_clock_behind_a_filter", clock::behind_a_filter),
    ("a_clock_without_an_interruption", clock::without_an_interruption),
    ("the_clock_of_a_busy_crowd", clock::of_busy_threads),
    ("the_clock_of_an_interrupted_reader", clock::of_an_interrupted_reader),
    ("the_clock_of_children", clock::of_children),
    ("the_clock_of_a_stuck_thread", clock::of_a_stuck_thread),
    ("the_clock_of_a_server_with_children", clock_servers::all_processes),
    ("the_clock_of_a_server_behind_a_wrapper", clock_servers::behind_a_wrapper),
    ("a_pause_of_a_server_that_hangs", clock_servers::paused_while_stuck),
    ("a_clock_that_is_lost", clock::that_is_lost),
    ("a_clock_that_is_traced", clock::that_is_traced),
    ("a_clock_after_the_death_of_its_controller", clock::after_the_death_of_the_controller),
    ("a_disk_fails_as_told", disk::faults),
    ("a_server_is_asked_what_it_had_of_its_disk", disk::server),
    ("a_disk_for_an_ordinary_user", disk::as_a_user),
    ("a_disk_layer_is_told_from_no_directory", disk::conformance),
    ("a_power_failure_takes_what_it_may", disk::power_failures),
    ("nothing_survives_a_disk_that_hangs", disk::death),
    ("nothing_survives_a_disk_that_is_read", disk::death_while_pages_are_forgotten),
    ("redis_loses_what_it_did_not_fsync", disk::redis),
    ("etcd_loses_nothing", disk::etcd),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [flag, scenario, rest @ ..] = arguments.as_slice()
        && flag == scenario::FLAG
    {
        return scenario::run(scenario, rest);
    }
    run_tests(&arguments)
}

/// Speaks as much of the usual test runner's language as `cargo test` needs:
/// `--list`, a filter, and flags that change nothing here.
fn run_tests(arguments: &[String]) -> ExitCode {
    let filters: Vec<_> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let wanted = |name: &str| filters.is_empty() || filters.iter().any(|part| name.contains(*part));
    let mut failed = 0;
    for (name, test) in TESTS.iter().filter(|(name, _)| wanted(name)) {
        if arguments.iter().any(|argument| argument == "--list") {
            println!("{name}: test");
            continue;
        }
        let verdict = match catch_unwind(AssertUnwindSafe(test)) {
            Ok(Ok(())) => "ok".to_owned(),
            Ok(Err(Skip(reason))) => format!("skipped: {reason}"),
            Err(_) => {
                failed += 1;
                "FAILED".to_owned()
            }
        };
        println!("test {name} ... {verdict}");
    }
    if failed == 0 {
        ExitCode::SUCCESS
    } else {
        println!("{failed} failed");
        ExitCode::FAILURE
    }
}
