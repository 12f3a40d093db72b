//! The files of a project, and how Compose is run on them.
//!
//! A directory means the project that `docker compose up` starts there. Files are read as `docker compose -f` reads
//! them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::{Value as Json, json};

use super::{entries, message};
use crate::backend::attached::AttachError;
use crate::backend::docker::engine::host;

const MAX_FILE_BYTES: u64 = 4 << 20;
/// The two ways in which Compose is installed.
pub(super) const PROGRAMS: [Program; 2] = [&["docker", "compose"], &["docker-compose"]];
/// Compose takes the first of each list that exists.
const MAIN_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const FILE_LIST: &str = "COMPOSE_FILE";
const SEPARATOR: &str = "COMPOSE_PATH_SEPARATOR";
/// Unlike the default one, it occurs in no path that people use.
const OWN_SEPARATOR: &str = "\n";

pub(super) type Program = &'static [&'static str];

/// What the values of `--compose` mean.
#[derive(Clone, Debug, Default)]
pub struct Location {
    /// The directory that the first value names, if it names one.
    dir: Option<PathBuf>,
    files: Vec<PathBuf>,
}

fn refused<T>(reason: String) -> Result<T, AttachError> {
    Err(AttachError::Refused(reason))
}

pub(super) fn command(program: Program) -> Command {
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).args(["--ansi", "never"]);
    // The agents and the project must get the same engine, even if the user changes the context meanwhile.
    command.env("DOCKER_HOST", host()).env_remove("DOCKER_CONTEXT").stdin(Stdio::null());
    command
}

impl Location {
    /// Finds the files. Only the first of `paths` may be a directory.
    ///
    /// # Errors
    /// Fails if a file is missing or too large, or the directory has none.
    pub fn find(paths: &[PathBuf]) -> Result<Self, AttachError> {
        let dir = paths.first().filter(|path| path.is_dir()).cloned();
        let mut files = Vec::new();
        if let Some(dir) = &dir {
            files = default_files(dir);
            if files.is_empty() {
                let dir = dir.display();
                return refused(format!("the directory {dir} has no compose.yaml; name the Compose file"));
            }
        }
        files.extend_from_slice(&paths[usize::from(dir.is_some())..]);
        files.iter().try_for_each(|file| check_file(file))?;
        Ok(Location { dir, files })
    }

    /// Returns the files in the order in which Compose merges them.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    pub(super) fn main_file(&self) -> &Path {
        self.files.first().map_or(Path::new(""), PathBuf::as_path)
    }

    /// Returns the directories whose `.env` Compose reads.
    pub(super) fn settings_dirs(&self) -> Vec<&Path> {
        let named = self.dir.as_deref().filter(|dir| absolute(dir) != absolute(self.main_dir()));
        [self.main_dir()].into_iter().chain(named).collect()
    }

    /// Returns the directory of the first file.
    pub fn main_dir(&self) -> &Path {
        let parent = self.main_file().parent().filter(|parent| !parent.as_os_str().is_empty());
        parent.unwrap_or(Path::new("."))
    }

    /// Returns the files that `docker compose up` would read together with the first one, and that were not named.
    pub fn unread_files(&self) -> Vec<PathBuf> {
        if self.dir.is_some() {
            return Vec::new();
        }
        let is_same = |one: &Path, other: &Path| one.canonicalize().ok() == other.canonicalize().ok();
        let mut usual = default_files(self.main_dir());
        if !usual.iter().any(|file| is_same(file, self.main_file())) {
            return Vec::new();
        }
        usual.retain(|file| !self.files.iter().any(|named| is_same(file, named)));
        usual
    }

    /// Says that these files are not the whole project.
    pub fn warning(&self) -> Option<String> {
        let unread = Vec::from_iter(self.unread_files().iter().map(|file| file.display().to_string()));
        let dir = self.main_dir().to_string_lossy();
        let dir = shlex::try_quote(&dir).unwrap_or_default();
        (!unread.is_empty()).then(|| {
            format!(
                "`docker compose up` also reads {}, and the copy does not; to include it, name the directory, as in \
                 `--compose {dir}`",
                unread.join(" and ")
            )
        })
    }

    /// Returns a command that reads the files.
    pub(super) fn command(&self, program: Program) -> Command {
        let mut command = command(program);
        let Some(dir) = &self.dir else {
            for file in &self.files {
                command.arg("--file").arg(file);
            }
            return command;
        };
        // With `--file`, Compose would not read the `.env` of this directory if the files lie in another.
        let files = Vec::from_iter(self.files.iter().map(|file| in_real_dir(file).into_os_string()));
        command.env(FILE_LIST, files.join(&OsString::from(OWN_SEPARATOR))).env(SEPARATOR, OWN_SEPARATOR);
        // Many projects build the sources of their mounts from this variable.
        command.current_dir(dir).env("PWD", absolute(dir));
        command
    }

    /// Returns the command with which the user runs Compose on these files from the working directory.
    pub(super) fn typed_command(&self, verb: &str) -> String {
        let mut words = vec!["docker".to_owned(), "compose".to_owned()];
        let whole_dir = self.dir.as_ref().filter(|dir| self.files == default_files(dir));
        if let Some(dir) = whole_dir.filter(|dir| *dir != Path::new(".")) {
            words.extend(["--project-directory".to_owned(), dir.display().to_string()]);
        } else if self.files != default_files(Path::new(".")) {
            words
                .extend(self.files.iter().flat_map(|file| ["--file".to_owned(), file.display().to_string()]));
        }
        words.push(verb.to_owned());
        shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
    }

    /// Lets Compose resolve the files. It needs no engine for that.
    pub(super) fn resolve(&self) -> Result<(Program, Json), AttachError> {
        let (program, output) = config(|program| self.command(program), b"")?;
        let place = self.main_file().display();
        if !output.status.success() {
            let hint = self.warning().map(|warning| format!("\n{warning}")).unwrap_or_default();
            return refused(format!("Compose rejects {place}: {}{hint}", message(&output.stderr)));
        }
        let resolved = serde_json::from_slice(&output.stdout).map_err(|error| {
            AttachError::Failed(format!("Compose did not print JSON for {place}: {error}"))
        })?;
        Ok((program, resolved))
    }

    /// Returns those of these variables that the environment or the project's `.env` sets.
    pub(super) fn variables(&self, names: &[&str]) -> BTreeMap<String, String> {
        if names.is_empty() {
            return BTreeMap::new();
        }
        self.settings_dirs().into_iter().flat_map(|dir| variables_in(dir, names)).collect()
    }
}

fn absolute(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Compose takes the directory of a link for that of the project, so the link must stay one.
fn in_real_dir(file: &Path) -> PathBuf {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    absolute(parent.unwrap_or(Path::new("."))).join(file.file_name().unwrap_or_default())
}

fn check_file(file: &Path) -> Result<(), AttachError> {
    let name = file.display();
    match file.metadata() {
        Ok(found) if found.is_file() && found.len() <= MAX_FILE_BYTES => Ok(()),
        Ok(found) if found.is_dir() => refused(format!("{name} is a directory; name it before the files")),
        Ok(_) => refused(format!("{name}: expected a Compose file of at most 4 MiB")),
        Err(error) => refused(format!("cannot read the Compose file {name}: {error}")),
    }
}

/// Returns the files that `docker compose up` reads in a directory.
fn default_files(dir: &Path) -> Vec<PathBuf> {
    let in_dir = |name: &str| if dir == Path::new(".") { PathBuf::from(name) } else { dir.join(name) };
    // Asking Compose takes longer than the rest of planning.
    let dotenv = dir.join(".env");
    let is_small = dotenv.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES);
    let settings = if is_small { std::fs::read(dotenv).unwrap_or_default() } else { Vec::new() };
    let may_have_list = String::from_utf8_lossy(&settings).contains(FILE_LIST)
        || [FILE_LIST, "COMPOSE_ENV_FILES"].iter().any(|name| std::env::var_os(name).is_some());
    if may_have_list {
        let values = variables_in(dir, &[FILE_LIST, SEPARATOR]);
        let value = |name: &str| values.get(name).map(String::as_str).filter(|value| !value.is_empty());
        if let Some(list) = value(FILE_LIST) {
            return list.split(value(SEPARATOR).unwrap_or(":")).map(in_dir).collect();
        }
    }
    let first_of = |names: [&str; 4]| names.into_iter().map(in_dir).find(|file| file.is_file());
    let Some(main) = first_of(MAIN_NAMES) else { return Vec::new() };
    [main].into_iter().chain(first_of(OVERRIDE_NAMES)).collect()
}

/// Only Compose knows its own syntax of `.env`, so it resolves a project that has nothing but these variables.
fn variables_in(dir: &Path, names: &[&str]) -> BTreeMap<String, String> {
    let probe = json!({"name": "probe", "services": {"probe": {"image": "probe", "environment": names}}});
    let of_probe = |program| {
        let mut command = command(program);
        command.args(["--file", "-", "--project-directory", "."]).current_dir(dir).env("PWD", absolute(dir));
        command
    };
    // Resolving the project itself reports a missing Compose or a broken `.env`.
    let Ok((_, output)) = config(of_probe, probe.to_string().as_bytes()) else { return BTreeMap::new() };
    let resolved: Json = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let values = entries(&resolved["services"]["probe"]["environment"]);
    values.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.replace("$$", "$")))).collect()
}

/// Runs `config` with the Compose that is installed.
fn config(command_of: impl Fn(Program) -> Command, input: &[u8]) -> Result<(Program, Output), AttachError> {
    let run = |program| {
        let mut command = command_of(program);
        command.args(["config", "--format", "json"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        // If Compose has exited, its status says why.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input));
        child.wait_with_output()
    };
    if let Some(output) = run(PROGRAMS[0]).ok().filter(|output| output.status.success()) {
        return Ok((PROGRAMS[0], output));
    }
    let is_compose = |program: &Program| {
        let version = command(program).args(["version", "--short"]).output();
        version.is_ok_and(|it| it.status.success() && !it.stdout.starts_with(b"1."))
    };
    let Some(program) = PROGRAMS.into_iter().find(is_compose) else {
        return refused("`docker compose` is missing; install Docker Compose 2 or later".to_owned());
    };
    let output = run(program).map_err(|source| AttachError::local("run Compose", source))?;
    Ok((program, output))
}
