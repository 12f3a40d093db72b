//! A transfer as a saga (Garcia-Molina and Salem, 1987): a debit, a credit, and a refund if the credit is refused.
//!
//! Each step commits locally, together with its message for the next step in an outbox. Messages are sent until
//! they are acknowledged, so every step must recognize a repetition.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::core::log_undo;
use serving::internal::CollectTree;
use serving::simple::{Caller, Response};
use tracing::info;

use super::participant::{Access, Participant};
use super::{COMPENSATES_TWICE, Io, TIMEOUT, TxnId, shard_of};

/// One in this many credits is refused, as for a closed account. Otherwise no saga would need its compensation.
const REFUSED_ONE_IN: u64 = 4;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Transfer {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) amount: i64,
    pub(super) overdraft: bool,
}

/// What a saga does next.
#[derive(Clone, Serialize, Deserialize)]
enum Step {
    Debit,
    Credit,
    Refund,
    Answer(Response),
}

/// Identifies an event, so that its receiver recognizes a repetition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EventId {
    saga: TxnId,
    /// The number of earlier events of this saga.
    position: u8,
}

/// Orders a step, or reports to the orchestrator which step is next.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Event {
    id: EventId,
    transfer: Transfer,
    step: Step,
    /// Whether it is a result for the orchestrator, which then orders the step.
    is_report: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Event(Event),
    Received(EventId),
}

impl Event {
    fn describe(&self) -> String {
        let Transfer { from, to, amount, .. } = &self.transfer;
        let step = match self.step {
            Step::Debit => format!("Debit {amount} from {from}"),
            Step::Credit => format!("Credit {amount} to {to}"),
            Step::Refund => format!("Refund {amount} to {from}"),
            Step::Answer(_) => "Finish".to_owned(),
        };
        format!("{}{step} in saga {}", if self.is_report { "Next step: " } else { "" }, self.id.saga)
    }
}

impl Message {
    pub(super) fn describe(&self) -> String {
        match self {
            Message::Event(event) => event.describe(),
            Message::Received(id) => format!("Ack event {} of saga {}", id.position, id.saga),
        }
    }
}

pub(super) struct Sagas {
    /// Each unacknowledged event, with the time at which to send it again.
    outbox: BTreeMap<EventId, (Event, Duration)>,
    /// The events that this server has already handled.
    handled: BTreeMap<EventId, ()>,
    /// The client that waits for each saga of this server, and since when.
    callers: BTreeMap<TxnId, (Caller, Duration)>,
}

/// Sends a step to the shard that has its account. Reports and the answer go to the server that began the saga.
fn send(io: &mut Io<'_>, event: &Event) {
    let Event { id, transfer, step, is_report } = event;
    let orchestrator = id.saga.coordinator;
    let to = match step {
        _ if *is_report => orchestrator,
        Step::Debit | Step::Refund => shard_of(io, &transfer.from),
        Step::Credit => shard_of(io, &transfer.to),
        Step::Answer(_) => orchestrator,
    };
    io.send(to, &super::Message::Saga(Message::Event(event.clone())));
}

impl Sagas {
    pub(super) fn start(io: &Io<'_>) -> Self {
        let outbox =
            io.load("outbox").into_iter().map(|(id, event)| (id, (event, Duration::ZERO))).collect_map();
        Sagas { outbox, handled: io.load("handled"), callers: BTreeMap::new() }
    }

    pub(super) fn begin(&mut self, io: &mut Io<'_>, saga: TxnId, caller: Caller, transfer: Transfer) {
        self.callers.insert(saga, (caller, io.now()));
        let id = EventId { saga, position: 0 };
        self.publish(io, Event { id, transfer, step: Step::Debit, is_report: false });
    }

    /// Stores an event in the outbox and sends it. [`Sagas::tick`] repeats it until it is acknowledged.
    fn publish(&mut self, io: &mut Io<'_>, event: Event) {
        io.put("outbox", &event.id, &event);
        send(io, &event);
        self.outbox.insert(event.id, (event, io.now() + TIMEOUT));
    }

    pub(super) fn message(
        &mut self,
        io: &mut Io<'_>,
        accounts: &mut Participant,
        from: usize,
        message: Message,
    ) {
        match message {
            Message::Received(id) => {
                self.outbox.remove(&id);
                io.delete("outbox", &id);
            }
            Message::Event(event) => {
                let id = event.id;
                // BUG commit.compensates-twice: a refund does not look for an earlier delivery.
                let is_careless =
                    matches!(event.step, Step::Refund) && !event.is_report && io.has_bug(COMPENSATES_TWICE);
                let is_new = self.handled.insert(id, ()).is_none();
                if is_new || is_careless {
                    if !is_new {
                        log_undo(format_args!("repeated the step \"{}\"", event.describe()));
                    } else if !event.is_report {
                        info!("took the step \"{}\"", event.describe());
                    }
                    io.put("handled", &id, &());
                    self.handle(io, accounts, event);
                }
                io.send(from, &super::Message::Saga(Message::Received(id)));
            }
        }
    }

    /// Performs the step of an event and publishes the next event.
    fn handle(
        &mut self,
        io: &mut Io<'_>,
        accounts: &mut Participant,
        Event { id, transfer, step, is_report }: Event,
    ) {
        let is_refused = io.random(REFUSED_ONE_IN) == 0;
        let mut add = |name: &str, amount: i64| {
            let access = Access::Add { amount, overdraft: transfer.overdraft };
            accounts.check(name, access).map(|()| accounts.apply(io, name, access))
        };
        let next = match step {
            Step::Answer(response) => {
                // The client is gone after a timeout or a restart.
                if let Some((caller, _)) = self.callers.remove(&id.saga) {
                    io.respond(caller, response);
                }
                return;
            }
            // The orchestrator turns a report into the order for the same step.
            step if is_report => step,
            Step::Debit => match add(&transfer.from, -transfer.amount) {
                Ok(()) => Step::Credit,
                Err(refusal) => Step::Answer(refusal),
            },
            Step::Credit if is_refused => Step::Refund,
            Step::Credit => match add(&transfer.to, transfer.amount) {
                Ok(()) => Step::Answer(Response::Done),
                Err(_) => Step::Refund,
            },
            Step::Refund => {
                let refunded = Response::Contention(
                    "conflict: the credit was refused, and the debit is refunded".to_owned(),
                );
                Step::Answer(add(&transfer.from, transfer.amount).err().unwrap_or(refunded))
            }
        };
        // With an orchestrator, orders and reports alternate. In `saga-events`, each step orders the next.
        let is_report = !is_report && io.setting("protocol") == "saga";
        let id = EventId { position: id.position + 1, ..id };
        self.publish(io, Event { id, transfer, step: next, is_report });
    }

    pub(super) fn tick(&mut self, io: &mut Io<'_>) {
        let now = io.now();
        for (event, due) in self.outbox.values_mut().filter(|(_, due)| now >= *due) {
            *due = now + TIMEOUT;
            send(io, event);
        }
        for (_, (caller, _)) in self.callers.extract_if(.., |_, (_, began)| now >= *began + TIMEOUT) {
            io.respond(caller, Response::Unknown("the saga is still under way".to_owned()));
        }
    }
}
