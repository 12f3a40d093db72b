//! Repeats the user's commands until the list of members shows a change. A command's exit code never confirms one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::time::Duration;

use checkers::Name;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use minijinja::Value;
use serving::internal::CollectTree;
use tokio::time::{Instant, sleep};
use workloads::internal::{FileError, Text};

use super::commands::{Commands, MEMBER, with_members};
use super::listing::{self, Listed};
use crate::adapter::membership::ChangeError;
use crate::file::probes::response_variables;
use crate::file::template::Scope;
use crate::file::{FileTarget, command};
use crate::types::NodeAddress;

const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// A command that has succeeded is repeated after this share of `within`, because a new leader can drop its change.
const REPEAT_AFTER: f64 = 0.3;
/// A tool may pass every question on to a leader that is cut off. So a change that no command has reported must stay in
/// the list for this long.
const SETTLING: Duration = Duration::from_secs(2);
/// A shell exits with these if it cannot start a program.
const NOT_STARTED: [i32; 2] = [126, 127];
const MAX_QUOTED_CHARS: usize = 200;

pub(super) struct Changes<'a> {
    pub(super) target: &'a FileTarget,
    pub(super) commands: &'a Commands,
    pub(super) peer: &'a Text,
    pub(super) cluster: &'a [NodeAddress],
}

/// What a node must be in the list.
#[derive(Clone, Copy, PartialEq)]
enum Goal {
    Absent,
    Listed,
    Voter,
}

/// Why a command or a list is of no use.
enum Failure {
    /// The file is wrong, so no repetition can help.
    Mistake(String),
    /// The command exited with an error.
    Error(String),
    /// It did not end, or too few lists agreed.
    NoAnswer(String),
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        Failure::Mistake(error.to_string())
    }
}

impl Failure {
    fn into_text(self) -> String {
        let (Failure::Mistake(text) | Failure::Error(text) | Failure::NoAnswer(text)) = self;
        text
    }
}

/// What has happened to one change so far.
#[derive(Default)]
struct Attempts {
    /// The members that have been `via` in this round.
    asked: BTreeSet<Name>,
    /// The last command that has succeeded, and when.
    success: Option<(&'static str, Instant)>,
    error: Option<String>,
    hang: Option<String>,
    /// Why the last list was of no use.
    list_error: Option<String>,
    is_over: bool,
}

impl Attempts {
    /// Begins with those that have just answered. Each gets its turn, because perhaps only the leader takes a change.
    fn next_member(&mut self, node: &Name, witnesses: &[Name], listed: &Listed) -> Name {
        let others = witnesses.iter().chain(&listed.voters).filter(|member| *member != node);
        let members = Vec::from_iter(others.chain(listed.voters.get(node)));
        if members.iter().all(|member| self.asked.contains(*member)) {
            self.asked.clear();
        }
        members.into_iter().find(|member| self.asked.insert((*member).clone())).unwrap_or(node).clone()
    }

    fn into_error(self, goal: Goal, within: Duration) -> ChangeError {
        let state = match goal {
            Goal::Absent => "it was still in the list",
            Goal::Listed => "it was not in the list",
            Goal::Voter => "it was not among the voters",
        };
        let late = format!("{state} after {} s, which `within = SECONDS` raises", within.as_secs_f64());
        match self {
            Attempts { list_error: Some(reason), .. } => ChangeError::Unsettled(reason),
            Attempts { success: None, hang: None, error: Some(reason), .. } => ChangeError::Refused(reason),
            Attempts { success, hang, error, .. } => {
                let success = success.map(|(name, _)| format!("the command `{name}` succeeded"));
                let details = success.into_iter().chain(error).chain(hang);
                ChangeError::Unsettled(details.fold(late, |text, detail| format!("{text}; {detail}")))
            }
        }
    }
}

impl Changes<'_> {
    /// Returns the latest list that a majority has agreed on. A new cluster has all nodes.
    pub(super) fn last_list(&self) -> Listed {
        let last = self.target.last_members.lock().unwrap_or_else(PoisonError::into_inner).clone();
        last.unwrap_or_else(|| {
            let all = self.cluster.iter().map(|node| node.name.clone()).collect_set();
            Listed { voters: all.clone(), all, ..Listed::default() }
        })
    }

    /// Asks until a majority agrees.
    pub(super) async fn list(&self) -> Result<Listed, String> {
        let began = Instant::now();
        loop {
            match self.ask_members().await {
                Ok((listed, _)) => return Ok(listed),
                Err(Failure::Mistake(reason)) => return Err(self.note_mistake(reason)),
                Err(failure) if began.elapsed() >= self.commands.within => return Err(failure.into_text()),
                Err(_) => pause(began).await,
            }
        }
    }

    pub(super) async fn remove(&self, node: &NodeAddress) -> Result<(), ChangeError> {
        // Removing and adding a node that has lost its vote by itself would hide that. A cluster may drop one that the
        // harness has just stopped.
        let is_repeated = self.target.generations().get(&node.name).is_some_and(|it| it.is_leaving);
        if !is_repeated && !self.commands.stops_first {
            let listed = self.list().await.map_err(ChangeError::Unsettled)?;
            if !listed.voters.contains(&node.name) {
                return Err(ChangeError::Refused(
                    "it is no voter, although nobody has removed it".to_owned(),
                ));
            }
        }
        self.target.note_leaving(&node.name);
        self.reach(node, Goal::Absent).await
    }

    /// A server that has not started since its removal cannot become a voter yet.
    pub(super) async fn add(&self, node: &NodeAddress) -> Result<(), ChangeError> {
        let generation = self.target.generations().get(&node.name).map_or(0, |it| it.number);
        let started = self.target.last_start(&node.name).map_err(ChangeError::Unsettled)?;
        let has_started = started.scope.variable("generation") == Value::from(generation);
        let awaits_start = self.commands.adds_first && !has_started;
        self.reach(node, if awaits_start { Goal::Listed } else { Goal::Voter }).await
    }

    async fn reach(&self, node: &NodeAddress, goal: Goal) -> Result<(), ChangeError> {
        let began = Instant::now();
        let mut attempts = Attempts::default();
        loop {
            attempts.is_over = began.elapsed() >= self.commands.within;
            attempts.list_error = match self.advance(&node.name, goal, &mut attempts).await {
                Ok(true) => return Ok(()),
                Ok(false) => None,
                Err(Failure::Mistake(reason)) => {
                    return Err(ChangeError::Unsettled(self.note_mistake(reason)));
                }
                Err(failure) => Some(failure.into_text()),
            };
            if attempts.is_over {
                return Err(attempts.into_error(goal, self.commands.within));
            }
            pause(began).await;
        }
    }

    /// Reads the list, and runs the command that it calls for. Returns whether the goal is reached.
    async fn advance(&self, node: &Name, goal: Goal, attempts: &mut Attempts) -> Result<bool, Failure> {
        let (listed, witnesses) = self.ask_members().await?;
        let is_listed = listed.all.contains(node);
        let (name, command) = match goal {
            Goal::Absent if is_listed => ("remove", Some(&self.commands.remove)),
            Goal::Absent if attempts.success.is_none() => {
                sleep(SETTLING).await;
                return Ok(!self.ask_members().await?.0.all.contains(node));
            }
            Goal::Listed | Goal::Voter if !is_listed => ("add", self.commands.add.as_ref()),
            Goal::Voter if !listed.voters.contains(node) => ("promote", self.commands.promote.as_ref()),
            _ => return Ok(true),
        };
        let patience = self.commands.within.mul_f64(REPEAT_AFTER);
        let is_awaited = attempts.success.is_some_and(|(done, at)| done == name && at.elapsed() < patience);
        let Some(command) = command.filter(|_| !attempts.is_over && !is_awaited) else { return Ok(false) };
        let via = attempts.next_member(node, &witnesses, &listed);
        let member = listed.entries.get(node).map(|entry| (MEMBER, entry.clone()));
        let scope = self.scope(node, &via, &listed)?.with(member);
        match self.run(name, &self.target.templates.render_all(command, &scope)?).await {
            Ok(_) => attempts.success = Some((name, Instant::now())),
            Err(Failure::Error(reason)) => attempts.error = Some(reason),
            Err(Failure::NoAnswer(reason)) => attempts.hang = Some(reason),
            Err(mistake) => return Err(mistake),
        }
        Ok(false)
    }

    /// Asks all members at once. Returns the list, and the voters that have given it.
    async fn ask_members(&self) -> Result<(Listed, Vec<Name>), Failure> {
        let earlier = self.last_list();
        let mut known = earlier.all.clone();
        let mut asked = FuturesUnordered::new();
        asked.extend(self.list_commands(&known, &earlier)?.into_iter().map(|it| self.ask(it)));
        let mut answers = Vec::<(Name, Listed)>::new();
        let mut problem = None;
        while let Some((nodes, output)) = asked.next().await {
            let is_new = !earlier.all.contains(&nodes[0]);
            match output.and_then(|output| self.read(&output, &nodes[0], &earlier)) {
                // A new server may know nothing yet, so it can only confirm the list of an earlier member.
                Ok(listed) if is_new && !answers.iter().any(|(_, it)| it.has_members_of(&listed)) => {}
                Ok(listed) => {
                    let new = &listed.all - &known;
                    asked.extend(self.list_commands(&new, &earlier)?.into_iter().map(|it| self.ask(it)));
                    known.extend(new);
                    answers.extend(nodes.into_iter().map(|node| (node, listed.clone())));
                }
                Err(Failure::Mistake(reason)) => return Err(Failure::Mistake(reason)),
                Err(failure) => problem = Some(format!("at {}, {}", nodes[0], failure.into_text())),
            }
            if let Some((listed, witnesses)) = listing::agreed(&answers, earlier.voters.len()) {
                self.keep(&listed)?;
                return Ok((listed, witnesses));
            }
        }
        let told = |(node, listed): &(Name, Listed)| {
            let voters = Vec::from_iter(listed.voters.iter().map(Name::as_str)).join(" ");
            format!("{node} lists the voters [{voters}]")
        };
        let details = Vec::from_iter(answers.iter().map(told).chain(problem)).join("; ");
        Err(Failure::NoAnswer(format!("no majority of the members gave the same list: {details}")))
    }

    /// Returns the nodes by their command `list`. One without `via` is the same for all, and runs once.
    fn list_commands(
        &self,
        nodes: &BTreeSet<Name>,
        earlier: &Listed,
    ) -> Result<BTreeMap<Vec<String>, Vec<Name>>, Failure> {
        let mut commands = BTreeMap::<_, Vec<Name>>::new();
        for node in nodes {
            let command =
                self.target.templates.render_all(&self.commands.list, &self.scope(node, node, earlier)?)?;
            commands.entry(command).or_default().push(node.clone());
        }
        Ok(commands)
    }

    async fn ask(&self, (command, nodes): (Vec<String>, Vec<Name>)) -> (Vec<Name>, Result<String, Failure>) {
        (nodes, self.run("list", &command).await)
    }

    /// The first list must have every node. One that `peer` never matches would seem removed, and be wiped.
    fn keep(&self, listed: &Listed) -> Result<(), Failure> {
        let mut last = self.target.last_members.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(lacking) =
            self.cluster.iter().find(|node| last.is_none() && !listed.all.contains(&node.name))
        {
            let remedy =
                "correct `peer` or `entries`, or let the `barrier` of [cluster] wait for all members";
            return Err(Failure::NoAnswer(format!("the first list lacks {}; {remedy}", lacking.name)));
        }
        *last = Some(listed.clone());
        Ok(())
    }

    /// Finds the nodes in what `list` has printed at `via`.
    fn read(&self, output: &str, via: &Name, earlier: &Listed) -> Result<Listed, Failure> {
        let templates = &self.target.templates;
        let scope = self.scope(via, via, earlier)?;
        // A server that is in trouble may answer in another form.
        let unreadable = |error: FileError| Failure::Error(error.to_string());
        let entries: Vec<Value> = match &self.commands.entries {
            None => output.lines().map(Value::from).collect(),
            Some(entries) => {
                let all = templates.evaluate(entries, &scope.with(response_variables(0, output)));
                all.map_err(unreadable)?.try_iter().into_iter().flatten().collect()
            }
        };
        let mut listed = Listed::default();
        for NodeAddress { name, .. } in self.cluster {
            let peer = templates.render(self.peer, &self.scope(name, via, earlier)?)?;
            let Some(entry) = entries.iter().find(|entry| listing::names(&entry.to_string(), &peer)) else {
                continue;
            };
            let with_entry = scope.with([(MEMBER, entry.clone())]);
            let votes = self.commands.votes.as_ref().map(|votes| templates.evaluate(votes, &with_entry));
            if votes.transpose().map_err(unreadable)?.is_none_or(|votes| votes.is_true()) {
                listed.voters.insert(name.clone());
            }
            listed.all.insert(name.clone());
            listed.entries.insert(name.clone(), entry.clone());
        }
        if listed.all.is_empty() {
            let quoted: String = self.masked(output.trim()).chars().take(MAX_QUOTED_CHARS).collect();
            let peer = templates.render(self.peer, &scope)?;
            return Err(Failure::Error(format!("the list names no `peer`, such as `{peer}`: {quoted:?}")));
        }
        Ok(listed)
    }

    /// Returns the variables of a command about `node`, with its present generation.
    fn scope(&self, node: &Name, via: &Name, listed: &Listed) -> Result<Scope, Failure> {
        let started = self.target.last_start(node).map_err(Failure::Mistake)?;
        let request =
            started.request.as_ref().ok_or(Failure::Mistake(format!("{node} was never started")))?;
        let common = self.target.scope(&request.options);
        let scope = self.target.scope_of(
            &request.node,
            &request.cluster,
            &request.data_dir,
            &common,
            Some(&listed.all),
        )?;
        let nodes = scope.variable("nodes");
        let variable_of = |name: &Name| {
            let index = request.cluster.iter().position(|it| it.name == *name)?;
            nodes.get_item_by_index(index).ok()
        };
        let voters = request.cluster.iter().filter(|it| listed.voters.contains(&it.name));
        let voters = Vec::from_iter(voters.filter_map(|it| variable_of(&it.name)));
        Ok(with_members(&scope, variable_of(via).unwrap_or_default(), voters.into()))
    }

    /// Returns its standard output.
    async fn run(&self, name: &str, words: &[String]) -> Result<String, Failure> {
        let subject = format!("the command `{name}` of [membership]");
        let ran = command::run(words, &self.target.base_dir, self.commands.timeout).await;
        let ran = ran.map_err(|reason| Failure::Mistake(format!("{subject}: {reason}")))?;
        let failed = format!("{subject} failed: {}", self.masked(&ran.cause()));
        match ran.status {
            None => Err(Failure::NoAnswer(format!(
                "{subject} did not exit within {} s, which `timeout = SECONDS` raises",
                self.commands.timeout.as_secs_f64()
            ))),
            Some(status) if status.success() => Ok(ran.stdout),
            Some(status) if status.code().is_some_and(|code| NOT_STARTED.contains(&code)) => {
                Err(Failure::Mistake(failed))
            }
            Some(_) => Err(Failure::Error(failed)),
        }
    }

    fn masked(&self, text: &str) -> String {
        let started = self.cluster.first().and_then(|node| self.target.last_start(&node.name).ok());
        let secrets = started.map(|started| self.target.secrets(&started.scope)).unwrap_or_default();
        secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
    }

    /// Makes the run end as a failure of the harness.
    fn note_mistake(&self, reason: String) -> String {
        self.target.defect.get_or_init(|| reason).clone()
    }
}

async fn pause(began: Instant) {
    sleep((began.elapsed() / 4).clamp(MIN_PAUSE, MAX_PAUSE)).await;
}
