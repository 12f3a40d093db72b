//! The step of the fold that all evidence shares: it pairs each answer with its request, and gives it its class.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use checkers::{Event, EventRef, EventType, Extra, Name, Process, Value, ValueRef};

use crate::evidence::answers::{Class, Classifier};
use crate::evidence::measure::ProgressRules;

/// An event of a running test or of a stored history. Few values have to be decoded.
pub(crate) struct Seen<'e> {
    pub(super) time: u64,
    pub(super) process: Process,
    pub(super) event_type: EventType,
    pub(super) f: &'e Name,
    pub(super) node: Option<&'e Name>,
    pub(super) fields: Option<&'e Extra>,
    value: Held<'e>,
}

enum Held<'e> {
    Plain(&'e Value),
    Encoded(ValueRef<'e>),
}

impl<'e> From<&'e Event> for Seen<'e> {
    fn from(event: &'e Event) -> Self {
        let Event { time, process, event_type, .. } = *event;
        let value = Held::Plain(&event.value);
        Seen {
            time,
            process,
            event_type,
            f: &event.f,
            node: event.node.as_ref(),
            fields: event.extra.as_deref(),
            value,
        }
    }
}

impl<'e> From<EventRef<'e>> for Seen<'e> {
    fn from(EventRef { time, process, event_type, f, node, extra, value, .. }: EventRef<'e>) -> Self {
        Seen { time, process, event_type, f, node, fields: extra, value: Held::Encoded(value) }
    }
}

impl<'e> Seen<'e> {
    pub(super) fn value(&self) -> Cow<'e, Value> {
        match self.value {
            Held::Plain(value) => Cow::Borrowed(value),
            Held::Encoded(value) => Cow::Owned(value.to_value()),
        }
    }

    /// Returns whether its value is a list, and not the pair of a key and its value.
    pub(crate) fn is_list(&self) -> bool {
        let is_list = match self.value {
            Held::Plain(value) => value.as_list().is_some(),
            Held::Encoded(value) => value.as_list().is_some(),
        };
        is_list && self.key().is_none()
    }

    pub(super) fn key(&self) -> Option<&'e str> {
        match self.value {
            Held::Plain(value) => value.as_pair()?.0.as_str(),
            Held::Encoded(value) => value.as_pair()?.0.as_str(),
        }
    }
}

/// A request that has its answer.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    /// The position of the invocation among the events that were entered.
    pub(crate) call: usize,
    pub(crate) process: u32,
    /// When it was sent, in ns.
    pub(crate) from: u64,
    pub(crate) is_change: bool,
    /// `None` if the system was not asked, because the client program was not running, or the steady client has not
    /// got a connection to this node yet.
    pub(crate) class: Option<Class>,
}

#[derive(Default)]
pub(crate) struct Entries {
    count: usize,
    /// The request of each process that has no answer yet, and so no class.
    open: BTreeMap<u32, Entry>,
    classifier: Classifier,
    /// The nodes that have served the steady client.
    steady_nodes: BTreeSet<Option<Name>>,
}

impl Entries {
    /// Takes every event in order. Returns the entry that it completes.
    pub(crate) fn enter(&mut self, rules: &ProgressRules, event: &Seen<'_>) -> Option<Entry> {
        let call = self.count;
        self.count += 1;
        let process = event.process.number()?;
        let f = event.f.as_str();
        if event.event_type == EventType::Invoke {
            let is_change = rules.is_attempt(f, || event.value());
            self.open.insert(process, Entry { call, process, from: event.time, is_change, class: None });
            return None;
        }
        let entry = self.open.remove(&process).filter(|_| f != "crash")?;
        let class = self.classifier.class(rules, f, entry.is_change, event.event_type, event.fields);
        let is_steady = model::steady::is_steady(process);
        if is_steady && class.is_some_and(Class::is_served) {
            self.steady_nodes.insert(event.node.cloned());
        }
        let has_connection = !is_steady || self.steady_nodes.contains(&event.node.cloned());
        Some(Entry { class: class.filter(|_| has_connection), ..entry })
    }

    /// Returns when the oldest request without an answer was sent.
    pub(super) fn waiting_since(&self) -> Option<u64> {
        self.open.values().map(|entry| entry.from).min()
    }
}
