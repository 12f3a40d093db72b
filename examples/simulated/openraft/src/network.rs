//! The library's calls, as messages.

use std::io::{Error, ErrorKind};

use openraft::error::{Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, RaftNetwork, RaftNetworkFactory, Snapshot, SnapshotMeta, Vote};
use serde::{Deserialize, Serialize};
use stormglass_simulation::Io;

use crate::Types;
use crate::log::Log;
use crate::machine::State;

type CallError = RPCError<u64, EmptyNode, RaftError<u64>>;

#[derive(Serialize, Deserialize)]
pub enum Call {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<u64>),
    Snapshot(Vote<u64>, SnapshotMeta<u64, EmptyNode>, State),
}

#[derive(Serialize, Deserialize)]
pub enum Reply {
    Append(AppendEntriesResponse<u64>),
    Vote(VoteResponse<u64>),
    Snapshot(SnapshotResponse<u64>),
}

/// Numbers a node such as `n3` or `n3#1a2b3c4d`. Raft needs a new id for a node that has lost its disk.
pub fn id_of(name: &str) -> u64 {
    let (number, suffix) = name[1..].split_once('#').unwrap_or((&name[1..], "0"));
    u64::from_str_radix(suffix, 16).expect("a suffix") << 8 | number.parse::<u64>().expect("a number")
}

pub fn name_of(id: u64) -> String {
    if id < 256 { format!("n{id}") } else { format!("n{}#{:08x}", id & 255, id >> 8) }
}

pub struct Network {
    pub io: Io,
    pub log: Log,
}

pub struct Peer {
    io: Io,
    log: Log,
    id: u64,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Peer {
        Peer { io: self.io.clone(), log: self.log.clone(), id }
    }
}

impl Peer {
    async fn call(&self, call: Call, option: RPCOption) -> Result<Reply, NetworkError> {
        let reply = self.io.call(&name_of(self.id), call, option.hard_ttl()).await;
        reply.ok_or_else(|| NetworkError::new(&Error::from(ErrorKind::TimedOut)))
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, CallError> {
        let last =
            request.entries.last().map(|entry| &entry.log_id).or(request.prev_log_id.as_ref()).copied();
        let Reply::Append(response) = self.call(Call::Append(request), option).await? else { unreachable!() };
        if response.is_success() {
            self.log.acknowledge(self.id, last);
        }
        Ok(response)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, CallError> {
        let Reply::Vote(response) = self.call(Call::Vote(request), option).await? else { unreachable!() };
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<Types>,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let last = snapshot.meta.last_log_id;
        let call = Call::Snapshot(vote, snapshot.meta, *snapshot.snapshot);
        let Reply::Snapshot(response) = self.call(call, option).await? else { unreachable!() };
        if response.vote == vote {
            self.log.acknowledge(self.id, last);
        }
        Ok(response)
    }
}
