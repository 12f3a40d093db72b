//! Lets the generators of several copies of a workload take turns.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::{Event, EventType};
use model::key_group::{self, Marking};
use workloads::{Context, Generator, Next, Op, Thread, Workload, WorkloadOptions};

use crate::engine::run::setup::SetUp;

type Phase = Option<Box<dyn Generator>>;

pub(super) struct Instance {
    group: String,
    workload: Box<dyn Workload>,
    options: WorkloadOptions,
    /// Whether it has the data that its operations expect.
    is_set_up: AtomicBool,
}

impl Instance {
    pub(super) fn new(group: String, workload: Box<dyn Workload>, options: WorkloadOptions) -> Self {
        Instance { group, workload, options, is_set_up: AtomicBool::new(false) }
    }
}

/// A list that can grow during the load.
#[derive(Clone)]
pub(super) struct Copies {
    pub(super) marking: Marking,
    set_up_limit: Duration,
    all: Arc<Mutex<Vec<Arc<Instance>>>>,
}

impl Copies {
    pub(super) fn new(marking: Marking, set_up_limit: Duration) -> Self {
        Copies { marking, set_up_limit, all: Arc::default() }
    }

    fn all(&self) -> MutexGuard<'_, Vec<Arc<Instance>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn len(&self) -> usize {
        self.all().len()
    }

    pub(super) fn add(&self, copy: Instance) {
        self.all().push(Arc::new(copy));
    }

    /// The run ends if this phase fails.
    pub(super) fn set_up(&self) -> Phase {
        let options = self.all().first()?.options.clone();
        self.all().iter().for_each(|copy| copy.is_set_up.store(true, Relaxed));
        self.phase(&|workload| workload.setup_generator(&options))
    }

    pub(super) fn load(&self) -> Box<dyn Generator> {
        Box::new(InTurns { growing: Some(self.clone()), ..InTurns::of(Vec::new(), self.marking) })
    }

    pub(super) fn phase(&self, of: &dyn Fn(&dyn Workload) -> Phase) -> Phase {
        let all = self.all();
        let ready = all.iter().filter(|copy| copy.is_set_up.load(Relaxed));
        let turns = ready.map(|copy| Some(Turn::new(copy, of(copy.workload.as_ref())?)));
        Some(Box::new(InTurns::of(turns.collect::<Option<_>>()?, self.marking)))
    }
}

/// The generator of one copy.
struct Turn {
    copy: Arc<Instance>,
    /// A copy for a new shard is set up during the load.
    set_up: Option<SetUp<Box<dyn Generator>>>,
    generator: Box<dyn Generator>,
    is_done: bool,
}

impl Turn {
    fn new(copy: &Arc<Instance>, generator: Box<dyn Generator>) -> Self {
        Turn { copy: Arc::clone(copy), set_up: None, generator, is_done: false }
    }

    fn of_load(copy: &Arc<Instance>, limit: Duration) -> Self {
        let Instance { workload, options, is_set_up, .. } = copy.as_ref();
        let operations = if is_set_up.load(Relaxed) { None } else { workload.setup_generator(options) };
        let set_up = operations.map(|operations| SetUp::new(operations, workload.operations(), limit));
        is_set_up.store(set_up.is_none(), Relaxed);
        Turn { set_up, ..Turn::new(copy, workload.generator(options)) }
    }

    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        match self.set_up.as_mut().map(|set_up| set_up.next(ctx)) {
            Some(Next::Done) => {
                self.is_done = self.set_up.take().is_some_and(|set_up| set_up.finish().is_err());
                self.copy.is_set_up.store(!self.is_done, Relaxed);
            }
            Some(next) => return next,
            None => {}
        }
        let next = if self.is_done { Next::Done } else { self.generator.next(ctx) };
        self.is_done = next == Next::Done;
        next
    }
}

struct InTurns {
    turns: Vec<Turn>,
    marking: Marking,
    growing: Option<Copies>,
    next: usize,
    /// The copy in which a thread holds locks, and how many. Waiting in another could end its lease, or deadlock.
    holders: BTreeMap<Thread, (usize, u32)>,
}

impl InTurns {
    fn of(turns: Vec<Turn>, marking: Marking) -> Self {
        InTurns { turns, marking, growing: None, next: 0, holders: BTreeMap::new() }
    }

    fn note_locks(&mut self, thread: Thread, index: usize, event: &Event) {
        let held = self.holders.remove(&thread).map_or(0, |(_, held)| held);
        let held = match (event.event_type, event.f.as_str()) {
            (EventType::Info, _) => 0,
            (EventType::Ok, "acquire") => held + 1,
            (EventType::Invoke, "release") => held.saturating_sub(1),
            // A client that has lost its only lock need not release it.
            (EventType::Fail, "acquire") if self.marking == Marking::AroundValue => 0,
            _ => held,
        };
        if held > 0 && self.growing.is_some() {
            self.holders.insert(thread, (index, held));
        }
    }
}

impl Generator for InTurns {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if let Some(copies) = &self.growing {
            let known = self.turns.len();
            self.turns
                .extend(copies.all()[known..].iter().map(|copy| Turn::of_load(copy, copies.set_up_limit)));
        }
        let mut wake_at = None;
        let threads = ctx.threads;
        for index in (self.next..self.turns.len()).chain(0..self.next) {
            let mut free = ctx.free.to_vec();
            free.retain(|thread| self.holders.get(thread).is_none_or(|(copy, _)| *copy == index));
            let turn = &mut self.turns[index];
            match turn.next(&mut ctx.among(&free, threads)) {
                Next::Invoke(thread, op) => {
                    self.next = index + 1;
                    return Next::Invoke(
                        thread,
                        Op::new(op.f, self.marking.mark(&turn.copy.group, op.value)),
                    );
                }
                Next::Pending(until) => wake_at = [wake_at, until].into_iter().flatten().min(),
                Next::Done => {}
            }
        }
        if self.turns.iter().all(|turn| turn.is_done) { Next::Done } else { Next::Pending(wake_at) }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let Some((group, value)) = key_group::split(&event.value) else { return };
        let Some(index) = self.turns.iter().position(|turn| turn.copy.group == group) else { return };
        self.note_locks(thread, index, event);
        let event = Event {
            value,
            f: event.f.clone(),
            node: event.node.clone(),
            extra: event.extra.clone(),
            ..*event
        };
        let turn = &mut self.turns[index];
        match &mut turn.set_up {
            Some(set_up) => set_up.update(thread, &event),
            None => turn.generator.update(thread, &event),
        }
    }
}
