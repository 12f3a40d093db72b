//! The port and the login of each container, for the user's own tests. Unlike a workload, they may use any service.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::error::SqlState;

use super::logins::{self, Options, value_of};
use super::products::{Product, target_for};
use super::settings::Settings;
use super::{AttachedTarget, companions};
use crate::adapter::attachment::{Activity, Unready};
use crate::adapter::service::Role;
use crate::io::transport;
use crate::types::{Access, Kind, NodeAddress, TargetOptions};

const ANSWER_LIMIT: Duration = Duration::from_secs(2);
const STILL_LOADING: &[u8] = b"-LOADING";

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
        running: &[(&NodeAddress, &Activity, Arc<Settings>)],
    ) -> (TestPorts, Option<Unready>) {
        let mut found = TestPorts::new();
        let mut missing = None;
        for (node, activity, settings) in running {
            let service = self.service_of(&node.name).filter(|service| !companions::is_setup_step(service));
            let Some(service) = service else { continue };
            let protocol = target_for(service);
            let usual = protocol.and_then(Product::of).map(|product| product.port);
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
                protocol.map(|it| logins::candidates(it, &[settings], &[], &TargetOptions::default()));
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
            kind: (*protocol == Some("redis")).then_some(Kind::Redis),
            // Several servers may announce each other.
            is_sharded: alike.count() > 1,
            protocol: *protocol,
            user: value("user"),
            password: value("password"),
            database_name: value("database").or(value("vhost")),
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

    /// Redis and PostgreSQL accept connections while they recover. Any other answer, such as a refused login, is
    /// that of a server which is ready.
    async fn is_loading(&self) -> io::Result<bool> {
        let mut stream = transport::connect(&self.address).await?;
        let user = value_of(&self.login, "user");
        let password = value_of(&self.login, "password");
        match self.protocol {
            Some("postgres") => {
                let mut config = tokio_postgres::Config::new();
                config.user(user.unwrap_or("postgres")).password(password.unwrap_or_default());
                config.dbname(value_of(&self.login, "database").unwrap_or("postgres"));
                let refusal = config.connect_raw(stream, tokio_postgres::NoTls).await.err();
                Ok(refusal.is_some_and(|error| error.code() == Some(&SqlState::CANNOT_CONNECT_NOW)))
            }
            Some("redis") => {
                let words = Vec::from_iter(["AUTH"].into_iter().chain(user).chain(password));
                let bulks = Vec::from_iter(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
                let login = password.map(|_| format!("*{}\r\n{}", words.len(), bulks.concat()));
                stream.write_all(format!("{}PING\r\nQUIT\r\n", login.unwrap_or_default()).as_bytes()).await?;
                let mut answers = Vec::new();
                // A server with TLS resets the connection.
                let _ = stream.take(1024).read_to_end(&mut answers).await;
                Ok(answers.split(|byte| *byte == b'\n').any(|line| line.starts_with(STILL_LOADING)))
            }
            _ => Ok(false),
        }
    }
}
