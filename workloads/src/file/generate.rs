//! Builds generators from steps.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use checkers::{Event, EventType};

use super::clients::Clients;
use super::compile::Compiled;
use super::draw::{Bindings, Caller, Domain, Draw, State};
use super::error::FileError;
use super::field::Parsed;
use super::step::{Body, Each, Phase, Repeat, Step};
use crate::generator::awaited::Awaited;
use crate::generator::{
    Context, Generator, GeneratorExt, Next, Thread, any, concat, cycle, each_process, each_thread, flip_flop,
    from_fn_while, mix, nothing, reserve, sleep,
};
use crate::{Op, WorkloadOptions};

type Boxed = Box<dyn Generator>;

const FINAL_TRIES: u64 = 10;
const FINAL_PAUSE: Duration = Duration::from_millis(500);
/// A dry run shortens each bounded step to this many operations or rounds, to reach the later steps.
const DRY_RUN_LENGTH: u32 = 30;
/// A dry run ends after drawing this many parts of values.
const DRY_RUN_PARTS: usize = 1_000_000;

/// What the phases of one run share.
pub(super) struct Run {
    pub(super) file: Arc<Compiled>,
    state: Mutex<State>,
    /// The first value that could not be drawn.
    pub(super) problem: Arc<OnceLock<FileError>>,
    /// Whether the final phase has begun and has steps left.
    pub(super) is_in_final: AtomicBool,
    is_dry: bool,
}

impl Run {
    pub(super) fn new(file: Arc<Compiled>) -> Arc<Self> {
        Arc::new(Run {
            state: State::new(&file.variables).into(),
            file,
            problem: Arc::default(),
            is_in_final: AtomicBool::new(false),
            is_dry: false,
        })
    }

    pub(super) fn dry(file: Arc<Compiled>) -> Arc<Self> {
        Arc::new(Run {
            state: State::for_dry_run(&file.variables).into(),
            file,
            problem: Arc::default(),
            is_in_final: AtomicBool::new(false),
            is_dry: true,
        })
    }

    /// Ignores poisoning, because the counters remain usable after a panic.
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_cut_short(&self) -> bool {
        self.problem.get().is_some() || (self.is_dry && self.state().parts > DRY_RUN_PARTS)
    }

    pub(super) fn generator(self: &Arc<Self>, phase: Phase, options: &WorkloadOptions) -> Option<Boxed> {
        let step = self.file.phases[phase as usize].clone()?;
        let clients = (0..options.concurrency).collect();
        let scope = Scope {
            run: Arc::clone(self),
            phase,
            options: options.clone(),
            step,
            clients,
            bound: Vec::new(),
        };
        let steps = if matches!(scope.step.body, Body::Inherit) { scope.inherited()? } else { scope.build() };
        Some(Observed { run: Arc::clone(self), phase, steps }.on_clients().boxed())
    }
}

/// A step with the clients and values that the steps around it give it.
#[derive(Clone)]
struct Scope {
    run: Arc<Run>,
    phase: Phase,
    options: WorkloadOptions,
    step: Arc<Step>,
    clients: Arc<[u32]>,
    bound: Bindings,
}

impl Scope {
    /// Draws for the longest-idle client. A failure ends the run's generators.
    fn draw<T>(&self, ctx: &mut Context<'_>, draw: impl FnOnce(Draw<'_>) -> Parsed<T>) -> Option<T> {
        let thread @ Thread::Client(client) = *ctx.free.first()? else { return None };
        let process = (ctx.process_of)(thread).number()?;
        let caller = Caller { client, process, node: client % self.options.nodes.max(1) + 1 };
        let mut state = self.run.state();
        let mut drawing = Draw::new(&self.run.file.variables, &mut state, ctx.rng, caller, &self.step.at);
        drawing.bound.clone_from(&self.bound);
        draw(drawing).map_err(|problem| self.run.problem.set(FileError(problem))).ok()
    }

    fn shortened(&self, count: u32) -> u64 {
        if self.run.is_dry { count.min(DRY_RUN_LENGTH) } else { count }.into()
    }

    fn inherited(&self) -> Option<Boxed> {
        let base = self.run.file.base.as_ref()?;
        match self.phase {
            Phase::Setup => base.setup_generator(&self.options),
            Phase::Load => Some(base.generator(&self.options)),
            Phase::Final => base.final_generator(&self.options),
        }
    }

    fn build(self) -> Boxed {
        let (step, clients) = (Arc::clone(&self.step), Arc::clone(&self.clients));
        let generator = match step.each {
            _ if clients.is_empty() => nothing().boxed(),
            Some(Each::Client) => each_thread(move |_| self.paced()).boxed(),
            Some(Each::Process) => each_process(move |_| self.paced()).boxed(),
            None => self.paced(),
        };
        if step.clients == Clients::All {
            return generator;
        }
        generator
            .on_threads(
                move |thread| matches!(thread, Thread::Client(n) if clients.binary_search(&n).is_ok()),
            )
            .boxed()
    }

    fn paced(&self) -> Boxed {
        let mut generator =
            if self.step.restarts { self.rounds(Self::for_each, None) } else { self.for_each() };
        if let Some(failures) = self.step.max_failures {
            generator = generator.until_failing(failures).boxed();
        }
        if let Some(mean) = self.step.stagger.filter(|_| !self.run.is_dry) {
            generator = generator.stagger(mean).boxed();
        }
        if let Some(interval) = self.step.delay.filter(|_| !self.run.is_dry) {
            generator = generator.delay(interval).boxed();
        }
        generator
    }

    fn rounds(&self, round: fn(&Self) -> Boxed, times: Option<u64>) -> Boxed {
        let scope = self.clone();
        cycle(move || round(&scope)).times(times.unwrap_or(u64::MAX)).boxed()
    }

    fn for_each(&self) -> Boxed {
        let Some(each) = self.step.for_each else { return self.bounded() };
        let (scope, mut values) = (self.clone(), None::<Domain>);
        Lazy::of(move |ctx| {
            if values.is_none() {
                values = scope.draw(ctx, |mut draw| draw.domain(each));
            }
            let mut inner = scope.clone();
            inner.bound.push((each.variable, values.as_mut()?.next()?));
            Some(inner.bounded())
        })
    }

    fn bounded(&self) -> Boxed {
        let step = &self.step;
        let mut generator = match (step.repeat, &step.body) {
            (Repeat::Times(1), _) => self.round(),
            (Repeat::Times(times), _) => self.rounds(Self::round, Some(self.shortened(times))),
            (Repeat::Forever, Body::Operation(..)) => self.body(),
            (Repeat::Forever, _) => self.rounds(Self::round, None),
            (Repeat::UntilServed, _) => self.body().delay(FINAL_PAUSE).limit(FINAL_TRIES).until_ok().boxed(),
        };
        if let Some(limit) = step.limit.or((self.run.is_dry && step.is_bounded()).then_some(u32::MAX)) {
            generator = generator.limit(self.shortened(limit)).boxed();
        }
        if let Some(time) = step.time_limit {
            generator = generator.time_limit(time).boxed();
        }
        // A built-in generator must see the answers that arrive after a limit.
        let is_awaited = step.until.is_some() || (step.is_bounded() && step.inherits() > 0);
        if is_awaited { Awaited::of(generator, step.until) } else { generator }
    }

    fn round(&self) -> Boxed {
        if matches!(self.step.body, Body::Operation(..)) {
            return self.body().once().boxed();
        }
        if self.step.same.is_empty() {
            return self.body();
        }
        let mut scope = Some(self.clone());
        Lazy::of(move |ctx| {
            let scope = scope.take()?;
            let bound = scope.draw(ctx, |mut draw| draw.bind(&scope.step.same).map(|()| draw.bound))?;
            Some(Scope { bound, ..scope }.body())
        })
    }

    fn body(&self) -> Boxed {
        let (mut reserved, mut weights, mut shared) = (Vec::new(), Vec::new(), Vec::new());
        for (child, clients) in
            self.step.children.iter().zip(self.step.assign(&self.clients, self.options.nodes))
        {
            let count = clients.len() as u32;
            let generator =
                Scope { step: Arc::clone(child), clients: clients.into(), ..self.clone() }.build();
            if self.step.reserves_for(child) {
                reserved.push((count, generator));
            } else {
                weights.push(if self.run.is_dry { 1 } else { child.weight });
                shared.push(generator);
            }
        }
        let rest = match &self.step.body {
            Body::Operation(f, template) => {
                let (scope, f, template) = (self.clone(), f.clone(), Arc::clone(template));
                from_fn_while(move |ctx| {
                    let value = scope.draw(ctx, |mut draw| {
                        draw.bind(&scope.step.same).and_then(|()| draw.value(&template))
                    })?;
                    Some(Op { f: f.clone(), value })
                })
                .boxed()
            }
            Body::Mix => mix(weights.into_iter().zip(shared).collect()).boxed(),
            Body::Any => any(shared).boxed(),
            Body::Alternate => shared
                .into_iter()
                .reduce(|flip, flop| flip_flop(flip, flop).boxed())
                .unwrap_or_else(|| nothing().boxed()),
            Body::Sequence { waits: false } => concat(shared).boxed(),
            Body::Sequence { waits: true } => {
                concat(shared.into_iter().map(|step| Awaited::of(step, None)).collect()).boxed()
            }
            Body::Sleep(_) if self.run.is_dry => nothing().boxed(),
            Body::Sleep(time) => sleep(*time).boxed(),
            Body::Inherit => Awaited::of(self.inherited().unwrap_or_else(|| nothing().boxed()), None),
        };
        if reserved.is_empty() { rest } else { reserve(reserved, rest).boxed() }
    }
}

/// The outermost generator of a phase, which remembers answers.
struct Observed {
    run: Arc<Run>,
    phase: Phase,
    steps: Boxed,
}

impl Generator for Observed {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let next = if self.run.is_cut_short() { Next::Done } else { self.steps.next(ctx) };
        self.run.is_in_final.store(self.phase == Phase::Final && next != Next::Done, Ordering::Relaxed);
        next
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if let (Thread::Client(client), EventType::Ok) = (thread, event.event_type) {
            self.run.state().observe(&self.run.file.variables, client, event);
        }
        self.steps.update(thread, event);
    }
}

/// Runs generators in sequence, creating each when a client is free to draw its values.
struct Lazy<F> {
    make: F,
    current: Option<Boxed>,
    is_done: bool,
}

impl<F: FnMut(&mut Context<'_>) -> Option<Boxed> + Send + 'static> Lazy<F> {
    fn of(make: F) -> Boxed {
        Box::new(Lazy { make, current: None, is_done: false })
    }
}

impl<F: FnMut(&mut Context<'_>) -> Option<Boxed> + Send> Generator for Lazy<F> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        match self.current.as_mut().map(|current| current.next(ctx)) {
            None | Some(Next::Done) => self.current = None,
            Some(next) => return next,
        }
        if self.is_done {
            return Next::Done;
        }
        if ctx.free.is_empty() {
            return Next::Pending(None);
        }
        self.current = (self.make)(ctx);
        // As in `cycle`, an empty generator ends the sequence, which bounds the time of a poll.
        let next = self.current.as_mut().map_or(Next::Done, |current| current.next(ctx));
        self.is_done = next == Next::Done;
        next
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        if let Some(current) = &mut self.current {
            current.update(thread, event);
        }
    }
}
