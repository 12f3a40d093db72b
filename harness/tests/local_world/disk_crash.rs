//! Checks power failures against a model.
//!
//! The contents of the disk must be one of the outcomes that the model allows.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use harness::disk::{Disk, NameRule, PowerFailure};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use crate::disk_model::{Entry, FileSystem, Id, Step, Tree, allowed, durable};
use crate::scenario::sequences;

/// The number of sequences for each kind of failure, outside nightly runs.
const SEQUENCES: u32 = 50;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Converts numbers that proptest can shrink into valid steps.
fn program(choices: &[(u8, u8, u8, u16, u16)]) -> Vec<Step> {
    let mut model = FileSystem::new();
    let mut steps = Vec::new();
    for (number, &(kind, one, other, at, length)) in choices.iter().enumerate() {
        let entry = |choice: u8, model: &FileSystem| {
            let directories: Vec<Id> = model
                .paths()
                .iter()
                .map(|(_, id)| *id)
                .filter(|id| model.directories.contains_key(id))
                .collect();
            (
                directories[choice as usize / NAMES.len() % directories.len()],
                NAMES[choice as usize % NAMES.len()],
            )
        };
        let (first, second) = (entry(one, &model), entry(other, &model));
        let found = |entry: Entry| model.directories[&entry.0].get(entry.1).copied();
        let is_directory = |id: Id| model.directories.contains_key(&id);
        let is_empty = |id: Id| model.directories.get(&id).is_none_or(BTreeMap::is_empty);
        let id = number + 1;
        let step = match (kind % 16, found(first), found(second)) {
            (0 | 1, None, _) => Step::Create { at: first, id, directory: kind % 16 == 1 },
            (2, Some(id), None) if !is_directory(id) => Step::Link { at: second, id },
            (3, Some(id), _) if is_empty(id) => Step::Remove { at: first, id },
            (4..=6, Some(id), replaced)
                if replaced.is_none_or(|old| {
                    old != id && is_directory(old) == is_directory(id) && is_empty(old)
                }) && !model.contains(id, second.0) =>
            {
                Step::Rename { from: first, to: second, id, replaced }
            }
            (7, Some(a), Some(b))
                if a != b && !model.contains(a, second.0) && !model.contains(b, first.0) =>
            {
                Step::Exchange { first, second }
            }
            (8..=10, Some(id), _) if !is_directory(id) => Step::Write {
                id,
                at: at as usize % 9000,
                length: length as usize % 6000 + 1,
                byte: number as u8 + 1,
            },
            (11, Some(id), _) if !is_directory(id) => {
                // Append, as to a log.
                Step::Write {
                    id,
                    at: model.files[&id].len(),
                    length: length as usize % 700 + 1,
                    byte: number as u8 + 1,
                }
            }
            (12, Some(id), _) if !is_directory(id) => Step::Resize { id, to: at as usize % 12_000 },
            (13, Some(id), _) => Step::Fsync { id },
            (14, _, _) => Step::Fsync { id: first.0 },
            (15, Some(id), _) => Step::Fdatasync { id },
            (_, None, _) => Step::Create { at: first, id, directory: false },
            _ => continue,
        };
        model.apply(&step);
        steps.push(step);
    }
    steps
}

/// Sequences that random generation rarely produces.
fn hard_cases() -> Vec<Vec<Step>> {
    let directory = |at, id| Step::Create { at, id, directory: true };
    let rename = |from, to, id| Step::Rename { from, to, id, replaced: None };
    let all_durable = [Step::Fsync { id: 0 }, Step::Fsync { id: 1 }, Step::Fsync { id: 2 }];
    vec![
        // The directory is durably removed, so a file deleted from it cannot be restored.
        vec![
            directory((0, "a"), 1),
            Step::Create { at: (1, "b"), id: 2, directory: false },
            Step::Fsync { id: 1 },
            Step::Remove { at: (1, "b"), id: 2 },
            Step::Remove { at: (0, "a"), id: 1 },
            Step::Fsync { id: 0 },
        ],
        // A directory moves out of its parent, and the parent then moves into it. Undoing only the first
        // move would create an unreachable cycle.
        [
            vec![directory((0, "a"), 1), directory((0, "b"), 2), directory((1, "c"), 3)],
            all_durable.to_vec(),
            vec![rename((1, "c"), (2, "c"), 3), rename((0, "a"), (3, "a"), 1), Step::Fsync { id: 3 }],
        ]
        .concat(),
    ]
}

/// Applies the steps to a real directory.
fn apply_steps(steps: &[Step], root: &Path) {
    let mut model = FileSystem::new();
    for step in steps {
        let path_of = |entry: Entry| {
            let (directory, _) =
                model.paths().into_iter().find(|(_, id)| *id == entry.0).expect("a directory that is there");
            root.join(directory).join(entry.1)
        };
        let path =
            |file: Id| model.paths().into_iter().find(|(_, id)| *id == file).map(|(path, _)| root.join(path));
        let done = match *step {
            Step::Create { at, directory: true, .. } => fs::create_dir(path_of(at)),
            Step::Create { at, .. } => File::create_new(path_of(at)).map(drop),
            Step::Link { at, id } => fs::hard_link(path(id).expect("a name"), path_of(at)),
            Step::Remove { at, id } if model.directories.contains_key(&id) => fs::remove_dir(path_of(at)),
            Step::Remove { at, .. } => fs::remove_file(path_of(at)),
            Step::Rename { from, to, .. } => fs::rename(path_of(from), path_of(to)),
            Step::Exchange { first, second } => exchange(&path_of(first), &path_of(second)),
            Step::Write { id, at, length, byte } => OpenOptions::new()
                .write(true)
                .open(path(id).expect("a name"))
                .and_then(|file| file.write_all_at(&vec![byte; length], at as u64)),
            Step::Resize { id, to } => OpenOptions::new()
                .write(true)
                .open(path(id).expect("a name"))
                .and_then(|file| file.set_len(to as u64)),
            Step::Fsync { id } => File::open(path(id).expect("a name")).and_then(|file| file.sync_all()),
            Step::Fdatasync { id } => File::open(path(id).expect("a name")).and_then(|file| file.sync_data()),
        };
        done.unwrap_or_else(|error| panic!("{step:?}: {error}"));
        model.apply(step);
    }
}

fn exchange(first: &Path, second: &Path) -> std::io::Result<()> {
    use std::os::unix::ffi::OsStrExt;
    let c_path = |path: &Path| std::ffi::CString::new(path.as_os_str().as_bytes());
    let (first, second) = (c_path(first)?, c_path(second)?);
    // SAFETY: both paths are terminated.
    nix::errno::Errno::result(unsafe {
        libc::syscall(
            libc::SYS_renameat2,
            libc::AT_FDCWD,
            first.as_ptr(),
            libc::AT_FDCWD,
            second.as_ptr(),
            libc::RENAME_EXCHANGE,
        )
    })?;
    Ok(())
}

/// Reads the tree under `root`.
fn found(root: &Path) -> Tree {
    let mut tree = Tree::new();
    let mut paths = vec![root.to_owned()];
    while let Some(path) = paths.pop() {
        let name = path.strip_prefix(root).expect("below the root").to_owned();
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).expect("readable").map(|entry| entry.expect("an entry").path()));
            tree.insert(name, None);
        } else {
            tree.insert(name, Some(fs::read(&path).expect("readable")));
        }
    }
    tree
}

/// Checks random sequences under each name rule and kind of power failure.
pub fn run(directory: &Path) {
    let data = directory.join("data");
    fs::create_dir(&data).expect("a directory");
    let disk = Disk::mount(&data, 2).expect("a disk");
    let sequences = sequences(SEQUENCES);
    let choices =
        prop::collection::vec((any::<u8>(), any::<u8>(), any::<u8>(), any::<u16>(), any::<u16>()), 1..40);
    for rule in [NameRule::Posix, NameRule::Journaled] {
        disk.set_name_rule(rule);
        for failure in [PowerFailure::LoseUnsynced, PowerFailure::Torn, PowerFailure::Reordered] {
            for steps in hard_cases() {
                check_failure(&disk, rule, failure, &steps).unwrap_or_else(|error| panic!("{error}"));
            }
            let config = Config { cases: sequences, failure_persistence: None, ..Config::default() };
            let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
            let result = TestRunner::new_with_rng(config, random).run(&choices, |choices| {
                check_failure(&disk, rule, failure, &program(&choices)).map_err(TestCaseError::fail)
            });
            result.unwrap_or_else(|error| panic!("{error}"));
        }
    }
    println!("  6 × {sequences} power failures matched the model");
}

/// Applies the steps in a new directory, simulates a power failure and compares with the model.
fn check_failure(disk: &Disk, rule: NameRule, failure: PowerFailure, steps: &[Step]) -> Result<(), String> {
    let root =
        tempfile::Builder::new().disable_cleanup(true).tempdir_in(disk.directory()).expect("a directory");
    let root = root.path();
    File::open(disk.directory()).and_then(|data| data.sync_all()).expect("a durable directory");
    apply_steps(steps, root);
    let lost = disk.power_failure(failure).expect("a power failure");
    let (durable, found) = (durable(steps, rule), found(root));
    if allowed(failure, steps, &durable, &found) {
        return Ok(());
    }
    Err(format!(
        "{failure:?} ({rule:?}) left {:?} of {steps:#?}, of which {:?} were durable; {lost:?}",
        runs(&found),
        durable.steps
    ))
}

/// Run-length encodes the files for readable failure messages.
fn runs(tree: &Tree) -> BTreeMap<&PathBuf, Vec<(u8, usize)>> {
    let runs = |bytes: &Vec<u8>| {
        bytes.chunk_by(|a, b| a == b).map(|apply_steps| (apply_steps[0], apply_steps.len())).collect()
    };
    tree.iter().map(|(path, content)| (path, content.as_ref().map(runs).unwrap_or_default())).collect()
}
