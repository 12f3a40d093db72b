//! Checks the offsets that consumers commit. Each log has a register for them.
//!
//! A commit of a lower offset may replace a higher one, as in Kafka, or be ignored. So a read is wrong only if
//! both rules forbid it: every commit of its offset had ended before the acknowledged commit of a higher one began.

use std::collections::{BTreeMap, HashMap};

use checkers::evidence::Finding;
use checkers::model::DecodeError;
use checkers::{Budget, CheckResult, Checker, Evidence, History, OpStatus, Operation, ValueRef};

const NAME: &str = "committed-offsets";
const PREFIX: &str = "offset-";
const MAX_REPORTED: usize = 8;

pub(super) struct CommittedOffsets;

/// Returns the register with the committed offset of a log.
pub(super) fn register_of(log: &str) -> String {
    format!("{PREFIX}{log}")
}

pub(super) fn is_about_offsets(request: ValueRef<'_>) -> bool {
    request.as_pair().and_then(|(register, _)| register.as_str()).is_some_and(|name| name.starts_with(PREFIX))
}

/// A commit, or a successful read.
struct Access<'h> {
    register: ValueRef<'h>,
    /// `None` if a read found nothing.
    offset: Option<i64>,
    is_commit: bool,
    status: OpStatus,
    call: usize,
    /// `usize::MAX` if the commit may still take effect.
    ret: usize,
}

fn access<'h>(operation: &Operation<'h>) -> Result<Option<Access<'h>>, DecodeError> {
    let (call, f, status) = (operation.call, operation.invocation.f.as_str(), operation.status());
    let completion = operation.completion.filter(|_| status != OpStatus::Info);
    let request = operation.invocation.value;
    let Some((register, _)) = request.as_pair().filter(|_| is_about_offsets(request)) else {
        return Ok(None);
    };
    if !matches!(f, "write" | "read") {
        let problem = format!("a committed offset has no `{f}`, only `write` and `read`");
        return Err(DecodeError { position: call, problem });
    }
    let offset_in = |position, value: ValueRef<'_>| {
        let is_offset = |offset: ValueRef<'_>| offset.as_int().is_some() || (f == "read" && offset.is_nil());
        let pair = value.as_pair().filter(|(named, offset)| *named == register && is_offset(*offset));
        pair.map(|(_, offset)| offset.as_int()).ok_or_else(|| DecodeError {
            position,
            problem: format!("`{f}` needs [{register}, offset], not {:.80}", value.to_string()),
        })
    };
    let offset = match completion.filter(|_| status == OpStatus::Ok) {
        Some((ret, answer)) if f == "read" => offset_in(ret, answer.value)?,
        None if f == "read" => return Ok(None),
        Some((ret, answer)) if answer.value != request => {
            let problem =
                format!("the answer to `write` must repeat {request}, not {:.80}", answer.value.to_string());
            return Err(DecodeError { position: ret, problem });
        }
        _ => offset_in(call, request)?,
    };
    let ret = completion.map_or(usize::MAX, |(ret, _)| ret);
    Ok(Some(Access { register, offset, is_commit: f == "write", status, call, ret }))
}

fn accesses(history: &History) -> Result<Vec<Access<'_>>, DecodeError> {
    history.operations().filter_map(|operation| access(&operation).transpose()).collect()
}

/// The commits to one register up to some event.
#[derive(Default)]
struct Commits<'a, 'h> {
    /// For each offset, the commit that can take effect last.
    begun: BTreeMap<Option<i64>, &'a Access<'h>>,
    /// The acknowledged commits that began later than every one of a higher offset.
    acknowledged: BTreeMap<Option<i64>, &'a Access<'h>>,
}

impl<'a, 'h> Commits<'a, 'h> {
    fn begin(&mut self, commit: &'a Access<'h>) {
        let known = self.begun.entry(commit.offset).or_insert(commit);
        if commit.ret > known.ret {
            *known = commit;
        }
    }

    fn acknowledge(&mut self, commit: &'a Access<'h>) {
        if self.acknowledged.range(commit.offset..).next().is_some_and(|(_, it)| it.call > commit.call) {
            return;
        }
        while let Some((&offset, lower)) = self.acknowledged.range(..commit.offset).next_back()
            && lower.call < commit.call
        {
            self.acknowledged.remove(&offset);
        }
        self.acknowledged.insert(commit.offset, commit);
    }

    /// Returns the last to begin of the acknowledged commits of higher offsets.
    fn above(&self, offset: Option<i64>) -> Option<&'a Access<'h>> {
        self.acknowledged.range(offset..).map(|(_, commit)| *commit).find(|commit| commit.offset > offset)
    }
}

/// Judges a read, given the last commit of its offset and the last acknowledged one of a higher offset.
fn judge(
    history: &History,
    read: &Access<'_>,
    own: Option<&Access<'_>>,
    higher: Option<&Access<'_>>,
) -> Option<Finding> {
    let found = read.offset.map_or("no offset".to_owned(), |offset| format!("offset {offset}"));
    let (problem, but) = match (own, higher) {
        // For no commit, Kafka answers -1, and a map in Go gives 0.
        (None, _) if read.offset.is_some_and(|offset| offset > 0) => {
            ("unwritten-value", "no consumer had committed it".to_owned())
        }
        (_, Some(higher)) if own.is_none_or(|own| own.ret < higher.call) => (
            "stale-read",
            format!("the commit of offset {} was acknowledged at event {}", higher.offset?, higher.ret),
        ),
        _ => return None,
    };
    let sentence = format!("the read at event {} returned {found}, but {but}", read.ret);
    let quoted = [own, higher.filter(|_| problem == "stale-read"), Some(read)];
    let calls: Vec<usize> = quoted.into_iter().flatten().map(|it| it.call).collect();
    Some(Finding::new(history, problem, sentence, &calls).about(history, read.register.to_value(), true))
}

impl Checker for CommittedOffsets {
    fn name(&self) -> &str {
        NAME
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        accesses(history).map(drop)
    }

    fn check(&self, history: &History, _: &Budget<'_>) -> CheckResult {
        let accesses = match accesses(history) {
            Ok(accesses) => accesses,
            Err(error) => return CheckResult::unknown(NAME, error.problem),
        };
        let mut events = vec![None; history.len()];
        for access in accesses.iter().filter(|it| it.status != OpStatus::Fail) {
            for at in [access.call, access.ret].into_iter().filter(|at| *at < history.len()) {
                events[at] = Some(access);
            }
        }
        let mut registers: HashMap<ValueRef<'_>, Commits<'_, '_>> = HashMap::new();
        // For each read in flight, the commit that it must not fall behind.
        let mut floors = HashMap::new();
        let (mut evidence, mut has_proof) = (Vec::new(), false);
        for (at, access) in events.into_iter().enumerate().filter_map(|(at, it)| Some((at, it?))) {
            let commits = registers.entry(access.register).or_default();
            match (access.is_commit, at == access.call) {
                (true, true) => commits.begin(access),
                (true, false) => commits.acknowledge(access),
                (false, true) => {
                    has_proof |= commits.above(Some(0)).is_some();
                    floors.extend(commits.above(access.offset).map(|commit| (at, commit)));
                }
                (false, false) if evidence.len() < MAX_REPORTED => {
                    let own = commits.begun.get(&access.offset).copied();
                    evidence.extend(
                        judge(history, access, own, floors.remove(&access.call)).map(Evidence::Finding),
                    );
                }
                (false, false) => break,
            }
        }
        match (evidence.is_empty(), has_proof) {
            (false, _) => CheckResult::invalid(NAME, evidence),
            (true, true) => CheckResult::valid(NAME),
            (true, false) => {
                CheckResult::unknown(NAME, "no offset was read after a commit; run for longer".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests;
