//! Registers and counters as a state machine.

use std::collections::BTreeMap;

use serving::internal::{RecentKeys, describe_request, shown};
use serving::simple::{Request, RequestId, Response};

/// Returns the register that a request uses, or `None` if it is about something else.
pub(crate) fn key(request: &Request) -> Option<&str> {
    match request {
        Request::Read { key }
        | Request::Write { key, .. }
        | Request::Delete { key }
        | Request::CompareAndSet { key, .. }
        | Request::Increment { key, .. } => Some(key),
        _ => None,
    }
}

/// Applies a request to its register.
pub(crate) fn apply(register: &mut Option<i64>, request: &Request) -> Response {
    *register = match *request {
        Request::Read { .. } => return Response::Value(*register),
        Request::Write { value, .. } => Some(value),
        Request::Delete { .. } => None,
        Request::CompareAndSet { from, to, .. } if *register == Some(from) => Some(to),
        Request::CompareAndSet { .. } => return Response::Mismatch,
        Request::Increment { by, .. } => Some(register.unwrap_or(0).wrapping_add(by)),
        _ => return Response::unsupported(),
    };
    Response::Done
}

/// Displays an entry of a log, where `None` is a no-op.
pub(crate) struct Described<'a>(pub(crate) &'a Option<(RequestId, Request)>);

impl std::fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some((_, request)) => f.write_str(&describe_request(request)),
            None => f.write_str("no-op"),
        }
    }
}

/// The registers behind a replicated log. A request that the log has twice is executed once.
#[derive(Default)]
pub(crate) struct Machine {
    registers: BTreeMap<String, Option<i64>>,
    /// The number and the response of each client's last request.
    sessions: BTreeMap<u32, (u64, Response)>,
    recent: RecentKeys,
}

impl Machine {
    pub(crate) fn state(&self) -> Vec<(String, String)> {
        self.recent.fields(&|key| shown(self.registers.get(key).copied().flatten()))
    }

    /// Returns the response to a request that must not be executed any more.
    pub(crate) fn recall(&self, id: RequestId) -> Option<Response> {
        match self.sessions.get(&id.client)? {
            (number, response) if *number == id.number => Some(response.clone()),
            (number, _) if *number > id.number => {
                Some(Response::Unknown("the client has sent a later request".to_owned()))
            }
            _ => None,
        }
    }

    pub(crate) fn execute(&mut self, id: RequestId, request: &Request) -> Response {
        self.recall(id).unwrap_or_else(|| {
            self.recent.touch(key(request).unwrap_or_default());
            let response = apply(
                self.registers.entry(key(request).unwrap_or_default().to_owned()).or_default(),
                request,
            );
            self.sessions.insert(id.client, (id.number, response.clone()));
            response
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_or_overtaken_request_is_not_executed_again() {
        let (mut machine, key) = (Machine::default(), || "c".to_owned());
        for number in [1, 1, 2, 1] {
            machine.execute(RequestId { client: 0, number }, &Request::Increment { key: key(), by: 5 });
        }
        let read = machine.execute(RequestId { client: 1, number: 1 }, &Request::Read { key: key() });
        assert_eq!(read, Response::Value(Some(10)));
    }
}
