//! The first start of a service: each role is deployed as a cluster of its own, in the order of their dependencies.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use targets::internal::{Role, Servers, Service, StartStep};
use tokio::time::{Instant, sleep};

use super::deploy::apart;
use super::{Cluster, ClusterError, DeployOptions, EXIT_INTERVAL, NodeHandle};

/// A role without a readiness condition has started if it runs for this long. Most mistakes end it sooner.
const TRIAL_TIME: Duration = Duration::from_secs(1);

impl Cluster {
    pub(super) async fn deploy_roles(
        &self,
        service: &dyn Service,
        options: &DeployOptions,
    ) -> Result<(), ClusterError> {
        let mut started: Vec<(Role, Cluster)> = Vec::new();
        let mut trial_end = Instant::now();
        for step in service.start_order(&self.addresses, &self.options).map_err(apart)? {
            match step {
                StartStep::Once(role) => {
                    service.run_once(&role, &self.options, options.log.as_deref()).await.map_err(apart)?;
                }
                StartStep::Servers(servers) => {
                    let part = self.part(&servers);
                    part.deploy_servers(options).await.map_err(|error| in_role(error, &servers.role))?;
                    if !servers.role.has_readiness {
                        trial_end = Instant::now() + TRIAL_TIME;
                    }
                    started.push((servers.role, part));
                }
            }
        }
        loop {
            for (role, part) in &started {
                part.check_running().await.map_err(|error| in_role(error, role))?;
            }
            if Instant::now() >= trial_end {
                break;
            }
            sleep(EXIT_INTERVAL).await;
        }
        let mut processes = self.processes.lock().unwrap_or_else(PoisonError::into_inner);
        for (_, part) in started {
            processes.extend(part.processes.into_inner().unwrap_or_else(PoisonError::into_inner));
        }
        Ok(())
    }

    /// Returns the cluster of one role's nodes.
    fn part(&self, servers: &Servers) -> Cluster {
        let handles =
            self.nodes.iter().filter(|handle| servers.role.has(&handle.address.name)).map(|handle| {
                NodeHandle {
                    address: handle.address.clone(),
                    bound: handle.bound.clone(),
                    data_dir: handle.data_dir.clone(),
                    log: handle.log.clone(),
                    node: Arc::clone(&handle.node),
                }
            });
        let part =
            Cluster::of_adapter(Arc::clone(&servers.adapter), servers.options.clone(), handles.collect());
        let variables = self.variables.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Cluster { is_part: true, variables: variables.into(), longer_wait: self.longer_wait().into(), ..part }
    }
}

fn in_role(error: ClusterError, role: &Role) -> ClusterError {
    match error {
        ClusterError::Failed(failed) => ClusterError::Failed(failed.in_role(role)),
        ClusterError::Apart { reason } => {
            apart(format!("the role `{}` ({}): {reason}", role.name, role.place))
        }
        ClusterError::NoPrimary { states } => {
            ClusterError::NoPrimary { states: format!("the role `{}` ({}): {states}", role.name, role.place) }
        }
        ClusterError::Node(_) | ClusterError::Start(_) | ClusterError::Unusable { .. } => error,
    }
}
