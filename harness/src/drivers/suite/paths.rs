//! The one rule for the paths in a suite file: a file beside the suite comes before one in the working directory.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use machines::backend::attached::Location;

use crate::engine::flags::shell::shell_words;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::lookup::is_file_name;
use crate::engine::workload_file::split_reference;

/// The commands of the cases name the others.
const MAX_NOTES: usize = 5;

/// Resolves the paths of one suite file.
pub(crate) struct Beside<'a> {
    dir: &'a Path,
    has_moved: bool,
}

impl<'a> Beside<'a> {
    pub(crate) fn suite(file: &'a Path) -> Self {
        Beside { dir: file.parent().unwrap_or(Path::new("")), has_moved: false }
    }

    pub(super) fn directory(dir: &'a Path) -> Self {
        Beside { dir, has_moved: false }
    }

    /// Returns the path of the file beside the suite, if there is one and it has another path than `name`.
    fn find(&mut self, name: &Path) -> Option<PathBuf> {
        let path = self.dir.join(name.strip_prefix(".").unwrap_or(name));
        let is_elsewhere = name.is_relative() && !self.is_working_directory();
        let found = (is_elsewhere && path.is_file()).then_some(path);
        self.has_moved |= found.is_some();
        found
    }

    fn is_working_directory(&self) -> bool {
        self.dir.components().all(|part| part == Component::CurDir)
    }

    pub(crate) fn path(&mut self, path: &mut PathBuf) {
        if let Some(found) = self.find(path) {
            *path = found;
        }
    }

    /// A directory such as `..` exists beside every suite, so it must also hold a project.
    fn project(&mut self, path: &mut PathBuf) {
        let beside = self.dir.join(&path);
        let is_elsewhere = path.is_relative() && !self.is_working_directory();
        if is_elsewhere && beside.is_dir() && Location::find(std::slice::from_ref(&beside)).is_ok() {
            *path = beside;
            self.has_moved = true;
        } else {
            self.path(path);
        }
    }

    fn text(&mut self, path: &mut String) {
        if let Some(found) = self.find(Path::new(path)) {
            *path = found.display().to_string();
        }
    }

    /// Resolves a name that may be built in, or be followed by `:PART`.
    fn reference(&mut self, reference: &mut String) {
        let (place, _) = split_reference(reference);
        if is_file_name(place)
            && let Some(found) = self.find(Path::new(place))
        {
            *reference = format!("{}{}", found.display(), &reference[place.len()..]);
        }
    }

    /// A word such as `python3` names an installed program, even if a file has that name.
    fn command(&mut self, command: &mut String) {
        let given = shlex::split(command).unwrap_or_default();
        let mut words = given.clone();
        words.iter_mut().filter(|word| word.contains(['.', '/'])).for_each(|word| self.text(word));
        if words != given {
            *command = shell_words(&words);
        }
    }

    /// Resolves every input file of a run.
    pub(crate) fn run(&mut self, args: &mut RunArgs) {
        self.reference(&mut args.target);
        args.workload.iter_mut().for_each(|workload| self.reference(workload));
        args.client.iter_mut().for_each(|client| self.command(client));
        args.containers.kubeconfig.iter_mut().for_each(|file| self.text(file));
        args.containers.compose.iter_mut().for_each(|path| self.project(path));
        let lists = args.fault_file.iter_mut().chain(&mut args.login.identity);
        let single = args.schedule.iter_mut().chain(&mut args.opt_file).chain(&mut args.login.agent_binary);
        lists.chain(single).for_each(|path| self.path(path));
    }

    /// Does the same for the arguments of `stormglass run`. Those with a mistake stay, so that it is reported.
    pub(crate) fn words(mut self, words: Vec<String>) -> Vec<String> {
        let Ok(mut args) = rerun::parse(words.iter().map(String::as_str)) else { return words };
        self.run(&mut args);
        if self.has_moved { rerun::all_arguments(&args) } else { words }
    }

    /// Says which files the resolved `targets` are, unless the suite is in the working directory.
    pub(crate) fn notes(&self, targets: impl IntoIterator<Item = String>) -> Vec<String> {
        let files: BTreeSet<String> = targets.into_iter().filter(|target| is_file_name(target)).collect();
        let describe = |target: String| match Path::new(&target).strip_prefix(self.dir) {
            Ok(name)
                if name.is_file() && name.canonicalize().ok() != Path::new(&target).canonicalize().ok() =>
            {
                format!("the target is {target}, beside the suite, and not ./{}", name.display())
            }
            Err(_) if Path::new(&target).is_relative() => {
                format!(
                    "the target is {target} in the working directory, since {} has none",
                    self.dir.display()
                )
            }
            _ => format!("the target is {target}"),
        };
        files.into_iter().filter(|_| !self.is_working_directory()).take(MAX_NOTES).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_among_the_arguments_move() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["redis", "python3", "client.py", "load.toml"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        let given = "redis -wload.toml:reads --client 'python3 client.py -v' --opt file=load.toml --yes";
        let words = Beside::suite(&dir.path().join("suite.toml")).words(shlex::split(given).unwrap());
        assert_eq!(
            shell_words(&words).replace(dir.path().to_str().unwrap(), "DIR"),
            "redis --workload DIR/load.toml:reads --opt file=load.toml --client 'python3 DIR/client.py -v' --yes"
        );
    }
}
