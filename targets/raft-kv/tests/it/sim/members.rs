//! Simulates membership changes and lost disks.

use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;

use raft_kv::api::Request;
use raft_kv::core::{Input, Raft, Token};
use raft_kv::types::{Members, NodeId};

use super::check::{Invariant, Violation, violation};
use super::simulation::{Server, Simulation};

/// The cluster never shrinks below this size.
const MIN_MEMBERS: usize = 2;

/// The maximum number of changes that restoring the membership may take.
const MAX_REPAIRS: usize = 40;

impl Simulation {
    /// Asks the leader to repair the membership or to remove a random member.
    pub fn change_members(&mut self) -> Result<(), Violation> {
        let Some((leader, members)) = self.view_of_leader() else {
            return Ok(());
        };
        let random_server = *self.ids().choose(&mut self.rng).expect("a server");
        let request = match self.repair(&members) {
            // Remove lost servers first. Removing live ones instead could leave no majority.
            Some(repair @ Request::RemoveServer { .. }) => repair,
            Some(repair) if self.rng.random_bool(0.7) => repair,
            _ if members.len() > MIN_MEMBERS && members.contains_key(&random_server) => {
                Request::RemoveServer { id: random_server }
            }
            _ => return Ok(()),
        };
        self.request_change(leader, request)
    }

    /// Changes the membership until it consists of exactly the existing servers.
    pub fn repair_members(&mut self) -> Result<(), Violation> {
        for _ in 0..MAX_REPAIRS {
            if let Some((leader, members)) = self.view_of_leader() {
                let Some(repair) = self.repair(&members) else {
                    return Ok(());
                };
                self.request_change(leader, repair)?;
            }
            self.run(Duration::from_millis(200))?;
        }
        let rafts = self.present().filter_map(|(_, server)| Some(server.raft.as_ref()?.status()));
        violation(
            Invariant::Liveness,
            format!("the membership could not be repaired: {:#?}", rafts.collect::<Vec<_>>()),
        )
    }

    /// Destroys a server's disk if the cluster can tolerate it. The replacement has a new identity and
    /// waits to be added.
    pub fn lose_disk(&mut self, id: NodeId) {
        if !self.can_lose_disk(id) {
            return;
        }
        self.kill(id, true);
        self.lost_disks += 1;
        let successor = if self.scenario.reuses_identity {
            let founders = self.servers[&id].founders.clone();
            self.servers.insert(id, Server::new(founders));
            id
        } else {
            self.servers.get_mut(&id).expect("a server").gone = true;
            let successor = id.with_suffix(self.lost_disks).expect("a short name");
            self.servers.insert(successor, Server::new(Members::new()));
            successor
        };
        self.start(successor);
    }

    /// Raft tolerates losing only a minority, so all servers must have seen the removal of the
    /// previously lost server.
    fn can_lose_disk(&self, id: NodeId) -> bool {
        let mut views = self.present().map(|(_, server)| server.raft.as_ref().map(Raft::members));
        views.all(|members| {
            members.is_some_and(|members| {
                let all_there = members.keys().all(|member| !self.servers[member].gone);
                all_there && (members.len() > MIN_MEMBERS || !members.contains_key(&id))
            })
        })
    }

    fn repair(&self, members: &Members) -> Option<Request> {
        let gone = members.keys().find(|id| self.servers[id].gone);
        let missing = self.ids().into_iter().find(|id| !members.contains_key(id));
        let add = |id| Request::AddServer { id, address: String::new() };
        gone.map(|id| Request::RemoveServer { id: *id }).or_else(|| missing.map(add))
    }

    fn view_of_leader(&self) -> Option<(NodeId, Members)> {
        let &(_, leader) = self.leaders().first()?;
        let members = self.servers[&leader].raft.as_ref().map(Raft::members)?;
        Some((leader, members.clone()))
    }

    pub fn request_change(&mut self, leader: NodeId, request: Request) -> Result<(), Violation> {
        self.last_token += 1;
        let token = Token(self.last_token);
        self.input(leader, Input::Request { token, request })
    }
}
