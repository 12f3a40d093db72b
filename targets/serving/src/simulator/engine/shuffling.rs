//! Shows each step to a shuffle, and carries out its moves.

use super::{Engine, Event, PARTITION, Server};
use crate::core::Outputs;
use crate::simulator::common::{Common, DynEngine};
use crate::simulator::shuffle::{Deed, Effect, Move, REMEMBERED, Shuffler};
use crate::simulator::{Exit, Loss, Simulated};

/// The messages and servers that a shuffle has in its hands. Each event has its server and that server's process.
pub(super) struct Hands<C: Simulated> {
    /// Copies of the messages that a move can repeat, the newest first.
    sent: std::collections::VecDeque<(usize, u32, Event<C>)>,
    /// The crashes that follow the current step.
    crashes: Vec<(usize, Loss)>,
    /// The servers that moves have stopped, each with the number of that process.
    down: Vec<(usize, u32)>,
}

impl<C: Simulated> Hands<C> {
    pub(super) fn new() -> Self {
        Hands { sent: [].into(), crashes: Vec::new(), down: Vec::new() }
    }

    pub(super) fn remember(&mut self, message: (usize, u32, Event<C>)) {
        self.sent.truncate(REMEMBERED - 1);
        self.sent.push_front(message);
    }
}

impl<C: Simulated> Event<C> {
    /// Returns a copy, if it is a message.
    pub(super) fn copy_of_message(&self) -> Option<Self> {
        let Event::Message { from, sender, message, entry, name } = self else { return None };
        Some(Event::Message {
            from: *from,
            sender: *sender,
            message: message.clone(),
            entry: *entry,
            name: *name,
        })
    }

    pub(super) fn is_held_by(&self, shuffler: &Shuffler, server: usize) -> bool {
        match self {
            Event::Message { from, name, .. } => shuffler.holds(*from, server, *name),
            Event::Fsynced => shuffler.end_of(&[Deed::SlowFsync], server).is_some(),
            _ => false,
        }
    }
}

impl<C: Simulated> Engine<C> {
    /// Undoes what an ended shuffle has left. Every message that is late arrives now.
    pub(super) fn end_moves(&mut self) {
        let now = self.common.now;
        self.heap.make_due(now, |(.., event)| {
            matches!(event, Event::Message { .. } | Event::Request { .. } | Event::Fsynced)
        });
        self.hands.sent.clear();
        self.follow_moves();
    }

    /// A pause can end early.
    fn wake_paused(&mut self) {
        for server in 0..self.servers.len() {
            let is_paused =
                self.common.shuffler.as_ref().is_some_and(|it| it.end_of(&[Deed::Pause], server).is_some());
            if !is_paused && self.servers[server].live.as_ref().is_some_and(|live| !live.inbox.is_empty()) {
                self.push(self.common.now, server, Event::Wake);
            }
        }
    }

    /// Describes a step whose outputs have not left yet, and begins the moves that it gets.
    pub(super) fn show_step(&mut self, number: usize, outputs: &Outputs<C>) {
        let (Some(shuffler), Server { live: Some(live), disk, .. }) =
            (&mut self.common.shuffler, &self.servers[number])
        else {
            return;
        };
        shuffler.observe(number, live.core.observe(), live.core.leads());
        live.core.visit_timers(&mut |length, due| {
            let due = live.started.saturating_add(due.as_micros() as u64);
            shuffler.note_timer(number, length.as_micros() as u64, due);
        });
        for write in &outputs.writes {
            let name = shuffler.name(&C::write_type(write));
            shuffler.note_effect(Effect::Writes(name));
        }
        let released = live.held.iter().take_while(|(batch, ..)| *batch <= live.persisted);
        let is_durable = outputs.writes.is_empty() && disk.last_batch <= live.persisted;
        let durable = outputs.send_when_durable.iter().filter(|_| is_durable);
        for envelope in outputs.send.iter().chain(released.map(|(_, envelope, _)| envelope)).chain(durable) {
            let name = shuffler.name(&live.core.message_type(&envelope.message));
            shuffler.note_effect(Effect::Sends(name));
            let is_addressee =
                |server: &Server<C>| server.live.as_ref().is_some_and(|it| it.id == envelope.to);
            if let Some(to) = self.servers.iter().position(is_addressee).filter(|to| *to != number) {
                shuffler.note_addressee(to, name);
            }
        }
        if !outputs.send.is_empty() && outputs.writes.is_empty() && disk.last_batch > live.persisted {
            shuffler.note_effect(Effect::Hurries);
        }
        for (_, response) in &outputs.responses {
            shuffler.note_effect(if C::is_success(response) { Effect::Answers } else { Effect::Refuses });
        }
        let moves = shuffler.end_step(self.common.now, number);
        if shuffler.admits_request() {
            let is_request = |(server, _, event): &(usize, u32, Event<C>)| {
                *server == number && matches!(event, Event::Request { .. })
            };
            self.heap.make_last_due(self.common.now + 1, is_request);
        }
        for made in &moves {
            self.begin_move(made);
        }
        if moves.iter().any(|made| made.alone || made.does == Deed::Cut) {
            self.release();
            self.announce_connections();
            // A stopped server cannot start within this step.
            self.push(self.common.now, 0, Event::MovesChange);
        }
    }

    fn begin_move(&mut self, made: &Move) {
        let now = self.common.now;
        if self.common.journal.is_on {
            self.common.journal.log(now, made.when.0, &format!("shuffle: {made}"), false);
        }
        let crashes = |loss| made.nodes.iter().map(move |seat| (seat.0, loss));
        match made.does {
            Deed::Kill => self.hands.crashes.extend(crashes(Loss::Nothing)),
            Deed::LoseUnsynced => self.hands.crashes.extend(crashes(Loss::Unsynced)),
            Deed::Torn => self.hands.crashes.extend(crashes(Loss::Torn)),
            Deed::Cut => {
                let shuffler = self.common.shuffler.take();
                self.drop_messages(
                    &|from, to| shuffler.as_ref().is_some_and(|it| it.cuts(from, to)),
                    PARTITION,
                );
                self.common.shuffler = shuffler;
            }
            Deed::Repeat => self.repeat(made),
            Deed::Hold | Deed::Reorder | Deed::Lose | Deed::Pause | Deed::SlowFsync => {}
        }
        if made.does != Deed::Repeat {
            self.push(now.saturating_add(made.for_us), 0, Event::MovesChange);
        }
    }

    fn repeat(&mut self, made: &Move) {
        let age = self.common.shuffler.as_mut().and_then(|shuffler| shuffler.repeated(made));
        let Some((server, process, original)) = age.and_then(|age| self.hands.sent.get(age)) else { return };
        let Some(mut copy) = original.copy_of_message() else { return };
        if let Event::Message { entry, .. } = &mut copy {
            *entry = self.common.journal.copy(*entry);
        }
        self.common.in_flight += 1;
        // Without a delay, repetitions of repetitions could stop the clock.
        self.heap.push(self.common.now + 1, (*server, *process, copy));
    }

    /// Drops the messages that are on their way on these links.
    pub(super) fn drop_messages(&mut self, is_on_link: &dyn Fn(usize, usize) -> bool, reason: &'static str) {
        let is_dropped = |(to, _, event): &(usize, u32, Event<C>)| matches!(event, Event::Message { from, .. } if is_on_link(*from, *to));
        let mut dropped = self.heap.remove(is_dropped);
        dropped.extend(self.queued.extract_if(.., |event| is_dropped(event)));
        self.common.in_flight -= dropped.len();
        dropped.iter().for_each(|(.., event)| self.common.journal.settle(event.entry(), Err(reason)));
    }

    /// Stops the servers for which the last step has got a crash.
    pub(super) fn crash_after_step(&mut self) {
        for (server, loss) in std::mem::take(&mut self.hands.crashes) {
            let process = &self.common.hosts[server].process;
            // Another fault owns a paused server.
            if process.is_running() && !process.is_paused {
                self.hands.down.push((server, process.number));
                self.end(server, Exit::Stopped, loss);
            }
        }
    }

    /// Ends the moves whose time is over.
    pub(super) fn follow_moves(&mut self) {
        let now = self.common.now;
        self.common.shuffler.iter_mut().for_each(|shuffler| shuffler.expire(now));
        self.release();
        self.announce_connections();
        self.wake_paused();
        let shuffler = self.common.shuffler.as_ref();
        let is_over = |(server, _): &mut (usize, u32)| {
            shuffler.is_none_or(|shuffler| shuffler.end_of(&Deed::CRASHES, *server).is_none())
        };
        let restarted = Vec::from_iter(self.hands.down.extract_if(.., is_over));
        for (server, process) in restarted {
            // Another fault may have started it meanwhile.
            let is_down = self.common.hosts[server].process.number == process;
            let Some((words, _)) = self.servers[server].command.as_ref().filter(|_| is_down) else {
                continue;
            };
            let words = words.clone();
            self.start(server, &words);
        }
    }

    /// Makes the events due that neither a link nor a move holds any longer.
    pub(super) fn release(&mut self) {
        let Common { now, links, shuffler, .. } = &mut self.common;
        let is_free = |(server, _, event): &mut (usize, u32, Event<C>)| {
            let is_on_held_link = matches!(event, Event::Message { from, .. } if links.link(*from, *server).fault.hold.is_total);
            !is_on_held_link && shuffler.as_ref().is_none_or(|shuffler| !event.is_held_by(shuffler, *server))
        };
        let mut released: Vec<_> = self.queued.extract_if(.., is_free).collect();
        // The messages that were still on their way must not overtake the queue.
        released.extend(std::iter::from_fn(|| self.heap.pop_due(*now)).map(|(_, event)| event));
        released.into_iter().for_each(|event| self.heap.push(*now, event));
    }
}
