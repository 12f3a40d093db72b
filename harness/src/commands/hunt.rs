//! `stormglass hunt`: searches a system for bugs within a time budget.

use std::process::ExitCode;

use machines::exit::Exit;
use machines::interrupt::Interrupt;
use machines::output::{self, print_error};
use results::compose::exit_code;

use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::hunt::summary::{self, Form};
use crate::drivers::hunt::{self, file};
use crate::drivers::suite::junit::JunitFile;
use crate::engine::plan::consent::Consent;

/// Hunts, prints the findings, and returns the exit code.
pub(crate) fn command(args: &HuntArgs) -> ExitCode {
    let junit = match JunitFile::begin(args.run.junit.as_deref(), "stormglass hunt") {
        Ok(junit) => junit,
        Err(exit) => return exit.into(),
    };
    let known = match args.known.as_deref().map(file::read_known).transpose() {
        Ok(known) => known.unwrap_or_default(),
        Err(error) => return junit.error(Exit::BadInput, &error).into(),
    };
    match hunt::ask_consent(args) {
        Ok(Consent::Given) => {}
        Ok(Consent::OnlyShown) => return Exit::Valid.into(),
        Err((exit, error)) => return junit.error(exit, &error).into(),
    }
    let interrupt = Interrupt::default();
    if let Err(error) =
        interrupt.listen(|| output::note("interrupted: keeping the findings; --resume continues"))
    {
        return print_error(Exit::HarnessFailure, &error).into();
    }
    let (results, dir) = match hunt::hunt(args, &known, &interrupt) {
        Ok(ended) => ended,
        Err((exit, error)) => return junit.error(exit, &error).into(),
    };
    let form = match (args.run.json, args.run.quiet) {
        (true, _) => Form::Json,
        (false, true) => Form::Verdict,
        (false, false) => Form::Summary,
    };
    let exit = summary::print(&results, &dir, form);
    let exit = junit.replace(&results.junit().unwrap_or_default()).err().unwrap_or(exit);
    let is_cut_short = !results.finished && results.exit_code != exit_code::INVALID;
    if is_cut_short { Exit::Interrupted } else { exit }.into()
}
