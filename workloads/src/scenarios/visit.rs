//! The operations of one visit to a trial, in their order.

use std::collections::VecDeque;

use checkers::Event;
use checkers::internal::scenarios::{
    DO, Exchange, Fate, LOOK, Ledger, Point, SETUP, SPACING, Sending, Step, Trial, TrialKind,
};
use rand::Rng;

use super::nemesis::Nemesis;
use crate::client::Op;
use crate::generator::{Context, Next, Thread};

/// In ns.
const POLL_INTERVAL: u64 = 2_000_000;
pub(super) const RETRY_PAUSE: u64 = 100_000_000;
/// A look is repeated this often after a server error, which a broken connection in a pool can cause.
const MAX_ERRORS: u32 = 5;

/// When a request is sent.
#[derive(Clone, Copy, PartialEq)]
enum Cue {
    /// After the previous one has ended.
    Next,
    /// The same, once its fault is healed too.
    Healed,
    /// This many ns after the previous one has begun.
    Offset(u64),
    /// Once the previous one is held, or has ended.
    Held,
    /// After a pause, in which other trials have the service.
    Later,
}

#[derive(Clone)]
struct Planned {
    f: &'static str,
    step: Step,
    cue: Cue,
    /// Whether another client than that of the looks sends it.
    is_apart: bool,
}

struct InFlight {
    thread: Thread,
    planned: Planned,
    began: u64,
}

/// How the second request of a race meets the first.
pub(super) enum Meeting {
    /// It follows after this many ns.
    Offset(u64),
    /// The first is held at this point.
    Held(Point),
}

pub(super) struct Visit {
    /// The position of its scenario.
    pub(super) scenario: usize,
    /// What all its steps have in common.
    pub(super) common: Step,
    /// For how many ns a request is repeated while the service does not serve it.
    pub(super) patience: u64,
    /// The same while a rate limit refuses it.
    pub(super) patience_with_limits: u64,
    /// The number of requests so far.
    pub(super) sent: u64,
    pub(super) has_given_up: bool,
    /// In ns: the length of each of its pauses.
    pub(super) pause: u64,
    planned: VecDeque<Planned>,
    in_flight: Vec<InFlight>,
    /// Until when the service is not to be asked.
    pub(super) not_before: u64,
    failing_since: Option<u64>,
    errors: u32,
    /// The fate of its worst action so far.
    worst: Option<Fate>,
}

/// Planning.
impl Visit {
    pub(super) fn new(scenario: usize, common: Step) -> Self {
        Visit {
            scenario,
            common,
            patience: 0,
            patience_with_limits: 0,
            sent: 0,
            has_given_up: false,
            pause: SPACING,
            planned: VecDeque::new(),
            in_flight: Vec::new(),
            not_before: 0,
            failing_since: None,
            errors: 0,
            worst: None,
        }
    }

    /// Returns a further visit to a trial.
    pub(super) fn again(scenario: usize, ledger: &Ledger, trial: &Trial, is_last: bool) -> Self {
        let common = Step {
            scenario: ledger.scenario.name.clone(),
            trial: trial.id,
            kind: trial.kind,
            fresh: trial.fresh.clone(),
            round: trial.next_round(),
            is_last,
            ..Step::default()
        };
        Visit::new(scenario, common)
    }

    fn push(&mut self, f: &'static str, name: &str) -> &mut Planned {
        let follows_fault = self.planned.back().is_some_and(|last| last.step.point.is_some());
        let cue = if follows_fault { Cue::Healed } else { Cue::Next };
        let at = self.planned.len();
        self.planned.push_back(Planned {
            f,
            step: Step { name: name.to_owned(), ..self.common.clone() },
            cue,
            is_apart: false,
        });
        &mut self.planned[at]
    }

    pub(super) fn set_up(&mut self, ledger: &Ledger) {
        for request in &ledger.scenario.setup {
            self.push(SETUP, &request.name);
        }
    }

    pub(super) fn act(&mut self, sending: &Sending, point: Option<Point>) {
        let step = &mut self.push(DO, &sending.action).step;
        step.who = sending.who;
        step.point = point;
    }

    /// A write after a read comes from another client, as in a race, since each process may have its own cache.
    pub(super) fn act_serially(&mut self, order: &[Sending], ledger: &Ledger) {
        order.iter().for_each(|sending| self.act(sending, None));
        if let ([read, .., _], Some(last)) = (order, self.planned.back_mut()) {
            last.is_apart = ledger.scenario.is_look(&read.action);
        }
    }

    pub(super) fn race(&mut self, [first, second]: &[Sending; 2], meeting: Meeting) {
        let (point, cue) = match meeting {
            Meeting::Offset(offset) => (None, Cue::Offset(offset)),
            Meeting::Held(point) => (Some(point), Cue::Held),
        };
        self.act(first, point);
        let planned = self.push(DO, &second.action);
        planned.step.who = second.who;
        planned.cue = cue;
    }

    pub(super) fn look(&mut self, ledger: &Ledger) {
        for look in &ledger.scenario.looks {
            self.push(LOOK, &look.name);
        }
        self.common.round += 1;
    }

    pub(super) fn read_around(&mut self, look: &str, point: Point) {
        for point in [None, Some(point), None] {
            self.push(LOOK, look).step.point = point;
            self.common.round += 1;
        }
    }

    pub(super) fn make_control(&mut self) {
        self.common.is_control = true;
        self.planned.iter_mut().for_each(|planned| planned.step.is_control = true);
    }

    /// Puts a pause before each action.
    pub(super) fn slow_down(&mut self) {
        self.planned
            .iter_mut()
            .filter(|planned| planned.f == DO)
            .for_each(|planned| planned.cue = Cue::Later);
    }

    /// Puts a pause of this many ns before the action that was planned last.
    pub(super) fn wait_for_job(&mut self, pause: u64) {
        self.pause = pause;
        self.common.waits_for_job = true;
        self.planned.iter_mut().for_each(|planned| planned.step.waits_for_job = true);
        if let Some(last) = self.planned.back_mut() {
            last.cue = Cue::Later;
        }
    }

    pub(super) fn first_step(&mut self) -> Option<&mut Step> {
        self.planned.front_mut().map(|planned| &mut planned.step)
    }
}

/// Performing.
impl Visit {
    /// Returns whether a pause begins now.
    pub(super) fn take_pause(&mut self) -> bool {
        let next =
            self.planned.front_mut().filter(|next| next.cue == Cue::Later && self.in_flight.is_empty());
        next.map(|next| next.cue = Cue::Next).is_some()
    }

    pub(super) fn next(&mut self, ctx: &mut Context<'_>, nemesis: &dyn Nemesis, nodes: u32) -> Next {
        let running = self.in_flight.first();
        let Some(planned) = self.planned.front() else {
            return if running.is_some() { Next::Pending(None) } else { Next::Done };
        };
        let due = match (planned.cue, running) {
            (Cue::Next | Cue::Healed | Cue::Later, Some(_)) => return Next::Pending(None),
            (Cue::Healed, None) if !nemesis.is_calm() => ctx.time + POLL_INTERVAL,
            (Cue::Held, Some(_)) if !nemesis.is_holding() => ctx.time + POLL_INTERVAL,
            (Cue::Offset(offset), Some(first)) => first.began + offset,
            _ => self.not_before,
        };
        if due > ctx.time {
            return Next::Pending(Some(due));
        }
        let other = ctx.free.get(1).copied().filter(|_| planned.is_apart);
        let Some(thread) = other.or_else(|| choose_thread(ctx, running.map(|it| it.thread), nodes)) else {
            return Next::Pending(None);
        };
        let op = Op::new(planned.f, planned.step.to_value());
        self.in_flight.extend(self.planned.pop_front().map(|planned| InFlight {
            thread,
            planned,
            began: ctx.time,
        }));
        self.sent += 1;
        Next::Invoke(thread, op)
    }

    pub(super) fn update(&mut self, thread: Thread, event: &Event, ledger: &mut Ledger) {
        let Some(at) = self.in_flight.iter().position(|it| it.thread == thread) else { return };
        if event.is_invoke() {
            self.in_flight[at].began = event.time;
            return;
        }
        let InFlight { mut planned, began, .. } = self.in_flight.remove(at);
        let exchange = Exchange::of(&planned.step, event, 0, began);
        let is_throttled = exchange.is_throttled();
        let asked_pause = exchange.answer.retry_after.saturating_mul(1_000_000_000).max(RETRY_PAUSE);
        let fate = ledger.add(planned.f, &planned.step, exchange);
        // A later action may have met a limit of its own object.
        if is_throttled
            && fate == Fate::Unsent
            && (planned.f != DO || self.worst.is_none() && self.common.kind != TrialKind::Race)
        {
            self.patience = self.patience_with_limits;
            self.not_before = event.time + asked_pause.min(self.patience);
        }
        if planned.f == DO {
            self.worst = self.worst.max(Some(fate));
        }
        planned.step.outline = None;
        let has_fault = matches!(self.common.kind, TrialKind::Interrupted | TrialKind::Read);
        match (planned.f, fate) {
            (DO, Fate::Accepted) if self.common.kind == TrialKind::Interrupted => self.omit_retry(),
            (_, Fate::Accepted) => self.failing_since = None,
            _ if planned.step.point.is_some() => {}
            (LOOK, Fate::Failed) if has_fault && self.errors < MAX_ERRORS => {
                self.errors += 1;
                self.repeat(planned, event.time);
            }
            (LOOK, Fate::Unsent | Fate::Unanswered) | (SETUP, Fate::Unsent) => {
                self.repeat(planned, event.time)
            }
            (DO, Fate::Unsent) if has_fault => self.repeat(planned, event.time),
            (SETUP, _) => self.give_up(),
            _ => {}
        }
    }

    fn omit_retry(&mut self) {
        self.failing_since = None;
        if let Some(retry) = self.planned.pop_front_if(|next| next.f == DO)
            && let Some(look) = self.planned.front_mut()
        {
            look.cue = retry.cue;
        }
    }

    /// Ends it if its next request could hang, and so keep the service from showing that it has recovered.
    pub(super) fn make_way(&mut self) {
        let has_yet_to_act = self.worst.is_none() && self.planned.iter().any(|planned| planned.f == DO);
        if has_yet_to_act || self.failing_since.is_some() {
            self.give_up();
        }
        self.patience = 0;
    }

    fn repeat(&mut self, planned: Planned, now: u64) {
        if now - *self.failing_since.get_or_insert(now) > self.patience {
            return self.give_up();
        }
        self.not_before = self.not_before.max(now + RETRY_PAUSE);
        self.planned.push_front(planned);
    }

    fn give_up(&mut self) {
        self.has_given_up = true;
        self.planned.clear();
    }
}

/// A lock inside one process hides a race between two, and a shared variable has races only within one.
fn choose_thread(ctx: &mut Context<'_>, rival: Option<Thread>, nodes: u32) -> Option<Thread> {
    let home = |thread: Thread| match thread {
        Thread::Client(number) => number % nodes.max(1),
        Thread::Nemesis => 0,
    };
    let preferred = rival.and_then(|rival| {
        let shares_node = ctx.rng.random_ratio(1, 3);
        ctx.free.iter().find(|thread| (home(**thread) == home(rival)) == shares_node)
    });
    preferred.or(ctx.free.first()).copied()
}
