//! Drills and command faults on the Redis servers that Stormglass starts.

use serving::internal::CollectTree;

use super::config::{PRIMARY, Settings, Topology};
use super::reshard::{self, RESHARD};
use super::{SENTINEL_PORT, client_address, login};
use crate::clients::redis::Dialer;
use crate::clients::redis::drills::{self, Deployment};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;
use crate::types::{NodeAddress, TargetOptions};

/// Without a cluster size, as in listings, this returns the drills of all topologies.
pub(super) fn offered(options: &TargetOptions) -> Vec<Drill> {
    match Settings::read(options).map(|settings| settings.topology) {
        _ if options.nodes == 0 => [drills::ALL, &[RESHARD]].concat(),
        Ok(Topology::Replicas) => drills::WITH_REPLICAS.to_vec(),
        Ok(Topology::Sentinel) => drills::WITH_SENTINEL.to_vec(),
        Ok(Topology::Cluster) => [drills::IN_CLUSTER, &[RESHARD]].concat(),
        Ok(Topology::Single) | Err(_) => Vec::new(),
    }
}

pub(super) async fn perform(request: &DrillRequest, cluster: &[NodeAddress]) -> DrillOutcome {
    if request.name == RESHARD.name {
        return reshard::perform(request, cluster).await.unwrap_or_else(|outcome| outcome);
    }
    let dialer = &Dialer { password: password(cluster), ..Dialer::default() };
    let sentinels: Vec<String> =
        cluster.iter().map(|node| format!("{}:{SENTINEL_PORT}", node.client)).collect();
    let servers = &command_context(cluster).addresses;
    Deployment {
        dialer,
        servers,
        sentinels: Some((dialer, &sentinels, PRIMARY)),
        saves_roles: true,
        keys: &[],
    }
    .drill(request)
    .await
}

pub(crate) fn command_context(cluster: &[NodeAddress]) -> CommandContext {
    CommandContext {
        addresses: cluster.iter().map(|node| (node.name.clone(), client_address(node))).collect(),
        options: password(cluster)
            .map(|password| ("password".to_owned(), password))
            .into_iter()
            .collect_map(),
    }
}

fn password(cluster: &[NodeAddress]) -> Option<String> {
    login::password(cluster.first()?).map(str::to_owned)
}
