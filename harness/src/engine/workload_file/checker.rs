//! Runs a checker program. `targets/helpers/WORKLOADS.md` specifies its input and answer.

use std::path::PathBuf;
use std::time::Instant;

use checkers::{Budget, CheckResult, Checker, History, Verdict, jsonl};
use results::headline::PROGRAM;
use results::internal::{failed_final_read, has_final_read};
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use results::run_results::RunResults;
use serde_json::Value as Json;
use serving::internal::child::{CHUNK_BYTES, Child, escape_separators};
use workloads::file::Program;

use super::answer::Answer;
use super::program::{self, has_finished, last_lines, parse, problem, with_cause};

/// The detail that marks the result of a program that was not run.
const WITHHELD: &str = "not_run";

/// Returns whether a checker program was not run because only a stored run named it.
pub(crate) fn is_withheld(results: &RunResults) -> bool {
    results.checkers.0.iter().any(|(_, result)| result.details.contains_key(WITHHELD))
}

pub(super) struct CheckerProgram {
    pub(super) name: String,
    pub(super) program: Program,
    /// `None` if the program must not run.
    pub(super) dir: Option<PathBuf>,
    /// The value of `--workload`, quoted for a shell.
    pub(super) source: String,
    pub(super) greeting: Json,
}

impl Checker for CheckerProgram {
    fn name(&self) -> &str {
        &self.name
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        let role = if self.program.is_model { "model" } else { "checker" };
        let unknown =
            |problem: String| CheckResult::unknown(PROGRAM, format!("the {role} program {problem}"));
        let Some(dir) = &self.dir else {
            let remedy = format!("if you trust the workload file, add --workload {}", self.source);
            return unknown(format!("was not run, because a stored run may name any command; {remedy}"))
                .with(WITHHELD, true);
        };
        if history.operations().next().is_none() {
            return CheckResult::unknown(PROGRAM, "the history has no client operations");
        }
        match program::start(&self.program.command, dir, None) {
            Ok(mut process) => self.ask(&mut process, history, budget).unwrap_or_else(|problem| {
                unknown(with_cause(&process, &problem)).with("stderr", last_lines(&process))
            }),
            Err(error) => unknown(format!("cannot start: {error}")),
        }
    }
}

impl CheckerProgram {
    fn ask(
        &self,
        process: &mut Child,
        history: &History,
        budget: &Budget<'_>,
    ) -> Result<CheckResult, String> {
        let (began, is_complete) = (Instant::now(), is_complete(history));
        let mut greeting = self.greeting.clone();
        greeting["complete"] = is_complete.into();
        process.input = format!("{greeting}\n").into_bytes();
        let mut events = (0..).zip(history.events());
        loop {
            while process.input.len() < CHUNK_BYTES
                && let Some((index, event)) = events.next()
            {
                jsonl::write_event(&mut process.input, index, &event.to_event())
                    .map_err(|error| format!("cannot receive event {index}: {error}"))?;
            }
            process.input = escape_separators(&process.input);
            if process.input.is_empty() {
                process.close_input();
            }
            if has_finished(process).map_err(problem)? {
                break;
            }
            if let Some(reason) = budget.stop.and_then(|stop| stop()) {
                return Err(format!("was stopped because {reason}"));
            }
            if let Some(timeout) = self.program.timeout.filter(|timeout| began.elapsed() >= *timeout) {
                return Err(format!("did not exit within its timeout of {timeout:?}"));
            }
        }
        if process.output.trim_ascii().is_empty() {
            return Err("exited without an answer; print the verdict to standard output".to_owned());
        }
        let result = parse::<Answer>(&process.output)?.into_result(history, is_complete)?;
        if result.verdict == Verdict::Valid && !process.has_read_everything() {
            return Err(
                "answered `valid` before it had read the history; read standard input to its end".into()
            );
        }
        Ok(result)
    }
}

/// Returns `false` for a run that ended early, or that lacks a final read.
fn is_complete(history: &History) -> bool {
    let log = NemesisLog::of(history);
    let has = |name| log.phases.iter().any(|phase| phase.name == name);
    !has(phase::DEPLOY)
        || has(phase::DONE)
            && has_final_read(history, &log) != Some(false)
            && failed_final_read(history, &log).is_none()
}
