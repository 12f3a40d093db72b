//! Lets clients connect anew, as the processes of an application come and go.
//!
//! A balancer or a name can send new connections elsewhere than the old ones, and a server can refuse them.

use checkers::{Event, EventType};
use workloads::Capability;

use crate::engine::plan::Plan;
use crate::engine::plan::connections::RENEWING_CLIENTS;

/// With this, servers with up to two fronts get at most four further connections a second, each to a few of them.
const LIFETIME_NS: u64 = 500_000_000;
/// The first operation on a connection has no latency to judge, so others must follow it.
const MIN_OPERATIONS: u32 = 3;

#[derive(Clone, Copy, Default)]
struct Connection {
    opened_at: u64,
    operations: u32,
    /// A new client could not release them.
    locks: u32,
}

#[derive(Default)]
pub(in crate::engine) struct Renewal {
    /// Those of the first threads, which are replaced when they are old.
    connections: Vec<Connection>,
    /// Whether every operation of every thread gets a new one instead.
    is_constant: bool,
}

/// The user's program or operations, a watch and a leader's term may need their session.
fn needs_session(plan: &Plan) -> bool {
    let is_of_session = |it| [Capability::Watch, Capability::Election].contains(it);
    plan.has_client_program() || plan.custom.is_some() || plan.workload.requires().iter().any(is_of_session)
}

/// Returns whether the user's service is under test, and each of its operations could have a connection of its own.
pub(super) fn is_stateless_service(plan: &Plan) -> bool {
    // An HTTP server without roles can have several processes behind its port too.
    let is_own = plan.has_own_code() || plan.has_http_client();
    let is_stateless = !needs_session(plan) && plan.scenarios.is_none() && !plan.workload.takes_turns();
    is_own && is_stateless && plan.may_connect_further()
}

impl Renewal {
    /// Returns `None` unless such a service has no other users.
    pub(in crate::engine) fn constant(plan: &Plan) -> Option<Self> {
        let is_shared = plan.backend.kind().capabilities().is_shared();
        (is_stateless_service(plan) && !is_shared).then(Renewal::at_each_operation)
    }

    pub(super) fn at_each_operation() -> Self {
        Renewal { connections: Vec::new(), is_constant: true }
    }

    /// Returns the clients of running servers that connect anew throughout a run.
    pub(in crate::engine) fn of(plan: &Plan) -> Self {
        if plan.endpoints.is_empty() || needs_session(plan) {
            return Renewal::default();
        }
        let usual = (plan.concurrency / 2).clamp(1, RENEWING_CLIENTS) as usize;
        // Each front needs one, if that leaves a client that keeps its connection.
        let fronts = Some(plan.fronts.len()).filter(|count| *count < plan.concurrency as usize);
        let connections = vec![Connection::default(); usual.max(fronts.unwrap_or(0))];
        Renewal { connections, is_constant: false }
    }

    pub(super) fn is_constant(&self) -> bool {
        self.is_constant
    }

    pub(in crate::engine) fn clients(&self) -> Vec<u32> {
        (0..self.connections.len() as u32).collect()
    }

    /// Takes each completion, and returns whether the thread goes on with a new client.
    pub(super) fn is_due(&mut self, thread: u32, completion: &Event) -> bool {
        let Some(connection) = self.connections.get_mut(thread as usize) else { return self.is_constant };
        connection.operations += 1;
        match (completion.event_type, completion.f.as_str()) {
            (EventType::Ok, "acquire") => connection.locks += 1,
            (_, "release") => connection.locks = connection.locks.saturating_sub(1),
            _ => {}
        }
        let is_old =
            connection.operations >= MIN_OPERATIONS && completion.time >= connection.opened_at + LIFETIME_NS;
        let is_idle =
            connection.locks == 0 && (completion.event_type == EventType::Ok || completion.f == *"acquire");
        let is_due = is_old && is_idle || completion.event_type == EventType::Info;
        if is_due {
            *connection = Connection { opened_at: completion.time, ..Connection::default() };
        }
        is_due
    }
}
