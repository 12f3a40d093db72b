//! `[membership]`: members that come and go, where the client's protocol can ask for that.

use std::collections::BTreeSet;
use std::path::Path;

use async_trait::async_trait;
use checkers::Name;

use super::{FileTarget, option_error};
use crate::clients::etcd::members::{Member, MembershipGoal, reconcile};
use crate::membership::{JoiningOrder, Membership};
use crate::target::{NodeAddress, OptionError, ProcessSpec, TargetOptions};

/// A node, as etcd knows it.
struct MemberAddress<'a> {
    name: &'a Name,
    /// Where clients reach it.
    address: String,
    /// Where its peers do.
    peer_url: String,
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
        // Nobody was removed if the node was a member under another URL.
        names(&addresses, &members, |_| true).map(drop)
    }

    async fn joining_process(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        // It does not start unless it is told exactly of those who are members now.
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
    /// Where the nodes are, as their last start has it.
    fn addresses<'a>(&self, cluster: &'a [NodeAddress]) -> Result<Vec<MemberAddress<'a>>, String> {
        let entry = |node: &'a NodeAddress| {
            let started = self.last_start(&node.name)?;
            let peer_url = started.peer_url.clone().ok_or("its file has no [membership]")?;
            Ok(MemberAddress { name: &node.name, address: started.address.clone(), peer_url })
        };
        cluster.iter().map(entry).collect()
    }
}

/// Asks the nodes but `about`, whose server may be down, or not know that it was removed.
async fn ask(
    addresses: &[MemberAddress<'_>],
    about: Option<&NodeAddress>,
    goal: MembershipGoal<'_>,
) -> Result<Vec<Member>, String> {
    let others = addresses.iter().filter(|entry| about.is_none_or(|node| node.name != *entry.name));
    let addresses: Vec<String> = others.map(|entry| entry.address.clone()).collect();
    reconcile(&addresses, goal).await
}

fn peer_url<'a>(addresses: &'a [MemberAddress<'_>], node: &NodeAddress) -> Result<&'a str, String> {
    let entry = addresses.iter().find(|entry| *entry.name == node.name);
    entry.map(|entry| entry.peer_url.as_str()).ok_or_else(|| format!("{} is no node", node.name))
}

/// The nodes that these members are.
fn names(
    addresses: &[MemberAddress<'_>],
    members: &[Member],
    counts: impl Fn(&Member) -> bool,
) -> Result<BTreeSet<Name>, String> {
    let name = |member: &Member| {
        let entry = addresses.iter().find(|entry| member.peer_urls.contains(&entry.peer_url));
        entry.map(|entry| entry.name.clone()).ok_or_else(|| {
            let urls = member.peer_urls.join(", ");
            format!("a member is reached at {urls}, which is no node's `peer` in [membership]")
        })
    };
    members.iter().filter(|member| counts(member)).map(name).collect()
}
