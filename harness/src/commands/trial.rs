//! `stormglass try`: starts a cluster and tests its client.

use std::fs;
use std::sync::Arc;

use machines::exit::Exit;
use machines::interrupt::Interrupted;
use machines::nodes::ClusterError;
use machines::nodes::local::DATA;
use machines::output::{print_error, print_json};
use results::text::visible;

use crate::commands::cli::TryArgs;
use crate::drivers::try_client::cluster::test_clients;
use crate::drivers::try_client::report::Report;
use crate::engine::deployment::target_of;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::lookup::PlanError;
use crate::engine::perform::prepare;
use crate::engine::plan::Plan;

/// The smallest cluster that keeps a majority while one node is down.
const DEFAULT_NODES: usize = 3;
/// A fixed seed gives each trial the same requests.
const SEED: u64 = 1;

/// Asks each operation once, tests the client under faults, and reports what it found.
///
/// Must be called before the program has a second thread, because it enters the sandbox.
pub fn try_client(args: &TryArgs) -> Exit {
    let mut plans = match plans(args) {
        Ok(plans) => plans,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    let is_out_new = !args.out.exists();
    // The sandbox of other backends creates it.
    let _ = fs::create_dir_all(&args.out);
    let prepared = prepare(&mut plans[0], false).map_err(|(_, error)| error).and_then(|backend| {
        let dir = tempfile::Builder::new().prefix(".try-").tempdir_in(&args.out);
        Ok((backend, dir.map_err(|error| format!("cannot store logs: {error}; choose another --out"))?))
    });
    let (backend, dir) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => return print_error(Exit::HarnessFailure, &error),
    };
    let mut report = Report::new(args.json);
    let tested = test_clients(backend, &plans, dir.path(), &mut report);
    let is_complete = tested.is_ok();
    let exit = match tested {
        Ok(()) => report.exit(),
        Err(error) if error.is::<Interrupted>() => return Exit::Interrupted,
        Err(error) if matches!(error.downcast_ref::<ClusterError>(), Some(ClusterError::Unusable { .. })) => {
            print_error(Exit::BadInput, &error)
        }
        Err(error) => print_error(Exit::HarnessFailure, &error),
    };
    let mut logs = None;
    if exit == Exit::Valid {
        drop(dir);
        if is_out_new {
            let _ = fs::remove_dir(&args.out);
        }
    } else {
        let dir = args.out.join(dir.keep().file_name().unwrap_or_default());
        for node in &plans[0].nodes {
            let _ = fs::remove_dir_all(dir.join(node).join(DATA));
        }
        logs = Some(dir.display().to_string());
    }
    if is_complete && exit != Exit::HarnessFailure {
        report.print(&report.conclusion());
        if args.json {
            print_json(&report.to_json(logs.as_deref()));
        }
    }
    if let Some(logs) = logs {
        report.print(&format!("logs: {}", visible(&logs)));
    }
    exit
}

/// Returns at least one plan, one for each workload. Each gets the options that it knows.
fn plans(args: &TryArgs) -> Result<Vec<Plan>, PlanError> {
    let parsed = rerun::parse(["--faults", "none", "--", args.target.as_str()]);
    let mut defaults = parsed.map_err(|error| PlanError::Bad(error.to_string()))?;
    defaults.fresh = args.fresh;
    defaults.client.clone_from(&args.client);
    defaults.containers.compose.clone_from(&args.compose);
    defaults.containers.service.clone_from(&args.service);
    defaults.containers.without.clone_from(&args.without);
    defaults.containers.allow.clone_from(&args.allow);
    let target = target_of(&defaults)?;
    if target.about().is_stepped {
        return Err(PlanError::Bad(format!(
            "{} names a program for the simulator, which has no client to try; use `run` or `hunt`",
            args.target
        )));
    }
    let mut names: Vec<Option<String>> = match (&args.workload[..], &args.client) {
        ([], None) => {
            let typed = args.opt.iter().filter_map(|text| text.split_once('='));
            let options = typed.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let typed = targets::TargetOptions { options, ..Default::default() };
            // A sharded cluster has no replicas to compare.
            let suits = |name: &&&str| {
                **name != "convergence" || target.guarantees().validate_workload(name, &typed).is_ok()
            };
            target.about().workloads.iter().filter(suits).map(|name| Some((*name).to_owned())).collect()
        }
        (named, _) => named.iter().cloned().map(Some).collect(),
    };
    if names.is_empty() {
        names.push(None);
    }
    let (mut plans, mut unknown) = (Vec::<Plan>::new(), Vec::new());
    for workload in &names {
        let mut run = RunArgs {
            workload: workload.clone(),
            nodes: args
                .nodes
                .or(target.about().default_nodes)
                .or(Some(DEFAULT_NODES.clamp(*target.about().nodes.start(), *target.about().nodes.end()))),
            opt: args.opt.clone(),
            op_timeout: args.op_timeout,
            recovery_limit: args.recovery_limit,
            out: args.out.clone(),
            ..defaults.clone()
        };
        let mut plan = loop {
            let error = match Plan::without_contact(&run, "stormglass", SEED) {
                Ok(plan) => break plan,
                Err(error) => error,
            };
            let PlanError::Unknown { given, .. } = &error else { return Err(error) };
            let count = run.opt.len();
            run.opt.retain(|option| option.split_once('=').is_none_or(|(name, _)| name != given));
            unknown.push(given.clone());
            if run.opt.len() == count || unknown.iter().filter(|name| *name == given).count() == names.len() {
                return Err(error);
            }
        };
        // A target remembers the servers that it has started.
        if let Some(first) = plans.first() {
            plan.target = Arc::clone(&first.target);
        }
        plans.push(plan);
    }
    // The clients of all workloads are connected at once.
    plans[0].target.lifecycle().expect_clients(plans.iter().map(|plan| plan.concurrency).sum());
    Ok(plans)
}
