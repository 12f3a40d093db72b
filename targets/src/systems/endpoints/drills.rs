//! Drills and command faults on existing servers.

use serving::internal::CollectTree;

use crate::clients::redis::drills::{self, Deployment};
use crate::existing_servers::discovery::{System, Topology};
use crate::types::drill::{Drill, DrillOutcome, DrillRequest};
use crate::types::fault_command::CommandContext;

impl System {
    pub(super) fn drills(&self) -> &'static [Drill] {
        match self.topology() {
            _ if self.redis().is_none() => self.protocol().drills(),
            // A suite validates its cases without contacting the servers.
            _ if self.contact().is_none() => drills::ALL,
            Topology::Replicated => drills::WITH_REPLICAS,
            Topology::Sentinel => drills::WITH_SENTINEL,
            Topology::Cluster => drills::IN_CLUSTER,
            Topology::Single | Topology::Independent | Topology::Etcd => &[],
        }
    }

    pub(super) async fn drill(&self, request: &DrillRequest, keys: &[String]) -> DrillOutcome {
        if self.topology() == Topology::Cluster {
            // `CLUSTER SLOTS` omits a replica until it has received data, as in a new cluster.
            self.rediscover().await;
        }
        let servers = &Vec::from_iter(self.servers().into_iter().map(|server| (server.name, server.address)));
        let Some(redis) = self.redis() else { return self.protocol().drill(request, servers).await };
        let sentinels = self.sentinels();
        let sentinels =
            sentinels.as_ref().map(|all| (&all.dialer, all.addresses.as_slice(), all.name.as_str()));
        Deployment { dialer: &redis.dialer, servers, sentinels, saves_roles: false, keys }
            .drill(request)
            .await
    }

    pub(super) fn command_context(&self) -> CommandContext {
        let login = [
            ("user", self.login().user.clone()),
            ("password", self.login().password.clone()),
            ("sentinel-password", self.sentinels().and_then(|all| all.dialer.password)),
        ];
        CommandContext {
            addresses: [self.pure_fronts(), self.servers()]
                .concat()
                .into_iter()
                .map(|server| (server.name, server.address))
                .collect(),
            options: login
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?)))
                .collect_map(),
        }
    }
}
