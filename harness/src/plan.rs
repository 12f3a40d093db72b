//! The plan: what was typed, validated. A run that begins has nothing left to refuse.

mod faults;
pub(crate) mod initial;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use checkers::initial::Initial;
use serde_json::{Value as Json, json};
use targets::endpoints::Endpoints;
use targets::{Target, TargetOptions};
use thiserror::Error;
use workloads::{Workload, WorkloadOptions};

use crate::cli::args::{Concurrency, Place, RunArgs};
use crate::disk::NameRule;
use crate::nearest::did_you_mean;
use crate::nemesis::grudge::GrudgeError;
use crate::nemesis::schedule::ScheduleError;
use crate::nemesis::spec::FaultError;
use crate::nemesis::{FaultClass, Schedule};
use crate::world::Backend;
use crate::world::docker;
use crate::world::local::LocalOptions;
use crate::world::ssh::SshOptions;

/// The version of `plan.json` that this program writes.
pub const FORMAT: u32 = 1;
/// More clients than this would measure the machine, not the system.
const MAX_CONCURRENCY: u32 = 10_000;
/// The size of a cluster of which nothing is said.
const DEFAULT_NODES: usize = 5;

/// Everything that a run needs to know, checked.
pub struct Plan {
    /// The system under test.
    pub target: Arc<dyn Target>,
    /// The load.
    pub workload: Arc<dyn Workload>,
    /// What was set of it, as `name=value`.
    pub settings: Vec<String>,
    /// The nodes' names: `n1` to `nN`.
    pub nodes: Vec<String>,
    /// Number of client threads.
    pub concurrency: u32,
    /// Operations per second over all clients; 0 for no limit.
    pub rate: f64,
    /// How long the load lasts.
    pub time_limit: Duration,
    /// Fault classes that the run must show to have had.
    pub fault_classes: Vec<FaultClass>,
    /// The same for those narrowed to a shape or an aim, as `class:kind`.
    pub fault_kinds: Vec<String>,
    /// The faults over time.
    pub schedule: Schedule,
    /// Faults that were asked for and cannot happen here, a sentence each.
    pub impossible: Vec<String>,
    /// Where it takes place.
    pub backend: Backend,
    /// The seed.
    pub seed: u64,
    /// Seeded bugs and the target's options.
    pub options: TargetOptions,
    /// Longest time of one call.
    pub op_timeout: Duration,
    /// Longest time to recovery.
    pub recovery_limit: Duration,
    /// Longest time for the checkers.
    pub check_limit: Duration,
    /// Where runs are stored.
    pub out: PathBuf,
    /// The command that runs this plan again.
    pub rerun: String,
    /// What the system holds before the first operation.
    pub(crate) initial: Initial,
    faults_arg: Option<String>,
    pub(crate) fault_timing: faults::FaultTiming,
    /// How many clients are partitioned along with their home nodes.
    pub(crate) partitioned_clients: u32,
}

/// Why there is no plan.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PlanError {
    /// A name that nothing has.
    #[error("unknown {what} `{given}`{hint}; there are: {known}")]
    Unknown {
        /// What it should have been.
        what: &'static str,
        /// What was given.
        given: String,
        /// `, did you mean …`.
        hint: String,
        /// What there is.
        known: String,
    },
    /// A program that is not on this machine: which, and how to get it.
    #[error("{0}")]
    Missing(String),
    /// A combination or a number that makes no sense.
    #[error("{0}")]
    Bad(String),
    /// A fault.
    #[error("--faults: {0}")]
    Fault(#[from] FaultError),
    /// A grudge.
    #[error("--grudge: {0}")]
    Grudge(#[from] GrudgeError),
    /// A schedule.
    #[error("--schedule: {0}")]
    Schedule(#[from] ScheduleError),
}

impl PlanError {
    /// An unknown name, with the names there are.
    pub fn unknown(what: &'static str, given: &str, known: &[&str]) -> Self {
        PlanError::Unknown {
            what,
            given: given.to_owned(),
            hint: did_you_mean(given, known),
            known: known.join(", "),
        }
    }
}

/// The target of this name, or the one that the file of this name describes.
///
/// # Errors
/// An unknown name, with the names there are; a file that is wrong, with the line.
pub fn target_by_name(name: &str) -> Result<Arc<dyn Target>, PlanError> {
    if name.contains('/') || name.ends_with(".toml") {
        let target =
            targets::file::load(Path::new(name)).map_err(|error| PlanError::Bad(error.to_string()))?;
        return Ok(Arc::new(target));
    }
    let all = targets::all();
    let known: Vec<&str> = all.iter().map(|target| target.name()).collect();
    let unknown = PlanError::unknown("target", name, &known);
    all.iter().find(|target| target.name() == name).cloned().ok_or(unknown)
}

/// The workload of this name.
///
/// # Errors
/// An unknown name, with the names there are.
pub fn workload_by_name(name: &str) -> Result<Box<dyn Workload>, PlanError> {
    let known: Vec<&str> = workloads::all().iter().map(|entry| entry.name).collect();
    let entry = workloads::by_name(name).ok_or_else(|| PlanError::unknown("workload", name, &known))?;
    Ok((entry.build)())
}

impl Plan {
    /// Validates what was typed. `seed` is used where none was typed.
    ///
    /// # Errors
    /// A sentence that says what is wrong and what would be right.
    pub fn new(args: &RunArgs, program: &str, drawn_seed: u64) -> Result<Self, PlanError> {
        let bad = |message: String| Err(PlanError::Bad(message));
        let seed = args.seed.unwrap_or(drawn_seed);
        let target = match target_by_name(&args.target)? {
            target if args.endpoint.is_empty() => target,
            target => at_endpoints(target.as_ref(), &args.endpoint, seed)?,
        };
        let mut workload = match &args.workload {
            Some(name) => {
                let workload = workload_by_name(name)?;
                if !target.workloads().contains(&workload.name()) {
                    return Err(PlanError::unknown("workload of this target", name, target.workloads()));
                }
                workload
            }
            None => workload_by_name(target.workloads().first().copied().unwrap_or_default())?,
        };
        let node_count = match (args.nodes, args.hosts.len().max(args.endpoint.len())) {
            (Some(0), _) => {
                return bad("--nodes 0: a cluster needs at least one node; 3 or 5 are usual".to_owned());
            }
            (Some(nodes), _) => nodes,
            (None, 0) => DEFAULT_NODES.clamp(*target.nodes().start(), *target.nodes().end()),
            (None, named) => named,
        };
        if node_count > crate::net::address::MAX_NODES {
            return bad(format!(
                "--nodes {node_count}: at most {} are possible",
                crate::net::address::MAX_NODES
            ));
        }
        let nodes: Vec<String> = (1..=node_count).map(|n| format!("n{n}")).collect();
        let concurrency = match args.concurrency {
            Concurrency::Clients(count) => u64::from(count),
            Concurrency::PerNode(count) => u64::from(count) * node_count as u64,
        };
        let concurrency = match u32::try_from(concurrency) {
            Ok(count) if count <= MAX_CONCURRENCY => count,
            _ => {
                return bad(format!(
                    "--concurrency: {concurrency} clients; at most {MAX_CONCURRENCY} make sense"
                ));
            }
        };
        if !args.rate.is_finite() || args.rate < 0.0 {
            return bad(format!("--rate {}: operations per second, or 0 for no limit", args.rate));
        }
        let SplitOptions { options, settings } = split_options(target.as_ref(), workload.as_mut(), args)?;
        let options = target_options(target.as_ref(), args, options, node_count, seed)?;
        let seed = options.seed;
        let place = place(args);
        if let Some(missing) = target.missing(&options).filter(|_| place == Place::Local) {
            return Err(PlanError::Missing(missing));
        }
        let cluster =
            faults::ClusterInfo { target: target.as_ref(), nodes: &nodes, place, clients: concurrency, seed };
        let fault_plan = faults::plan(args, &cluster)?;
        let partitioned_clients =
            faults::partitioned_clients(target.as_ref(), &fault_plan.classes, concurrency);
        let backend = backend(args, place, &fault_plan, partitioned_clients, seed)?;
        let rerun = rerun(args, target.as_ref(), program, node_count, seed);
        Ok(Plan {
            backend,
            target,
            workload: Arc::from(workload),
            settings,
            nodes,
            concurrency,
            rate: args.rate,
            time_limit: args.time_limit,
            fault_classes: fault_plan.classes,
            fault_kinds: fault_plan.kinds,
            schedule: fault_plan.schedule,
            impossible: fault_plan.impossible,
            seed,
            options,
            op_timeout: args.op_timeout,
            recovery_limit: args.recovery_limit,
            check_limit: args.check_limit,
            out: args.out.clone(),
            rerun,
            initial: Initial::default(),
            faults_arg: args.faults.clone(),
            fault_timing: fault_plan.timing,
            partitioned_clients,
        })
    }

    /// Takes note of faults that cannot happen, by class and reason, as was found out since.
    ///
    /// # Errors
    /// There are some, and `required` says that there must not be.
    pub fn add_unavailable_faults(
        &mut self,
        missing: Vec<(FaultClass, String)>,
        required: bool,
    ) -> Result<(), PlanError> {
        let known = std::mem::take(&mut self.impossible);
        let found = missing.iter().map(|(class, why)| faults::unavailable_message(class.name(), why));
        self.impossible = known.into_iter().chain(found).collect();
        faults::require_available(&self.impossible, required)
    }

    /// What the workload is told.
    pub fn workload_options(&self) -> WorkloadOptions {
        WorkloadOptions {
            concurrency: self.concurrency,
            nodes: self.nodes.len() as u32,
            compare_and_set: self.target.compares_and_sets(&self.options),
        }
    }

    /// `plan.json`: the plan, versions, the state of the sources, facts of the kernel.
    pub fn record(&self, network: &str, sandbox: &Json) -> Json {
        let ms = |time: Duration| time.as_millis() as u64;
        let record = json!({
            "format": FORMAT,
            "target": self.target.name(),
            "workload": self.workload.name(),
            "nodes": self.nodes,
            "concurrency": self.concurrency,
            "rate": self.rate,
            "time_limit_ms": ms(self.time_limit),
            "faults": self.fault_classes,
            "fault_kinds": self.fault_kinds,
            "faults_typed": self.faults_arg,
            "fault_interval_ms": ms(self.fault_timing.recorded_interval()),
            "impossible": self.impossible,
            "bugs": self.options.bugs,
            "options": self.options.options.iter().map(|(name, value)| {
                mask_secret(self.target.as_ref(), &format!("{name}={value}"))
            }).collect::<Vec<_>>(),
            "workload_options": self.settings,
            "op_timeout_ms": ms(self.op_timeout),
            "recovery_limit_ms": ms(self.recovery_limit),
            "check_limit_ms": ms(self.check_limit),
            "seed": self.seed,
            "rerun": self.rerun,
            "versions": {"stormglass": env!("CARGO_PKG_VERSION")},
            "git": crate::host_info::git(),
            "kernel": crate::host_info::kernel(),
            "backend": self.backend.name(),
            "network": network,
            "sandbox": sandbox,
        });
        initial::record(&self.initial, record)
    }
}

/// The same system on servers that are there already.
fn at_endpoints(target: &dyn Target, addresses: &[String], seed: u64) -> Result<Arc<dyn Target>, PlanError> {
    let Some(kind) = target.elsewhere() else {
        let name = target.name();
        return Err(PlanError::Bad(format!("--endpoint: for redis and etcd, not for {name}")));
    };
    let target = Endpoints::new(kind, addresses, seed).map_err(|error| PlanError::Bad(error.to_string()))?;
    Ok(Arc::new(target))
}

/// Where the run takes place, if that was not said: hosts and images speak for themselves.
fn place(args: &RunArgs) -> Place {
    if !args.endpoint.is_empty() {
        return Place::Endpoints;
    }
    args.backend.unwrap_or(match (args.hosts.is_empty(), &args.image) {
        (false, _) => Place::Ssh,
        (true, Some(_)) => Place::Docker,
        (true, None) => Place::Local,
    })
}

/// What it takes to go there.
fn backend(
    args: &RunArgs,
    place: Place,
    fault_plan: &faults::FaultPlan,
    partitioned_clients: u32,
    seed: u64,
) -> Result<Backend, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    match place {
        Place::Ssh if args.hosts.is_empty() => {
            return bad(
                "--backend ssh: name a host for each node, such as `--node root@db1 --node root@db2`",
            );
        }
        Place::Local | Place::Docker if !args.hosts.is_empty() => {
            return bad("--node: hosts are for `--backend ssh`; leave one of the two out");
        }
        Place::Local | Place::Ssh if args.image.is_some() => {
            return bad("--image: images are for `--backend docker`; leave one of the two out");
        }
        Place::Docker | Place::Ssh if args.pcap.is_some() || args.mtu.is_some() => {
            return bad("--pcap, --mtu: only the network of local nodes is ours to capture or to change");
        }
        Place::Endpoints => return Ok(Backend::Endpoints),
        Place::Docker => return Ok(Backend::Docker(docker::Options { image: args.image.clone() })),
        Place::Ssh => {
            let options = SshOptions { host_clock: args.allow_host_clock, ..SshOptions::from(&args.login) };
            return Ok(Backend::Ssh { hosts: args.hosts.clone(), options });
        }
        Place::Local => {}
    }
    let mut lone_clients = fault_plan.schedule.lone_clients();
    if partitioned_clients > 0 {
        lone_clients.get_or_insert_default().extend(0..partitioned_clients);
    }
    Ok(Backend::Local(LocalOptions {
        seed,
        mtu: args.mtu,
        capture: args.pcap.clone(),
        disks: fault_plan.classes.contains(&FaultClass::Disk),
        disk_copies: fault_plan.schedule.steps.iter().any(|step| step.fault.needs_copies()),
        disk_names: match fault_plan
            .schedule
            .steps
            .iter()
            .any(|step| step.fault.name_rule() == NameRule::Posix)
        {
            true => NameRule::Posix,
            false => NameRule::Journaled,
        },
        lone_clients,
    }))
}

/// What `--opt` says.
#[derive(Default)]
struct SplitOptions {
    /// The target's, as names and values.
    options: Vec<(String, String)>,
    /// The workload's, as they are typed: the target's for it, then the user's.
    settings: Vec<String>,
}

/// The options of both. Those of the workload are set there.
fn split_options(
    target: &dyn Target,
    workload: &mut dyn Workload,
    args: &RunArgs,
) -> Result<SplitOptions, PlanError> {
    let target_names: Vec<&str> = target.options().iter().map(|option| option.name).collect();
    let settings = workload.settings().iter().map(|setting| setting.name);
    let known: Vec<&str> = target_names.iter().copied().chain(settings).collect();
    let mut chosen = SplitOptions::default();
    for (name, value) in target.settings(workload.name()) {
        workload.set(name, value).map_err(PlanError::Bad)?;
        if !args.opt.iter().any(|typed| typed.split_once('=').is_some_and(|(typed, _)| typed == *name)) {
            chosen.settings.push(format!("{name}={value}"));
        }
    }
    for text in &args.opt {
        let Some((name, value)) = text.split_once('=') else {
            return Err(PlanError::Bad(format!(
                "--opt {text}: write name=value; there are: {}",
                known.join(", ")
            )));
        };
        if target_names.contains(&name) {
            chosen.options.push((name.to_owned(), value.to_owned()));
        } else if known.contains(&name) {
            workload.set(name, value).map_err(|reason| PlanError::Bad(format!("--opt {reason}")))?;
            chosen.settings.push(text.clone());
        } else {
            return Err(PlanError::unknown("option of this target", name, &known));
        }
    }
    Ok(chosen)
}

fn target_options(
    target: &dyn Target,
    args: &RunArgs,
    options: Vec<(String, String)>,
    nodes: usize,
    seed: u64,
) -> Result<TargetOptions, PlanError> {
    let bugs = target.bugs();
    let known: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    for bug in &args.bug {
        if !known.contains(&bug.as_str()) {
            return Err(PlanError::unknown("bug", bug, &known));
        }
    }
    let options = TargetOptions { bugs: args.bug.clone(), options, nodes, seed, op_timeout: args.op_timeout };
    target.validate(&options).map_err(|error| PlanError::Bad(error.to_string()))?;
    Ok(options)
}

/// An option with its value, unless that is a secret.
fn mask_secret(target: &dyn Target, option: &str) -> String {
    let (name, value) = option.split_once('=').unwrap_or((option, ""));
    // Where a secret is may be known.
    let is_reference = value.starts_with("env:") || value.starts_with("file:");
    let is_secret = target.options().iter().any(|option| option.name == name && option.secret);
    if is_secret && !(is_reference && target.refers_to_secrets()) {
        format!("{name}=***")
    } else {
        option.to_owned()
    }
}

/// The command line that does the same again: what was typed, with the seed.
fn rerun(args: &RunArgs, target: &dyn Target, program: &str, nodes: usize, seed: u64) -> String {
    let mut words = vec![program.to_owned(), "run".to_owned(), args.target.clone()];
    let mut option = |name: &str, value: String| words.extend([name.to_owned(), value]);
    if let Some(workload) = &args.workload {
        option("--workload", workload.clone());
    }
    if args.hosts.is_empty() && args.endpoint.is_empty() {
        option("--nodes", nodes.to_string());
    }
    for address in &args.endpoint {
        option("--endpoint", address.clone());
    }
    for host in &args.hosts {
        option("--node", host.typed());
    }
    for key in &args.login.identity {
        option("--identity", key.display().to_string());
    }
    if let Some(program) = &args.login.agent_binary {
        option("--agent-binary", program.display().to_string());
    }
    if let Some(folder) = &args.login.remote_dir {
        option("--remote-dir", folder.clone());
    }
    if args.backend == Some(Place::Docker) {
        option("--backend", "docker".to_owned());
    }
    if let Some(image) = &args.image {
        option("--image", image.clone());
    }
    match args.concurrency {
        Concurrency::Clients(count) => option("--concurrency", count.to_string()),
        Concurrency::PerNode(count) => option("--concurrency", format!("{count}n")),
    }
    option("--rate", args.rate.to_string());
    option("--time-limit", format!("{}ms", args.time_limit.as_millis()));
    match &args.schedule {
        Some(path) => option("--schedule", path.display().to_string()),
        None => {
            if let Some(faults) = &args.faults {
                option("--faults", faults.clone());
            }
            for grudge in &args.grudge {
                option("--grudge", grudge.to_string());
            }
            if let Some(profile) = args.profile {
                option("--profile", profile.name());
            }
            if let Some(most) = args.max_faults {
                option("--max-faults", most.to_string());
            }
            if let Some(trigger) = &args.when {
                option("--when", trigger.to_string());
            }
            if !args.fault_interval.is_zero() {
                option("--fault-interval", format!("{}ms", args.fault_interval.as_millis()));
            }
        }
    }
    option("--op-timeout", format!("{}ms", args.op_timeout.as_millis()));
    option("--recovery-limit", format!("{}ms", args.recovery_limit.as_millis()));
    for bug in &args.bug {
        option("--bug", bug.clone());
    }
    for opt in &args.opt {
        option("--opt", mask_secret(target, opt));
    }
    if args.out != Path::new("runs") {
        option("--out", args.out.display().to_string());
    }
    option("--seed", seed.to_string());
    if args.at_elections {
        words.push("--at-elections".to_owned());
    }
    let login = &args.login;
    for (given, flag) in [(login.sudo, "--sudo"), (login.accept_new_hosts, "--accept-new-hosts")] {
        words.extend(given.then(|| flag.to_owned()));
    }
    if let Some(when) = args.allow_host_clock {
        words.push(format!("--allow-host-clock={}", when.name()));
    }
    if let Some(mtu) = args.mtu {
        words.extend(["--mtu".to_owned(), mtu.to_string()]);
    }
    if let Some(folder) = &args.pcap {
        words.extend(["--pcap".to_owned(), folder.display().to_string()]);
    }
    if args.require_faults {
        words.push("--require-faults".to_owned());
    }
    shell_words(&words)
}

/// The words of a run as they may be told to anybody: without the values of secret options.
pub fn without_secrets(words: &[String]) -> Vec<String> {
    let target = words.iter().find_map(|name| target_by_name(name).ok());
    let mask = |option: &str| {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        // That says where the secret is, and not what it is.
        if value.starts_with("env:") || value.starts_with("file:") {
            return option.to_owned();
        }
        // Endpoints have options that their target does not have.
        match &target {
            Some(target) if name != "password" => mask_secret(target.as_ref(), option),
            _ if name == "password" => format!("{name}=***"),
            _ => option.to_owned(),
        }
    };
    let mut is_option = false;
    let word = |word: &String| match (std::mem::replace(&mut is_option, word == "--opt"), word) {
        (true, option) => mask(option),
        (false, word) => match word.strip_prefix("--opt=") {
            Some(option) => format!("--opt={}", mask(option)),
            None => word.clone(),
        },
    };
    words.iter().map(word).collect()
}

/// Words as a shell reads them back.
pub fn shell_words(words: &[String]) -> String {
    words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ")
}

/// The word as a shell reads it back.
fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,+@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
