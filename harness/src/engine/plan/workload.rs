//! Chooses the workload of a run, and verifies that the run's clients can perform it.

use checkers::Checker;
use checkers::internal::{Clients, Facts};
use results::internal::Limit;
use results::nemesis::events::OperationsEvent;
use results::service::ProgressRules;
use serde_json::Value as Json;
use targets::TargetOptions;
use targets::adapter::Adapter;
use workloads::client::CRASH;
use workloads::file::Requests;
use workloads::{Capability, Operation, Workload};

use super::Plan;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::{PlanError, workload_by_name};
use crate::engine::workload_file::{Custom, RunFacts};

/// Refuses a run in which a checker would never hear from some node, because a client asks only its own.
pub(super) fn check_clients(workload: &dyn Workload, clients: u32, nodes: usize) -> Result<(), PlanError> {
    let needs_every_node =
        |checker: &dyn Checker| matches!(Facts::of(checker).clients, Clients::OnceAtEveryNode(_));
    if (clients as usize) < nodes && workload.checkers().iter().any(|it| needs_every_node(it.as_ref())) {
        return Err(PlanError::Bad(format!(
            "{} needs a client at every node; use --concurrency {nodes} or more",
            workload.name()
        )));
    }
    Ok(())
}

/// The built-in workloads in which no operation waits for another one, with reads in their load and without.
const INDEPENDENT_WITH_READS: [&str; 9] =
    ["register", "set", "counter", "append", "rw-register", "long-fork", "bank", "g-counter", "pn-counter"];
const INDEPENDENT_WITHOUT_READS: [&str; 4] = ["queue", "write-skew", "monotonic", "unique-ids"];

fn has_independent_operations(built_in: &dyn Workload, settings: &[String]) -> bool {
    let name = built_in.name();
    let has_scripts = settings.iter().any(|setting| setting == "edge-cases=true");
    !has_scripts && (INDEPENDENT_WITH_READS.contains(&name) || INDEPENDENT_WITHOUT_READS.contains(&name))
}

/// Returns whether a load can go on with its reads alone. A run with limits must measure what an application would see.
pub(super) fn may_withhold_writes(built_in: &dyn Workload, settings: &[String], limits: &[Limit]) -> bool {
    let has_reads = INDEPENDENT_WITH_READS.contains(&built_in.name());
    has_reads && has_independent_operations(built_in, settings) && limits.is_empty()
}

/// The workload of a run that is being planned.
pub(super) enum Chosen {
    BuiltIn(Box<dyn Workload>),
    Custom(Box<Custom>),
}

impl Chosen {
    /// `has_client` says whether `--client` replaces the target's clients.
    pub(super) fn built_in(
        args: &RunArgs,
        target: &dyn Adapter,
        has_client: bool,
    ) -> Result<Self, PlanError> {
        let offered = target.about().workloads;
        let name = args.workload.as_deref().or(offered.first().copied()).unwrap_or_default();
        if offered.is_empty() && !target.roles().is_empty() && !has_client {
            return Err(PlanError::Bad(
                "`client` is missing; a workload needs a target file with a [client] table, which names the role \
                 or service that serves clients"
                    .to_owned(),
            ));
        }
        if name == checkers::internal::scenarios::NAME {
            return Err(PlanError::Bad(
                "this target has no scenarios; add a [scenario.NAME] table to its file".to_owned(),
            ));
        }
        let workload = workload_by_name(name).map_err(|_| {
            let own = offered.iter().copied().filter(|name| workloads::by_name(name).is_none());
            let known: Vec<&str> = own.chain(workloads::all().iter().map(|entry| entry.name)).collect();
            PlanError::unknown("workload", name, &known)
        })?;
        if !has_client && !offered.contains(&name) && !offered.contains(&workload.name()) {
            if target.about().has_client_program || target.about().is_stepped {
                return Err(PlanError::Bad(format!(
                    "the target offers only {}; if its client supports `{name}`, add that to `workloads` in the target file",
                    offered.join(", ")
                )));
            }
            return Err(PlanError::unknown("workload for this target", name, offered));
        }
        Ok(Chosen::BuiltIn(workload))
    }

    pub(super) fn workload(&mut self) -> &mut dyn Workload {
        match self {
            Chosen::BuiltIn(workload) => workload.as_mut(),
            Chosen::Custom(custom) => &mut custom.workload,
        }
    }

    /// Returns the built-in workload whose options this one has, or an empty name.
    pub(super) fn base(&self) -> &'static str {
        match self {
            Chosen::BuiltIn(workload) => workload.name(),
            Chosen::Custom(custom) => custom.workload.extends().unwrap_or_default(),
        }
    }

    /// Returns whether the target may choose the default of an option.
    pub(super) fn inherits(&self, option: &str) -> bool {
        !matches!(self, Chosen::Custom(custom) if !custom.workload.inherits_option(option))
    }

    pub(super) fn custom(&self) -> Option<&Custom> {
        if let Chosen::Custom(custom) = self { Some(custom) } else { None }
    }

    /// Validates the workload after its options are set.
    pub(super) fn validated(
        self,
        target: &dyn Adapter,
        options: &TargetOptions,
        concurrency: u32,
        has_programs: bool,
    ) -> Result<(Box<dyn Workload>, Option<Custom>), PlanError> {
        let custom = match self {
            Chosen::Custom(custom) => *custom,
            Chosen::BuiltIn(workload) => {
                let valid = workload.validate(concurrency, has_programs);
                valid.map_err(|it| PlanError::Bad(format!("--opt {it}")))?;
                let about = target.about();
                if !has_programs && !about.is_stepped && !about.forwards_operations {
                    require_known_operations(workload.as_ref())?;
                }
                return Ok((workload, None));
            }
        };
        custom.workload.validate(concurrency, has_programs).map_err(PlanError::Bad)?;
        if !has_programs && !target.about().is_stepped {
            let supported = custom
                .workload
                .require(&capabilities(target), target.guarantees().compares_and_sets(options));
            supported.map_err(|error| PlanError::Bad(error.to_string()))?;
        }
        custom.find(custom.programs())?;
        Ok((Box::new(custom.workload.clone()), Some(custom)))
    }
}

/// Refuses options that give a workload operations which no built-in client has.
fn require_known_operations(workload: &dyn Workload) -> Result<(), PlanError> {
    let known: Vec<_> = workload.requires().iter().flat_map(|it| it.operations()).collect();
    let is_new = |it: &Operation| !known.is_empty() && known.iter().all(|other| other.name() != it.name());
    let Some(operation) = workload.operations().into_iter().find(is_new) else { return Ok(()) };
    Err(PlanError::Bad(format!(
        "with these options, `{}` sends `{}`, which no built-in client has; use a client program (--client)",
        workload.name(),
        operation.name()
    )))
}

/// Returns what the built-in client of a target can do.
fn capabilities(target: &dyn Adapter) -> Vec<Capability> {
    let names = target.about().own_workloads.map_or(target.about().workloads, |own| &own.of_client);
    let entries = names.iter().filter_map(|name| workloads::by_name(name));
    entries.flat_map(|entry| (entry.build)().requires()).copied().collect()
}

impl Plan {
    /// Returns all checkers of the run. Checker programs receive `record`.
    pub(crate) fn checkers(&self, record: &Json) -> Vec<Box<dyn Checker>> {
        match &self.custom {
            Some(custom) => custom.with_programs(self.workload.checkers(), record),
            None => self.workload.checkers(),
        }
    }

    /// Returns what a reader of the history cannot tell from the names of the operations, if anything.
    pub(crate) fn operations_event(&self) -> Option<OperationsEvent> {
        let is_unusual = |it: &&Operation| {
            it.read_only
                && it.name() != "leader"
                && ProgressRules::default().is_attempt(it.name(), || &it.example.value)
        };
        let operations = self.workload.operations();
        let mut event = OperationsEvent::default();
        event.read_only = operations.iter().filter(is_unusual).map(|it| it.name().to_owned()).collect();
        event.blocking = operations.iter().filter(|it| it.blocking).map(|it| it.name().to_owned()).collect();
        event.custom = self.has_custom_operations();
        (event != OperationsEvent::default()).then_some(event)
    }

    /// Returns what a generator program has to know.
    pub(crate) fn facts(&self) -> RunFacts<'_> {
        RunFacts {
            seed: self.seed,
            clients: self.concurrency,
            nodes: &self.nodes,
            built_in: (!self.has_client_program()).then(|| Requests::of(self.workload.requires())),
            progress: self.progress(),
        }
    }

    pub(crate) fn progress(&self) -> ProgressRules {
        ProgressRules::new(self.operations_event().unwrap_or_default())
    }

    /// Returns whether the load may leave out an operation of the generator, or give it to another client.
    pub(crate) fn may_skip_operations(&self) -> bool {
        self.custom.is_none() && has_independent_operations(self.workload.as_ref(), &self.settings)
    }

    pub(crate) fn may_withhold_writes(&self) -> bool {
        self.custom.is_none() && may_withhold_writes(self.workload.as_ref(), &self.settings, &self.limits)
    }

    /// Returns whether the workload may have operations that only the user's client understands.
    pub(crate) fn has_custom_operations(&self) -> bool {
        let (requests, operations) = (Requests::of(self.workload.requires()), self.workload.operations());
        self.custom.is_some()
            && (self.has_client_program() || self.target.about().is_stepped)
            && (operations.is_empty()
                || operations.iter().any(|it| it.name() != CRASH && !requests.contains(&it.example)))
    }

    /// Returns whether only the client program can know the keys that the run writes.
    pub(crate) fn has_unknown_keys(&self) -> bool {
        let has_generator = self.custom.as_ref().is_some_and(|it| it.workload.generator_program().is_some());
        self.has_custom_operations() || has_generator && self.has_client_program()
    }

    /// Returns whether a client or a role is the user's.
    pub(crate) fn has_own_code(&self) -> bool {
        self.has_client_program() || self.target.roles().iter().any(|role| role.is_own)
    }

    pub(crate) fn has_http_client(&self) -> bool {
        self.target.capabilities().own_requests.is_some_and(|it| it.has_http_rules())
    }

    pub(crate) fn has_client_program(&self) -> bool {
        self.client.is_some() || self.target.about().has_client_program
    }

    /// Returns the name of a built-in workload that sends the same kind of requests, or an empty one.
    pub(crate) fn similar_workload(&self) -> &'static str {
        match self.custom {
            Some(_) => workloads::supported_by(self.workload.requires()).first().copied().unwrap_or_default(),
            None => self.workload.name(),
        }
    }
}
