//! Running servers of any protocol, which only the user's own tests talk to. They get nothing from Stormglass itself.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use checkers::Process;
use workloads::Client;

use crate::adapter::{About, Adapter, Capabilities, ExistingServers};
use crate::existing_servers::footprint::Footprint;
use crate::types::given_server::GivenServer;
use crate::types::{Contact, NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOptions};

/// The target for such servers.
pub struct GivenServers(Vec<GivenServer>);

impl GivenServers {
    /// Its name.
    pub const NAME: &str = "servers";
    /// Why it has no workload.
    pub const NO_CLIENTS: &str =
        "a workload on running servers needs the target redis or etcd, with --endpoint";

    /// `like` is a target that runs the same product, and knows the scheme of its URLs.
    ///
    /// # Errors
    /// Fails if an entry is malformed or repeated.
    pub fn new(entries: &[String], like: Option<&dyn Adapter>) -> Result<Self, OptionError> {
        let ip = std::net::Ipv4Addr::LOCALHOST.into();
        let node = [NodeAddress { name: "n1".into(), peer: ip, client: ip, log: None }];
        let access = like.and_then(|target| target.access(&node, &TargetOptions::default()).ok());
        let url = access.unwrap_or_default().usual_url("");
        let scheme = url.split(':').next().unwrap_or_default();
        let mut servers: Vec<GivenServer> = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            let server = GivenServer::parse(entry, at + 1, scheme)?;
            if let Some(other) =
                servers.iter().find(|it| it.name == server.name || it.address == server.address)
            {
                let reason = format!(
                    "`{}` and `{}` have the same name or address; give each server once",
                    other.name, server.name
                );
                return Err(OptionError { reason });
            }
            servers.push(server);
        }
        Ok(GivenServers(servers))
    }
}

#[async_trait]
impl Adapter for GivenServers {
    fn about(&self) -> About<'_> {
        About { elects_primary: false, uses_disk: false, ..About::new(Self::NAME, "running servers", &[]) }
    }

    fn process(
        &self,
        _: &NodeAddress,
        _: &[NodeAddress],
        _: &Path,
        _: &TargetOptions,
    ) -> Result<ProcessSpec, OptionError> {
        Err(OptionError { reason: "these servers run already".to_owned() })
    }

    async fn status(&self, _: &NodeAddress) -> Result<NodeStatus, String> {
        Ok(NodeStatus { primary: false, term: None, leader: None, applied: None })
    }

    async fn open(
        &self,
        _: &[NodeAddress],
        _: usize,
        _: Process,
        _: &TargetOptions,
    ) -> Result<Box<dyn Client>, String> {
        Err(Self::NO_CLIENTS.to_owned())
    }

    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { existing_servers: Some(self), ..Capabilities::default() }
    }
}

#[async_trait]
impl ExistingServers for GivenServers {
    async fn connect(&self, _: &TargetOptions) -> Result<Option<Contact>, OptionError> {
        let addresses = self.0.iter().map(|server| server.address.clone()).collect();
        Ok(Some(Contact { addresses, ..Contact::default() }))
    }

    fn endpoint(&self, node: &NodeAddress) -> Option<String> {
        self.0.iter().find(|server| server.name == node.name.as_str()).map(|server| server.address.clone())
    }

    fn resolve_announced(&self, address: &str) -> String {
        address.to_owned()
    }

    fn footprint(&self, _: &TargetOptions) -> Option<Arc<Footprint>> {
        None
    }

    async fn leave(&self, _: &TargetOptions) -> Result<(), String> {
        Ok(())
    }

    fn given(&self) -> &[GivenServer] {
        &self.0
    }
}
