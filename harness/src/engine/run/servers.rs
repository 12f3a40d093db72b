//! Records the address, product, version and role of each server, and their changes. For servers that others
//! manage, it also records restarts, and when they stop answering.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machines::nodes::Cluster;
use machines::nodes::cluster::futures_all;
use results::internal::ReachEvent;
use results::nemesis::events::{CommandEvent, RestartEvent, ServerEvent, WarningEvent};
use results::text::shorten;
use targets::internal::spellings;
use targets::{NodeAddress, Program, ServerInfo};
use tokio::time::{sleep, timeout};

use crate::engine::inputs::{Index, spells_password};
use crate::engine::secrets::given::SECRET_WORDS;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(2);
/// While operations get no answer, the servers are asked this often, and have this long to answer.
const AFTER_TIMEOUT: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(100);
const MAX_CHARS: usize = 60;
const MAX_NODES: usize = 1000;
/// Uptimes are rounded, and some depend on the server's clock.
const UPTIME_ERROR: Duration = Duration::from_secs(5);
/// The part of that error from rounding. Redis counts whole seconds, and etcd starts from a boot time in whole seconds.
const UPTIME_ROUNDING: Duration = Duration::from_secs(1);

/// The processes that have answered at one address.
#[derive(Default)]
struct Processes {
    ids: Vec<String>,
    last_answer: u64,
    are_several: bool,
}

/// What an answer reveals.
#[derive(Debug, PartialEq, Eq)]
enum Revealed {
    Nothing,
    /// The server restarted at this time.
    Restart(u64),
    /// An earlier process has answered again, so the address leads to several.
    SeveralServers,
}

impl Processes {
    /// A known or an old process is no restart, but another server behind a load balancer.
    fn note(&mut self, id: String, uptime: Duration, now: u64) -> Revealed {
        let previous = std::mem::replace(&mut self.last_answer, now);
        if self.ids.contains(&id) {
            let is_first_return =
                self.ids.last() != Some(&id) && !std::mem::replace(&mut self.are_several, true);
            return if is_first_return { Revealed::SeveralServers } else { Revealed::Nothing };
        }
        self.ids.push(id);
        let silence = Duration::from_nanos(now.saturating_sub(previous));
        let is_younger_than_run = uptime <= Duration::from_nanos(now) + UPTIME_ROUNDING;
        let is_young = uptime <= silence + UPTIME_ERROR && is_younger_than_run;
        match self.ids.len() > 1 && is_young && !self.are_several {
            true => Revealed::Restart(now - uptime.min(silence).as_nanos() as u64),
            false => Revealed::Nothing,
        }
    }
}

/// Whether a server answered when it was last asked.
struct Reach {
    answers: bool,
    time: u64,
}

/// Waits in short steps, so that a stall of the harness uses up only one of them.
async fn in_ticks(time: Duration) {
    for _ in 0..time.as_millis() / TICK.as_millis() {
        sleep(TICK).await;
    }
}

/// What the history says about each server so far.
pub(super) struct ServerLog {
    cluster: Arc<Cluster>,
    recorder: Arc<Recorder>,
    known: Mutex<BTreeMap<String, ServerEvent>>,
    processes: Mutex<BTreeMap<String, Processes>>,
    /// Has only the servers that others manage, from their first answer on.
    reach: Mutex<BTreeMap<String, Reach>>,
}

impl ServerLog {
    /// Records the addresses of existing servers at once, so that every message can use them.
    pub(super) fn new(cluster: &Arc<Cluster>, recorder: &Arc<Recorder>) -> Arc<Self> {
        let log = ServerLog {
            cluster: Arc::clone(cluster),
            recorder: Arc::clone(recorder),
            known: Mutex::default(),
            processes: Mutex::default(),
            reach: Mutex::default(),
        };
        log.note_addresses();
        Arc::new(log)
    }

    /// Asks the servers periodically until the future is dropped.
    pub(super) async fn watch(self: Arc<Self>) {
        let mut unanswered = 0;
        loop {
            if !self.is_managed_by_others() {
                sleep(POLL_INTERVAL).await;
                self.refresh().await;
                continue;
            }
            // A short pause of a server would fit between two regular polls.
            if timeout(POLL_INTERVAL, self.more_unanswered_than(unanswered)).await.is_ok() {
                unanswered = self.recorder.counts().info.load(Relaxed);
                tokio::join!(self.ask_all(AFTER_TIMEOUT), sleep(AFTER_TIMEOUT));
            } else {
                self.refresh().await;
            }
        }
    }

    async fn more_unanswered_than(&self, count: u64) {
        while self.recorder.counts().info.load(Relaxed) <= count {
            sleep(TICK).await;
        }
    }

    /// Asks every server once.
    pub(super) async fn refresh(&self) {
        self.ask_all(TIMEOUT).await;
    }

    async fn ask_all(&self, patience: Duration) {
        let asks: Vec<_> = self.note_addresses().into_iter().map(|node| self.ask(node, patience)).collect();
        futures_all(asks).await;
    }

    fn is_managed_by_others(&self) -> bool {
        let target = self.cluster.adapter();
        let has_endpoint = |node: &NodeAddress| target.existing_servers().endpoint(node).is_some();
        target.capabilities().attachment.is_some() || self.cluster.addresses().iter().any(has_endpoint)
    }

    async fn describe(&self, node: &NodeAddress, patience: Duration) -> Option<ServerInfo> {
        let question = self.cluster.adapter().inspection().describe(node, self.cluster.options());
        if !self.is_managed_by_others() {
            return timeout(patience, question).await.ok().flatten();
        }
        let answer = tokio::select! {
            biased;
            answer = question => answer,
            () = in_ticks(patience) => None,
        };
        self.note_reach(node, answer.is_some());
        answer
    }

    fn note_reach(&self, node: &NodeAddress, answers: bool) {
        let mut all = self.reach.lock().unwrap_or_else(PoisonError::into_inner);
        let node = node.name.to_string();
        // Many servers cannot describe themselves at all.
        if !answers && !all.contains_key(&node) {
            return;
        }
        let before = all.insert(node.clone(), Reach { answers, time: self.recorder.now() });
        if let Some(before) = before.filter(|before| before.answers != answers) {
            record_event(&self.recorder, &ReachEvent { node, answers, after: before.time });
        }
    }

    async fn ask(&self, node: NodeAddress, patience: Duration) {
        if !self.cluster.is_probed(&node.name) {
            return;
        }
        let answer = self.describe(&node, patience).await;
        let Some(ServerInfo { product, version, role, process, .. }) = answer else { return };
        let short = |text: String| shorten(&text, MAX_CHARS);
        self.note(&node, |server| {
            server.product = Some(short(product));
            server.version = version.map(short).or(server.version.take());
            server.role = role.map(short);
        });
        // The harness records the restarts of its own servers as faults or crashes.
        if let Some((id, uptime)) =
            process.filter(|_| self.cluster.adapter().existing_servers().endpoint(&node).is_some())
        {
            let mut all = self.processes.lock().unwrap_or_else(PoisonError::into_inner);
            let node = node.name.to_string();
            match all.entry(node.clone()).or_default().note(id, uptime, self.recorder.now()) {
                Revealed::Nothing => {}
                Revealed::Restart(started) => record_event(&self.recorder, &RestartEvent { node, started }),
                Revealed::SeveralServers => {
                    let text = format!(
                        "{node} leads to different servers, as a balancer or a name with several addresses does"
                    );
                    record_event(&self.recorder, &WarningEvent::new(text));
                }
            }
        }
    }

    /// Returns all nodes, including servers that clients discovered during the run. Those have the next
    /// free names.
    pub(super) fn note_addresses(&self) -> Vec<NodeAddress> {
        let (target, planned) = (self.cluster.adapter(), self.cluster.addresses());
        let discovered = (planned.len() + 1..=MAX_NODES).map_while(|number| {
            let node = NodeAddress { name: format!("n{number}").as_str().into(), ..planned.first()?.clone() };
            target.existing_servers().endpoint(&node).map(|_| node)
        });
        let nodes: Vec<_> = planned.iter().cloned().chain(discovered).collect();
        for node in &nodes {
            self.note(node, |server| server.address = target.existing_servers().endpoint(node));
        }
        nodes
    }

    /// Records the command line of the first server that was started. No word of it has one of the `secrets`.
    pub(super) fn note_command(&self, secrets: &[String]) {
        // A file that seems to hold a password may pass it on in any form.
        if !Index::read(&self.recorder.beside("")).withheld.is_empty() {
            return;
        }
        let mut names = self.cluster.names().iter();
        let Some((node, process)) = names.find_map(|name| Some((name, self.cluster.last_process(name)?)))
        else {
            return;
        };
        // The arguments of a built-in server follow from the plan.
        let (Program::Path(program) | Program::Brought(program)) = process.program else { return };
        let mut words = vec![program.display().to_string()];
        words.extend(without_secrets(&process.args, secrets));
        record_event(&self.recorder, &CommandEvent { node: node.clone(), words });
    }

    fn note(&self, node: &NodeAddress, change: impl FnOnce(&mut ServerEvent)) {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let server = known.entry(node.name.to_string()).or_default();
        server.node = node.name.to_string();
        let before = server.clone();
        change(server);
        if *server != before {
            record_event(&self.recorder, &*server);
        }
    }
}

pub(super) fn without_secrets(arguments: &[String], secrets: &[String]) -> Vec<String> {
    let spelled = Vec::from_iter(secrets.iter().filter(|it| !it.is_empty()).flat_map(|it| spellings(it)));
    let names_secret = |name: &str| SECRET_WORDS.iter().any(|part| name.to_lowercase().contains(part));
    let mut previous = "";
    let mut words = Vec::new();
    for word in arguments {
        let follows_name =
            names_secret(previous) && !previous.contains(['=', '/']) && !word.starts_with("--");
        let is_secret = follows_name
            || word.split_once('=').is_some_and(|(name, _)| names_secret(name))
            || spells_password(word, false)
            || spelled.iter().any(|secret| word.contains(secret));
        words.push(if is_secret { "***".to_owned() } else { word.clone() });
        previous = word;
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_keeps_its_flags_and_no_secret() {
        let arguments = "-f 0 -password $x1 --auth=x2 --port 7 --requirepass x3 abc --peer redis://u:x4@db";
        let arguments = Vec::from_iter(arguments.split(' ').map(str::to_owned));
        assert_eq!(
            without_secrets(&arguments, &["abc".to_owned(), String::new()]).join(" "),
            "-f 0 -password *** *** --port 7 --requirepass *** *** --peer ***"
        );
    }

    #[test]
    fn only_a_new_and_young_process_is_a_restart() {
        const SECOND: u64 = 1_000_000_000;
        let revealed = |answers: &[(&str, u64, u64)]| {
            let mut processes = Processes::default();
            let note = |&(id, uptime, now): &(&str, u64, u64)| {
                processes.note(id.into(), Duration::from_secs(uptime), now * SECOND)
            };
            Vec::from_iter(answers.iter().map(note).filter(|it| *it != Revealed::Nothing))
        };
        let restarts = revealed(&[("a", 0, 1), ("a", 3, 4), ("b", 900, 10), ("c", 1, 13), ("d", 5, 16)]);
        assert_eq!(restarts, [Revealed::Restart(12 * SECOND), Revealed::Restart(13 * SECOND)]);
        let rounded_up = revealed(&[("a", 900, 0), ("b", 4, 3)]);
        assert_eq!(rounded_up, [Revealed::Restart(0)]);
        let behind_balancer = revealed(&[("a", 2, 0), ("b", 2, 0), ("a", 5, 3), ("c", 1, 6), ("b", 9, 9)]);
        assert_eq!(behind_balancer, [Revealed::SeveralServers]);
    }
}
