//! Decides what a new attempt does with the results that are already in its directory.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use machines::output;
use results::compose::exit_code::{INVALID, NOT_RECOVERED};
use results::suite::Shard;
use results::suite::campaign::{self, Campaign, CampaignResults, Plan};
use thiserror::Error;

use super::case::Case;
use super::recover::check_unfinished;
use super::stored;

const LOCK: &str = ".lock";
pub(crate) const START_OVER: &str = "run without --resume to start over";

/// The reason why an attempt has no results. The message does not name the directory.
#[derive(Debug, Error)]
pub(crate) enum AttemptError {
    /// The directory belongs to another plan or process, and is unchanged.
    #[error("{0}")]
    Refused(String),
    /// The results cannot be read or written.
    #[error("{0}")]
    Storage(String),
}

pub(super) fn storage(error: impl ToString) -> AttemptError {
    AttemptError::Storage(error.to_string())
}

/// Returns the directory for the results of a suite, or of one shard of a campaign.
pub(crate) fn path(out: &Path, file: &Path, campaign: Option<&str>, shard: Option<Shard>) -> PathBuf {
    let mut path = stored::result_dir(out, file).into_os_string();
    match (campaign, shard) {
        (None, _) => {}
        (Some(id), None) => path.push(format!("-{id}")),
        (Some(id), Some(Shard { index, count })) => path.push(format!("-{id}-shard-{index}-of-{count}")),
    }
    path.into()
}

/// Creates the directory and keeps other processes from starting over in it.
///
/// A campaign takes no lock. Its attempts only add files, and the lock of a lost machine would keep the
/// replacement from starting.
pub(super) fn lock(dir: &Path, plan: &Plan) -> Result<Option<File>, AttemptError> {
    std::fs::create_dir_all(dir).map_err(storage)?;
    if plan.id.is_some() {
        return Ok(None);
    }
    // NFS grants an exclusive lock only on a file that is open for writing.
    let file = File::options().read(true).append(true).create(true).open(dir.join(LOCK)).map_err(storage)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(AttemptError::Refused(
            "another `stormglass suite` is using this directory; wait for it, choose another --out, or give \
             both the same --campaign"
                .to_owned(),
        )),
        // The file system has no locks. An attempt that gets set aside stores its failures again.
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

/// What an earlier attempt at a suite or a hunt has left.
pub(crate) struct Earlier<'a> {
    pub(crate) is_campaign: bool,
    /// How its plan differs from the new one.
    pub(crate) difference: Option<&'a str>,
    pub(crate) is_finished: bool,
    pub(crate) has_failed: bool,
}

/// What `--resume` does with it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resumption {
    Continue,
    /// It has ended with a failure, which a retry must not erase.
    KeepFailure,
    /// Its success says nothing about the system as it is now.
    StartOver,
}

impl Earlier<'_> {
    pub(crate) fn resumption(&self) -> Result<Resumption, AttemptError> {
        let refuse = |what: &str, difference: &str, remedy: &str| {
            Err(AttemptError::Refused(format!(
                "this directory has {what} of another plan ({difference}); {remedy}"
            )))
        };
        match self.difference {
            Some(difference) if self.is_campaign => {
                refuse("results", difference, "use the same files, flags and program, or a new --campaign")
            }
            None if self.is_campaign || !self.is_finished => Ok(Resumption::Continue),
            _ if !self.has_failed => Ok(Resumption::StartOver),
            Some(difference) => refuse("a failed run", difference, START_OVER),
            None => Ok(Resumption::KeepFailure),
        }
    }
}

/// Returns the earlier attempts that count toward the result, and sets aside those that do not.
pub(super) fn earlier_attempts(
    dir: &Path,
    plan: &Plan,
    cases: &[Case],
    shard: usize,
    resume: bool,
) -> Result<Option<Campaign>, AttemptError> {
    if plan.id.is_none() && !resume {
        return start_over(dir);
    }
    // The attempt reports the problems that remain at its end.
    check_unfinished(dir, cases);
    let earlier = Campaign::read(dir).map_err(|error| AttemptError::Refused(error.to_string()))?;
    let is_campaign = plan.id.is_some();
    let difference = match &earlier {
        Some(earlier) => earlier.plan().difference(plan),
        None => (!is_campaign).then(|| "an earlier release".to_owned()),
    };
    let is_finished =
        earlier.iter().flat_map(Campaign::attempts).any(|attempt| attempt.shard == shard && attempt.complete);
    let left = Earlier {
        is_campaign,
        difference: difference.as_deref(),
        is_finished,
        has_failed: !is_campaign && results(dir).is_some_and(|results| has_failed(&results)),
    };
    match left.resumption()? {
        Resumption::Continue => return Ok(earlier),
        Resumption::StartOver => return start_over(dir),
        Resumption::KeepFailure => {}
    }
    if !earlier.clone().is_some_and(|earlier| has_failed(&earlier.judge(Some(shard)))) {
        return Err(AttemptError::Refused(format!(
            "another shard has failed in this directory; {START_OVER}"
        )));
    }
    output::err(format_args!("this suite has already failed, so its stored results stand; {START_OVER}"));
    Ok(earlier)
}

/// Returns the results so far in a suite's directory, if it has readable ones.
pub(super) fn results(dir: &Path) -> Option<CampaignResults> {
    match Campaign::read(dir) {
        Ok(Some(campaign)) => Some(campaign.judge(None)),
        _ => stored::read(dir).ok().map(CampaignResults::from),
    }
}

fn has_failed(results: &CampaignResults) -> bool {
    results.has_violation()
        || results.cases.iter().any(|case| [INVALID, NOT_RECOVERED].contains(&case.exit_code))
}

fn start_over(dir: &Path) -> Result<Option<Campaign>, AttemptError> {
    campaign::set_aside(dir).map(|_| None).map_err(storage)
}
