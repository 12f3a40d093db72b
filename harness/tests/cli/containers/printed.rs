//! Takes the commands from real output, and runs them unchanged in a shell, as their reader would.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::pty::openpty;

use super::engine::Engine;
use crate::program::{Ended, Running};

const PROGRAMS: [&str; 3] = ["stormglass ", "docker ", "kubectl "];
/// Only a hung test reaches it.
const SCRIPT_LIMIT: Duration = Duration::from_secs(900);

/// Returns the code blocks marked `sh` of a Markdown file.
#[track_caller]
pub fn scripts(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).unwrap();
    let blocks = text.split("```sh\n").skip(1);
    blocks.map(|rest| rest.split_once("```").unwrap().0.to_owned()).collect()
}

/// Returns the commands of a message: those on indented lines of their own, and those between backticks.
pub fn commands(message: &str) -> Vec<String> {
    let is_command = |text: &&str| PROGRAMS.iter().any(|program| text.starts_with(program));
    let joined = message.replace("\\\n", " ");
    let alone = joined.lines().filter(|line| line.starts_with(' ')).map(str::trim).filter(is_command);
    // Messages are wrapped.
    let flat = Vec::from_iter(message.split_whitespace()).join(" ");
    let quoted = flat.split('`').skip(1).step_by(2).filter(is_command);
    alone.chain(quoted).map(str::to_owned).collect()
}

impl Engine {
    /// The shell stops at the first command that fails.
    fn shell(&self, dir: &Path, script: &str) -> Command {
        let mut command = self.command("sh", "-ec");
        let own = command.get_envs().find(|(name, _)| *name == "PATH").and_then(|(_, value)| value);
        let path = own.map(OsStr::to_owned).or_else(|| std::env::var_os("PATH")).unwrap();
        let program_dir = Path::new(env!("CARGO_BIN_EXE_stormglass")).parent().unwrap();
        command.env("PATH", format!("{}:{}", program_dir.display(), path.display()));
        command.arg(script).current_dir(dir);
        command
    }

    /// Runs printed commands in `dir`.
    #[track_caller]
    pub fn follow(&self, dir: &Path, script: &str) -> Ended {
        println!("following:\n{script}");
        Running::start(self.shell(dir, script)).end_within(SCRIPT_LIMIT)
    }

    /// The same in a terminal, where the reader gives this `answer` to a question.
    #[track_caller]
    pub fn follow_in_terminal(&self, dir: &Path, script: &str, answer: &str) -> Ended {
        let terminal = openpty(None, None).unwrap();
        let mut keyboard = File::from(terminal.master);
        let mut command = self.shell(dir, script);
        command.stdin(terminal.slave);
        writeln!(keyboard, "{answer}").unwrap();
        Running::start(command).end_within(SCRIPT_LIMIT)
    }
}
