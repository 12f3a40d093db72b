//! Tracks which client definitely holds the lock at each point of a history.

use std::collections::HashMap;

use super::{LockSafety, NS_PER_MS, lease_ns, ms};
use crate::event::{EventRef, Process};
use crate::hash::FastHash;
use crate::history::History;
use crate::invariants::findings::Findings;
use crate::invariants::shape::field;
use crate::verdict::CheckResult;

/// An acquire or a renewal that succeeded.
#[derive(Clone, Copy)]
struct Grant {
    process: Process,
    call: usize,
    answered: usize,
    /// The completion time, in nanoseconds.
    time: u64,
    /// The earliest time at which the lease can end, in nanoseconds.
    until: u64,
}

/// An interval in which a client definitely holds the lock.
struct Hold {
    grant: Grant,
    /// The invocation of the latest renewal.
    renewed: Option<usize>,
    /// Nesting depth of a reentrant lock; 0 once it is released.
    depth: u32,
}

impl Hold {
    fn certain(&self, time: u64) -> bool {
        self.depth > 0 && time < self.grant.until
    }

    /// Returns the operations that prove that the one invoked at `call` succeeded too early.
    fn against(&self, call: usize) -> Vec<usize> {
        [Some(self.grant.call), self.renewed, Some(call)].into_iter().flatten().collect()
    }
}

/// The state of a client that was granted the lock.
struct Client {
    /// Its latest grant.
    grant: Grant,
    lease: u64,
    /// Its latest hold, in `Holds::holds`.
    hold: Option<usize>,
    /// Holds from this index on began after `grant`, so they belong to other clients.
    later_holds: usize,
    /// Set if the start of its lease is unknown: the number of acquires up to its own.
    unplaced: Option<usize>,
}

/// The holds of one lock. Events are applied in the order of the history.
pub(super) struct Holds<'h> {
    history: &'h History,
    rules: LockSafety,
    holds: Vec<Hold>,
    clients: HashMap<Process, Client, FastHash>,
    /// Holds that may still be active. Ended ones are removed lazily.
    live: Vec<usize>,
    /// The last acquire invoked among those that completed too late to prove a hold.
    last_late: Option<Grant>,
    /// The number of successful acquires.
    pub(super) acquired: usize,
    /// The number of acquires that took longer than their lease and did not report its start.
    unplaced: usize,
    /// How many `unplaced` acquires appear to overlap another holder.
    suspect: usize,
    /// The number of acquires whose response shows that the lease may have expired.
    expired: usize,
}

impl<'h> Holds<'h> {
    pub(super) fn new(history: &'h History, rules: LockSafety) -> Self {
        Holds {
            history,
            rules,
            holds: Vec::new(),
            clients: HashMap::default(),
            live: Vec::new(),
            last_late: None,
            acquired: 0,
            unplaced: 0,
            suspect: 0,
            expired: 0,
        }
    }

    /// A release was invoked. The lock may be free from here on, whatever the answer is.
    pub(super) fn release(&mut self, event: &EventRef<'_>) {
        let mut own = None;
        if let Some(client) = self.clients.get_mut(&event.process) {
            let in_time = event.time < client.grant.time.saturating_add(client.lease);
            let overtaken = client.unplaced.take().is_some_and(|acquired| acquired < self.acquired);
            self.suspect += usize::from(in_time && overtaken);
            own = client.hold.filter(|at| self.holds[*at].depth > 0);
        }
        if let Some(at) = own.or_else(|| self.live.last().copied().filter(|_| self.rules.anyone_releases)) {
            self.holds[at].depth = self.holds[at].depth.saturating_sub(1);
        }
    }

    /// The client may be dead from here on, which frees a lock that is bound to its connection.
    pub(super) fn crash(&mut self, process: Process) {
        if let Some(at) = self.clients.get(&process).and_then(|client| client.hold) {
            self.holds[at].depth = 0;
        }
    }

    /// The acquire invoked at `call` succeeded at `answered`.
    pub(super) fn acquire(&mut self, call: usize, answered: usize, findings: &mut Findings<'_>) {
        let (grant, lease) = self.grant(call, answered, None);
        self.acquired += 1;
        let mut hold = self.clients.get(&grant.process).and_then(|client| client.hold);
        let mut unplaced = None;
        if grant.time >= grant.until {
            unplaced = self.count_late(grant, lease);
        } else {
            match hold.map(|at| &mut self.holds[at]).filter(|own| own.certain(grant.time)) {
                Some(own) if self.rules.reentrant => {
                    own.depth += 1;
                    own.grant.until = own.grant.until.max(grant.until);
                }
                own => {
                    if let Some(own) = own {
                        own.depth = 0;
                        let [shown, first] = [answered, own.grant.answered].map(|at| self.history.origin(at));
                        findings.add("held-twice", &own.against(call), || {
                            let holder = grant.process;
                            format!(
                                "process {holder} acquired the lock again at event {shown} while it \
                                 still held it (acquired at event {first}, not released or expired)"
                            )
                        });
                    }
                    hold = Some(self.begin(grant, "acquired", findings));
                }
            }
        }
        let client = Client { grant, lease, hold, later_holds: self.holds.len(), unplaced };
        self.clients.insert(grant.process, client);
    }

    /// The renewal invoked at `call` succeeded at `answered`.
    pub(super) fn renew(
        &mut self,
        call: usize,
        answered: usize,
        overlaps: &mut Findings<'_>,
        losses: &mut Findings<'_>,
    ) {
        let before = self.clients.remove(&self.history.event(answered).process);
        let (grant, lease) = self.grant(call, answered, before.as_ref().map(|client| client.lease));
        let mut hold = before.as_ref().and_then(|client| client.hold);
        if let Some(own) = hold.map(|at| &mut self.holds[at]).filter(|own| own.certain(grant.time)) {
            if grant.until > own.grant.until {
                (own.grant.until, own.renewed) = (grant.until, Some(call));
            }
        } else {
            let in_time = grant.time < grant.until;
            // An overlap is reported as `two-holders`, and only once.
            if !(in_time && self.holder_at(grant.time).is_some())
                && let Some(before) = &before
            {
                self.find_loss(before, grant, losses);
            }
            if in_time {
                hold = Some(self.begin(grant, "renewed", overlaps));
            }
        }
        let client = Client { grant, lease, hold, later_holds: self.holds.len(), unplaced: None };
        self.clients.insert(grant.process, client);
    }

    /// Returns the grant and the length of its lease. `inherited` is the last fallback for the length.
    fn grant(&self, call: usize, answered: usize, inherited: Option<u64>) -> (Grant, u64) {
        let (invocation, event) = (self.history.event(call), self.history.event(answered));
        let default = self.rules.lease_ms.map(|lease| lease.saturating_mul(NS_PER_MS));
        let lease =
            lease_ns(event.value, invocation.value, None).or(default).or(inherited).unwrap_or(u64::MAX);
        let waited = ms(field(event.value, "waited_ms")).filter(|_| lease > 0).unwrap_or(0);
        let until = invocation.time.saturating_add(waited).saturating_add(lease);
        (Grant { process: event.process, call, answered, time: event.time, until }, lease)
    }

    /// Counts an acquire whose lease may have ended before its answer. Returns [`Client::unplaced`].
    fn count_late(&mut self, grant: Grant, lease: u64) -> Option<usize> {
        if lease > 0 && self.last_late.is_none_or(|late| late.call < grant.call) {
            self.last_late = Some(grant);
        }
        if lease == 0 || ms(field(self.history.event(grant.answered).value, "waited_ms")).is_some() {
            self.expired += 1;
            return None;
        }
        self.unplaced += 1;
        if self.holder_at(grant.time).is_some_and(|hold| hold.grant.process != grant.process) {
            self.suspect += 1;
            return None;
        }
        Some(self.acquired)
    }

    fn holder_at(&mut self, time: u64) -> Option<&Hold> {
        while self.live.last().is_some_and(|at| !self.holds[*at].certain(time)) {
            self.live.pop();
        }
        self.live.last().map(|at| &self.holds[*at])
    }

    /// Starts a hold and returns its index.
    fn begin(&mut self, grant: Grant, verb: &str, findings: &mut Findings<'_>) -> usize {
        let history = self.history;
        if let Some(hold) = self.holder_at(grant.time) {
            findings.add("two-holders", &hold.against(grant.call), || {
                let [shown, answered] = [grant.answered, hold.grant.answered].map(|at| history.origin(at));
                let (holder, first) = (grant.process, hold.grant.process);
                format!(
                    "process {holder} {verb} the lock at event {shown} while process {first} still \
                     held it (acquired at event {answered}, not released or expired)"
                )
            });
        }
        let at = self.holds.len();
        self.holds.push(Hold { grant, renewed: None, depth: 1 });
        self.live.push(at);
        at
    }

    /// A renewal claims that the client has held the lock without interruption since its previous grant.
    fn find_loss(&self, client: &Client, renewal: Grant, findings: &mut Findings<'_>) {
        let held = self.holds.get(client.later_holds).map(|hold| hold.grant);
        let late = self.last_late.filter(|late| late.call > client.grant.answered);
        let between = |other: &Grant| other.answered < renewal.call || other.time < renewal.until;
        let Some(other) = held.into_iter().chain(late).find(between) else { return };
        findings.add("renewed-after-loss", &[client.grant.call, other.call, renewal.call], || {
            let [had, lost, renewed] =
                [client.grant, other, renewal].map(|grant| self.history.origin(grant.answered));
            let (holder, other) = (renewal.process, other.process);
            format!("process {holder} had the lock at event {had} and renewed it successfully at event {renewed}, but process {other} got the lock in between, at event {lost}")
        });
    }

    /// Describes the acquires that could not be checked, if there are any.
    fn left_out(&self) -> Option<String> {
        let Holds { acquired, unplaced, expired, .. } = *self;
        let unplaced = (unplaced > 0).then(|| {
            format!("{unplaced} of {acquired} acquires took longer than their lease and could not be checked (add `waited_ms` to the answer of an acquire that waits)")
        });
        let expired = (expired > 0).then(|| {
            format!("{expired} of {acquired} leases were expired when given and could not be checked")
        });
        unplaced.into_iter().chain(expired).reduce(|first, second| format!("{first}; {second}"))
    }

    /// Returns the reason, if any, that a lack of findings does not prove mutual exclusion.
    pub(super) fn unknown_reason(&self) -> Option<String> {
        let left_out = self.left_out()?;
        if self.suspect > 0 {
            return Some(format!("{left_out}; {} of them may overlap another holder", self.suspect));
        }
        (2 * (self.unplaced + self.expired) > self.acquired).then_some(left_out)
    }

    /// Adds the counts to the details of a check result.
    pub(super) fn describe(&self, result: CheckResult) -> CheckResult {
        let result = result.with("acquired_count", self.acquired);
        let Some(note) = self.left_out() else { return result };
        result
            .with("longer_than_lease_count", self.unplaced)
            .with("expired_when_given_count", self.expired)
            .with("note", note)
    }
}
