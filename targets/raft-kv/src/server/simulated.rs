//! Lets the server run in a simulation. The disk behaves as [`storage`](crate::storage) does, with the same
//! seeded bugs and failpoints.

use serving::internal::{RecentKeys, field, shown};
use serving::server::NodeArgs;
use serving::simulator::{Digest, Fact, Observation, Simulated, Stage};

use super::{Options, RaftServer, words};
use crate::api::{Request, Response, RoleName};
use crate::bugs::Bug;
use crate::core::{Durable, Event, Log, Message, Outputs, Persist};
use crate::failpoints::{Failpoint, Failpoints};
use crate::types::{HardState, Identity, NodeId, Payload};

const LEADER: &str = "the leader of term";

impl Simulated for RaftServer {
    type Args = Options;
    type Disk = Durable;

    fn node(options: &Options) -> &NodeArgs {
        &options.args.place
    }

    fn recover(options: &Options, identity: &Identity, disk: &Durable, seed: u64) -> Result<Self, String> {
        let server = RaftServer::new(options, identity, disk.clone(), seed, Failpoints::default());
        Ok(RaftServer { facts: Some(Vec::new()), ..server.map_err(|error| error.to_string())? })
    }

    fn apply(disk: &mut Durable, write: Persist) {
        match write {
            Persist::HardState(hard) => disk.hard = hard,
            Persist::Entries(entries) => {
                for entry in entries {
                    disk.log.truncate_from(entry.index);
                    disk.log.push(entry);
                }
            }
            Persist::Snapshot { snapshot, base, tail } => {
                (disk.snapshot, disk.log) = (Some(snapshot), Log::new(base, tail));
            }
        }
    }

    /// Replaces the snapshot and not the log, and then does what recovery does.
    fn apply_half(disk: &mut Durable, write: Persist) {
        let Persist::Snapshot { snapshot, .. } = write else { return };
        let (index, term) = (snapshot.meta.index, snapshot.meta.term);
        if disk.log.term(index) != Some(term) {
            disk.log.reset(index, term);
        }
        disk.snapshot = Some(snapshot);
    }

    fn syncs(options: &Options, writes: &[Persist]) -> bool {
        // BUG raft.reply-before-fsync: entries stay in the page cache until a later fsync.
        !(options.args.bug.contains(&Bug::ReplyBeforeFsync)
            && writes.iter().all(|write| matches!(write, Persist::Entries(_))))
    }

    fn ignores_failed_fsync(options: &Options) -> bool {
        // BUG raft.ignores-fsync-error: the entries are acknowledged anyway.
        options.args.bug.contains(&Bug::IgnoresFsyncError)
    }

    fn reach(&self, stage: Stage, write: &Persist) {
        let failpoint = match (stage, write) {
            (Stage::BeforeWrite, Persist::Snapshot { .. }) => Failpoint::BeforeSnapshotRename,
            (Stage::Halfway, Persist::Snapshot { .. }) => Failpoint::BetweenSnapshotAndLog,
            (Stage::BeforeFsync, Persist::HardState(HardState { vote: Some(_), .. })) => {
                Failpoint::BeforeVoteFsync
            }
            (Stage::AfterFsync, Persist::HardState(HardState { vote: Some(_), .. })) => {
                Failpoint::AfterVoteFsync
            }
            (Stage::BeforeFsync, Persist::Entries(_)) => Failpoint::BeforeAppendFsync,
            (Stage::AfterFsync, Persist::Entries(_)) => Failpoint::AfterAppendFsync,
            _ => return,
        };
        self.failpoints.iter().for_each(|failpoints| failpoints.hit(failpoint));
    }

    fn observe(&self) -> Observation {
        let (raft, mut seen) = (&self.raft, Observation::default());
        seen.role = raft.role_name() as u64 | (raft.members().len() as u64) << 2;
        (seen.term, seen.last_term) = (raft.term(), raft.log().last_term());
        (seen.last, seen.committed) = (raft.log().last_index(), raft.commit());
        seen
    }

    fn leads(&self) -> bool {
        self.raft.role_name() == RoleName::Leader
    }

    fn take_facts(&mut self) -> Vec<Fact> {
        self.facts.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn describe_message(&self, message: &Message) -> String {
        words::message(message)
    }

    fn describe_request(request: &Request) -> String {
        words::request(request)
    }

    fn describe_response(response: &Response) -> String {
        words::response(response)
    }

    fn describe_fact(&self, fact: &Fact) -> String {
        if fact.subject == LEADER {
            return format!("won term {}", fact.key);
        }
        self.describe_value(fact)
            .map(|value| format!("applied entry {} ({value})", fact.key))
            .unwrap_or_default()
    }

    fn describe_value(&self, fact: &Fact) -> Option<String> {
        if fact.subject == LEADER {
            return Some(self.id.to_string());
        }
        let entry = self.raft.log().get(fact.key)?;
        Some(format!("{}, term {}", words::payload(&entry.payload), entry.term))
    }

    fn state(&self) -> Vec<(String, String)> {
        let raft = &self.raft;
        let mut state = vec![
            field("role", &raft.role_name()),
            field("term", &raft.term()),
            field("leader", &shown(raft.leader())),
            field("last entry", &raft.log().last_index()),
            field("committed", &raft.commit()),
            field("members", &words::members(raft.members())),
        ];
        state.extend(self.recent.fields(&|key| words::value(&raft.machine().get(key))));
        state
    }
}

pub(super) fn note_keys(outputs: &Outputs, recent: &mut RecentKeys) {
    for entry in &outputs.applied {
        if let Payload::Command(it) = &entry.payload {
            recent.touch(it.command.key());
        }
    }
}

/// States election safety and state machine safety (figure 3). A breach of the other properties leads to a
/// breach of the second.
pub(super) fn add_facts(id: NodeId, outputs: &Outputs, facts: &mut Vec<Fact>) {
    for event in &outputs.events {
        if let Event::Role { role: RoleName::Leader, term, .. } = event {
            facts.push(Fact { subject: LEADER, key: *term, value: Digest::of(id) });
        }
    }
    for entry in &outputs.applied {
        let payload = match &entry.payload {
            Payload::Noop => 0,
            Payload::Register => 1,
            Payload::Command(command) => Digest::of((command.session, command.seq)),
            Payload::Members(members) => Digest::of(members),
        };
        facts.push(Fact { subject: "entry", key: entry.index, value: Digest::of((entry.term, payload)) });
    }
}
