//! The part of a simulation that does not depend on the kind of server.

use tokio::sync::oneshot;

use super::disk::{DiskFault, Loss};
use super::heap::Micros;
use super::host::{Exit, Host, take_log};
use super::journal::Journal;
use super::links::{LinkFault, Links, Party};
use super::model::Fact;
use super::trace::Tracer;

/// A request or a response of any core.
pub(super) type Payload = Box<dyn std::any::Any + Send>;

pub(super) struct Common {
    pub(super) now: Micros,
    pub(super) hosts: Vec<Host>,
    pub(super) links: Links,
    pub(super) tracer: Tracer,
    pub(super) journal: Journal,
    pub(super) keeps_logs: bool,
    /// The servers that have exited by themselves since the world last reported that.
    pub(super) crashed: Vec<usize>,
    /// The number of requests that a client may be waiting for.
    pub(super) open: usize,
    pub(super) in_flight: usize,
}

/// A simulation of any kind of server.
pub(super) trait DynEngine: Send {
    fn common(&mut self) -> &mut Common;
    fn advance(&mut self, to: Micros);
    fn next_time(&self) -> Option<Micros>;
    fn start(&mut self, server: usize, words: &[String]);
    fn stop(&mut self, server: usize, loss: Loss) -> usize;
    fn pause(&mut self, server: usize, is_paused: bool);
    fn set_disk(&mut self, server: usize, fault: DiskFault) -> u64;
    fn degrade(&mut self, fault: &dyn Fn(usize, usize) -> LinkFault) -> Vec<(usize, usize, u64)>;
    fn ask(&mut self, server: usize, client: Party, request: Payload, reply: oneshot::Sender<Payload>);
}

impl Common {
    pub(super) fn new(seed: u64, servers: usize) -> Self {
        Common {
            now: 0,
            hosts: (0..servers).map(|_| Host::default()).collect(),
            links: Links::new(seed, servers),
            tracer: Tracer::new(servers),
            journal: Journal::default(),
            keeps_logs: false,
            crashed: Vec::new(),
            open: 0,
            in_flight: 0,
        }
    }

    /// Moves what a server has just logged to its log and to the journal.
    pub(super) fn collect_log(&mut self, server: usize) {
        if !self.keeps_logs {
            return;
        }
        let log = take_log();
        self.hosts[server].write_log(self.now, &log);
        for line in log.lines() {
            let line = line.trim_start();
            self.journal.note(self.now, server, "log", line.strip_prefix("INFO ").unwrap_or(line));
        }
    }

    /// Compares a fact with those that were stated before.
    pub(super) fn fact(&mut self, server: usize, fact: Fact, words: &dyn Fn() -> String) {
        let is_conflict = self.tracer.fact(self.now, server, fact);
        if !self.journal.is_on {
            return;
        }
        if !is_conflict {
            self.journal.fact(self.now, server, &fact, words);
        } else if let Some(sentence) = self.journal.conflict(self.now, server, &fact, &words()) {
            self.tracer.disagree(self.now, &sentence);
        }
    }

    /// Ends the process of a server.
    pub(super) fn end(&mut self, server: usize, exit: Exit, loss: Loss) {
        let process = &mut self.hosts[server].process;
        let text = match (&exit, loss) {
            (_, Loss::Everything) => "the disk was wiped",
            (_, Loss::Unsynced | Loss::Torn) => "power failure",
            (Exit::Failed(_, reason), _) => reason,
            (Exit::Failpoint, _) => "crashed at a failpoint",
            (Exit::Stopped, _) if process.is_running() => "killed",
            (Exit::Stopped, _) => "",
        };
        if !text.is_empty() {
            self.journal.crash(self.now, server, text);
        }
        process.exit.get_or_insert(exit);
        process.is_paused = false;
        self.links.disconnect(server);
        self.tracer.event(self.now, server, 0);
        self.tracer.sample(&self.hosts, self.in_flight);
    }
}
