//! The port and the login of each container, for the user's own tests. Unlike a workload, they may use any service.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::products::product_of;
use super::{AttachedTarget, companions, logins};
use crate::adapter::attachment::{Activity, Unready};
use crate::adapter::service::Role;
use crate::clients::product::Product;
use crate::clients::product::login::{Options, value_of};
use crate::clients::product::settings::ContainerSettings;
use crate::io::transport;
use crate::types::{Access, DatabaseNames, Kind, NodeAddress, TargetOptions};

const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Where a container serves.
pub(super) struct TestPort {
    address: String,
    protocol: Option<&'static str>,
    login: Options,
}

/// By the name of the node.
pub(super) type TestPorts = BTreeMap<String, TestPort>;

impl AttachedTarget {
    /// Returns the ports that are open, and the first node that should have one and has none.
    pub(super) fn find_test_ports(
        &self,
        running: &[(&NodeAddress, &Activity, Arc<ContainerSettings>)],
    ) -> (TestPorts, Option<Unready>) {
        let mut found = TestPorts::new();
        let mut missing = None;
        for (node, activity, settings) in running {
            let service = self.service_of(&node.name).filter(|service| !companions::is_setup_step(service));
            let Some(service) = service else { continue };
            let product = product_of(service);
            let protocol = product.map(|product| product.protocol);
            let usual = product.map(|product| product.port);
            let undeclared = activity.listening.first().filter(|_| service.ports.is_empty());
            let mut candidates = usual.iter().chain(&service.ports).chain(undeclared);
            let open = candidates.find(|port| activity.listening.contains(port));
            // A port for metrics may open long before the main one.
            let is_main =
                |port: &u16| usual == Some(*port) || service.ports.first().is_none_or(|first| first == port);
            if let Some(main) =
                service.ports.first().or(usual.as_ref()).filter(|_| !open.is_some_and(is_main))
            {
                missing
                    .get_or_insert(Unready::NotYet(format!("{} has not opened its port {main}", node.name)));
            }
            let Some(port) = open else { continue };
            let logins =
                product.map(|it| logins::candidates(it, &[settings], &[], &TargetOptions::default()));
            let login = logins.into_iter().flatten().next().unwrap_or_default();
            let address = std::net::SocketAddr::new(node.client, *port).to_string();
            found.insert(node.name.to_string(), TestPort { address, protocol, login });
        }
        (found, missing)
    }

    pub(super) fn test_port(&self, node: &str) -> Option<&TestPort> {
        self.test_ports.get()?.get(node)
    }

    pub(super) fn access_for_tests(&self, role: &Role) -> Option<Access> {
        let ports: Vec<&TestPort> =
            role.nodes.iter().map(|node| self.test_port(node)).collect::<Option<_>>()?;
        let TestPort { protocol, login, .. } = ports.first()?;
        let value = |name: &str| value_of(login, name).map(str::to_owned);
        let alike = self.test_ports.get()?.values().filter(|port| port.protocol == *protocol);
        Some(Access {
            kind: protocol
                .and_then(|it| Product::of(it)?.driver.endpoints)
                .filter(|kind| *kind == Kind::Redis),
            // Several servers may announce each other.
            is_sharded: alike.count() > 1,
            protocol: *protocol,
            user: value("user"),
            password: value("password"),
            database_name: Some(DatabaseNames {
                of_data: value("database").or(value("vhost")),
                of_user: value("auth-database"),
            }),
            ..Access::new(ports.iter().map(|port| port.address.clone()))
        })
    }
}

impl TestPort {
    /// Fails until the server takes requests.
    pub(super) async fn ask(&self) -> io::Result<()> {
        match tokio::time::timeout(ANSWER_LIMIT, self.is_loading()).await?? {
            true => Err(io::Error::other("it is still loading its data")),
            false => Ok(()),
        }
    }

    async fn is_loading(&self) -> io::Result<bool> {
        let stream = transport::connect(&self.address).await?;
        match self.protocol.and_then(|protocol| Product::of(protocol)?.is_loading) {
            Some(is_loading) => is_loading(stream, &self.login).await,
            None => Ok(false),
        }
    }
}
