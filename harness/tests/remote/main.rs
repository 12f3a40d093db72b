//! Nodes that are elsewhere: agents at the other end of a pipe, and hosts behind SSH.
//!
//! Everything happens in one sandbox, so that whatever a failed test leaves behind goes with this
//! process. Elsewhere is a network namespace. What the machine cannot do is skipped with the reason.

mod agents;
mod cleanup;
mod machines;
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
    ("a_cluster_of_agents_serves_and_suffers", agents::cluster),
    ("what_an_agent_may_not_do_it_refuses", agents::without_privileges),
    ("changes_happen_in_the_order_of_their_requests", agents::order),
    ("an_agent_goes_with_its_controller", cleanup::silence_and_closing),
    ("an_agent_that_stood_still_itself_stays", cleanup::stalls),
    ("nothing_survives_the_death_of_any_process", cleanup::kills),
    ("what_is_left_can_be_cleaned", cleanup::cleaning),
    ("a_cluster_of_hosts_serves_and_suffers", ssh::cluster),
    ("a_run_on_hosts_is_like_any_other", runs::full_run),
    ("a_verdict_stands_when_files_cannot_be_fetched", runs::fetch_failure),
    ("a_suite_keeps_a_violation_when_a_host_is_lost", runs::lost),
    ("a_host_tells_what_can_happen_there", runs::doctor),
    ("a_host_behind_a_router_that_translates_serves", runs::behind_nat),
    ("nothing_survives_a_controller_in_mid_storm", runs::killed_during_faults),
    ("only_known_hosts_are_entered_and_only_with_a_key", ssh::authentication),
    ("a_host_that_cannot_be_a_node_is_explained", ssh::unusable_hosts),
    ("a_host_with_an_older_c_library_gets_ours", ssh::bundled_libraries),
    ("half_an_installation_leaves_nothing", ssh::broken_installation),
    ("half_a_program_is_brought_again", ssh::truncated_binary),
    ("nothing_survives_the_controller_on_a_host", ssh::killed_controller),
];

fn main() -> ExitCode {
    // As much of the usual test runner's language as `cargo test` needs.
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
