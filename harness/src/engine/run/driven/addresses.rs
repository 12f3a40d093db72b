//! Finds the node that a test names, and opens its way there.

use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use targets::internal::Entrance;
use tokio::time::{sleep, timeout};

use super::{Refusal, Session, refuse};
use crate::engine::lookup::PlanError;
use crate::engine::run::failure::ExecuteError;

const PRIMARY: &str = "primary";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Session<'_> {
    /// `name` is `[ROLE or NODE or primary][:PORT]`.
    pub(super) async fn address(&self, name: &str) -> Result<Json, Refusal> {
        let (place, port) = name.split_once(':').map_or((name, None), |(place, port)| (place, Some(port)));
        let Ok(port) = port.map(str::parse::<u16>).transpose() else {
            return refuse(format!("`{name}` has no valid port; write, for example, `api:8000`"));
        };
        let node = self.node_of(place).await?;
        let cluster = &self.links.nodes_for(self.driven.client, self.cluster.addresses());
        let found = cluster.iter().find(|address| address.name.as_str() == node).zip(self.proxy);
        let Some((address, proxy)) = found else { return refuse(format!("{node} has no address")) };
        let opened = Entrance::open(self.plan.target.as_ref(), cluster, &self.plan.options, address, port);
        let entrance =
            proxy.scope(self.driven.client, opened).await.or_else(|error| refuse(error.to_string()))?;
        self.state.borrow_mut().addressed.insert(node.clone());
        let answer = json!(entrance);
        // The start has waited only for the ports that the target knows.
        let Some(port) = port else { return Ok(answer) };
        if !self.has_active_fault() && !self.opens(&entrance).await {
            return refuse(format!(
                "{node} accepts no connection on port {port}; correct the port, and let it listen on its node's `client_ip`"
            ));
        }
        self.state.borrow_mut().named_ports.insert((node, port), Rc::new(entrance));
        Ok(answer)
    }

    /// An application may know a fixed port without asking, so those of running servers are open from the start.
    pub(in crate::engine::run) async fn open_given(&self) -> Result<(), ExecuteError> {
        for server in self.plan.target.given_servers() {
            self.address(&server.name).await.map_err(|refusal| ExecuteError::Unsupported(refusal.0))?;
        }
        Ok(())
    }

    /// Returns whether the port accepts a connection within the recovery limit.
    pub(super) async fn opens(&self, entrance: &Entrance) -> bool {
        let opening = async {
            while !entrance.is_open().await {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(self.plan.recovery_limit, opening).await.is_ok()
    }

    async fn node_of(&self, place: &str) -> Result<String, Refusal> {
        let roles = self.plan.target.roles();
        let nodes = &self.plan.nodes;
        let role_names = Vec::from_iter(roles.iter().map(|role| role.name.as_str()));
        let of_role = roles.iter().find(|role| role.name == place).and_then(|role| role.nodes.first());
        if let Some(node) = of_role.or(nodes.iter().find(|node| *node == place)) {
            return Ok(node.clone());
        }
        match place {
            "" if roles.len() > 1 => refuse(format!("name the role or service: {}", role_names.join(", "))),
            "" if self.plan.target.existing_servers().given().len() > 1 => {
                refuse(format!("name the server: {}", nodes.join(", ")))
            }
            "" => Ok(nodes[0].clone()),
            PRIMARY => self.primary().await,
            _ => {
                let known = role_names.into_iter().chain(nodes.iter().map(String::as_str)).chain([PRIMARY]);
                Err(PlanError::unknown("role or node", place, &Vec::from_iter(known)).into())
            }
        }
    }

    /// Waits until a node claims to be primary. Of several, the one with the latest term counts.
    async fn primary(&self) -> Result<String, Refusal> {
        let elected = async {
            loop {
                let statuses = self.cluster.statuses().await.into_iter();
                let claims = statuses
                    .filter_map(|(node, status)| Some((status.ok().filter(|it| it.primary)?.term, node)));
                if let Some((_, node)) = claims.max() {
                    return node;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let found = timeout(self.plan.recovery_limit, elected).await;
        found.or_else(|_| refuse("no node reports being primary; name a role or a node"))
    }
}
