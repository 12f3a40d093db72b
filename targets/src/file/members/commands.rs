//! The fields of `[membership]` for a system that the user's commands change.

use std::time::Duration;

use minijinja::Value;
use workloads::internal::{Field, FileError, Text};

use crate::adapter::membership::ChangeRules;
use crate::file::probes::{COMMAND_TIMEOUT, RESPONSE_NAMES};
use crate::file::template::{Scope, Templates};

/// etcd rejects changes until all members have been connected for five seconds.
const DEFAULT_WITHIN: Duration = Duration::from_secs(15);
/// The variable for the line or the entry with which the list names a node.
pub(super) const MEMBER: &str = "member";

#[derive(Debug)]
pub(super) struct Commands {
    pub(super) list: Vec<Text>,
    pub(super) remove: Vec<Text>,
    /// A server without it joins by itself.
    pub(super) add: Option<Vec<Text>>,
    /// Makes a member a voter.
    pub(super) promote: Option<Vec<Text>>,
    /// An expression that gives the entries in the output of `list`. Without it, they are its lines.
    pub(super) entries: Option<Text>,
    /// An expression that says whether an entry is that of a voter. Without it, each is.
    pub(super) votes: Option<Text>,
    pub(super) adds_first: bool,
    pub(super) stops_first: bool,
    /// No attempt at a change begins after this time.
    pub(super) within: Duration,
    /// The time for one command.
    pub(super) timeout: Duration,
}

impl Commands {
    pub(super) const FIELDS: &[&str] = &[
        "list",
        "remove",
        "add",
        "promote",
        "entries",
        "votes",
        "add_first",
        "stop_first",
        "within",
        "timeout",
    ];

    pub(super) fn read(table: &Field) -> Result<Self, FileError> {
        let required = |name, purpose| {
            command(table.required(name, &format!("set it to a command, as a list, that {purpose}"))?)
        };
        let commands = Commands {
            list: required("list", "prints the members that the node `via` knows")?,
            remove: required("remove", "asks the member `via` to remove `node`")?,
            add: table.optional("add", command)?,
            promote: table.optional("promote", command)?,
            entries: table.text_of("entries")?,
            votes: table.text_of("votes")?,
            adds_first: table.flag_or("add_first", false)?,
            stops_first: table.flag_or("stop_first", false)?,
            within: table.duration_of("within", durations::TIMEOUT)?.unwrap_or(DEFAULT_WITHIN),
            timeout: table.duration_of("timeout", durations::TIMEOUT)?.unwrap_or(COMMAND_TIMEOUT),
        };
        if let Some(field) = table.get("add_first").filter(|_| commands.adds_first && commands.add.is_none())
        {
            return Err(field.at.error("there is no command `add`; write one, or remove `add_first`"));
        }
        if let Some(field) = table.get("promote").filter(|_| commands.votes.is_none()) {
            let remedy = "add an expression such as votes = \"'learner' not in member\"";
            return Err(field.at.error(format!("`promote` runs for a member that does not vote; {remedy}")));
        }
        Ok(commands)
    }

    /// Finds the errors that do not depend on what the cluster answers.
    pub(super) fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        let scope = with_members(scope, scope.variable("node"), scope.variable("nodes"));
        for command in [&self.list].into_iter().chain(&self.add) {
            templates.render_all(command, &scope)?;
        }
        for text in self.remove.iter().chain(self.promote.iter().flatten()) {
            if templates.variables(text).contains(MEMBER) {
                templates.check_names(text, &scope, &[MEMBER])?;
            } else {
                // An error lists the variables, and the user may have misspelled this one.
                templates.render_argument(text, &scope.with([(MEMBER, Value::from(""))]))?;
            }
        }
        if let Some(entries) = &self.entries {
            templates.check_expression(entries, &scope, &RESPONSE_NAMES)?;
        }
        self.votes.as_ref().map_or(Ok(()), |votes| templates.check_expression(votes, &scope, &[MEMBER]))
    }

    pub(super) fn rules(&self) -> ChangeRules {
        ChangeRules {
            // Only a safeguard: the last attempt has a command and three lists, and pauses between them. The first list of
            // a removal has the rest.
            limit: self.within + 4 * self.timeout + DEFAULT_WITHIN,
            has_own_commands: true,
            stops_first: self.stops_first,
            exposes_joiner: true,
        }
    }
}

/// Adds the variables that every command has.
pub(super) fn with_members(scope: &Scope, via: Value, voters: Value) -> Scope {
    scope.with([("via", via), ("voters", voters)])
}

fn command(field: &Field) -> Result<Vec<Text>, FileError> {
    let words = field.texts()?;
    if words.is_empty() {
        return Err(field.at.error("the command is empty; expected [\"program\", \"argument\"]"));
    }
    Ok(words)
}
