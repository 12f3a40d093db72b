//! A step of `setup` or `after_start`, or a barrier: a condition that is tried until it holds.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use checkers::Name;
use tokio::time::{Instant, sleep};
use workloads::internal::{Field, FileError, Location};

use super::probes::{Attempt, COMMAND_TIMEOUT, Hidden, Ready, ReadyProbe};
use super::secret::SecretDefinition;
use super::template::Scope;
use crate::types::NodeAddress;

const DEFAULT_WITHIN: Duration = Duration::from_secs(60);
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Most steps fail for a moment while the servers find each other.
const NOTICE_AFTER: Duration = Duration::from_secs(3);
/// The log has this many attempts of a step, and the last one.
const LOGGED_ATTEMPTS: u32 = 5;
const MAX_LOGGED_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum StepKind {
    Setup,
    AfterStart,
    Barrier,
}

/// The point in the first start at which a setup step runs, in chronological order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    BeforeAll,
    BeforeOthers,
    AllUp,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Nodes {
    First,
    Others,
    All,
}

#[derive(Debug)]
pub(super) struct Step {
    pub condition: Ready,
    nodes: Nodes,
    pub within: Duration,
    pub phase: Phase,
    pub secrets: Vec<SecretDefinition>,
    pub location: Location,
}

/// A step rendered for one node.
pub(super) struct StepContext<'a> {
    pub probe: ReadyProbe,
    pub scope: Scope,
    pub node: &'a Name,
    pub dir: &'a Path,
    pub log: Option<&'a Path>,
    pub secrets: Vec<String>,
    /// Receives one line if the step keeps failing.
    pub notices: &'a Mutex<Vec<String>>,
}

impl Step {
    /// Parses a command, or a table with a condition.
    pub fn read(field: &Field, kind: StepKind) -> Result<Self, FileError> {
        let within = Ready::within(field)?.unwrap_or(DEFAULT_WITHIN);
        let (mut nodes, timeout) = match kind {
            // A command that is killed halfway may be unable to run again.
            StepKind::Setup => (Nodes::First, within),
            StepKind::AfterStart => (Nodes::All, within),
            StepKind::Barrier => (Nodes::All, within.min(COMMAND_TIMEOUT)),
        };
        let (mut phase, mut secrets) = (Phase::AllUp, Vec::new());
        let condition = if field.is_table() {
            let mut known = vec!["command", "http", "tcp", "contains", "nodes", "within", "timeout"];
            known.extend(["before", "secrets"].into_iter().filter(|_| kind == StepKind::Setup));
            let table = field.table(&known)?;
            if let Some(field) = table.get("before") {
                phase = field.choice(&[("all", Phase::BeforeAll), ("others", Phase::BeforeOthers)])?;
            }
            secrets = table.each_of("secrets", SecretDefinition::read)?;
            if let Some(field) = table.get("nodes") {
                nodes = field.choice(&[
                    ("first", Nodes::First),
                    ("others", Nodes::Others),
                    ("all", Nodes::All),
                ])?;
            }
            Ready::from_table(table, timeout)?
        } else {
            Ready::command(field, None, timeout)?
        };
        if !secrets.is_empty() && (nodes != Nodes::First || matches!(condition, Ready::Tcp(_))) {
            return Err(field.at.error(
                "`secrets` come from the output of one command or URL; remove `nodes`, and use `command` or `http`",
            ));
        }
        Ok(Step { condition, nodes, within, phase, secrets, location: field.at.clone() })
    }

    pub fn applies_to(&self, node: &NodeAddress, cluster: &[NodeAddress]) -> bool {
        let is_first = cluster.first().is_some_and(|first| first.name == node.name);
        match self.nodes {
            Nodes::First => is_first,
            Nodes::Others => !is_first,
            Nodes::All => true,
        }
    }

    /// Tries the condition until it holds, and returns the output. No attempt begins after the time limit.
    pub async fn run(&self, context: &StepContext<'_>) -> Result<String, String> {
        let hidden = Hidden { secrets: &context.secrets, answer: !self.secrets.is_empty() };
        let subject = format!("{} for {}", self.location, context.node);
        let (began, mut count, mut first_reason) = (Instant::now(), 0, None);
        let mut notices = Some(context.notices);
        loop {
            count += 1;
            let attempt = context.probe.attempt(None, context.dir, hidden).await;
            let attempt = attempt.map_err(|reason| format!("{subject}: {reason}"))?;
            let pause = (began.elapsed() / 10).clamp(MIN_PAUSE, MAX_PAUSE);
            let is_last = attempt.outcome.is_ok() || began.elapsed() + pause >= self.within;
            if let Some(log) = context.log.filter(|_| is_last || count <= LOGGED_ATTEMPTS) {
                // The error of a failed step has the cause even without the log.
                let _ = append(log, &format!("{subject}, attempt {count}"), &attempt);
            }
            let Err(reason) = attempt.outcome else { return Ok(attempt.answer) };
            let first = first_reason.get_or_insert_with(|| reason.clone());
            if is_last {
                // Later attempts often fail only because the first one did half of the work.
                let first = if *first == reason { String::new() } else { format!("; at first: {first}") };
                let log = context.log.map(|log| format!("; the output is in {}", log.display()));
                return Err(format!(
                    "{subject} did not succeed within {} s ({reason}{first}); `within = SECONDS` raises the limit{}",
                    self.within.as_secs_f64(),
                    log.unwrap_or_default()
                ));
            }
            if let Some(notices) = notices.take_if(|_| began.elapsed() >= NOTICE_AFTER) {
                let line = format!("waiting up to {} s for {subject}: {reason}", self.within.as_secs_f64());
                notices.lock().unwrap_or_else(PoisonError::into_inner).push(line);
            }
            sleep(pause).await;
        }
    }
}

fn append(log: &Path, heading: &str, attempt: &Attempt) -> std::io::Result<()> {
    let outcome = attempt.outcome.as_ref().err().map_or("ok", String::as_str);
    let output = &attempt.output;
    let output = &output[output.ceil_char_boundary(output.len().saturating_sub(MAX_LOGGED_BYTES))..];
    let entry = format!("== {heading}: {outcome}\n{output}");
    writeln!(File::options().create(true).append(true).open(log)?, "{}", entry.trim_end())
}
