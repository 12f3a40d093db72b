//! One trial: the actions on a new set of objects, and the rounds of looks at them.

use std::collections::BTreeMap;

use super::fields::{Fields, fields, prepared, status_marker};
use super::outline::{Scenario, Sending, pair_name};
use super::point::{Call, Point};
use super::step::{Answer, DO, LOOK, Step, TrialKind, map};
use crate::record::event::{Event, EventType};
use crate::record::value::Value;

/// The status of a request whose effect is still to come.
const ACCEPTED: u16 = 202;
pub(super) const TOO_MANY_REQUESTS: u16 = 429;
/// The statuses of an object that is already deleted.
pub(super) const GONE: [u16; 2] = [404, 410];

/// What became of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It succeeded.
    Accepted,
    /// The service refused it, as with a 4xx.
    Refused,
    /// The service answered with an error, as with a 500.
    Failed,
    /// It may still be running.
    Unanswered,
    /// It did not reach the service's own code.
    Unsent,
}

/// A request with its outcome.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The request. A look has no `who`.
    pub sending: Sending,
    /// What became of it.
    pub fate: Fate,
    /// The answer, with the error as its body if there was none.
    pub answer: Answer,
    /// The position of its invocation.
    pub call: usize,
    /// In ns since the start of the run.
    pub began: u64,
    /// The same for its completion.
    pub ended: u64,
    /// Whether it is a look that is sent like an action.
    pub(super) is_read: bool,
    /// See [`Step::is_last`].
    pub(super) is_last: bool,
}

impl Exchange {
    /// Reads a completion, whose invocation had this position and time.
    pub fn of(step: &Step, completion: &Event, call: usize, began: u64) -> Self {
        let error = completion.error().unwrap_or(&Value::Nil);
        let answer = match completion.event_type {
            EventType::Ok => Answer::read(&completion.value),
            _ if error.as_map().is_some() => Answer::read(error),
            _ => Answer { body: error.clone(), ..Answer::default() },
        };
        let is_open = answer.is_inconclusive || answer.is_dropped || answer.is_mistake;
        let is_answered = error.as_map().is_some() && !is_open;
        let fate = match completion.event_type {
            EventType::Ok => Fate::Accepted,
            // A look has no effect, so its errors are all `fail`.
            EventType::Fail if is_answered && completion.f != *LOOK => Fate::Refused,
            _ if is_answered => Fate::Failed,
            EventType::Fail => Fate::Unsent,
            _ => Fate::Unanswered,
        };
        let sending = Sending { action: step.name.clone(), who: step.who };
        Exchange {
            sending,
            fate,
            answer,
            call,
            began,
            ended: completion.time,
            is_read: false,
            is_last: step.is_last,
        }
    }

    /// Returns whether the service has answered it.
    pub fn is_answered(&self) -> bool {
        self.fate <= Fate::Failed
    }

    /// Returns whether a rate limit has kept it from the service.
    pub fn is_throttled(&self) -> bool {
        self.fate == Fate::Unsent && self.answer.status == TOO_MANY_REQUESTS
    }

    pub(super) fn defers_work(&self) -> bool {
        self.answer.status == ACCEPTED
    }

    pub(super) fn is_sure_success(&self) -> bool {
        self.fate == Fate::Accepted && !self.answer.may_be_refusal && !self.is_read
    }

    /// Returns whether its status says success, while its body seems to report an error.
    pub(super) fn seems_error(&self) -> bool {
        self.shows_object() && self.answer.may_be_refusal
    }

    /// Returns whether a look has shown an object, and not its absence or an error.
    pub(super) fn shows_object(&self) -> bool {
        self.fate == Fate::Accepted && self.answer.status < 300
    }

    /// Returns its outcome in a word or two.
    pub(super) fn outcome(&self) -> String {
        match (self.fate, self.answer.status) {
            (Fate::Refused | Fate::Failed, status @ 200..300) => format!("{status} with an error"),
            (_, status @ 200..300) if self.answer.may_be_refusal => format!("{status} with an error"),
            (_, status @ 200..) => status.to_string(),
            (Fate::Unanswered, _) => "no answer".to_owned(),
            (Fate::Unsent, _) => "not served".to_owned(),
            (Fate::Accepted, _) => "ok".to_owned(),
            (Fate::Refused, _) => "refused".to_owned(),
            (Fate::Failed, _) => "an error".to_owned(),
        }
    }

    /// Returns its outcome with the beginning of the answer.
    pub(super) fn complaint(&self) -> String {
        let Answer { request, body, .. } = &self.answer;
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        match self.is_answered() || self.answer.is_inconclusive {
            true => format!("{request} gave {} {body:.500}", self.outcome()).trim().to_owned(),
            false => format!("{body:.600}"),
        }
    }
}

/// One answer to each look.
#[derive(Clone, Debug, Default)]
pub(super) struct Round {
    number: u64,
    /// The number of actions before it.
    pub(super) acts: usize,
    pub(super) looks: BTreeMap<String, Exchange>,
    pub(super) is_whole: bool,
    pub(super) is_last: bool,
    pub(super) is_disturbed: bool,
    pub(super) time: u64,
}

impl Round {
    /// Returns the body of each look by its name, or its status if it has none.
    pub(super) fn state(&self) -> Value {
        let shown = |look: &Exchange| match look.shows_object() {
            true => look.answer.body.clone(),
            false => status_marker(look.answer.status),
        };
        map(self.looks.iter().map(|(name, look)| (name.as_str().into(), shown(look))).collect())
    }
}

/// The record of one trial.
#[derive(Clone, Debug, Default)]
pub struct Trial {
    /// Its number.
    pub id: u64,
    /// What it does.
    pub kind: TrialKind,
    /// See [`Step::is_control`].
    pub is_control: bool,
    /// See [`Step::waits_for_job`].
    pub waits_for_job: bool,
    /// The variable `fresh`.
    pub fresh: String,
    /// In the order in which they were sent.
    pub acts: Vec<Exchange>,
    /// The later actions that only show whether the object still works. No look counts after them.
    pub probes: Vec<Exchange>,
    /// In ns: when its race began, or when the first request after its fault did.
    pub disturbed_until: u64,
    /// The attempts of the looks that have not worked since.
    pub(super) failed_looks: Vec<Exchange>,
    /// When its first look has found no server.
    pub(super) lost_look_at: Option<u64>,
    /// Whether a request that was sent alone has got no answer at all.
    pub(super) has_unserved_step: bool,
    /// Whether a fault was in force between its setup and its first look.
    pub is_disturbed: bool,
    /// Whether a request has reached its point.
    pub is_struck: bool,
    /// The request that has the point, and that point.
    pub(super) point: Option<(String, Point)>,
    pub(super) kept: Vec<(Value, Value)>,
    pub(super) rounds: Vec<Round>,
    pub(super) began: u64,
}

impl Trial {
    pub(super) fn add(&mut self, scenario: &Scenario, f: &str, step: &Step, mut exchange: Exchange) {
        let answer = &mut exchange.answer;
        self.is_disturbed |= answer.is_disturbed && step.round == 0;
        self.is_struck |= answer.is_struck;
        self.kept.extend(answer.kept.as_map().unwrap_or_default().iter().cloned());
        let follows_fault = self.point.is_some() && self.disturbed_until == 0;
        if follows_fault || f == DO && self.kind == TrialKind::Race && self.acts.len() < 2 {
            self.disturbed_until = self.disturbed_until.max(exchange.began);
        }
        if let Some(point) = &step.point {
            self.point = Some((step.name.clone(), point.clone()));
        }
        let is_concurrent =
            f == DO && self.kind == TrialKind::Race && !self.is_control && self.acts.len() < 2;
        self.has_unserved_step |= !is_concurrent && answer.status == 0 && exchange.fate > Fate::Failed;
        if !answer.is_inconclusive {
            answer.body = prepared(&answer.body, &step.name, &self.fresh, scenario);
        }
        if f == DO && self.has_all_acts() {
            self.probes.push(exchange);
        } else if f == DO {
            exchange.is_read = scenario.is_look(&step.name);
            let at = self.acts.partition_point(|earlier| earlier.began <= exchange.began);
            self.acts.insert(at, exchange);
        } else if f == LOOK && self.probes.is_empty() {
            self.note_failure(step, &exchange);
            if exchange.is_answered() {
                let needed = if self.kind == TrialKind::Read { 1 } else { scenario.looks.len() };
                self.add_look(step, exchange, needed);
            }
        }
    }

    /// An error is a state, except where the same look has worked just before its fault.
    fn note_failure(&mut self, step: &Step, look: &Exchange) {
        let has_acted = self.acts.iter().all(Exchange::is_answered);
        if look.answer.is_dropped && step.round == 0 && has_acted && self.failed_looks.is_empty() {
            self.lost_look_at = Some(look.ended);
        }
        let before = self.rounds.first().and_then(|round| round.looks.get(&step.name));
        let has_worked = self.kind == TrialKind::Read && before.is_some_and(Exchange::shows_object);
        if look.fate == Fate::Accepted || look.is_answered() && !has_worked {
            self.failed_looks.retain(|earlier| earlier.sending != look.sending);
        } else if self.disturbed_until > 0 {
            self.failed_looks.push(look.clone());
        }
    }

    fn add_look(&mut self, step: &Step, look: Exchange, needed: usize) {
        let new = || Round { number: step.round, acts: self.acts.len(), ..Round::default() };
        let mut round = self.rounds.pop_if(|round| round.number == step.round).unwrap_or_else(new);
        round.is_last = step.is_last;
        round.is_disturbed |= look.answer.is_disturbed;
        round.time = look.ended;
        round.looks.insert(step.name.clone(), look);
        round.is_whole = round.looks.len() == needed;
        self.rounds.push(round);
    }

    /// Returns the whole rounds that follow all its actions. A read under a fault can be wrong by itself, so such
    /// a round counts only as the first.
    pub(super) fn outcomes(&self) -> Vec<&Round> {
        let mut rounds = self.rounds.iter().filter(|round| round.is_whole && round.acts == self.acts.len());
        rounds.next().into_iter().chain(rounds.filter(|round| !round.is_disturbed)).collect()
    }

    pub(super) fn last_state(&self) -> Value {
        self.outcomes().last().map(|round| round.state()).unwrap_or_default()
    }

    /// Returns the fields of its last state, and those of the answers to its successful actions.
    pub(super) fn last_fields(&self) -> Fields {
        let accepted = self.acts.iter().filter(|act| act.fate == Fate::Accepted && !act.is_read);
        let mut entries = self.last_state().as_map().unwrap_or_default().to_vec();
        entries.extend(accepted.map(|act| (act.sending.action.as_str().into(), act.answer.body.clone())));
        fields(&map(entries), "")
    }

    /// Returns the seconds of the run between which the service has come to this state.
    pub(super) fn span_of(&self, state: &Value) -> [i64; 2] {
        let shown = self.rounds.iter().find(|round| round.state() == *state).map_or(self.began, |it| it.time);
        [self.began / 1_000_000_000, shown.div_ceil(1_000_000_000)].map(|seconds| seconds as i64)
    }

    /// Returns whether one of its actions is a look.
    pub fn has_read(&self) -> bool {
        self.acts.iter().any(|act| act.is_read)
    }

    /// Returns whether any of its requests has not worked. A refusal in a race is an answer.
    pub fn has_had_failure(&self) -> bool {
        let least = if self.kind == TrialKind::Race { Fate::Failed } else { Fate::Refused };
        let has_failed_look = self.has_unserved_step || !self.failed_looks.is_empty();
        let has_failed_probe = self.probes.iter().any(|act| act.fate != Fate::Accepted);
        has_failed_look || has_failed_probe || self.acts.iter().any(|act| act.fate >= least)
    }

    /// Returns whether a further action would be one of its [`probes`](Self::probes).
    pub fn has_all_acts(&self) -> bool {
        match self.kind {
            TrialKind::Race => self.acts.len() == 2,
            TrialKind::Interrupted => self.acts.last().is_some_and(|act| act.fate == Fate::Accepted),
            TrialKind::Serial => !self.rounds.is_empty(),
            _ => false,
        }
    }

    /// Returns its first probe with this request.
    pub(super) fn probe(&self, request: &Sending) -> Option<&Exchange> {
        self.probes.iter().find(|act| act.sending == *request)
    }

    /// Returns the number of its next round.
    pub fn next_round(&self) -> u64 {
        self.rounds.last().map_or(0, |round| round.number.saturating_add(1))
    }

    /// Returns the number of rounds that show the outcome of all its actions.
    pub fn looks_since_acts(&self) -> usize {
        self.outcomes().len()
    }

    /// Returns whether it has had its look after the whole wait.
    pub(super) fn has_last_look(&self) -> bool {
        self.outcomes().last().is_some_and(|round| round.is_last)
    }

    /// Returns whether a fault or a missing answer keeps it from counting as a serial trial.
    pub(super) fn is_spoiled(&self) -> bool {
        self.is_disturbed || !self.acts.iter().all(Exchange::is_answered) || self.outcomes().is_empty()
    }

    /// Returns the call at which a request is held, or gets its fault.
    pub fn call(&self) -> Option<&Call> {
        self.point.as_ref()?.1.call.as_ref()
    }

    /// Returns its actions in their order.
    pub fn order(&self) -> Vec<Sending> {
        self.acts.iter().map(|act| act.sending.clone()).collect()
    }

    pub(super) fn fates(&self) -> Vec<Fate> {
        self.acts.iter().map(|act| act.fate).collect()
    }

    /// Returns the pair, the action or the look that it tests.
    pub fn subject(&self) -> String {
        match (self.kind, &self.acts[..], &self.point) {
            (TrialKind::Race, [one, other], _) => pair_name(&one.sending.action, &other.sending.action),
            (_, _, Some((request, _))) => request.clone(),
            _ => String::new(),
        }
    }

    /// Returns the calls of its action or its look with this name.
    pub(super) fn calls_of(&self, request: &str) -> &[Call] {
        let looks = self.rounds.first().into_iter().flat_map(|round| round.looks.values());
        let found = self.acts.iter().chain(looks).find(|it| it.sending.action == request);
        found.map_or(&[], |exchange| &exchange.answer.calls)
    }
}
