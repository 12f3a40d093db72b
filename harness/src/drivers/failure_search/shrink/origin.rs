//! Tells whether a stored case is about to test the files that it was made with.
//!
//! The paths of a case are relative to the working directory, so that another checkout can confirm a fix. In the wrong
//! directory, they lead to another project's `target.toml`, or to the stored copies, which never get the fix.

use std::path::{Path, PathBuf};

use results::store::RunDir;

use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::suite::file::Case;
use crate::drivers::suite::shrunk::RUN;
use crate::engine::inputs::{INPUTS, Index};

/// What the stored run of a case says about its files. It is empty for a case without a run.
pub(crate) struct Origin {
    run: PathBuf,
    inputs: Index,
    target_name: Option<String>,
}

impl Origin {
    pub(crate) fn of(case_file: &Path) -> Self {
        let run = case_file.with_file_name(RUN);
        let results = RunDir::open(&run).and_then(|dir| dir.read_results()).ok().flatten();
        let target_name = results.map(|results| results.plan().target);
        Origin { inputs: Index::read(&run), run, target_name }
    }

    /// Refuses a target file that has the original path, but describes another system.
    pub(crate) fn check_target(&self, case: &Case) -> Result<(), String> {
        let scenario = Scenario::parse(&case.run)?;
        let path = &scenario.args.target;
        // Any other path is the user's own choice, or a copy.
        let Some(expected) = self.target_name.as_ref().filter(|_| self.inputs.named.contains_key(path))
        else {
            return Ok(());
        };
        match scenario.plan() {
            Ok(plan) if plan.target.name() != expected => Err(format!(
                "the case is from the target `{expected}`, but {path} here is `{}`; run `confirm` in the directory \
                 of `{expected}`, or write the full path of its file into the case",
                plan.target.name()
            )),
            _ => Ok(()),
        }
    }

    /// Says that the case uses a stored copy, and how to test the original instead.
    pub(crate) fn warning_of_copies(&self, case: &Case) -> Option<String> {
        let copies = self.run.join(INPUTS);
        let is_used = |copy: &Path| {
            let copy = copies.join(copy).display().to_string();
            // The file of `--client` is part of a longer word.
            case.run.iter().any(|word| word.contains(&copy))
        };
        let (original, _) = self.inputs.named.iter().find(|(_, copy)| is_used(copy))?;
        Some(format!(
            "{original} does not exist here, so this tests the copies in {}. To test a fix in your own files, run \
             `confirm` where you started the run or hunt.",
            copies.display()
        ))
    }
}
