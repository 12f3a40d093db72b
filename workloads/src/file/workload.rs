//! A parsed workload file, and its instance for one run.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use checkers::Checker;
use checkers::internal::Keys;
use serde_json::Value as Json;

use super::check::{Check, Origin, Program};
use super::clients::Clients;
use super::compile::Compiled;
use super::error::FileError;
use super::field::{self, FIELDS, Field, Location, Parsed};
use super::generate::Run;
use super::interned::{self, Lists};
use super::options::Options;
use super::step::{Body, Phase};
use super::wrappers::{Stats, Unchecked};
use crate::generator::{Generator, GeneratorExt, nothing};
use crate::reference::Detection;
use crate::{Capability, Operation, Setting, Workload, WorkloadOptions};

const MAX_WORKLOADS: usize = 100;

static SETTINGS: Lists<Setting> =
    Lists::new(|one, other| one.name == other.name && one.summary == other.summary);
static PROGRAM_SETTINGS: Lists<(&str, &str)> = Lists::new(PartialEq::eq);
static CAPABILITIES: Lists<Capability> = Lists::new(PartialEq::eq);

/// A workload from a file. Its name and help texts are never freed, because [`Workload`] needs them to be static.
#[derive(Clone, Debug)]
pub struct Definition {
    name: &'static str,
    summary: &'static str,
    settings: &'static [Setting],
    program_settings: &'static [(&'static str, &'static str)],
    source: Arc<Field>,
    defaults: Options,
}

impl Definition {
    /// Parses a file that holds one workload. `file` is its path for messages.
    ///
    /// # Errors
    /// Fails at the first mistake. [`Workload::validate`] finds those that matter only to a run.
    pub fn parse(name: &str, file: &str, text: &str) -> Result<Self, FileError> {
        field::parse(file, text).and_then(|root| Self::new(name, root)).map_err(FileError)
    }

    /// Parses each `[workload.NAME]` of a target file, in file order.
    ///
    /// # Errors
    /// As for [`parse`](Self::parse).
    pub fn parse_tables(file: &str, text: &str) -> Result<Vec<Self>, FileError> {
        field::parse(file, text).and_then(|root| Self::all_in(&root)).map_err(FileError)
    }

    /// Like [`parse_tables`](Self::parse_tables), for a file that is parsed already.
    #[doc(hidden)]
    pub fn all_in(root: &Field) -> Parsed<Vec<Self>> {
        if let Some((_, table)) = root.entries_of("workload")?.get(MAX_WORKLOADS) {
            return Err(table
                .at
                .error(format!("more than {MAX_WORKLOADS} workloads; move some to files of their own")));
        }
        root.each_of("workload", |name, table| match table.is_table() {
            true => Self::new(name, table.clone()),
            false => Err(table.at.error("the workload has no name; put this field under [workload.NAME]")),
        })
    }

    /// Reads the result of [`to_json`](Self::to_json).
    ///
    /// # Errors
    /// As for [`parse`](Self::parse).
    pub fn from_json(name: &str, file: &str, json: &Json) -> Result<Self, FileError> {
        Self::new(name, Field::from_json(json, Location::of_file(file.as_ref()))).map_err(FileError)
    }

    fn new(name: &str, source: Field) -> Parsed<Self> {
        source.check_limits(0)?;
        source.at.require_name(name)?;
        source.allow(&FIELDS)?;
        let defaults = Options::read(&source)?;
        let base = Compiled::new(&source, &defaults)?.base;
        let summary = source.optional("summary", Field::string)?.or(base.as_ref().map(|base| base.summary()));
        let own = defaults
            .own
            .iter()
            .map(|it| Setting { name: interned::text(&it.name), summary: interned::text(&it.summary) });
        let is_set = |name: &str| source.get("extends").is_some_and(|extends| extends.get(name).is_some());
        let (inherited, hidden): (Vec<Setting>, _) =
            base.iter().flat_map(|base| base.settings()).partition(|it| defaults.get(it.name).is_none());
        if let Some(Setting { name, .. }) = hidden.iter().find(|setting| !is_set(setting.name)) {
            return Err(source.get("extends").unwrap_or(&source).at.error(format!(
                "[options] hides this workload's option `{name}`; set its default here, as in \
                 {{ workload = \"NAME\", {name} = VALUE }}"
            )));
        }
        let for_programs = base.iter().flat_map(|base| base.program_settings()).filter(|it| !is_set(it.0));
        Ok(Definition {
            name: interned::text(name),
            summary: interned::text(
                &summary.unwrap_or("a workload from a file").replace(char::is_control, " "),
            ),
            settings: SETTINGS.get(own.chain(inherited).collect()),
            program_settings: PROGRAM_SETTINGS.get(for_programs.copied().collect()),
            source: Arc::new(source),
            defaults,
        })
    }

    /// Returns the workload's name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the fields as written, to store them with a run.
    pub fn to_json(&self) -> Json {
        self.source.to_json()
    }

    /// Creates an instance with default options, for one run.
    pub fn build(&self) -> FileWorkload {
        self.with(self.defaults.clone()).expect("the same fields and options were read before")
    }

    fn with(&self, options: Options) -> Parsed<FileWorkload> {
        let file = Arc::new(Compiled::new(&self.source, &options)?);
        Ok(FileWorkload {
            definition: self.clone(),
            options,
            requires: CAPABILITIES.get(file.capabilities()),
            run: Run::new(file),
        })
    }
}

/// The workload of one run. Its phases and its clones share unique numbers, keys and answers.
///
/// This crate starts no programs. With a generator program, the load is empty. For each checker program,
/// the list of checkers ends with one that answers `unknown`, which the caller replaces.
#[derive(Clone)]
pub struct FileWorkload {
    definition: Definition,
    options: Options,
    requires: &'static [Capability],
    run: Arc<Run>,
}

impl fmt::Debug for FileWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileWorkload").field("name", &self.name()).finish_non_exhaustive()
    }
}

impl FileWorkload {
    /// Returns the program that generates the load.
    pub fn generator_program(&self) -> Option<&Program> {
        self.run.file.generator.as_ref()
    }

    /// Returns whether the workload gives work to particular clients, so that it needs all of them.
    #[doc(hidden)]
    pub fn assigns_clients(&self) -> bool {
        let assigns = |phase: Phase| {
            self.run.file.steps(phase).iter().any(|step| {
                // With more clients, a final step for each of them might not end in time.
                let is_once_per_node = phase == Phase::Final && step.clients == Clients::OnePerNode;
                let is_for_each = step.each.is_some() && !is_once_per_node;
                is_for_each || !matches!(step.clients, Clients::All | Clients::OnePerNode)
            })
        };
        self.generator_program().is_some()
            || [Phase::Setup, Phase::Load, Phase::Final].into_iter().any(assigns)
    }

    /// Returns the programs that check the history.
    pub fn checker_programs(&self) -> &[Program] {
        &self.run.file.checker_programs
    }

    /// Returns the current values of the file's `[options]` as an object.
    pub fn option_values(&self) -> Json {
        self.options
            .own
            .iter()
            .map(|it| (it.name.clone(), serde_json::to_value(&it.value).unwrap_or_default()))
            .collect()
    }

    /// Returns whether a checker takes all operations to be on the same object.
    pub fn checks_one_object(&self) -> bool {
        self.run.file.checks(Origin::Unknown).is_ok_and(|checks| {
            checks.iter().any(|check| matches!(check.facts.keys, Keys::One | Keys::Within))
        })
    }

    /// Returns why the generators ended early, if a value could not be drawn.
    pub fn problem(&self) -> Option<&FileError> {
        self.run.problem.get()
    }

    /// Returns an error if the final phase stopped before its last step, which might have shown a violation.
    /// A built-in final phase may use all of its time.
    pub fn unfinished_final(&self) -> Option<FileError> {
        let file = &self.run.file;
        let is_own = file.steps(Phase::Final).iter().any(|step| matches!(step.body, Body::Operation(..)));
        (is_own && self.run.is_in_final.load(Ordering::Relaxed)).then(|| {
            FileError(file.location("final").error(
                "this phase did not finish within 30s; give it fewer operations or pauses, or raise --rate",
            ))
        })
    }

    /// Returns the name of the built-in workload that the file extends.
    pub fn extends(&self) -> Option<&'static str> {
        self.run.file.base.as_ref().map(|base| base.name())
    }

    /// Returns whether the file leaves an option of that workload at its default, so a target may set it.
    pub fn inherits_option(&self, name: &str) -> bool {
        self.definition.source.get("extends").is_some_and(|extends| extends.get(name).is_none())
    }

    /// Verifies that a built-in client with these capabilities can run the workload.
    ///
    /// # Errors
    /// Fails if the client lacks an operation, or means something else by it than a checker does.
    pub fn require(&self, capabilities: &[Capability], cas: bool) -> Result<(), FileError> {
        self.run.file.require(capabilities, cas).map_err(FileError)
    }

    /// Tries the workload on each broken reference store. Returns `None` if they cannot serve it.
    #[doc(hidden)]
    pub fn detections(&self, concurrency: u32) -> Option<Vec<Detection>> {
        Arc::new(Compiled::new(&self.definition.source, &self.options).ok()?).detections(concurrency)
    }

    fn checkers_for(&self, origin: Origin) -> Vec<Box<dyn Checker>> {
        let mut all: Vec<Box<dyn Checker>> = match self.run.file.checks(origin) {
            Ok(checks) => checks.into_iter().map(Check::into_checker).collect(),
            Err(error) => vec![Box::new(Unchecked(error.to_string()))],
        };
        all.push(Box::new(Stats(Arc::clone(&self.run.problem))));
        for program in self.checker_programs() {
            all.push(Box::new(Unchecked(format!("{}: the checker program was not run", program.origin))));
        }
        all
    }
}

impl Workload for FileWorkload {
    fn name(&self) -> &'static str {
        self.definition.name
    }

    fn summary(&self) -> &'static str {
        self.definition.summary
    }

    fn requires(&self) -> &'static [Capability] {
        self.requires
    }

    fn operations(&self) -> Vec<Operation> {
        let mut all = self.run.file.operations();
        let known = crate::capability::operations_of(self.requires);
        for operation in &mut all {
            if let Some(known) = known.iter().find(|known| known.name() == operation.name()) {
                operation.read_only |= known.read_only;
                operation.idempotent |= known.idempotent;
            }
        }
        all
    }

    fn stores_data(&self) -> bool {
        self.requires != [Capability::Election]
    }

    fn settings(&self) -> &'static [Setting] {
        self.definition.settings
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let mut options = self.options.clone();
        if let Some(option) = options.own.iter_mut().find(|option| option.name == name) {
            option.value = option.parse(value).map_err(|reason| format!("{name}={value}: {reason}"))?;
        } else if self.settings().iter().any(|setting| setting.name == name) {
            options.inherited.push((name.to_owned(), value.to_owned()));
        } else {
            return Err(format!("the workload `{}` has no option `{name}`", self.name()));
        }
        *self = self.definition.with(options).map_err(|error| format!("{name}={value}: {error}"))?;
        Ok(())
    }

    fn program_settings(&self) -> &'static [(&'static str, &'static str)] {
        self.definition.program_settings
    }

    fn validate(&self, concurrency: u32, has_programs: bool) -> Result<(), String> {
        self.run.file.base.iter().try_for_each(|base| base.validate(concurrency, has_programs))?;
        let file = Compiled::new(&self.definition.source, &self.options);
        file.and_then(|file| file.verify(concurrency, has_programs)).map_err(|error| error.to_string())
    }

    fn setup_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        self.run.generator(Phase::Setup, options)
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        self.run.generator(Phase::Load, options).unwrap_or_else(|| nothing().boxed())
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        self.run.generator(Phase::Final, options)
    }

    fn takes_turns(&self) -> bool {
        self.run.file.operations().iter().any(|operation| operation.name() == "acquire")
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.checkers_for(Origin::Run)
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        self.checkers_for(Origin::Unknown)
    }
}
