//! Provokes the conflict that the workload's guarantee is about, if the load would end without it.
//!
//! The holder of a lock then waits while the others ask for it. Other workloads have their conflicting operations sent
//! in pairs. All operations still come from the load, so they keep its rate.

use std::collections::VecDeque;
use std::time::Duration;

use checkers::{Event, EventType};
use results::coverage::Requirements;
use results::internal::{Access, Conflict, Conflicts, NoConflictEvent, StoredPlan};
use targets::clients::backoff::is_refusal;
use workloads::{Context, Generator, Next, Op, Thread};

use crate::engine::plan::Plan;

const MS: u64 = Duration::from_millis(1).as_nanos() as u64;
/// Gives clients that start slowly the time to join.
const LONGEST: u64 = 15_000 * MS;
/// An overlap by chance may be too slight to show a flaw. So a load with fewer than this many sends a pair, and up to
/// this many within [`FOR_FURTHER_PAIRS`].
const PAIRS: u32 = 10;
const FOR_FURTHER_PAIRS: u64 = 1_000 * MS;
/// A system is down if it has served nothing for this long, or has failed so many requests in a row.
const SILENCE: u64 = 5_000 * MS;
const FAILURES: u32 = 10;
/// A holder waits for half of its lease, and at most this long.
const LONGEST_HOLD: u64 = 1_000 * MS;
/// So many operations wait for a partner. The older ones are never sent.
const MOST_UNPAIRED: usize = 256;
const POLL_INTERVAL: u64 = 5 * MS;

pub(in crate::engine) struct Provocation {
    record: StoredPlan,
    /// Looks for the next conflict.
    conflicts: Conflicts,
    wanted: Option<Conflict>,
    /// The number of conflicts so far, up to [`PAIRS`].
    met: u32,
    /// The threads from this number on belong to the steady client.
    clients: u32,
    /// Whether the run may go on for a conflict.
    may_provoke: bool,
    may_skip: bool,
    /// Whether the user's own workload checks a lock. `None` for a built-in one.
    has_own_lock: Option<bool>,
    /// Whether the run passes without any conflict.
    is_exempt: bool,
    successes: u64,
    served_at: u64,
    failures_in_a_row: u32,
    /// The conflict that is being provoked, and since when.
    sought: Option<(Conflict, u64)>,
    has_run_out_of_time: bool,
    unpaired: VecDeque<(Access, Op)>,
    /// The second operation of a pair whose first has just been sent.
    partner: Option<(Thread, Op)>,
    /// An acquire that waits for that of another client.
    first_acquire: Option<(Thread, Op)>,
    pairs: u32,
}

impl Provocation {
    pub(in crate::engine) fn new(plan: &Plan) -> Self {
        let record = plan.settings_record();
        let checks_lock =
            || plan.workload.checkers().iter().any(|checker| checker.name().ends_with("lock-safety"));
        // The user's tests decide when their load ends, and Maelstrom passes a program with one client.
        let is_exempt = plan.driven.is_some()
            || plan.scenarios.is_some()
            || record.is_maelstrom() && plan.concurrency == 1;
        Provocation {
            conflicts: Conflicts::new(&record),
            record,
            wanted: None,
            met: 0,
            clients: plan.concurrency,
            may_provoke: plan.gathers_evidence && plan.concurrency > 1 && !is_exempt,
            may_skip: plan.may_skip_operations(),
            has_own_lock: plan.custom.as_ref().map(|_| checks_lock()),
            is_exempt,
            successes: 0,
            served_at: 0,
            failures_in_a_row: 0,
            sought: None,
            has_run_out_of_time: false,
            unpaired: VecDeque::new(),
            partner: None,
            first_acquire: None,
            pairs: 0,
        }
    }

    pub(in crate::engine) fn note(&mut self, event: &Event) {
        if !self.has_enough() {
            let was_missing = self.conflicts.missing().is_some();
            self.conflicts.note(event);
            self.wanted = self.wanted.or(self.conflicts.missing());
            if was_missing && self.conflicts.missing().is_none() {
                self.met += 1;
                self.conflicts = Conflicts::new(&self.record);
            }
        }
        self.successes += u64::from(event.event_type == EventType::Ok);
        if is_refusal(event) {
            self.failures_in_a_row += 1;
        } else if !event.is_invoke() {
            self.failures_in_a_row = 0;
            self.served_at = event.time;
        }
    }

    fn has_enough(&self) -> bool {
        let is_race = !matches!(self.wanted, Some(Conflict::Lock | Conflict::Election));
        self.met >= if is_race { PAIRS } else { 1 }
    }

    /// Returns the conflict that the run should have.
    fn wanted(&self) -> Option<Conflict> {
        let is_known =
            |conflict: &Conflict| self.has_own_lock.is_none_or(|has| has && *conflict == Conflict::Lock);
        self.wanted.filter(is_known).filter(|_| !self.is_exempt)
    }

    fn can_provoke(&self, conflict: Conflict) -> bool {
        // A run with too few successes has no verdict in any case, unless its later phases add some.
        let needed = if conflict.is_essential() { 1 } else { Requirements::of_run([""; 0]).ok_operations };
        let has_means = self.may_skip || matches!(conflict, Conflict::Lock | Conflict::Election);
        self.may_provoke && has_means && self.successes >= needed
    }

    /// Returns whether the load must go on at `now`, when it would otherwise end.
    pub(in crate::engine) fn needs_load(&mut self, now: u64) -> bool {
        if self.sought.is_none() && !self.has_enough() {
            self.sought =
                self.wanted().filter(|conflict| self.can_provoke(*conflict)).map(|conflict| (conflict, now));
        }
        let Some((conflict, began)) = self.sought else { return false };
        if self.partner.is_some() {
            return true;
        }
        if self.failures_in_a_row >= FAILURES || now >= self.served_at + SILENCE {
            return false;
        }
        if self.met > 0 {
            let patience = if self.pairs == 0 { SILENCE } else { FOR_FURTHER_PAIRS };
            return conflict != Conflict::Lock && self.pairs < PAIRS && now < began + patience;
        }
        self.has_run_out_of_time = now >= began + LONGEST;
        !self.has_run_out_of_time
    }

    /// Returns the event for a load that has ended without a conflict that the run needs.
    pub(in crate::engine) fn shortfall(&self) -> Option<NoConflictEvent> {
        let conflict =
            self.wanted().filter(|conflict| conflict.is_essential() || self.has_run_out_of_time)?;
        (self.met == 0).then_some(NoConflictEvent { conflict })
    }

    /// Returns the next operation of `load`.
    pub(in crate::engine) fn next(&mut self, load: &mut impl Generator, ctx: &mut Context<'_>) -> Next {
        if let Some((thread, op)) = self.partner.take().filter(|(thread, _)| ctx.free.contains(thread)) {
            return Next::Invoke(thread, op);
        }
        let next = match self.sought {
            None => return load.next(ctx),
            Some((Conflict::Lock, _)) => self.next_beside_holders(load, ctx),
            Some(_) => self.next_in_pairs(load, ctx),
        };
        let poll_at = ctx.time + POLL_INTERVAL;
        match next {
            Next::Pending(until) => Next::Pending(Some(until.map_or(poll_at, |until| until.min(poll_at)))),
            next => next,
        }
    }

    fn next_beside_holders(&mut self, load: &mut impl Generator, ctx: &mut Context<'_>) -> Next {
        let keeps_lock = |thread: &Thread| {
            self.conflicts
                .leases_of((ctx.process_of)(*thread))
                .map(|(from, lease)| {
                    from.saturating_add(lease.map_or(LONGEST_HOLD, |lease| LONGEST_HOLD.min(lease / 2)))
                })
                .min()
                .is_some_and(|until| ctx.time < until)
        };
        let mut free: Vec<Thread> = ctx.free.iter().copied().filter(|thread| !keeps_lock(thread)).collect();
        let waiting = self.first_acquire.as_ref().map(|(thread, _)| *thread);
        free.retain(|thread| Some(*thread) != waiting);
        let threads = ctx.threads;
        let (thread, op) = match load.next(&mut ctx.among(&free, threads)) {
            Next::Invoke(thread, op) => (thread, op),
            next => return next,
        };
        // At a low rate, a lease ends before the next request is due. So two clients ask at once.
        let holds_nothing = self.conflicts.leases_of((ctx.process_of)(thread)).next().is_none();
        if op.f != *"acquire" || !holds_nothing || self.has_own_lock.is_some() {
            return Next::Invoke(thread, op);
        }
        if let Some((first, acquire)) = self.first_acquire.take() {
            self.partner = Some((thread, op));
            return Next::Invoke(first, acquire);
        }
        if free.len() < 2 {
            return Next::Invoke(thread, op);
        }
        self.first_acquire = Some((thread, op));
        Next::Pending(None)
    }

    fn next_in_pairs(&mut self, load: &mut impl Generator, ctx: &mut Context<'_>) -> Next {
        let clients = self.clients;
        let is_of_load = |thread: &Thread| matches!(thread, Thread::Client(number) if *number < clients);
        let (of_load, steady): (Vec<Thread>, Vec<Thread>) = ctx.free.iter().copied().partition(is_of_load);
        if of_load.len() < 2 {
            let threads = ctx.threads;
            return load.next(&mut ctx.among(&steady, threads));
        }
        for _ in 0..MOST_UNPAIRED {
            let (thread, op) = match load.next(ctx) {
                Next::Invoke(thread, op) if is_of_load(&thread) => (thread, op),
                next => return next,
            };
            let Some(access) = Access::of(op.f.as_str(), &op.value) else { return Next::Invoke(thread, op) };
            let rival = self.unpaired.iter().rposition(|(other, _)| other.conflicts_with(&access));
            if let Some((_, first)) = rival.and_then(|position| self.unpaired.remove(position)) {
                // The others were drawn for a state that this pair changes.
                self.unpaired.clear();
                self.partner = of_load.iter().find(|other| **other != thread).map(|other| (*other, op));
                self.pairs += 1;
                return Next::Invoke(thread, first);
            }
            if self.unpaired.len() == MOST_UNPAIRED {
                self.unpaired.pop_front();
            }
            self.unpaired.push_back((access, op));
        }
        Next::Pending(None)
    }
}
