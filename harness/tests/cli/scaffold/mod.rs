//! `stormglass new`, the helper files, and runs from other test frameworks.

mod broken_rules;
mod contention;
mod frameworks;
mod helpers;
mod projects;
mod reconnecting;
mod simulated;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::program::{Ended, LIMIT, Running, TestDir, skip_missing};

const PROGRAM: &str = env!("CARGO_BIN_EXE_stormglass");

fn have(program: &str) -> bool {
    let installed = targets::target::is_installed(program);
    if !installed {
        skip_missing(program);
    }
    installed
}

/// Returns a command that runs `line` in `dir`, with `stormglass` in `PATH`.
fn command(dir: &Path, line: &str) -> Command {
    let words = shlex::split(line).unwrap();
    let path =
        format!("{}:{}", Path::new(PROGRAM).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).current_dir(dir).env("PATH", path);
    command.env_remove("GITHUB_STEP_SUMMARY").env_remove("STORMGLASS");
    command
}

fn execute(dir: &Path, line: &str) -> Ended {
    Running::start(command(dir, line)).end_within(LIMIT * 10)
}

/// Creates the project `my-store` and returns its directory.
fn project(dir: &TestDir, language: &str) -> PathBuf {
    execute(dir.path(), &format!("stormglass new my-store --client {language}")).with_code(0);
    dir.path().join("my-store")
}

/// Returns the language and text of each code block.
fn blocks(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
}

/// Writes a code block to the file that its first line names.
fn write_block(dir: &Path, text: &str) {
    let path = dir.join(text.split_whitespace().nth(1).unwrap());
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn edit(path: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(old), "{} lacks {old}", path.display());
    fs::write(path, text.replace(old, new)).unwrap();
}
