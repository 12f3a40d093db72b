//! Assigns clients to steps.

use checkers::internal::cold;

use super::clients::Clients;
use super::field::Parsed;
use super::step::{Body, Phase, Repeat, Step};

impl Step {
    pub(super) fn reserves_for(&self, child: &Step) -> bool {
        matches!(self.body, Body::Mix | Body::Any) && child.clients.is_reservation()
    }

    /// Divides this step's clients among its children.
    pub(super) fn assign(&self, clients: &[u32], nodes: u32) -> Vec<Vec<u32>> {
        let mut assigned = vec![Vec::new(); self.children.len()];
        let mut rest = clients;
        for (child, own) in self.children.iter().zip(&mut assigned).filter(|it| self.reserves_for(it.0)) {
            *own = child.clients.select(rest, clients.len(), nodes);
            rest = &rest[own.len()..];
        }
        for (child, own) in self.children.iter().zip(&mut assigned).filter(|it| !self.reserves_for(it.0)) {
            *own = child.clients.select(rest, clients.len(), nodes);
        }
        // Shares are rounded down. If no other step takes the remainder, the last share does.
        if self.children.iter().all(|child| self.reserves_for(child))
            && let (Some(child), Some(own)) = (self.children.last(), assigned.last_mut())
            && matches!(child.clients, Clients::Percent(_))
        {
            own.extend(rest);
        }
        assigned
    }

    /// Returns the clients that never run out of operations, assuming that the step is endless or
    /// `is_restarted`. Fails if a step lacks clients.
    fn busy_clients(&self, clients: &[u32], phase: Phase, is_restarted: bool) -> Parsed<Vec<u32>> {
        let needed = match &self.clients {
            Clients::Count(count) => *count as usize,
            Clients::Numbered(numbers) => cold::set(numbers).len(),
            _ => 1,
        };
        if clients.len() < needed {
            return Err(self.at.error(format!(
                "this step gets {} clients and needs {needed}; raise --concurrency or change `clients`",
                clients.len()
            )));
        }
        let has_endless_child = self.children.iter().any(|child| child.is_endless(phase));
        let is_restarted =
            is_restarted || self.restarts || (self.repeat == Repeat::Forever && !has_endless_child);
        let mut busy = if matches!(self.body, Body::Operation(..) | Body::Inherit) {
            clients.to_vec()
        } else {
            Vec::new()
        };
        // The number of nodes is unknown, so every client may be the first of its node.
        for (child, own) in self.children.iter().zip(self.assign(clients, u32::MAX)) {
            let own = child.busy_clients(&own, phase, is_restarted)?;
            if is_restarted || child.is_endless(phase) {
                busy.extend(own);
            }
        }
        Ok(busy)
    }

    /// Verifies that each step of a phase has clients, and that each client can show recovery.
    pub(super) fn verify_clients(&self, phase: Phase, concurrency: u32) -> Parsed<()> {
        let clients: Vec<u32> = (0..concurrency).collect();
        let busy = cold::set(self.busy_clients(&clients, phase, false)?);
        match clients.iter().find(|client| phase == Phase::Load && !busy.contains(client)) {
            Some(idle) => Err(self.at.error(format!(
                "client {idle} would run out of operations, so its recovery could not be tested; give it an \
                 endless step, or lower --concurrency"
            ))),
            None => Ok(()),
        }
    }
}
