//! Workloads that users define. [`workloads::file`] parses them; this module finds and stores them, and
//! runs their programs.
//!
//! | module | purpose |
//! |---|---|
//! | `source` | resolves `--workload` to a definition |
//! | `generator`, `requests` | generator programs and their protocol |
//! | `checker`, `answer` | checker programs and their verdicts |
//! | `model` | model programs, whose steps the search for linearizability uses |
//! | `program` | starting a program, and the words for its failures |
//!
//! Opening a stored run never executes its programs, and the evidence of a checker program is validated.

mod answer;
mod checker;
mod generator;
mod model;
mod program;
mod requests;
mod source;

use std::path::{Path, PathBuf};

use checkers::Checker;
use results::headline::WORKLOAD_ENDED;
use results::internal::StoredPlan;
use serde_json::{Value as Json, json};
use targets::target::is_installed;
use workloads::file::{Definition, FileWorkload, Program};
use workloads::{Operation, Workload};

use super::lookup::PlanError;
use crate::engine::flags::shell::shell_words;
use crate::engine::secrets::mask_urls;
use checker::CheckerProgram;
pub(crate) use checker::is_withheld;
pub(crate) use generator::{Generators, RunFacts};
pub(crate) use model::{Launch, ModelProgram};
pub(crate) use source::split_reference;

/// Reports treat the results with these names specially.
const RESERVED_NAMES: [&str; 5] = ["clients", "replicas", "run", "servers", "service"];

/// A workload from a file.
pub(crate) struct Custom {
    definition: Definition,
    /// The workload without its programs.
    pub(crate) workload: FileWorkload,
    /// The value of `--workload` that selects it without a target.
    pub(crate) source: String,
    /// The working directory of the programs. A definition from a stored run has none, because anyone
    /// may have written its commands.
    dir: Option<PathBuf>,
}

impl Custom {
    fn new(definition: Definition, source: String, dir: Option<PathBuf>) -> Self {
        Custom { workload: definition.build(), definition, source, dir }
    }

    /// Returns the workload that a run has stored. Its programs never run.
    pub(crate) fn stored(plan: &StoredPlan) -> Result<Option<Self>, PlanError> {
        let Some(stored) = &plan.workload_definition else { return Ok(None) };
        let definition = Definition::from_json(&plan.workload, "plan.json", stored);
        let source = plan.workload_source.as_deref().unwrap_or("FILE").to_owned();
        Ok(Some(Custom::new(definition.map_err(bad)?, source, None)))
    }

    /// Returns whether a run used this workload or another version of it.
    pub(crate) fn is_of(&self, plan: &StoredPlan) -> bool {
        plan.workload_definition.is_some() && plan.workload == self.workload.name()
    }

    /// Adds the definition to the contents of `plan.json`.
    pub(crate) fn record(&self, plan: &mut StoredPlan) {
        plan.workload_source = Some(self.source.clone());
        plan.workload_definition = Some(self.to_json());
    }

    pub(crate) fn to_json(&self) -> Json {
        let mut definition = self.definition.to_json();
        mask_commands(&mut definition, false);
        definition
    }

    /// Returns why the run did not send all operations. The final phase may run out of time unless the
    /// system `is_healthy`.
    pub(crate) fn problem(&self, is_healthy: bool) -> Option<String> {
        let unfinished = self.workload.unfinished_final().filter(|_| is_healthy);
        self.workload.problem().or(unfinished.as_ref()).map(|problem| format!("{WORKLOAD_ENDED}: {problem}"))
    }

    pub(crate) fn may_run_programs(&self) -> bool {
        self.dir.is_some()
    }

    pub(crate) fn programs(&self) -> impl Iterator<Item = &Program> {
        self.workload.generator_program().into_iter().chain(self.workload.checker_programs())
    }

    /// Returns the files that the commands name by relative paths.
    pub(crate) fn program_files(&self) -> Vec<PathBuf> {
        let words = self.programs().flat_map(|program| &program.command);
        let paths = words.filter(|word| !word.starts_with('/') && word.contains(['.', '/']));
        paths.filter_map(|word| Some(self.dir.as_ref()?.join(word))).filter(|path| path.is_file()).collect()
    }

    /// Fails if one of `programs` is not installed.
    pub(crate) fn find<'a>(&self, programs: impl IntoIterator<Item = &'a Program>) -> Result<(), PlanError> {
        let Some(dir) = &self.dir else { return Ok(()) };
        for program in programs {
            let path = serving::internal::child::executable(&program.command, dir).display().to_string();
            if !is_installed(&path) {
                return Err(bad(format_args!(
                    "{}: cannot find the program `{}`; install it or correct the command",
                    program.origin,
                    mask_urls(&path)
                )));
            }
        }
        Ok(())
    }

    /// Returns `None` unless the program is a model that may run.
    fn launch(&self, program: &Program) -> Option<Launch> {
        let dir = self.dir.clone().filter(|_| program.is_model)?;
        Some(Launch {
            command: program.command.clone(),
            dir,
            timeout: program.timeout,
            greeting: self.greeting(),
        })
    }

    /// Starts each model program once, and fails unless it declares these operations.
    pub(crate) fn try_models(&self, operations: &[Operation]) -> Result<(), PlanError> {
        for program in self.workload.checker_programs() {
            let Some(launch) = self.launch(program) else { continue };
            let tried = ModelProgram::new(launch).require(operations.iter().map(Operation::name));
            tried.map_err(|problem| bad(format_args!("{}: {problem}", program.origin)))?;
        }
        Ok(())
    }

    /// Replaces the placeholders at the end of the workload's `checkers` with the checker programs.
    pub(crate) fn with_programs(
        &self,
        mut checkers: Vec<Box<dyn Checker>>,
        plan: &Json,
    ) -> Vec<Box<dyn Checker>> {
        let programs = self.workload.checker_programs();
        checkers.truncate(checkers.len().saturating_sub(programs.len()));
        for program in programs {
            // Reports explain and draw the result that has the usual name.
            let is_first = checkers.iter().all(|other| other.name() != model::NAME);
            if let Some(launch) = self.launch(program).filter(|_| is_first) {
                checkers.push(Box::new(ModelProgram::new(launch)));
                continue;
            }
            let mut name = program.name.clone().unwrap_or_else(|| default_name(&program.command));
            while checkers.iter().any(|other| other.name() == name)
                || RESERVED_NAMES.contains(&name.as_str())
                || checkers::registry::CHECKERS.iter().any(|listed| listed.name == name)
            {
                name += "-program";
            }
            if let Some(launch) = self.launch(program) {
                checkers.push(Box::new(ModelProgram::named(name, launch)));
                continue;
            }
            let mut greeting = self.greeting();
            greeting["plan"] = plan.clone();
            checkers.push(Box::new(CheckerProgram {
                name,
                program: program.clone(),
                dir: self.dir.clone(),
                source: shell_words(std::slice::from_ref(&self.source)),
                greeting,
            }));
        }
        checkers
    }

    /// Returns `settings` and the file's other options as text, which is how client programs get them.
    pub(crate) fn option_texts(&self, settings: &[String]) -> Json {
        let values = self.workload.option_values();
        let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let own = values.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), text(value)));
        let set =
            settings.iter().filter_map(|it| it.split_once('=')).map(|(name, value)| (name, value.to_owned()));
        set.chain(own).collect()
    }

    /// Returns the fields that the first line of every program has.
    fn greeting(&self) -> Json {
        json!({"protocol": 1, "workload": self.workload.name(), "options": self.workload.option_values()})
    }
}

fn bad(error: impl std::fmt::Display) -> PlanError {
    PlanError::Bad(error.to_string())
}

/// Names a program after its script, or else after its executable.
fn default_name(command: &[String]) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "._-/".contains(c);
    let is_script = |word: &&String| {
        let extension = Path::new(word).extension().and_then(|extension| extension.to_str());
        word.chars().all(is_plain) && extension.is_some_and(|it| it.chars().all(char::is_alphabetic))
    };
    let word = command.iter().find(is_script).or(command.first());
    word.and_then(|word| word.rsplit('/').next()).unwrap_or("program").to_owned()
}

/// Masks the URL passwords in commands, and in the options that commands can include.
fn mask_commands(value: &mut Json, is_command: bool) {
    match value {
        Json::String(word) if is_command => *word = mask_urls(word),
        Json::Array(items) => items.iter_mut().for_each(|item| mask_commands(item, is_command)),
        Json::Object(fields) => {
            for (name, field) in fields {
                let holds_commands =
                    matches!(name.as_str(), "command" | "model" | "generator" | "options" | "when");
                mask_commands(field, is_command || holds_commands);
            }
        }
        _ => {}
    }
}
