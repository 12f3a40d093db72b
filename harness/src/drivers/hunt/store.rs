//! The directory of a hunt, and its reports.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use machines::exit::Exit;
use results::internal::{HUNT, Hunt, stamp};
use results::store::{write_atomic, write_json_atomic};
use sha2::{Digest, Sha256};

use super::Stop;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::suite::stored::{JUNIT, PAGE, SUMMARY};
use crate::engine::flags::shell::shell_words;

/// The directory of the runs that are in progress.
pub(super) const SCRATCH: &str = "running";
/// The hunts that can begin within one second.
const MAX_SUFFIX: usize = 100;

/// Returns the directory of a new or resumed hunt, its results so far, and its lock.
pub(super) fn open(args: &HuntArgs, base: &Scenario, target: &str) -> Result<(PathBuf, Hunt, File), Stop> {
    let of_campaign =
        |id: &String| Sha256::digest(id).iter().take(4).fold(0, |seed, byte| seed << 8 | u64::from(*byte));
    let seed = args.run.seed.or(args.campaign.as_ref().map(of_campaign));
    let new = Hunt {
        format: Hunt::FORMAT,
        target: target.to_owned(),
        command: shell_words(&base.public_words()),
        campaign: args.campaign.clone(),
        shard: args.shard,
        seed: seed.unwrap_or_else(|| rand::random::<u32>().into()),
        ..Hunt::default()
    };
    let is_same = |old: &Hunt| {
        (&old.command, &old.campaign, old.shard, old.merged)
            == (&new.command, &new.campaign, new.shard, false)
            && seed.is_none_or(|seed| seed == old.seed)
    };
    let (out, prefix) = (&args.run.out, format!("hunt-{target}-"));
    let shard =
        args.shard.map(|shard| format!("-shard-{}-of-{}", shard.index, shard.count)).unwrap_or_default();
    let bad = |dir: &Path, reason: &str| (Exit::BadInput, format!("{}: {reason}", dir.display()));
    let unusable = |dir: &Path, error: std::io::Error| bad(dir, &format!("{error}; choose another --out"));
    fs::create_dir_all(out).map_err(|error| unusable(out, error))?;
    let dir = match &args.campaign {
        Some(id) => out.join(format!("{prefix}{id}{shard}")),
        None if args.resume => {
            let dirs = out.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
            let last = dirs.filter(|dir| Hunt::read(dir).is_ok_and(|old| is_same(&old))).max();
            last.ok_or_else(|| {
                bad(out, "there is no hunt with these flags to resume; remove --resume to start one")
            })?
        }
        None => {
            let name = format!("{prefix}{}{shard}", stamp(SystemTime::now()));
            let mut names =
                (1..MAX_SUFFIX).map(|n| out.join(if n == 1 { name.clone() } else { format!("{name}-{n}") }));
            names
                .find(|dir| fs::create_dir(dir).is_ok())
                .ok_or_else(|| bad(out, "cannot create a directory; choose another --out"))?
        }
    };
    let lock =
        fs::create_dir_all(&dir).and_then(|()| File::open(&dir)).map_err(|error| unusable(&dir, error))?;
    // On shared storage, the lock of a lost machine would keep its replacement from starting.
    if args.campaign.is_none() && matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        return Err(bad(&dir, "this hunt is still running"));
    }
    if !dir.join(HUNT).exists() {
        return Ok((dir, new, lock));
    }
    match Hunt::read(&dir).map_err(|error| (Exit::BadInput, error))? {
        _ if !args.resume => {
            Err(bad(&dir, "this campaign has results; pass --resume, or another --campaign"))
        }
        old if !is_same(&old) => {
            Err(bad(&dir, "this campaign has other flags; repeat them, or pass another --campaign"))
        }
        old => {
            let _ = fs::remove_dir_all(dir.join(SCRATCH));
            Ok((dir, old, lock))
        }
    }
}

/// Sets the exit code, and replaces the results and all reports.
pub(super) fn write(dir: &Path, hunt: &mut Hunt) -> Result<(), String> {
    hunt.conclude();
    write_json_atomic(dir, HUNT, hunt).map_err(|error| error.to_string())?;
    let junit = hunt.junit().map_err(|error| error.to_string())?;
    let reports = [(JUNIT, junit), (SUMMARY, hunt.markdown()), (PAGE, hunt.page())];
    reports
        .iter()
        .try_for_each(|(name, text)| write_atomic(dir, name, text.as_bytes()))
        .map_err(|error| error.to_string())
}
