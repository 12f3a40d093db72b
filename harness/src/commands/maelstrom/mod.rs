//! `stormglass maelstrom`: Maelstrom's command line, exit codes and files, around an ordinary run.

mod flags;

use std::ffi::OsString;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use machines::exit::Exit;
use machines::nodes::local::LOG;
use machines::output::{self, print_error};
use results::internal::maelstrom::{Figures, history_edn};
use results::store::{RunDir, file};
use targets::internal::maelstrom::NAME;

use super::cli::{self, MaelstromArgs, MaelstromCommand, TestArgs};
use super::{check, run, serve};
use crate::drivers::suite::process::end_with_parent;
use crate::engine::perform::directory::Stored;
use flags::STORE;

/// Returns whether the program was started through a link named `maelstrom`.
fn is_linked(program: &OsString) -> bool {
    Path::new(program).file_name().is_some_and(|name| name == NAME)
}

/// Returns the words of the command line, with `maelstrom` inserted if that is the program's name.
pub(super) fn command_line() -> Vec<OsString> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    // Other commands stay available, because results suggest them with the program's name.
    let is_ours = |word: &OsString| {
        ![&"test", &"serve", &"help"].iter().any(|it| word == **it)
            && cli::definition().find_subcommand(word).is_some()
    };
    if words.first().is_some_and(is_linked) && !words.get(1).is_some_and(is_ours) {
        words.insert(1, NAME.into());
    }
    words
}

pub(super) fn command(args: &MaelstromArgs) -> ExitCode {
    let words = match &args.command {
        MaelstromCommand::Test(test) if test.test_count > 1 => return repeat(test),
        MaelstromCommand::Test(test) => return self::test(test).into(),
        MaelstromCommand::Analyze => vec!["check".to_owned(), format!("{STORE}/{}", file::LATEST)],
        MaelstromCommand::Serve { port, host } => {
            vec![
                "serve".to_owned(),
                STORE.to_owned(),
                format!("--listen={}", std::net::SocketAddr::new(*host, *port)),
            ]
        }
    };
    match cli::parse(["stormglass".to_owned()].into_iter().chain(words)) {
        Ok(cli::Command::Check(args)) => check::command(&args),
        Ok(cli::Command::Serve(args)) => serve::command(&args),
        _ => Exit::BadInput.into(),
    }
}

/// Starts each run as a process, because a sandbox needs one of its own.
fn repeat(test: &TestArgs) -> ExitCode {
    let words = command_line();
    let (flags, rest) = words[1..].split_at(words[1..].iter().take_while(|word| *word != "--").count());
    for number in 0..test.test_count {
        output::err(format_args!("run {} of {}", number + 1, test.test_count));
        let seed = test.seed.map(|seed| format!("--seed={}", seed.wrapping_add(number.into())));
        let mut run = Command::new("/proc/self/exe");
        end_with_parent(&mut run);
        match run.arg0(&words[0]).args(flags).arg("--test-count=1").args(seed).args(rest).status() {
            Ok(status) if status.success() => {}
            Ok(status) => return status.code().map_or(Exit::Interrupted.code(), |code| code as u8).into(),
            Err(error) => {
                return print_error(Exit::HarnessFailure, &format!("cannot start a run: {error}")).into();
            }
        }
    }
    ExitCode::SUCCESS
}

fn test(test: &TestArgs) -> Exit {
    let args = match flags::translate(test) {
        Ok(args) => args,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    for note in flags::differences(test, &args) {
        output::err(output::wrapped("note: ", 6, &note));
    }
    let mut is_stored = true;
    let exit = run::perform(&args, &mut |stored| {
        if let Err(error) = add_files(stored, &test.workload) {
            print_error(Exit::HarnessFailure, &format!("cannot write Maelstrom's result files: {error}"));
            is_stored = false;
        }
    });
    // Scripts look for these lines. Maelstrom has no exit code for a system that does not recover.
    let (exit, line) = match exit {
        Exit::Valid if !is_stored => return Exit::HarnessFailure,
        Exit::Valid => (exit, "Everything looks good!"),
        Exit::Invalid => (exit, "Analysis invalid!"),
        Exit::Unknown => (exit, "No violation was found, but the run was inconclusive."),
        Exit::NotRecovered => {
            (Exit::Unknown, "No violation was found, but the run was inconclusive (Maelstrom's exit code 2).")
        }
        _ => return exit,
    };
    output::out(format_args!("\n{line}"));
    exit
}

/// Adds the files and links that scripts expect in `store/latest`.
fn add_files(
    Stored { dir, results, history, .. }: &Stored,
    workload: &str,
) -> Result<(), Box<dyn std::error::Error>> {
    dir.write_file("results.edn", Figures::of(results, history).results_edn(results).as_bytes())?;
    dir.write_file("history.edn", history_edn(results, history).as_bytes())?;
    std::fs::create_dir_all(dir.join("node-logs"))?;
    for node in results.plan().nodes {
        symlink(format!("../{}/{node}/{LOG}", file::NODES), dir.join(format!("node-logs/{node}.log")))?;
    }
    symlink(file::LOG, dir.join("jepsen.log"))?;
    link_latest(dir, workload)
}

fn link_latest(dir: &RunDir, workload: &str) -> Result<(), Box<dyn std::error::Error>> {
    let (folder, name) = (Path::new(STORE).join(workload), dir.path().file_name().unwrap_or_default());
    std::fs::create_dir_all(&folder)?;
    // Runs at the same time must not share the temporary name.
    let new = folder.join(name).with_added_extension("new");
    let parent = dir.path().parent().and_then(Path::file_name).unwrap_or_default();
    symlink(Path::new("..").join(parent).join(name), &new)?;
    Ok(std::fs::rename(new, folder.join(file::LATEST))?)
}
