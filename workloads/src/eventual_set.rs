//! The workloads `broadcast` and `g-set`, as in Maelstrom. They differ only in the messages that a client sends.
//!
//! They have the operations of [`set`](crate::set), but half are reads, and the replicas need only converge.

use std::collections::HashSet;

use checkers::{CheckResult, Checker, Event, EventType, History, Value, ValueRef};

use crate::adapted::{Adapted, Adapter, Editor};
use crate::common::{MAELSTROM_SETTLE, SETTLE, SETTLE_SETTING, no_option, switch};
use crate::generator::Generator;
use crate::operation::Operation;
use crate::set::{Set, SetOptions};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// Reads become rarer from 3,000 elements on, so that the history of a fast run stays small enough to check.
const ELEMENTS_READ_PER_ADD: u32 = 1_000;

pub(crate) type Broadcast = EventualSet<true>;
pub(crate) type GrowOnlySet = EventualSet<false>;

#[derive(Debug)]
pub(crate) struct EventualSet<const IS_BROADCAST: bool> {
    set: Set,
    allows_duplicates: bool,
}

impl<const IS_BROADCAST: bool> Default for EventualSet<IS_BROADCAST> {
    fn default() -> Self {
        let options =
            SetOptions { read_one_in: 2, elements_read_per_add: ELEMENTS_READ_PER_ADD, ..Default::default() };
        EventualSet { set: Set::durable(options, MAELSTROM_SETTLE), allows_duplicates: true }
    }
}

impl<const IS_BROADCAST: bool> Workload for EventualSet<IS_BROADCAST> {
    fn name(&self) -> &'static str {
        if IS_BROADCAST { "broadcast" } else { "g-set" }
    }

    fn summary(&self) -> &'static str {
        if IS_BROADCAST {
            "broadcasts unique messages; checks that each reaches every node in the end"
        } else {
            "adds unique elements to a replicated set; checks that each reaches every node in the end"
        }
    }

    fn operations(&self) -> Vec<Operation> {
        Capability::Set.operations()
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "guarantee to check, as for `set`: durable (default), acknowledged, causal, \
                 per-element or linearizable",
            },
            Setting {
                name: "duplicates",
                summary: "whether a read may list an element twice: true (default) or false",
            },
            SETTLE_SETTING,
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "promise" | SETTLE => self.set.set(name, value),
            "duplicates" => switch(name, value).map(|allows| self.allows_duplicates = allows),
            _ => Err(no_option(self, name)),
        }
    }

    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator> {
        self.set.generator(options)
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        self.set.final_generator(options)
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let fitted = |checker: Box<dyn Checker>| match self.allows_duplicates && checker.name() != "stats" {
            true => Adapted::with_state(WithoutDuplicates(checker)),
            false => checker,
        };
        self.set.checkers().into_iter().map(fitted).collect()
    }
}

/// Each read has a table of its own, because clearing a shared one takes as long as the largest read.
fn has_duplicates(read: ValueRef<'_>) -> bool {
    let elements = || read.as_list().into_iter().flatten();
    if elements().map(ValueRef::as_int).is_sorted_by(|one, next| one < next) {
        return false;
    }
    let mut seen = HashSet::with_capacity(elements().size_hint().0);
    !elements().all(|element| seen.insert(element))
}

/// Shows a checker each element of a read once.
struct WithoutDuplicates(Box<dyn Checker>);

impl Adapter for WithoutDuplicates {
    fn inner(&self) -> &dyn Checker {
        self.0.as_ref()
    }

    fn editor<'a>(&'a self, history: &'a History) -> Option<Editor<'a>> {
        let has_duplicates = history.events().any(|event| event.f == "read" && has_duplicates(event.value));
        let edit = |_, event: &mut Event| {
            if let (EventType::Ok, "read", Some(elements)) =
                (event.event_type, event.f.as_str(), event.value.as_list())
            {
                let mut seen = HashSet::new();
                event.value = Value::list(elements.iter().filter(|element| seen.insert(*element)).cloned());
            }
        };
        has_duplicates.then(|| Box::new(edit) as _)
    }

    fn revise(&self, _history: &History, result: CheckResult) -> CheckResult {
        result
    }
}
