//! `stormglass clean --endpoint`: removes the keys of aborted runs from existing servers.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use machines::backend::docker::owner::ControllerState;
use machines::exit::Exit;
use machines::output::{self, print_error};
use results::text::visible;
use targets::adapter::{Adapter, ExistingServers, secrets};
use targets::endpoints::{FROM_ENVIRONMENT, Footprint, Record};
use targets::{OptionError, TargetOptions};

use crate::commands::cli::CleanArgs;
use crate::engine::flags::opt_file::OptFile;
use crate::engine::lookup::{PlanError, target_by_name};
use crate::engine::plan::endpoints;
use crate::engine::run::shared::journal::{self, JOURNAL};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Parts of the errors by which a server shows that it is a Redis.
const REDIS_ERRORS: [&str; 7] =
    ["NOAUTH", "WRONGPASS", "NOPERM", "ERR ", "Sentinel", "replica", "one system"];

pub(super) async fn clean(args: &CleanArgs) -> Exit {
    let found = async {
        let from_dir = args.run.as_deref().filter(|run| run.contains('/') || Path::new(run).is_dir());
        Ok::<_, String>((from_dir.map(read_journal).transpose()?, connect(args).await?))
    };
    let (footprint, records) = match found.await {
        Err(error) => return print_error(Exit::BadInput, &visible(&error)),
        Ok((Some(record), footprint)) => (footprint, vec![record]),
        Ok((None, footprint)) => match records(&footprint, args.run.as_deref()).await {
            Ok(records) => (footprint, records),
            Err(error) => {
                let error = format!(
                    "cannot list the runs ({error}); check --opt prefix, or give a run's directory with --run"
                );
                return print_error(Exit::HarnessFailure, &visible(&error));
            }
        },
    };
    if records.is_empty() {
        output::out("nothing to remove");
    }
    let is_forced = args.all || args.run.is_some();
    let is_elsewhere = |record: &Record| journal::controller(record) == ControllerState::Elsewhere;
    let aborted = if is_forced { Vec::new() } else { footprint.aborted_runs(is_elsewhere).await };
    let mut exit = Exit::Valid;
    for record in &records {
        let id = record.id();
        let (keys, outcome) = match reason_to_keep(record, &aborted).filter(|_| !is_forced) {
            Some(reason) => {
                output::out(format_args!("run {id}: skipped, {reason}; add `--run {id}` to remove it"));
                continue;
            }
            None if args.dry_run => (footprint.count(record).await, "would be removed"),
            None => {
                if record.has_heartbeat() && journal::controller(record) != ControllerState::Gone {
                    // A full server refuses the notice, and needs the removal most.
                    let _ = footprint.announce_removal(record).await;
                }
                (footprint.remove(record).await, "removed")
            }
        };
        match keys {
            Ok(1) => output::out(format_args!("run {id}: 1 key: {outcome}")),
            Ok(keys) => output::out(format_args!("run {id}: {keys} keys: {outcome}")),
            Err(error) => {
                exit = print_error(
                    Exit::HarnessFailure,
                    &format_args!("run {id}: keys may remain ({})", visible(&error)),
                );
            }
        }
    }
    exit
}

fn read_journal(dir: &str) -> Result<Record, String> {
    let path = Path::new(dir).join(JOURNAL);
    if !path.is_file() {
        return Err(format!(
            "--run {dir}: there is no {JOURNAL}; give the ID or the directory of a run with --endpoint"
        ));
    }
    File::open(&path).and_then(journal::read).map_err(|error| format!("{}: {error}", path.display()))
}

async fn records(footprint: &Footprint, id: Option<&str>) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for record in footprint.records().await? {
        match record {
            Ok(record) if id.is_none_or(|id| id == record.id()) => records.push(record),
            Ok(_) => {}
            Err(error) => output::err(format_args!("warning: {}; it is left as it is", visible(&error))),
        }
    }
    Ok(records)
}

fn reason_to_keep(record: &Record, aborted: &[Record]) -> Option<String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    match journal::controller(record) {
        ControllerState::Gone => None,
        ControllerState::Lives => Some(format!("process {} is running it", journal::owner(record).pid)),
        ControllerState::Elsewhere if aborted.iter().any(|other| other.id() == record.id()) => None,
        ControllerState::Elsewhere if record.has_heartbeat() => {
            Some("another container, machine or user has renewed its heartbeat within a minute".to_owned())
        }
        ControllerState::Elsewhere => record.expires.checked_sub(now).map(|seconds| {
            format!("another container, machine or user may be running it for {seconds} s more")
        }),
    }
}

/// Contacts the servers. Without a target, it tries each protocol that fits the arguments.
async fn connect(args: &CleanArgs) -> Result<Arc<Footprint>, String> {
    let (mut addresses, mut pairs) = (args.endpoint.clone(), args.opt.clone());
    if let Some(path) = &args.opt_file {
        OptFile::read(path)?.apply(&mut addresses, &mut pairs);
    }
    let names = match args.target.as_deref() {
        _ if addresses.is_empty() => return Err("--opt-file has no endpoint; add --endpoint".to_owned()),
        Some(name) => vec![name],
        None if addresses.iter().any(|address| address == FROM_ENVIRONMENT) => {
            return Err(
                "--endpoint without an address needs the target: `clean redis` or `clean etcd`".to_owned()
            );
        }
        None => vec!["redis", "etcd"],
    };
    let split = |pair: &String| pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let pairs = pairs.iter().map(split).collect::<Option<_>>().ok_or("--opt: expected NAME=VALUE")?;
    let settings = TargetOptions { options: pairs, op_timeout: REQUEST_TIMEOUT, ..TargetOptions::default() };
    let (mut unfit, mut errors) = (Vec::new(), Vec::new());
    for name in names {
        let mut settings = settings.clone();
        let resolved = target(name, &addresses, &args.opt).and_then(|target| {
            secrets::resolve(target.as_ref(), &mut settings).map_err(|error| PlanError::Bad(error.reason))?;
            Ok(target)
        });
        match resolved {
            Err(error) => unfit.push((name, error.to_string())),
            Ok(target) => match first_contact(target.existing_servers(), &settings).await {
                Ok(()) => {
                    return target
                        .existing_servers()
                        .footprint(&settings)
                        .ok_or(format!("{name} keeps no list of keys"));
                }
                Err(error) if REDIS_ERRORS.iter().any(|text| error.reason.contains(text)) => {
                    return Err(error.reason);
                }
                Err(error) => errors.push((name, error.reason)),
            },
        }
    }
    let errors = if errors.is_empty() { unfit } else { errors };
    Err(match errors.as_slice() {
        [(first, one), (second, other)] if one != other => format!("as {first}: {one}. As {second}: {other}"),
        _ => errors.into_iter().next().unwrap_or_default().1,
    })
}

/// Only the `typed` options must be the target's, because a file may also have those of a workload.
fn target(name: &str, addresses: &[String], typed: &[String]) -> Result<Arc<dyn Adapter>, PlanError> {
    let target = endpoints::target(target_by_name(name)?.as_ref(), addresses, 0)?;
    let known: Vec<_> = target.options().iter().map(|option| option.name).collect();
    match typed.iter().filter_map(|pair| pair.split('=').next()).find(|name| !known.contains(name)) {
        Some(unknown) => Err(PlanError::unknown("option", unknown, &known)),
        None => Ok(target),
    }
}

/// Makes the first contact without the demands of a run, which refuses a balancer that scatters writes.
async fn first_contact(servers: &dyn ExistingServers, settings: &TargetOptions) -> Result<(), OptionError> {
    if let Some(system) = servers.footprint(settings).as_deref().and_then(Footprint::system) {
        system.connect().await?;
    }
    servers.connect(settings).await.map(drop)
}
