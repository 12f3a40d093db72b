//! The first contact with the servers of a target file's protocol. Each is asked for its place in the system.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::clients::client_of;
use super::servers::{Attempt, Listener};
use super::{AttachedTarget, Found};
use crate::adapter::Adapter;
use crate::adapter::attachment::Unready;
use crate::adapter::formation::Formation;
use crate::clients::product::login::{Options, options};
use crate::clients::product::shape::FoundServers;
use crate::clients::standing::{Part, Rebuff, Standing};
use crate::file::FileTarget;
use crate::types::{NodeAddress, TargetOptions};

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

type Answer = Result<Standing, Rebuff>;

/// The answers of the servers to one way and login.
struct Answers {
    options: Options,
    of_each: Vec<Answer>,
}

impl Answers {
    /// Orders the attempts by how far they got.
    fn rank(&self) -> (usize, usize) {
        let accepted = self.of_each.iter().filter(|answer| answer.is_ok()).count();
        let depth = |answer: &Answer| match answer {
            Err(Rebuff::Unfit(_)) => 3,
            Err(Rebuff::Rights(_)) => 2,
            Err(Rebuff::Login(_)) => 1,
            Err(Rebuff::Starting(_)) | Ok(_) => 0,
        };
        (accepted, self.of_each.iter().map(depth).max().unwrap_or(0))
    }

    fn depend_on_login(&self) -> bool {
        self.of_each.iter().any(|answer| matches!(answer, Err(Rebuff::Login(_) | Rebuff::Rights(_))))
    }
}

/// Renders the address and the client of each node.
fn configure(target: &FileTarget, cluster: &[NodeAddress], options: &TargetOptions) -> Result<(), Unready> {
    let options = TargetOptions { nodes: cluster.len(), ..options.clone() };
    for node in cluster {
        let rendered = target.process(node, cluster, Path::new("data"), &options);
        rendered.map_err(|error| Unready::Never(error.reason))?;
    }
    Ok(())
}

async fn ask(target: &FileTarget, node: &NodeAddress) -> Answer {
    let Some((protocol, address)) = client_of(target, node) else {
        return Ok(Standing { system: None, part: Part::Writable });
    };
    let late = |_| Err(Rebuff::Starting(format!("no response within {} s", ANSWER_LIMIT.as_secs())));
    timeout(ANSWER_LIMIT, protocol.standing(&address)).await.unwrap_or_else(late)
}

impl AttachedTarget {
    /// Waits until the servers answer, and lets the protocol create what the clients need.
    pub(super) async fn contact_answering(
        &self,
        target: &FileTarget,
        attempt: &mut Attempt<'_>,
    ) -> Result<Found, Unready> {
        let port_of = |it: &Listener<'_>| Some((it.node.name.to_string(), it.ports.server?));
        let ports = BTreeMap::from_iter(attempt.listeners.iter().filter_map(port_of));
        target.set_found_ports(&ports);
        let all = Vec::from_iter(attempt.listeners.iter().map(|listener| listener.node.clone()));
        let (mut used, behind): (Vec<_>, Vec<_>) =
            all.iter().cloned().partition(|node| self.entrances.is_empty() || self.is_entrance(&node.name));
        check_size(target, &used)?;

        let answers = self.try_logins(target, &used, attempt).await?;
        let mut found = answers.options;
        if self.has_own_addresses {
            let mut answers = used.iter().zip(&answers.of_each);
            if let Some((node, Err(refusal))) =
                answers.find(|(_, answer)| matches!(answer, Err(Rebuff::Login(_))))
            {
                return Err(self.refusal(attempt, &node.name, refusal.text()));
            }
        } else {
            let servers = self.usable(used, answers.of_each, attempt)?;
            found.extend(self.options_for(&servers, &ports, attempt)?);
            // The plan has counted on a single server, so its clients would read from a replica.
            let avoids_replicas = target.options().iter().any(|option| option.name == "reads");
            let servers = servers.into_iter().filter(|(_, it)| avoids_replicas || it.part != Part::Replica);
            used = servers.map(|(node, _)| node).collect();
        }

        let options = self.completed(&found, attempt.given);
        configure(target, &all, &options)?;
        configure(target, &used, &options)?;
        let behind = answering(target, behind, attempt).await?;
        for node in &used {
            target.is_up(node).await.map_err(|reason| Unready::NotYet(format!("{}: {reason}", node.name)))?;
        }
        if let Some(footprint) = &self.footprint {
            footprint.set_holders(used.iter().filter_map(|node| client_of(target, node)).collect());
        }
        target.set_up(&used, None).await.map_err(Unready::Never)?;
        Ok(Found { serving: used.iter().map(|node| node.name.to_string()).collect(), behind, options: found })
    }

    /// Returns the first way and login that all servers accept, or else the one that got furthest.
    async fn try_logins(
        &self,
        target: &FileTarget,
        nodes: &[NodeAddress],
        attempt: &Attempt<'_>,
    ) -> Result<Answers, Unready> {
        let (ways, logins) = self.ways_and_logins(attempt);
        let mut best: Option<Answers> = None;
        for way in &ways {
            for login in &logins {
                let options = [way.as_slice(), login].concat();
                configure(target, nodes, &self.completed(&options, attempt.given))?;
                let answers =
                    Answers { options, of_each: join_all(nodes.iter().map(|node| ask(target, node))).await };
                if answers.of_each.iter().all(Result::is_ok) {
                    return Ok(answers);
                }
                let may_improve = answers.depend_on_login();
                if best.as_ref().is_none_or(|best| answers.rank() > best.rank()) {
                    best = Some(answers);
                }
                if !may_improve {
                    break;
                }
            }
        }
        best.ok_or_else(|| Unready::Never("there is no login to try".to_owned()))
    }

    /// Returns the servers that clients can use. The run goes on without the others once it has waited for them.
    fn usable(
        &self,
        nodes: Vec<NodeAddress>,
        answers: Vec<Answer>,
        attempt: &mut Attempt<'_>,
    ) -> Result<Vec<(NodeAddress, Standing)>, Unready> {
        let mut usable = Vec::new();
        let mut problems = Vec::new();
        for (node, answer) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(Standing { part: Part::Bystander, .. }) => {}
                Ok(standing) => usable.push((node, standing)),
                Err(rebuff) => problems.push((node.name, rebuff)),
            }
        }
        // A server that is still starting may be the one that has the users.
        problems.sort_by_key(|(_, rebuff)| {
            !matches!(rebuff, Rebuff::Starting(_)) == attempt.patience.for_servers
        });
        for (node, rebuff) in problems {
            let reason = format!("{node}: {}", rebuff.text());
            match (rebuff, usable.is_empty()) {
                (Rebuff::Login(reason) | Rebuff::Rights(reason), true) => {
                    return Err(self.refusal(attempt, &node, &reason));
                }
                (Rebuff::Unfit(_), true) => return Err(Unready::Refused(reason)),
                (Rebuff::Starting(_), true) if self.is_shared => return Err(Unready::Never(reason)),
                (Rebuff::Starting(_), true) => return Err(Unready::NotYet(reason)),
                (Rebuff::Starting(_) | Rebuff::Login(_) | Rebuff::Rights(_), false)
                    if attempt.patience.for_servers =>
                {
                    return Err(Unready::NotYet(reason));
                }
                (_, false) => attempt.warnings.push(format!("clients do not use {reason}")),
            }
        }
        if usable.is_empty() {
            return Err(Unready::Refused(
                "none of the servers stores data; name others with --service".to_owned(),
            ));
        }
        Ok(usable)
    }

    /// Returns the options that suit the system, or fails if the servers are not one system.
    fn options_for(
        &self,
        servers: &[(NodeAddress, Standing)],
        ports: &BTreeMap<String, u16>,
        attempt: &mut Attempt<'_>,
    ) -> Result<Options, Unready> {
        let count = |part: Part| servers.iter().filter(|(_, standing)| standing.part == part).count();
        let not_yet = |reason: &str| Err(Unready::NotYet(reason.to_owned()));
        if count(Part::Uninitiated) == servers.len() && !self.is_shared {
            if attempt.patience.for_scripts {
                return not_yet("the replica set is not initiated");
            }
            attempt
                .warnings
                .push("nothing in the project initiates the replica set, so the run does".to_owned());
            let members = Vec::from_iter(servers.iter().map(|(node, _)| self.member_address(node, ports)));
            return Ok(options(&[("members", &members.join(","))]));
        }
        if let Some((node, _)) = servers.iter().find(|(_, standing)| standing.part == Part::Uninitiated) {
            let reason = format!("{} has not joined a replica set", node.name);
            return match attempt.patience.for_servers {
                true => not_yet(&reason),
                false => Err(Unready::Refused(format!("{reason}; name only its members with --service"))),
            };
        }
        let has_one_primary = self.product.is_some_and(|it| it.has_one_primary);
        let standings = Vec::from_iter(servers.iter().map(|(node, standing)| (node.name.as_str(), standing)));
        let systems = systems_of(&standings, has_one_primary);
        // Each proxy has an address of its own for the same server.
        if systems.len() > 1 && self.entrances.is_empty() {
            let evidence = format!("{} and {} do not belong to one system", systems[0][0], systems[1][0]);
            return if attempt.patience.for_servers {
                not_yet(&evidence)
            } else {
                Err(self.strangers(&systems, &evidence))
            };
        }
        if count(Part::Replica) == servers.len() {
            let reason = "every server is a read-only replica";
            return match self.is_shared {
                false => not_yet(reason),
                true => Err(Unready::Refused(format!("{reason}; select the primary too"))),
            };
        }
        let behind = attempt.listeners.len().saturating_sub(self.entrances.len());
        let found = FoundServers {
            count: if self.entrances.is_empty() { servers.len() } else { behind },
            has_standalone: count(Part::Standalone) > 0,
        };
        Ok(self.product.map(|product| (product.found_options)(&found)).unwrap_or_default())
    }

    /// Returns an address by which the other containers reach a node, if possible also after it was replaced.
    fn member_address(&self, node: &NodeAddress, ports: &BTreeMap<String, u16>) -> String {
        let alone = self.service_of(&node.name).filter(|service| service.nodes.len() == 1);
        let host = alone.map_or_else(|| node.peer.to_string(), |service| service.name.clone());
        format!("{host}:{}", ports.get(node.name.as_str()).copied().unwrap_or_default())
    }
}

/// Divides the nodes that name their system into systems.
fn systems_of<'a>(servers: &[(&'a str, &Standing)], has_one_primary: bool) -> Vec<Vec<&'a str>> {
    let mut by_id: BTreeMap<&str, Vec<&'a str>> = BTreeMap::new();
    let mut primaries = Vec::new();
    for &(node, standing) in servers {
        let Some(id) = standing.system.as_deref() else { continue };
        by_id.entry(id).or_default().push(node);
        if standing.part == Part::Writable {
            primaries.push(vec![node]);
        }
    }
    // Servers that start from copies of the same data have the same id.
    let are_copies = has_one_primary && by_id.len() == 1 && primaries.len() > 1;
    let mut systems = if are_copies { primaries } else { Vec::from_iter(by_id.into_values()) };
    systems.sort();
    systems
}

fn check_size(target: &FileTarget, cluster: &[NodeAddress]) -> Result<(), Unready> {
    let about = target.about();
    if about.nodes.contains(&cluster.len()) {
        return Ok(());
    }
    Err(Unready::Never(format!(
        "the target {} does not suit {} servers ({}); choose another target, or name servers with --service",
        about.name,
        cluster.len(),
        Vec::from_iter(cluster.iter().map(|node| node.name.as_str())).join(", ")
    )))
}

/// Returns the servers behind a proxy that report their role, each with its address.
async fn answering(
    target: &FileTarget,
    behind: Vec<NodeAddress>,
    attempt: &mut Attempt<'_>,
) -> Result<BTreeMap<String, String>, Unready> {
    let mut addresses = BTreeMap::new();
    for node in behind {
        match (target.status(&node).await, client_of(target, &node)) {
            (Ok(_), Some((_, address))) => drop(addresses.insert(node.name.to_string(), address)),
            (Ok(_), None) => {}
            (Err(reason), _) if attempt.patience.for_servers => {
                return Err(Unready::NotYet(format!("{}: {reason}", node.name)));
            }
            (Err(reason), _) => {
                attempt.warnings.push(format!(
                    "`primaries` cannot select {}, which does not answer: {reason}",
                    node.name
                ));
            }
        }
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_primaries_with_one_id_are_strangers_unless_the_product_has_several() {
        let standing = |part| Standing { system: Some("1".to_owned()), part };
        let (primary, replica) = (standing(Part::Writable), standing(Part::Replica));
        assert_eq!(systems_of(&[("a", &primary), ("b", &replica)], true), [["a", "b"]]);
        assert_eq!(systems_of(&[("a", &primary), ("b", &primary)], true), [["a"], ["b"]]);
        assert_eq!(systems_of(&[("a", &primary), ("b", &primary)], false), [["a", "b"]]);
    }
}
