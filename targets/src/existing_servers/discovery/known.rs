//! What the surveys have shown of a system so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use checkers::Name;
use serving::internal::CollectTree;

use super::entrances::SoundAddress;
use super::report::{Problem, Role};
use super::sentinel::Sentinels;
use super::survey::Survey;

/// How the servers work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Topology {
    #[default]
    Single,
    Replicated,
    Sentinel,
    Cluster,
    /// Redis servers that do not know each other, as in Redlock.
    Independent,
    Etcd,
}

/// A server that stores data.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    /// `n1`, `n2` and so on for the servers that answered at the first contact, otherwise the address.
    pub(crate) name: Name,
    pub(crate) address: String,
    /// The role when the server last answered.
    pub(crate) role: Role,
    pub(crate) version: Option<String>,
    /// Whether it is a front whose server has an entry of its own.
    pub(super) is_only_front: bool,
}

#[derive(Default)]
pub(super) struct Known {
    pub(super) servers: Vec<Server>,
    pub(super) topology: Topology,
    /// The given addresses, if clients must go through them.
    pub(super) fronts: Vec<String>,
    pub(super) sound: Vec<SoundAddress>,
    pub(super) reader: Option<String>,
    pub(super) has_demoted_connection: bool,
    pub(super) sentinels: Option<Sentinels>,
    pub(super) uses_fallback: bool,
    /// The number of primaries at the first contact.
    pub(super) primaries: usize,
    /// Whether the selected containers announced a server that the first contact could not reach.
    pub(super) is_part_of_system: bool,
    /// Whether etcd may have members that a proxy or `discover=false` keeps from the run.
    pub(super) has_hidden_members: bool,
    /// Maps announced addresses to dialled ones.
    pub(super) aliases: BTreeMap<String, String>,
    /// The addresses that may lead to further servers.
    pub(super) hints: BTreeSet<String>,
    /// The announced addresses that refused the login or are otherwise wrong.
    pub(super) excluded: BTreeSet<String>,
    /// Those of them that refused the login, with the error. An operator may yet add the user.
    pub(super) refusals: BTreeMap<String, String>,
    /// The addresses of the members in the latest survey.
    pub(super) answering: BTreeSet<String>,
    /// The evidence, if the last attempt at a first contact found servers of different systems.
    pub(super) mismatch: Option<String>,
    pub(super) is_refreshing: bool,
    pub(super) refreshed: Option<Instant>,
}

impl Known {
    pub(super) fn add(&mut self, name: &str, address: &str) -> &mut Server {
        let index = self.servers.iter().position(|server| server.address == address).unwrap_or_else(|| {
            self.servers.push(Server {
                name: name.into(),
                address: address.to_owned(),
                role: Role::Unknown,
                version: None,
                is_only_front: false,
            });
            self.servers.len() - 1
        });
        &mut self.servers[index]
    }

    pub(super) fn entrances(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| self.fronts.is_empty() || self.fronts.contains(&server.address))
    }

    /// Takes in the result of a survey, and returns its members.
    pub(super) fn update(&mut self, survey: &Survey<'_>) -> Vec<Server> {
        self.answering = survey.members.iter().map(|member| member.address.clone()).collect_set();
        self.aliases.extend(survey.all_aliases());
        for front in self.fronts.clone().iter().filter(|front| survey.aliases.contains_key(*front)) {
            let behind = survey.members.iter().find(|member| member.address == survey.aliases[front]);
            let server = self.add(front, front);
            server.is_only_front = true;
            server.role = behind.map_or(Role::Unknown, |member| member.role);
            self.answering.insert(front.clone());
        }
        // Where a front leads can change.
        self.aliases.retain(|announced, _| !self.fronts.contains(announced));
        for (peer, problem) in &survey.problems {
            if matches!(problem, Problem::Refused { .. }) {
                self.excluded.insert(peer.address.clone());
            }
            if matches!(problem, Problem::Refused { remedy: Some(_), .. }) {
                self.refusals.insert(peer.address.clone(), problem.text());
            }
        }
        let members = survey.members.iter().map(|report| {
            let server = self.add(&report.address, &report.address);
            server.role = report.role;
            server.version = report.version.clone();
            server.is_only_front = false;
            server.clone()
        });
        members.collect()
    }
}
