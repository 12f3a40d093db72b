//! The first contact with Redis or etcd, whose servers announce each other.

use std::collections::BTreeMap;

use super::products::Ports;
use super::servers::Attempt;
use super::{AttachedTarget, Found};
use crate::adapter::attachment::Unready;
use crate::adapter::{Adapter, ExistingServers};
use crate::clients::product::login::{Options, options};
use crate::clients::redis::product::SENTINEL_PASSWORD;
use crate::existing_servers::discovery::{Obstacle, System};
use crate::io::route;
use crate::systems::endpoints::Endpoints;

fn node_of(address: &str) -> &str {
    route::split(address).map_or(address, |(node, _)| node)
}

impl AttachedTarget {
    pub(super) async fn contact_announcing(
        &self,
        endpoints: &Endpoints,
        attempt: &mut Attempt<'_>,
    ) -> Result<Found, Unready> {
        let addresses = |port: fn(&Ports) -> Option<u16>| -> Vec<String> {
            let listeners = attempt.listeners.iter();
            listeners.filter_map(|it| Some(format!("{}:{}", it.node.name, port(&it.ports)?))).collect()
        };
        let (entrances, servers): (Vec<_>, Vec<_>) = addresses(|ports| ports.server)
            .into_iter()
            .partition(|address| self.is_entrance(node_of(address)));
        let mut sentinels = addresses(|ports| ports.sentinel);
        // The proxy follows the primary, and clients ask no Sentinel.
        sentinels.retain(|_| entrances.is_empty());
        let used = if entrances.is_empty() { servers.clone() } else { entrances.clone() };

        let mut found = self.find_login(endpoints, &used, attempt).await?;
        if !sentinels.is_empty() {
            found.extend(self.find_monitored(endpoints, &sentinels, &found, attempt).await?);
        }
        let trial = self.trial(endpoints, &found, attempt)?;
        if !endpoints.about().has_independent_servers {
            match trial.check_started(&servers, &sentinels).await {
                Ok(()) => {}
                Err(Obstacle::Starting(reason)) if attempt.patience.for_servers => {
                    return Err(Unready::NotYet(reason));
                }
                Err(Obstacle::Starting(reason)) => attempt.warnings.push(reason),
                Err(Obstacle::Refused(_)) if sentinels.is_empty() => {}
                Err(Obstacle::Refused(reason)) => return Err(Unready::Never(reason)),
            }
        }
        let first = [sentinels, used].concat();
        trial.begin_at(first.clone());
        if let Err(error) = trial.connect().await {
            return Err(match trial.mismatch() {
                // The servers of a new Redis Cluster are strangers until a setup step has joined them.
                Some(_) if attempt.patience.for_servers => Unready::NotYet(error.reason),
                Some(evidence) => {
                    self.strangers(&Vec::from_iter(servers.iter().map(|it| vec![node_of(it)])), &evidence)
                }
                None => Unready::Never(error.reason),
            });
        }

        let options = self.completed(&found, attempt.given);
        let system = endpoints.system(&options).map_err(|error| Unready::Never(error.reason))?;
        system.adopt(trial, first);
        let contact = endpoints.connect(&options).await.map_err(|error| Unready::Never(error.reason))?;
        attempt.warnings.extend(contact.into_iter().flat_map(|contact| contact.warnings));
        let names = system.servers().into_iter().map(|server| server.name.to_string());
        let serving = names.take_while(|name| self.roles.iter().any(|role| role.has(name))).collect();
        let behind = servers.into_iter().filter(|_| !entrances.is_empty());
        let behind = BTreeMap::from_iter(behind.map(|address| (node_of(&address).to_owned(), address)));
        Ok(Found { serving, behind, options: found })
    }

    fn trial(
        &self,
        endpoints: &Endpoints,
        found: &Options,
        attempt: &Attempt<'_>,
    ) -> Result<System, Unready> {
        endpoints.trial(&self.completed(found, attempt.given)).map_err(|error| Unready::Refused(error.reason))
    }

    /// Returns the first way and login that none of the servers refuses.
    async fn find_login(
        &self,
        endpoints: &Endpoints,
        servers: &[String],
        attempt: &Attempt<'_>,
    ) -> Result<Options, Unready> {
        let (ways, logins) = self.ways_and_logins(attempt);
        let mut refusal = None;
        let mut silence = "the certificates in the settings of the servers are unusable".to_owned();
        for way in &ways {
            // The first login is the likeliest, and a later way was needed because the earlier ones had failed.
            let mut first_refusal = None;
            for login in &logins {
                let found = [way.as_slice(), login].concat();
                // The files of a server may be useless to clients, as an encrypted key is.
                let Ok(trial) = self.trial(endpoints, &found, attempt) else { break };
                match trial.check_login(servers).await {
                    Ok(()) => return Ok(found),
                    Err((address, Obstacle::Refused(reason))) => {
                        first_refusal = first_refusal.or(Some((address, reason)))
                    }
                    Err((address, Obstacle::Starting(reason))) => {
                        silence = format!("{address}: {reason}");
                        break;
                    }
                }
            }
            refusal = first_refusal.or(refusal);
        }
        match refusal {
            Some((address, reason)) => Err(self.refusal(attempt, node_of(&address), &reason)),
            None if self.is_shared => Err(Unready::Never(silence)),
            None => Err(Unready::NotYet(silence)),
        }
    }

    /// Returns the login of the Sentinels, and the name of the primary if they monitor only one.
    async fn find_monitored(
        &self,
        endpoints: &Endpoints,
        sentinels: &[String],
        login: &Options,
        attempt: &Attempt<'_>,
    ) -> Result<Options, Unready> {
        let trial = self.trial(endpoints, login, attempt)?;
        let mut passwords = vec![attempt.given.get("sentinel-password").unwrap_or_default().to_owned()];
        let monitors = attempt.listeners.iter().filter(|listener| listener.ports.sentinel.is_some());
        passwords.extend(monitors.flat_map(|listener| listener.settings.values(SENTINEL_PASSWORD)));
        passwords.extend(trial.login().password.clone());
        passwords.dedup();
        let mut problem = None;
        for password in &passwords {
            match trial.monitored_names(&sentinels[0], password).await {
                Ok(names) => {
                    let only = Some(names.as_slice())
                        .filter(|names| names.len() == 1)
                        .map(|names| names[0].as_str());
                    let name = attempt.given.get("sentinel").or(only);
                    // Without a name, the next check lists the choices.
                    let found =
                        name.map(|name| options(&[("sentinel", name), ("sentinel-password", password)]));
                    return Ok(found.unwrap_or_default());
                }
                Err(obstacle) => problem = problem.or(Some(obstacle)),
            }
        }
        match problem {
            Some(Obstacle::Starting(reason)) if attempt.patience.for_servers => Err(Unready::NotYet(reason)),
            _ => Ok(Options::new()),
        }
    }
}
