//! Counts the last requests of a recovery apart, once each of them has a connection of its own.
//!
//! They are few, so the answers on the kept connections would cover for their failures in any other part.

use checkers::Extra;
use model::answer;

use super::Ledger;
use super::parts::{count, pace_of};
use crate::evidence::wording::{self, is_refused_connection};
use crate::record::recovery_wait::{Counts, PartSeen};

/// How a balancer says that it takes no more.
const UNAVAILABLE: &str = "503";

/// The times are those at which requests were sent, in ns.
#[derive(Default)]
pub(super) struct OwnConnections {
    since: Option<u64>,
    /// The last failure with an answer that no limit on connections gives.
    rejected_at: u64,
    /// The last request that got a connection, and then timed out.
    hung_at: u64,
}

impl OwnConnections {
    pub(super) fn note_failure(&mut self, from: u64, is_timeout: bool, fields: Option<&Extra>) {
        match fields.and_then(answer::code) {
            Some(UNAVAILABLE) => {}
            Some(_) => self.rejected_at = self.rejected_at.max(from),
            // A client repeats a refused connection until its time is up.
            None if !is_timeout || is_refused_connection(&wording::text(fields)) => {}
            None if fields.is_some_and(answer::is_connect_timeout) => {}
            None => self.hung_at = self.hung_at.max(from),
        }
    }
}

/// The later half of the requests on new connections, if no answer rules out a limit on connections.
pub(crate) struct TurnedAway {
    pub(crate) counts: Counts,
    /// The requests a second.
    pub(crate) pace: f64,
    /// Whether some hung while the others were quick. In a queue of connections, all would be slow.
    pub(crate) has_lone_hangs: bool,
}

impl Ledger {
    /// Notes that each request has a connection of its own from this time on.
    pub fn connect_anew(&mut self, time: u64) {
        self.own_connections.since.get_or_insert(time);
    }

    /// Returns from when on each request has had a connection of its own.
    pub(crate) fn connects_anew_since(&self) -> Option<u64> {
        self.own_connections.since
    }

    /// Returns the part of those requests, if one of them has failed.
    pub(crate) fn see_own_connections(&self, exempt: &[String], now: u64) -> Option<PartSeen> {
        let since = self.own_connections.since?;
        let part = self.see_since(&self.cells_in_service(exempt), since, now);
        let service_before_faults = part.before_faults;
        let has_failed = part.since_healing.failures() > 0;
        has_failed.then_some(PartSeen { has_own_connections: true, service_before_faults, ..part })
    }

    /// Returns what the requests since this time have got, without those to a standby.
    pub(crate) fn counts_since(&self, exempt: &[String], time: u64) -> Counts {
        count(&self.latest(&self.cells_in_service(exempt), time).0)
    }

    pub(crate) fn turned_away(&self, exempt: &[String]) -> Option<TurnedAway> {
        let OwnConnections { since, rejected_at, hung_at } = self.own_connections;
        let (answers, _) = self.latest(&self.cells_in_service(exempt), since?);
        let lately = &answers[answers.len() / 2..];
        let first = lately.first()?.from;
        (rejected_at < first).then(|| TurnedAway {
            counts: count(lately),
            pace: pace_of(lately),
            has_lone_hangs: hung_at >= first && !self.are_many_slow(lately),
        })
    }
}
