//! The `[membership]` table: membership changes through etcd's cluster API.

use std::collections::BTreeSet;
use std::path::Path;

use async_trait::async_trait;
use checkers::Name;

use super::{FileTarget, option_error};
use crate::clients::etcd::EtcdClient;
use crate::clients::etcd::members::{Member, MembershipGoal, change_members};
use crate::membership::{JoiningOrder, Membership};
use crate::types::{NodeAddress, OptionError, ProcessSpec, TargetOptions};

struct MemberAddress<'a> {
    name: &'a Name,
    /// The client address.
    address: String,
    peer_url: String,
    client: EtcdClient,
}

#[async_trait]
impl Membership for FileTarget {
    async fn members(&self, cluster: &[NodeAddress]) -> Result<BTreeSet<Name>, String> {
        let addresses = self.addresses(cluster)?;
        names(&addresses, &ask(&addresses, None, MembershipGoal::Nothing).await?, |member| !member.learner)
    }

    async fn add(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        let addresses = self.addresses(cluster)?;
        let url = peer_url(&addresses, node)?;
        let members = ask(&addresses, Some(node), MembershipGoal::Member(url)).await?;
        names(&addresses, &members, |_| true).map(drop)
    }

    async fn remove(&self, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
        let addresses = self.addresses(cluster)?;
        let url = peer_url(&addresses, node)?;
        let members = ask(&addresses, Some(node), MembershipGoal::Stranger(url)).await?;
        // Fail on an unknown peer URL, since the node may still be a member under that URL.
        names(&addresses, &members, |_| true).map(drop)
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        // etcd only starts if it is given exactly the current members.
        let asked = async {
            let addresses = self.addresses(cluster)?;
            names(&addresses, &ask(&addresses, Some(node), MembershipGoal::Nothing).await?, |_| true)
        };
        let members = asked.await.map_err(|reason| OptionError { reason })?;
        self.start(node, cluster, data_dir, options, Some(&members)).map_err(option_error)
    }

    fn joining_order(&self) -> JoiningOrder {
        JoiningOrder::AddThenStart
    }
}

impl FileTarget {
    /// Returns the addresses with which the nodes were last started.
    fn addresses<'a>(&self, cluster: &'a [NodeAddress]) -> Result<Vec<MemberAddress<'a>>, String> {
        let entry = |node: &'a NodeAddress| {
            let started = self.last_start(&node.name)?;
            let peer_url = started.peer_url.clone().ok_or("the target file has no [membership] table")?;
            let settings = self.definition.client.settings(&self.templates, &started.scope);
            let client = EtcdClient::from_file(&settings.map_err(|error| error.to_string())?);
            Ok(MemberAddress { name: &node.name, address: started.address.clone(), peer_url, client })
        };
        cluster.iter().map(entry).collect()
    }
}

/// Reconciles through every node except `about`, which may be down or unaware of its removal.
async fn ask(
    addresses: &[MemberAddress<'_>],
    about: Option<&NodeAddress>,
    goal: MembershipGoal<'_>,
) -> Result<Vec<Member>, String> {
    let client = &addresses.first().ok_or("the cluster has no nodes")?.client;
    let others = addresses.iter().filter(|entry| about.is_none_or(|node| node.name != *entry.name));
    let addresses: Vec<String> = others.map(|entry| entry.address.clone()).collect();
    change_members(client, &addresses, goal).await
}

fn peer_url<'a>(addresses: &'a [MemberAddress<'_>], node: &NodeAddress) -> Result<&'a str, String> {
    let entry = addresses.iter().find(|entry| *entry.name == node.name);
    entry.map(|entry| entry.peer_url.as_str()).ok_or_else(|| format!("unknown node {}", node.name))
}

/// Returns the node names of the members that satisfy `counts`.
fn names(
    addresses: &[MemberAddress<'_>],
    members: &[Member],
    counts: impl Fn(&Member) -> bool,
) -> Result<BTreeSet<Name>, String> {
    let name = |member: &Member| {
        let entry = addresses.iter().find(|entry| member.peer_urls.contains(&entry.peer_url));
        entry.map(|entry| entry.name.clone()).ok_or_else(|| {
            let urls = member.peer_urls.join(", ");
            format!("no node has the peer URL {urls}; correct `peer` in [membership]")
        })
    };
    let mut names = BTreeSet::new();
    for member in members.iter().filter(|member| counts(member)) {
        names.insert(name(member)?);
    }
    Ok(names)
}
