//! The `[membership]` table: membership changes of etcd and NATS.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

use async_trait::async_trait;
use checkers::Name;
use workloads::internal::{Field, FileError, Text};

use super::client::ClientDefinition;
use super::{FileTarget, option_error};
use crate::adapter::membership::{JoiningOrder, Membership};
use crate::clients::etcd::EtcdClient;
use crate::clients::etcd::members::{MembershipGoal, change_members};
use crate::clients::nats::members::Operator;
use crate::types::{NodeAddress, OptionError, ProcessSpec, TargetOptions};

#[derive(Debug)]
pub struct MembershipDefinition {
    /// How the cluster names a member: by its peer URL in etcd, and by its server name in NATS.
    pub(super) peer: Text,
    /// The user and the password of the system account of NATS. It is `None` for etcd.
    pub(super) system_login: Option<[Text; 2]>,
}

impl MembershipDefinition {
    pub(super) fn read(field: &Field, client: &ClientDefinition) -> Result<Self, FileError> {
        if client.is_nats() {
            let table = field.table(&["peer", "user", "password"])?;
            let login = |name| table.required(name, "set it to that of the system account")?.text();
            let hint = "set it to the server's name, such as \"{{ node.name }}-{{ generation }}\"";
            let peer = table.required("peer", hint)?.text()?;
            return Ok(Self { peer, system_login: Some([login("user")?, login("password")?]) });
        }
        let table = field.table(&["peer"])?;
        if !client.has_etcd_membership() {
            return Err(field
                .at
                .error("membership changes require protocol = \"etcd\" or \"nats\" in [client]"));
        }
        let hint = "set it to the node's peer URL, such as \"http://{{ node.ip }}:2380\"";
        Ok(Self { peer: table.required("peer", hint)?.text()?, system_login: None })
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

struct MemberAddress<'a> {
    name: &'a Name,
    /// The client address.
    address: String,
    peer: String,
}

/// The nodes that the cluster lists.
struct Listed {
    voters: BTreeSet<Name>,
    /// Includes learners.
    all: BTreeSet<Name>,
}

#[async_trait]
impl Membership for FileTarget {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        Ok(self.reconcile(cluster, None, MembershipGoal::Nothing).await?.voters)
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        let peer = self.member_address(node)?.peer;
        self.reconcile(cluster, Some(node), MembershipGoal::Member(&peer)).await.map(drop)
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        let peer = self.member_address(node)?.peer;
        self.generations().entry(node.name.clone()).or_default().is_leaving = true;
        self.reconcile(cluster, Some(node), MembershipGoal::Stranger(&peer)).await.map(drop)
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        // etcd only starts if it is given exactly the current members.
        let listed = self.reconcile(cluster, Some(node), MembershipGoal::Nothing).await;
        let Listed { voters, all } = listed.map_err(|reason| OptionError { reason })?;
        // A node whose removal has failed keeps its data, and so its identity.
        if let Some(generation) = self.generations().get_mut(&node.name)
            && std::mem::take(&mut generation.is_leaving)
            && !voters.contains(&node.name)
        {
            generation.number += 1;
        }
        self.start(node, cluster, data_dir, options, Some(&all)).map_err(option_error)
    }

    fn joining_order(&self) -> JoiningOrder {
        if self.definition.client.is_nats() { JoiningOrder::StartThenAdd } else { JoiningOrder::AddThenStart }
    }
}

impl FileTarget {
    pub(super) fn generations(&self) -> MutexGuard<'_, BTreeMap<Name, Generation>> {
        self.generations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the addresses with which a node was last started.
    fn member_address<'a>(&self, node: &'a NodeAddress) -> Result<MemberAddress<'a>, String> {
        let started = self.last_start(&node.name)?;
        let peer = started.peer_url.clone().ok_or("the target file has no [membership] table")?;
        Ok(MemberAddress { name: &node.name, address: started.address.clone(), peer })
    }

    /// Reconciles through every node except `about`, which may be down or unaware of its removal.
    async fn reconcile(
        &self,
        cluster: &[NodeAddress],
        about: Option<&NodeAddress>,
        goal: MembershipGoal<'_>,
    ) -> Result<Listed, String> {
        let nodes = cluster.iter().map(|node| self.member_address(node)).collect::<Result<Vec<_>, _>>()?;
        let others = nodes.iter().filter(|entry| about.is_none_or(|node| node.name != *entry.name));
        let addresses: Vec<String> = others.map(|entry| entry.address.clone()).collect();
        let mut listed = Listed { voters: BTreeSet::new(), all: BTreeSet::new() };
        for (peers, votes) in self.ask(cluster, &addresses, goal).await? {
            // Fail on an unknown peer, since a node may still be a member under that name.
            let node = nodes.iter().find(|node| peers.contains(&node.peer)).ok_or_else(|| {
                format!("no node is the peer {}; correct `peer` in [membership]", peers.join(", "))
            })?;
            listed.all.insert(node.name.clone());
            listed.voters.extend(votes.then(|| node.name.clone()));
        }
        Ok(listed)
    }

    /// Returns the names of each member, and whether it votes.
    async fn ask(
        &self,
        cluster: &[NodeAddress],
        addresses: &[String],
        goal: MembershipGoal<'_>,
    ) -> Result<Vec<(Vec<String>, bool)>, String> {
        let first = self.last_start(&cluster.first().ok_or("the cluster has no nodes")?.name)?;
        let settings = self.definition.client.settings(&self.templates, &first.scope);
        let settings = settings.map_err(|error| error.to_string())?;
        let Some([user, password]) =
            self.definition.membership.as_ref().and_then(|it| it.system_login.as_ref())
        else {
            let members = change_members(&EtcdClient::from_file(&settings), addresses, goal).await?;
            return Ok(members.into_iter().map(|member| (member.peer_urls, !member.learner)).collect());
        };
        let render = |text| self.templates.render(text, &first.scope).map_err(|error| error.to_string());
        let operator = Operator::new(&settings, (render(user)?, render(password)?));
        Ok(operator.change(addresses, goal).await?.into_iter().map(|name| (vec![name], true)).collect())
    }
}
