//! The `[membership]` table.
//!
//! | module | purpose |
//! |---|---|
//! | `built_in` | the changes of etcd and NATS, which need no commands |
//! | `commands` | the fields for the user's commands |
//! | `changes` | runs those commands until the list shows a change |
//! | `listing` | reads their list, and finds the one on which a majority agrees |

mod built_in;
mod changes;
mod commands;
mod listing;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

use async_trait::async_trait;
use checkers::Name;
use workloads::internal::{Field, FileError, Text};

use super::client::ClientDefinition;
use super::template::{Scope, Templates};
use super::{FileTarget, option_error};
use crate::adapter::membership::{ChangeError, ChangeRules, JoiningOrder, Membership};
use crate::clients::etcd::members::MembershipGoal;
use crate::types::{NodeAddress, OptionError, ProcessSpec, TargetOptions};
use changes::Changes;
use commands::Commands;
pub(super) use listing::Listed;

#[derive(Debug)]
pub struct MembershipDefinition {
    /// How the cluster names a member: by its peer URL in etcd, and by its server name in NATS.
    pub(super) peer: Text,
    means: Means,
}

/// What performs the changes.
#[derive(Debug)]
enum Means {
    Etcd,
    /// With the login of the system account.
    Nats {
        user: Text,
        password: Text,
    },
    Commands(Box<Commands>),
}

impl MembershipDefinition {
    pub(super) fn read(field: &Field, client: &ClientDefinition) -> Result<Self, FileError> {
        let has_commands = Commands::FIELDS.iter().any(|name| field.get(name).is_some());
        let (means, example) = if client.is_nats() && !has_commands {
            let table = field.table(&["peer", "user", "password"])?;
            let login = |name| table.required(name, "set it to that of the system account")?.text();
            let means = Means::Nats { user: login("user")?, password: login("password")? };
            (means, "the server's name, such as \"{{ node.name }}-{{ generation }}\"")
        } else if client.has_etcd_membership() && !has_commands {
            field.table(&[&["peer"], Commands::FIELDS].concat())?;
            (Means::Etcd, "the node's peer URL, such as \"http://{{ node.ip }}:2380\"")
        } else {
            let table = field.table(&[&["peer"], Commands::FIELDS].concat())?;
            let means = Means::Commands(Box::new(Commands::read(table)?));
            (means, "the text by which `list` names a node, such as \"{{ node.ip }}:7001\"")
        };
        Ok(Self { peer: field.required("peer", &format!("set it to {example}"))?.text()?, means })
    }

    /// Renders the templates for one node.
    pub(super) fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        match &self.means {
            Means::Etcd => Ok(()),
            Means::Nats { user, password } => {
                [user, password].into_iter().try_for_each(|text| templates.render(text, scope).map(drop))
            }
            Means::Commands(commands) => commands.check(templates, scope),
        }
    }
}

/// The identities that a node has had.
#[derive(Clone, Copy, Default)]
pub(super) struct Generation {
    /// How often the node has joined after a removal.
    pub(super) number: u32,
    /// Whether a removal was requested since then.
    is_leaving: bool,
}

#[async_trait]
impl Membership for FileTarget {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        let listed = match self.changes(cluster) {
            Some(changes) => changes.list().await?,
            None => self.reconcile(cluster, None, MembershipGoal::Nothing).await?,
        };
        Ok(listed.voters)
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        if let Some(changes) = self.changes(cluster) {
            self.renew_identity(node, &changes.last_list());
            return changes.add(node).await.map_err(|error| error.to_string());
        }
        let peer = self.member_address(node)?.peer;
        self.reconcile(cluster, Some(node), MembershipGoal::Member(&peer)).await.map(drop)
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        self.try_remove(cluster, node).await.map_err(|error| error.to_string())
    }

    async fn try_remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), ChangeError> {
        if let Some(changes) = self.changes(cluster) {
            return changes.remove(node).await;
        }
        self.note_leaving(&node.name);
        let peer = self.member_address(node).map_err(ChangeError::Unsettled)?.peer;
        let listed = self.reconcile(cluster, Some(node), MembershipGoal::Stranger(&peer)).await;
        listed.map(drop).map_err(ChangeError::Unsettled)
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        // etcd only starts if it is given exactly the current members.
        let listed = match self.changes(cluster) {
            Some(changes) => Ok(changes.last_list()),
            None => self.reconcile(cluster, Some(node), MembershipGoal::Nothing).await,
        };
        let listed = listed.map_err(|reason| OptionError { reason })?;
        self.renew_identity(node, &listed);
        self.start(node, cluster, data_dir, options, Some(&listed.all)).map_err(option_error)
    }

    fn joining_order(&self) -> JoiningOrder {
        match self.means() {
            Some(Means::Etcd) => JoiningOrder::AddThenStart,
            Some(Means::Commands(commands)) if commands.adds_first => JoiningOrder::AddThenStart,
            _ => JoiningOrder::StartThenAdd,
        }
    }

    fn rules(&self) -> ChangeRules {
        match self.means() {
            Some(Means::Commands(commands)) => commands.rules(),
            Some(Means::Etcd) => ChangeRules { exposes_joiner: true, ..ChangeRules::default() },
            Some(Means::Nats { .. }) | None => ChangeRules::default(),
        }
    }
}

impl FileTarget {
    pub(super) fn generations(&self) -> MutexGuard<'_, BTreeMap<Name, Generation>> {
        self.generations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_leaving(&self, node: &Name) {
        self.generations().entry(node.clone()).or_default().is_leaving = true;
    }

    fn means(&self) -> Option<&Means> {
        self.definition.membership.as_ref().map(|membership| &membership.means)
    }

    /// Returns `None` unless the file has commands.
    fn changes<'a>(&'a self, cluster: &'a [NodeAddress]) -> Option<Changes<'a>> {
        let MembershipDefinition { peer, means: Means::Commands(commands) } =
            self.definition.membership.as_ref()?
        else {
            return None;
        };
        Some(Changes { target: self, commands, peer, cluster })
    }

    /// A node whose removal has failed keeps its data, and so its identity.
    fn renew_identity(&self, node: &NodeAddress, listed: &Listed) {
        if let Some(generation) = self.generations().get_mut(&node.name)
            && std::mem::take(&mut generation.is_leaving)
            && !listed.voters.contains(&node.name)
        {
            generation.number += 1;
        }
    }
}
