//! Reads how many connections a server has left. No request here changes anything.

use std::sync::Arc;
use std::time::Duration;

use super::{Footprint, Servers};
use crate::clients::census::{Census, Connections, is_too_many_connections};
use crate::clients::error::ClientError;
use crate::clients::protocol::Protocol;
use crate::clients::redis::RedisProtocol;
use crate::existing_servers::discovery::within;

/// The time limit for servers whose run has none for the harness's own requests.
const USUAL_LIMIT: Duration = Duration::from_secs(5);

/// Why there is no count of a server's connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoCount {
    /// The server does not answer now.
    Down,
    /// It has refused the connection, because it has too many.
    Full,
    /// It does not show its use or its limit to this login.
    Withheld,
    /// The client of its product knows no such limit.
    Unsupported,
}

impl From<ClientError> for NoCount {
    fn from(error: ClientError) -> Self {
        if is_too_many_connections(&error.reason) { NoCount::Full } else { NoCount::Down }
    }
}

/// Counts the connections of one server, on a connection of its own.
pub struct ConnectionGauge {
    protocol: Arc<dyn Protocol>,
    address: String,
    limit: Duration,
    /// `None` during a request, so that a timeout drops the connection.
    census: Option<Box<dyn Census>>,
}

impl Footprint {
    /// Returns a gauge for each server that is known so far.
    #[doc(hidden)]
    pub fn connection_gauges(&self) -> Vec<ConnectionGauge> {
        match &self.servers {
            Servers::WithKeys(system) => {
                let servers = system.servers().into_iter();
                servers
                    .map(|it| ConnectionGauge::new(system.protocol(), it.address, system.limit()))
                    .collect()
            }
            Servers::WithNames(holders) => {
                let servers = holders.all().into_iter();
                servers
                    .map(|(protocol, address)| ConnectionGauge::new(protocol, address, USUAL_LIMIT))
                    .collect()
            }
        }
    }

    /// The same for the Sentinels. All clients can ask one at the same moment, but none keeps its connection.
    #[doc(hidden)]
    pub fn sentinel_gauges(&self) -> Vec<ConnectionGauge> {
        let Some(system) = self.servers.system() else { return Vec::new() };
        let Some(sentinels) = system.sentinels() else { return Vec::new() };
        let protocol = Arc::new(RedisProtocol { dialer: sentinels.dialer, ..RedisProtocol::default() });
        let gauge = |address| ConnectionGauge::new(protocol.clone(), address, system.limit());
        sentinels.addresses.into_iter().map(gauge).collect()
    }
}

impl ConnectionGauge {
    fn new(protocol: Arc<dyn Protocol>, address: String, limit: Duration) -> Self {
        ConnectionGauge { protocol, address, limit, census: None }
    }

    /// Returns the address of the server.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Asks the server.
    ///
    /// # Errors
    /// Says why it has no figures.
    pub async fn read(&mut self) -> Result<Connections, NoCount> {
        let mut census = match self.census.take() {
            Some(census) => census,
            None => {
                let opened = within(self.limit, self.protocol.census(&self.address)).await;
                opened?.ok_or(NoCount::Unsupported)?
            }
        };
        let counted = within(self.limit, census.count()).await?;
        let connections = counted.ok_or(NoCount::Withheld)?;
        self.census = Some(census);
        Ok(connections)
    }
}
