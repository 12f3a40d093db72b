//! Faults that users define with shell commands, in `[fault.NAME]` tables.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use checkers::Name;

/// A `[fault.NAME]` table. Its commands are shell scripts that run exactly as written.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FaultCommand {
    /// The name after `command:` in `--faults`.
    pub name: String,
    /// The name of the node selector. Without one, the commands run once and for no particular node.
    pub aim: Option<&'static str>,
    /// Injects the fault.
    pub begin: String,
    /// Heals the fault.
    pub end: Option<String>,
    /// Observes the fault: by its exit status, or by its output if `compares_output` is set.
    pub seen: Option<String>,
    /// Whether the fault is observed as a change in the output of `seen`.
    pub compares_output: bool,
    /// The time limit for one execution of a command.
    pub timeout: Duration,
    /// How long the effect of `begin` or `end` may take to appear.
    pub seen_within: Duration,
    /// The directory of the file, in which the commands run.
    pub dir: PathBuf,
}

/// What a target tells the commands of a fault about the system.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct CommandContext {
    /// The address at which clients reach each node, by node name.
    pub addresses: Vec<(Name, String)>,
    /// The effective values of options where they may differ from `--opt`: defaults and resolved secrets.
    pub options: BTreeMap<String, String>,
}
