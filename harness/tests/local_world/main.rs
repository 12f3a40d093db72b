//! Tests of the sandbox and of network, disk and clock faults against the real kernel.
//!
//! Most tests run a *scenario*: they start this executable again, let it enter the sandbox, and observe
//! it from outside. A test is skipped with a reason if the kernel lacks a feature. It is also skipped if
//! a program is missing, unless `STORMGLASS_REQUIRE_SERVERS=1` is set.

mod clock;
mod clock_programs;
mod clock_servers;
mod disk;
mod disk_conformance;
mod disk_crash;
mod disk_databases;
mod disk_model;
mod disk_sequences;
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
    ("doctor_leaves_nothing_behind", doctor::leaves_nothing_behind),
    ("doctor_works_unprivileged", doctor::as_a_user),
    ("sandbox_exits_with_controller_code", sandbox::exit_code),
    ("sandbox_rejects_multithreaded_caller", sandbox::late_entry),
    ("sandbox_relays_each_signal_once", sandbox::signals),
    ("sandbox_relays_ctrl_c_once", sandbox::terminal_interrupt),
    ("sandbox_relays_stop_and_continue", sandbox::stop_and_continue),
    ("sandbox_ends_when_stub_is_killed", sandbox::death_of_the_stub),
    ("sandbox_ends_when_init_is_killed", sandbox::death_of_init),
    ("sandbox_ends_when_controller_is_killed", sandbox::death_of_the_controller),
    ("sandbox_ends_when_killed_unprivileged", sandbox::death_as_a_user),
    ("network_partitions_work_on_tap_ports", network::tap),
    ("network_partitions_work_on_packet_ports", network::packet),
    ("network_partitions_work_on_a_bridge", network::bridge),
    ("network_partitions_a_single_client", network::lone_clients),
    ("network_falls_back_to_next_backend", network::fall_backs),
    ("network_conditions_work_on_tap_ports", network_conditions::on_tap),
    ("network_conditions_work_on_packet_ports", network_conditions::on_packet),
    ("network_bridge_rejects_conditions", network_conditions::on_a_bridge),
    ("network_partitions_work_unprivileged", network::as_a_user),
    ("clock_faults_affect_rust", clock::of_rust),
    ("clock_faults_affect_redis", clock::of_redis),
    ("clock_faults_affect_etcd", clock::of_etcd),
    ("clock_faults_affect_java", clock::of_java),
    ("clock_follows_rapid_changes", clock::at_a_hundred_hertz),
    ("clock_faults_work_unprivileged", clock::as_a_user),
    ("clock_attaches_at_exec", clock::from_the_first_instruction),
    ("clock_does_not_disturb_tokio_wait", clock::beside_a_runtime),
    ("clock_keeps_stopped_process_stopped", clock::of_a_stopped_process),
    ("clock_does_not_trigger_seccomp_filter", clock::behind_a_filter),
    ("clock_does_not_interrupt_epoll_wait", clock::without_an_interruption),
    ("clock_stays_consistent_for_busy_threads", clock::of_busy_threads),
    ("clock_patch_waits_for_signal_handler", clock::of_an_interrupted_reader),
    ("clock_faults_affect_forked_children", clock::of_children),
    ("clock_attaches_despite_blocked_thread", clock::of_a_stuck_thread),
    ("clock_attaches_despite_full_descriptor_table", clock::with_a_full_table),
    ("clock_faults_affect_all_server_processes", clock_servers::all_processes),
    ("clock_fault_survives_exec_by_wrapper", clock_servers::behind_a_wrapper),
    ("pause_works_despite_blocked_thread", clock_servers::paused_while_stuck),
    ("clock_reports_exec_takeover_and_exit", clock::that_is_lost),
    ("clock_rejects_traced_process", clock::that_is_traced),
    ("clock_heals_after_controller_dies", clock::heals_after_controller_dies),
    ("disk_faults_take_effect", disk::faults),
    ("disk_evidence_counts_server_requests", disk::server),
    ("disk_faults_work_unprivileged", disk::as_a_user),
    ("disk_behaves_like_a_plain_directory", disk::conformance),
    ("disk_power_failures_match_the_model", disk::power_failures),
    ("disk_keeps_what_ext4_and_xfs_keep", disk::sequences),
    ("disk_table_holds_on_real_file_systems", disk::real_sequences),
    ("disk_hang_does_not_outlive_sandbox", disk::death),
    ("disk_invalidation_does_not_outlive_sandbox", disk::death_during_invalidation),
    ("disk_power_failure_loses_unsynced_redis_writes", disk::redis),
    ("disk_power_failure_loses_no_etcd_writes", disk::etcd),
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

/// A minimal test runner. It supports `--list`, `--skip=PART` and name filters, and ignores other flags.
fn run_tests(arguments: &[String]) -> ExitCode {
    let filters: Vec<_> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let skipped: Vec<_> = arguments.iter().filter_map(|argument| argument.strip_prefix("--skip=")).collect();
    let wanted = |name: &str| {
        (filters.is_empty() || filters.iter().any(|part| name.contains(*part)))
            && !skipped.iter().any(|part| name.contains(*part))
    };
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
