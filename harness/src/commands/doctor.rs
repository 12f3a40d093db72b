//! `stormglass doctor`: reports the capabilities of this machine or of SSH hosts.

use std::collections::BTreeMap;

use machines::backend::ssh::{self, SshError, SshOptions};
use machines::exit::Exit;
use machines::nodes::cluster::futures_all;
use machines::output::{self, print_error, print_json};
use serde_json::{Value as Json, json};

use crate::commands::cli::DoctorArgs;
use crate::engine::backend::sandbox_policy::VARIABLE;
use crate::engine::doctor;
use crate::faults::FaultClass;

/// Probes the capabilities and prints the findings.
pub fn doctor(args: &DoctorArgs) -> Exit {
    if !args.hosts.is_empty() {
        return hosts(args);
    }
    if args.as_node {
        let findings = doctor::examine_as_node();
        return print_json(&json!({"capabilities": findings, "faults": doctor::faults_on_host(&findings)}));
    }
    let findings = doctor::examine();
    let faults = doctor::faults(&findings);
    let endpoints = BTreeMap::from(
        [FaultClass::Partition, FaultClass::Network]
            .map(|class| (class.name(), doctor::kinds_on_endpoints(class))),
    );
    if args.json {
        return print_json(&json!({"capabilities": findings, "faults": faults, "endpoints": endpoints}));
    }
    output::out(output::wrap("", 0, &what_works(&findings, &faults)));
    output::out(doctor::render_faults(&faults).trim_end());
    output::out("\nWith --endpoint, these faults work without any of the capabilities:");
    for (class, kinds) in endpoints {
        output::out(format_args!("  {class}: {}", kinds.join(", ")));
    }
    output::out("  command, drill, pause@clients, kill@clients");
    output::out(format_args!("\n{}", doctor::render(&findings).trim_end()));
    if let Some(flags) = doctor::missing_container_flags(&findings) {
        output::out(format_args!("\n{flags}"));
    }
    if let Some(advice) = doctor::apparmor_advice(&findings) {
        output::out(format_args!("\n{advice}"));
    }
    Exit::Valid
}

/// Says what a user can do here without changing the machine.
fn what_works(findings: &[doctor::Finding], faults: &[doctor::FaultFinding]) -> String {
    let local = faults.iter().filter(|it| it.backend == doctor::Backend::Local);
    let working = local.clone().filter(|it| it.works == Some(true)).count();
    let count = format!("Simulation works, and so do {working} of {} faults on local nodes.", local.count());
    if findings.iter().any(|finding| finding.name == "sandbox" && finding.works) {
        return count;
    }
    format!(
        "{count} They run without a sandbox here, so `network` cannot change packets, and your own programs need \
         {VARIABLE}=optional. A hunt leaves out the default faults that need a sandbox."
    )
}

/// Runs the probes on each host.
fn hosts(args: &DoctorArgs) -> Exit {
    let options = SshOptions::from(&args.login);
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return print_error(Exit::HarnessFailure, &error),
    };
    let found: Vec<Result<Json, SshError>> =
        runtime.block_on(futures_all(args.hosts.iter().map(|host| ssh::examine(host, &options))));
    let mut exit = Exit::Valid;
    let mut answers = serde_json::Map::new();
    for (host, found) in args.hosts.iter().zip(found) {
        match found {
            Ok(found) if args.json => {
                answers.insert(host.to_string(), found);
            }
            Ok(found) => output::out(render_host(&host.to_string(), &found).trim_end()),
            Err(error) => exit = print_error(Exit::HarnessFailure, &error),
        }
    }
    if args.json {
        print_json(&answers);
    }
    exit
}

/// Formats the findings of a host, one row per fault class.
fn render_host(host: &str, found: &Json) -> String {
    let mut text = format!("{host}\n");
    let all = |name: &str| found[name].as_array().into_iter().flatten();
    for fault in all("faults") {
        let name = fault["fault"].as_str().unwrap_or_default();
        let works = match fault["missing"].as_str() {
            None => "yes".to_owned(),
            Some(missing) => format!("no: {missing}"),
        };
        text += &format!("  {name:<12} {works}\n");
    }
    let needed = |name: &str| all("faults").any(|f| f["missing"].as_str().is_some_and(|m| m.contains(name)));
    for capability in all("capabilities").filter(|capability| capability["works"] == false) {
        let word = |field: &str| capability[field].as_str().unwrap_or_default().to_owned();
        if needed(&word("name")) {
            let advice = format!("{}: {}; to fix: {}", word("name"), word("detail"), word("fix"));
            text += &output::wrap("  ", 4, &advice);
        }
    }
    text
}
