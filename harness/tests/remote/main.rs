//! Tests remote nodes: agents behind a pipe, and SSH hosts.
//!
//! Each remote machine is a network namespace. All tests run in one sandbox, so the leftovers of a
//! failed test end with this process. Tests that the machine cannot run are skipped with a reason.

mod agents;
mod cleanup;
mod hosts;
mod logins;
mod machines;
mod programs;
mod runs;
mod ssh;
mod sshd;
#[path = "../suite/mod.rs"]
mod suite;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use harness::sandbox::{self, Options};

/// Why a test was not run.
pub struct Skip(pub String);

type Test = fn() -> Result<(), Skip>;

const TESTS: &[(&str, Test)] = &[
    ("injects_and_heals_faults_through_agents", agents::cluster),
    ("unprivileged_agent_rejects_network_faults", agents::without_privileges),
    ("tasks_run_in_request_order", agents::order),
    ("agent_exits_with_its_controller", cleanup::silence_and_closing),
    ("suspended_agent_keeps_its_lease", cleanup::stalls),
    ("killing_any_agent_process_leaves_nothing", cleanup::kills),
    ("agent_clean_removes_only_agent_directories", cleanup::cleaning),
    ("injects_and_heals_faults_over_ssh", ssh::cluster),
    ("full_run_over_ssh_is_valid", runs::full_run),
    ("server_that_does_not_start_is_reported_with_its_log", runs::start_failure),
    ("second_run_starts_from_the_kept_cluster", runs::kept_cluster),
    ("faults_reach_named_processes_over_ssh", runs::processes_of_a_node),
    ("failed_fetch_keeps_the_verdict", runs::fetch_failure),
    ("suite_keeps_violation_when_a_host_is_lost", runs::lost),
    ("doctor_reports_the_faults_of_a_host", runs::doctor),
    ("runs_on_a_host_behind_nat", runs::behind_nat),
    ("controller_killed_during_faults_leaves_nothing", runs::killed_during_faults),
    ("login_requires_known_host_and_credentials", ssh::authentication),
    ("login_presents_a_user_certificate", logins::user_certificate),
    ("login_trusts_only_a_valid_host_certificate", logins::host_certificate),
    ("login_uses_the_agent_of_ssh_config", logins::identity_agent),
    ("login_selects_an_agent_key_by_its_public_key", logins::selected_agent_key),
    ("follows_aliases_and_proxies_of_ssh_config", hosts::user_config),
    ("prints_the_messages_of_a_proxy_without_runner_commands", hosts::noisy_proxy),
    ("second_run_on_a_host_is_named_as_such", hosts::second_run),
    ("removes_old_builds_and_stale_directories", hosts::old_builds_and_directories),
    ("explains_unusable_hosts", ssh::unusable_hosts),
    ("agent_runs_with_uploaded_libraries", ssh::bundled_libraries),
    ("interrupted_upload_leaves_nothing", ssh::broken_installation),
    ("truncated_binary_is_uploaded_again", ssh::truncated_binary),
    ("killed_controller_leaves_nothing_on_a_host", ssh::killed_controller),
];

fn main() -> ExitCode {
    // Support only the arguments of the standard test runner that `cargo test` needs.
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == ssh::CONTROLLER) {
        ssh::control(&arguments[1..]);
    }
    let filters: Vec<_> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let wanted = |name: &str| filters.is_empty() || filters.iter().any(|part| name.contains(*part));
    let tests: Vec<_> = TESTS.iter().filter(|(name, _)| wanted(name)).collect();
    if arguments.iter().any(|argument| argument == "--list") {
        tests.iter().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    if tests.is_empty() {
        return ExitCode::SUCCESS;
    }
    if let Err(error) = sandbox::enter(&Options::default()) {
        println!("skipped: no sandbox on this machine: {error}");
        return ExitCode::SUCCESS;
    }
    ssh::set_secrets();
    let mut failed = 0;
    for (name, test) in tests {
        let began = std::time::Instant::now();
        let verdict = match catch_unwind(AssertUnwindSafe(test)) {
            Ok(Ok(())) => "ok".to_owned(),
            Ok(Err(Skip(reason))) => format!("skipped: {reason}"),
            Err(_) => {
                failed += 1;
                "FAILED".to_owned()
            }
        };
        println!("test {name} ... {verdict} ({} ms)", began.elapsed().as_millis());
    }
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
