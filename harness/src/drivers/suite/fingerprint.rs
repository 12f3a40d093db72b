//! Identifies the program and the inputs of runs by their contents, not by their paths.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use machines::backend::attached::Location;
use sha2::{Digest, Sha256};
use targets::internal::Availability;
use targets::user_file;

use super::case::expected_seconds;
use super::process::THIS_PROGRAM;
use crate::engine::deployment::takes_one_run;
use crate::engine::flags::opt_file::OptFile;
use crate::engine::flags::rerun;
use crate::engine::lookup::is_file_name;
use crate::engine::secrets::without_secrets;
use crate::engine::workload_file::Custom;
use crate::faults::schedule::MAX_FILE_MIB;

/// Returns a digest that tells the running program from other builds.
///
/// Builds do not collide on purpose, so a checksum is enough. SHA-256 takes seconds on some processors.
pub(crate) fn program() -> io::Result<String> {
    let mut file = File::open(THIS_PROGRAM)?;
    let mut checksum = flate2::Crc::new();
    let mut buffer = vec![0; 1 << 16];
    while let count @ 1.. = file.read(&mut buffer)? {
        checksum.update(&buffer[..count]);
    }
    Ok(of_text(&format!("{} {}", checksum.amount(), checksum.sum())))
}

/// Returns a digest of the arguments of a run, and of the files that they name.
pub(crate) fn of_arguments(words: &[String]) -> String {
    of_text(&format!("{:?}", Inputs::default().describe(words).words))
}

pub(super) fn of_text(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text))
}

pub(super) fn number(text: &str) -> u64 {
    Sha256::digest(text).iter().take(8).fold(0, |number, byte| (number << 8) | u64::from(*byte))
}

/// The part of a file that affects a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Whole,
    Faults,
    FaultsAndLimits,
}

/// Reads each file that runs name once.
#[derive(Default)]
pub(super) struct Inputs {
    digests: BTreeMap<(PathBuf, Part), String>,
}

/// What a run does, in terms that are the same on every machine.
pub(super) struct Description {
    /// The arguments in standard form, without secrets and with digests in place of files.
    pub(super) words: Vec<String>,
    pub(super) demands: Demands,
}

/// What a suite must provide for a run.
#[derive(Clone, Copy, Default)]
pub(super) struct Demands {
    /// The expected duration.
    pub(super) seconds: f64,
    /// Whether it would disturb another run on the same containers or subnets.
    pub(super) takes_turns: bool,
    /// Whether it uses containers that have other users, and its own flags do not confirm that.
    pub(super) needs_consent: bool,
}

impl Inputs {
    /// Describes the run that has these arguments.
    pub(super) fn describe(&mut self, words: &[String]) -> Description {
        let parsed = (!words.is_empty()).then(|| rerun::parse(words.iter().map(String::as_str)));
        let Some(Ok(mut args)) = parsed else {
            return Description { words: without_secrets(words), demands: Demands::default() };
        };
        let demands = Demands {
            seconds: expected_seconds(&args),
            takes_turns: takes_one_run(&args),
            needs_consent: args.containers.is_shared() && !args.containers.yes,
        };
        if let Ok(location) = Location::find(&args.containers.compose) {
            args.containers.compose = location.files().to_vec();
        }
        for path in &mut args.containers.compose {
            *path = self.digest(path, Part::Whole).into();
        }
        let faults = args.fault_file.iter_mut().map(|path| (path, Part::Faults));
        for (path, part) in faults.chain(args.schedule.as_mut().map(|path| (path, Part::Whole))) {
            *path = self.digest(path, part).into();
        }
        if let Some(path) = &mut args.opt_file {
            // Each shard may have servers of its own.
            OptFile::read(path).unwrap_or_default().apply(&mut Vec::new(), &mut args.opt);
            *path = self.digest(path, Part::FaultsAndLimits).into();
        }
        if let Some(custom) = Custom::of_words(words) {
            // A compiled program is not text, so it may differ between machines.
            let scripts: String =
                custom.program_files().iter().map(|path| self.digest(path, Part::Whole)).collect();
            args.workload = Some(of_text(&format!("{}{scripts}", custom.to_json())));
        }
        // The target declares which options are secret, so it is replaced last.
        let mut words = without_secrets(&rerun::arguments(&args));
        if let Some(target) = words.first_mut().filter(|_| is_file_name(&args.target)) {
            *target = self.digest(args.target.as_ref(), Part::Whole);
        }
        Description { words, demands }
    }

    fn digest(&mut self, path: &Path, part: Part) -> String {
        let read = || {
            // Validation has reported an unreadable file, unless the case is skipped anyway.
            let text = user_file::read_text(path, MAX_FILE_MIB).unwrap_or_default();
            of_text(&match (toml::from_str::<toml::Table>(&text), part) {
                (Ok(table), Part::Whole) => format!("{table:?}"),
                // A file without limits keeps the digest that earlier versions have stored.
                (Ok(table), Part::FaultsAndLimits) if table.contains_key(Availability::TABLE) => {
                    format!("{:?} {:?}", table.get("fault"), table.get(Availability::TABLE))
                }
                (Ok(table), Part::Faults | Part::FaultsAndLimits) => format!("{:?}", table.get("fault")),
                (Err(_), _) => text.lines().collect(),
            })
        };
        self.digests.entry((path.to_owned(), part)).or_insert_with(read).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_an_option_file_count() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("options.toml");
        let digest = |limit: &str| {
            std::fs::write(&path, format!("[availability]\nmax_outage = '{limit}'\n")).unwrap();
            of_arguments(&["raft-kv", "--opt-file", path.to_str().unwrap()].map(str::to_owned))
        };
        assert_ne!(digest("1s"), digest("2s"));
    }
}
