//! Describes existing servers to a client program.

use crate::existing_servers::discovery::{Role, System, Topology};
use crate::types::{Access, NodeAddress, SentinelAccess, TlsFiles};

pub(super) fn of(system: &System, cluster: &[NodeAddress]) -> Access {
    let known = system.entrances();
    let servers: Vec<_> = match system.fronts().is_empty() {
        true => {
            cluster.iter().map_while(|node| known.iter().find(|server| server.name == node.name)).collect()
        }
        false => known.iter().cycle().take(cluster.len()).collect(),
    };
    let is_replicated = matches!(system.topology(), Topology::Replicated | Topology::Sentinel);
    let login = system.login();
    Access {
        protocol: None,
        database_name: None,
        roles: None,
        addresses: servers.iter().map(|server| server.address.clone()).collect(),
        kind: Some(system.kind()),
        primary: servers.iter().position(|server| is_replicated && server.role == Role::Primary),
        is_sharded: system.topology() == Topology::Cluster,
        sentinel: system.sentinels().map(|sentinels| SentinelAccess {
            name: sentinels.name,
            addresses: sentinels.addresses,
            user: sentinels.dialer.user,
            password: sentinels.dialer.password,
        }),
        user: login.user.clone(),
        password: login.password.clone(),
        database: login.database,
        tls: login.tls.then(|| TlsFiles {
            ca: login.tls_ca.clone(),
            cert: login.tls_cert.clone(),
            key: login.tls_key.clone(),
        }),
        prefix: system.prefix().to_owned(),
    }
}
