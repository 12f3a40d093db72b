//! Reads the Compose project, the containers or the pods that the flags of a run name, and joins them with its target.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use machines::backend::attached::{
    Allowance, AttachError, Containers, CopySettings, Data, LeftOut, Needs, Options, Pods, Project, Source,
};
use machines::backend::kubectl::ClusterChoice;
use targets::adapter::Adapter;
use targets::internal::attached::{Deployment, attach, compose_fields};

use super::flags::RunArgs;
use super::flags::containers::ContainerArgs;
use super::flags::defaults::compose_files;
use super::lookup::{PlanError, is_file_name, target_by_name};
use crate::faults::place::named_places;

/// A search plans thousands of runs, and must not ask Compose or the cluster each time.
static KNOWN: Mutex<BTreeMap<Selection, Source>> = Mutex::new(BTreeMap::new());

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Selection {
    Compose(Vec<PathBuf>),
    Containers(String),
    Pods { selector: String, context: String, namespace: String, kubeconfig: Option<String> },
}

/// A target whose nodes are containers or pods.
pub(crate) struct Deployed {
    pub(crate) target: Arc<dyn Adapter>,
    /// They need nothing until the faults are planned.
    pub(crate) options: Options,
}

fn bad<T>(message: impl Into<String>) -> Result<T, PlanError> {
    Err(PlanError::Bad(message.into()))
}

impl Selection {
    fn of(args: &RunArgs) -> Result<Option<Self>, PlanError> {
        let ContainerArgs { containers, pods, context, namespace, kubeconfig, agent_image, .. } =
            &args.containers;
        if let Some(selector) = pods.clone() {
            let named = |value: &Option<String>| value.clone().filter(|value| !value.is_empty());
            let Some((context, namespace)) = named(context).zip(named(namespace)) else {
                return bad(
                    "--pods needs --context and --namespace, so that faults cannot reach the wrong cluster",
                );
            };
            return Ok(Some(Selection::Pods {
                selector,
                context,
                namespace,
                kubeconfig: kubeconfig.clone(),
            }));
        }
        if [context, namespace, kubeconfig, agent_image].iter().any(|value| value.is_some()) {
            return bad("--context, --namespace, --kubeconfig and --agent-image apply only with --pods");
        }
        if let Some(selector) = containers {
            return Ok(Some(Selection::Containers(selector.clone())));
        }
        Ok(Some(compose_files(args)).filter(|files| !files.is_empty()).map(Selection::Compose))
    }

    /// Names it in messages.
    fn place(&self) -> String {
        match self {
            Selection::Compose(paths) if paths[0].is_dir() => format!("--compose {}", paths[0].display()),
            Selection::Compose(files) => files[0].display().to_string(),
            Selection::Containers(selector) => format!("--containers {selector}"),
            Selection::Pods { selector, .. } => format!("--pods {selector}"),
        }
    }

    fn read(&self) -> Result<Source, AttachError> {
        Ok(match self.clone() {
            Selection::Compose(files) => Source::Compose(Arc::new(Project::read(&files)?)),
            Selection::Containers(selector) => Source::Containers(Arc::new(Containers::select(&selector)?)),
            Selection::Pods { selector, context, namespace, kubeconfig } => {
                let cluster =
                    ClusterChoice { kubeconfig, context: Some(context), namespace: Some(namespace) };
                Source::Pods(Arc::new(Pods::select(&selector, &cluster)?))
            }
        })
    }

    fn source(&self) -> Result<Source, PlanError> {
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(source) = known.get(self) {
            return Ok(source.clone());
        }
        let source = self.read().or_else(|error| bad(error.to_string()))?;
        known.insert(self.clone(), source.clone());
        Ok(source)
    }
}

impl Deployed {
    /// Returns `None` if the run has no such nodes. `target` is the one that `args` name.
    pub(crate) fn of(args: &RunArgs, target: &dyn Adapter, seed: u64) -> Result<Option<Self>, PlanError> {
        let flags = &args.containers;
        let Some(selection) = Selection::of(args)? else {
            if target.about().needs_containers {
                return bad(format!(
                    "{} starts no servers; set `compose` in it, or add --containers or --pods",
                    args.target
                ));
            }
            let needs_containers = |allowance: &Allowance| {
                !matches!(allowance, Allowance::Overfill | Allowance::Unmeasured) || args.endpoint.is_empty()
            };
            if !flags.service.is_empty() || flags.allow.iter().any(needs_containers) || flags.dry_run {
                return bad(
                    "--service, --allow and --dry-run apply only with --compose, --containers or --pods; \
                     --allow overfill and unmeasured also apply with --endpoint",
                );
            }
            if !flags.without.is_empty() {
                return bad("--without applies only to a Compose project; add --compose");
            }
            return Ok(None);
        };
        // The parser compares only flags, and the target file may have named the project.
        let has_other_nodes = args.backend.is_some() || args.image.is_some() || !args.hosts.is_empty();
        if has_other_nodes || !args.endpoint.is_empty() || args.pcap.is_some() || args.mtu.is_some() {
            return bad(format!(
                "{} names a Compose file; use `run` or `hunt` without another backend",
                args.target
            ));
        }
        let allowed = flags.allow.iter().copied().collect();
        let (left_out, data) = wishes_for_copy(args)?;
        let settings = CopySettings { allowed: &allowed, left_out: &left_out, data };
        let source = selection.source()?.for_copy(&settings).or_else(|error| bad(error.to_string()))?;
        let places = named_places(args.faults.as_deref(), args.schedule.as_deref());
        let source = source.with_containers(&flags.service, &places);
        let source = source.or_else(|error| bad(error.to_string()))?;
        let deployment = Deployment {
            services: source.services(),
            named: &flags.service,
            is_shared: source.is_shared(),
            is_for_tests: args.is_driven,
            place: &selection.place(),
            seed,
        };
        let file = is_file_name(&args.target).then(|| Path::new(&args.target));
        let attached = attach(target, file, &deployment).or_else(|error| bad(error.reason))?;
        let count = *attached.target.about().nodes.end();
        if let Some(nodes) = args.nodes.filter(|nodes| *nodes != count) {
            return bad(format!(
                "--nodes {nodes}: the run has the {count} nodes of {}; remove --nodes",
                selection.place()
            ));
        }
        let options = Options {
            source,
            services: attached.services,
            ports: attached.ports,
            allowed,
            agent_image: flags.agent_image.clone(),
            needs: Needs::default(),
            seed,
        };
        if let Source::Compose(project) = &options.source {
            project.check_isolation(&options).or_else(|error| bad(error.to_string()))?;
        }
        Ok(Some(Deployed { target: attached.target, options }))
    }
}

/// Returns what the flags and the target file leave out of a copy.
fn wishes_for_copy(args: &RunArgs) -> Result<(Vec<LeftOut>, Data), PlanError> {
    let mut left_out = args.containers.without.clone();
    let mut starts_empty = true;
    if is_file_name(&args.target) {
        let fields = compose_fields(args.target.as_ref());
        starts_empty = fields.starts_empty;
        for part in fields.without {
            let parsed = part
                .parse()
                .or_else(|error| bad(format!("{}: `without` has `{part}`; {error}", args.target)));
            left_out.push(parsed?);
        }
    }
    // `--initial` describes the data that the user has.
    let data = if starts_empty && args.initial.is_empty() { Data::Empty } else { Data::Copied };
    Ok((left_out, data))
}

/// Returns the target of a run, with the roles of its containers if it has any.
pub(crate) fn target_of(args: &RunArgs) -> Result<Arc<dyn Adapter>, PlanError> {
    let target = target_by_name(&args.target)?;
    Ok(Deployed::of(args, target.as_ref(), 0)?.map_or(target, |deployed| deployed.target))
}

/// Returns whether two runs with these flags would disturb each other.
pub(crate) fn takes_one_run(args: &RunArgs) -> bool {
    match Selection::of(args).ok().flatten().and_then(|selection| selection.source().ok()) {
        Some(Source::Compose(project)) => project.has_fixed_subnets(),
        Some(Source::Containers(_) | Source::Pods(_)) => true,
        None => false,
    }
}
