//! Parses the steps of `setup`, `load` and `final`.

use std::sync::Arc;
use std::time::Duration;

use checkers::{Name, Value};

use super::clients::Clients;
use super::field::{Field, Location, Parsed};
use super::options::Options;
use super::template::{ForEach, Template, Templates};
use crate::generator::awaited::Until;

const KINDS: [&str; 7] = ["f", "mix", "any", "alternate", "sequence", "sleep", "inherit"];
const MODIFIERS: [&str; 8] =
    ["when", "weight", "clients", "stagger", "delay", "limit", "time_limit", "max_failures"];
/// The modifiers that start a step several times, which a built-in generator does not support.
const REPETITIONS: [&str; 6] = ["repeat", "until", "each", "for_each", "last", "same"];
const MAX_STEPS: usize = 500;
/// The final phase is limited to 30 seconds, and needs some of them for its operations.
const MAX_FINAL_SLEEP: Duration = Duration::from_secs(20);
/// A client abandons a final step after this many consecutive failures.
const FINAL_FAILURES: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Setup,
    Load,
    Final,
}

impl Phase {
    pub(super) const ALL: [Phase; 3] = [Phase::Setup, Phase::Load, Phase::Final];

    pub(super) fn name(self) -> &'static str {
        ["setup", "load", "final"][self as usize]
    }
}

#[derive(Debug)]
pub(super) enum Body {
    Operation(Name, Arc<Template>),
    Mix,
    Any,
    Alternate,
    Sequence { waits: bool },
    Sleep(Duration),
    Inherit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    Times(u32),
    Forever,
    /// Once, with retries after failures.
    UntilServed,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Each {
    Client,
    Process,
}

/// A step with its defaults filled in. From `same` on, each field wraps the ones before it.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) at: Location,
    pub(super) body: Body,
    pub(super) children: Vec<Arc<Step>>,
    pub(super) weight: u32,
    pub(super) same: Vec<usize>,
    pub(super) repeat: Repeat,
    pub(super) limit: Option<u32>,
    pub(super) time_limit: Option<Duration>,
    pub(super) until: Option<Until>,
    pub(super) for_each: Option<ForEach>,
    /// Whether `for_each` starts again after its last value.
    pub(super) restarts: bool,
    pub(super) max_failures: Option<u32>,
    pub(super) stagger: Option<Duration>,
    pub(super) delay: Option<Duration>,
    pub(super) each: Option<Each>,
    pub(super) clients: Clients,
}

impl Step {
    fn new(at: &Location, body: Body, children: Vec<Arc<Step>>) -> Self {
        Step {
            at: at.clone(),
            body,
            children,
            weight: 1,
            same: Vec::new(),
            repeat: Repeat::Times(1),
            limit: None,
            time_limit: None,
            until: None,
            for_each: None,
            restarts: false,
            max_failures: None,
            stagger: None,
            delay: None,
            each: None,
            clients: Clients::All,
        }
    }

    pub(super) fn is_bounded(&self) -> bool {
        self.limit.is_some() || self.time_limit.is_some() || self.until.is_some()
    }

    /// Returns whether the step never ends for one value of its `for_each`.
    fn has_endless_rounds(&self, phase: Phase) -> bool {
        let mut children = self.children.iter();
        let is_endless = match self.body {
            Body::Inherit => phase == Phase::Load,
            Body::Alternate => children.all(|child| child.is_endless(phase)),
            _ => children.any(|child| child.is_endless(phase)),
        };
        !self.is_bounded() && (is_endless || self.repeat == Repeat::Forever)
    }

    pub(super) fn is_endless(&self, phase: Phase) -> bool {
        // Faults cause failures, but no other phase can rely on them to end.
        let gives_up = phase == Phase::Load && self.max_failures.is_some();
        !gives_up && (self.restarts || self.has_endless_rounds(phase))
    }

    /// Returns this step and all steps within it.
    pub(super) fn all(&self) -> Vec<&Step> {
        std::iter::once(self).chain(self.children.iter().flat_map(|child| child.all())).collect()
    }

    pub(super) fn inherits(&self) -> usize {
        self.all().iter().filter(|step| matches!(step.body, Body::Inherit)).count()
    }

    /// Rejects a step whose parts cannot work together.
    fn verify(&self, phase: Phase) -> Parsed<()> {
        let bound = "add `limit`, `time_limit` or `until`";
        if let (Body::Sequence { .. }, [before @ .., _]) = (&self.body, &self.children[..])
            && let Some(endless) = before.iter().find(|step| step.is_endless(phase))
        {
            return Err(endless
                .at
                .error(format!("this step never ends, so the next one never starts; {bound}")));
        }
        if self.time_limit == Some(Duration::ZERO) {
            return Err(self.at.error("this step would never run; raise its `time_limit`"));
        }
        if self.for_each.is_some() && self.has_endless_rounds(phase) {
            return Err(self
                .at
                .error(format!("this step never gets past its first value of `for_each`; {bound}")));
        }
        if phase == Phase::Setup && self.for_each.is_some_and(|each| each.grows) {
            return Err(self
                .at
                .error("the set-up cannot cover values that the load creates later; use a `range`"));
        }
        if self.each.is_some()
            && let Some(inner) = self.all()[1..].iter().find(|step| step.clients != Clients::All)
        {
            return Err(inner.at.error("each client runs the outer step alone; move `clients` to that step"));
        }
        let is_repeated = self.each.is_some() || self.for_each.is_some() || self.repeat != Repeat::Times(1);
        if self.inherits() > usize::from(!is_repeated) {
            return Err(self.at.error(
                "a built-in generator can start only once; use one `inherit`, outside `each`, `for_each` and `repeat`",
            ));
        }
        Ok(())
    }
}

pub(super) struct Steps<'f> {
    pub(super) templates: Templates<'f>,
    options: &'f Options,
    count: usize,
    /// The names of all operations, including those that options disable.
    pub(super) names: Vec<String>,
}

impl<'f> Steps<'f> {
    pub(super) fn new(root: &'f Field, options: &'f Options) -> Parsed<Self> {
        Ok(Steps { templates: Templates::new(root, options)?, options, count: 0, names: Vec::new() })
    }

    pub(super) fn phase(&mut self, root: &Field, phase: Phase) -> Parsed<Option<Arc<Step>>> {
        let extends = root.get("extends");
        let Some(field) = root.get(phase.name()) else {
            return Ok(extends.map(|field| Arc::new(Step::new(&field.at, Body::Inherit, Vec::new()))));
        };
        let body = if phase == Phase::Load { Body::Mix } else { Body::Sequence { waits: true } };
        let children = self.children(field, phase, &body, phase == Phase::Final)?;
        let step = Step::new(&field.at, body, children);
        step.verify(phase)?;
        let sleeps = step.all().into_iter().map(|step| match step.body {
            Body::Sleep(time) => time,
            _ => Duration::ZERO,
        });
        let problem = match (phase, step.is_endless(phase)) {
            _ if extends.is_none() && step.inherits() > 0 => {
                "`inherit` needs a built-in workload; add `extends = \"NAME\"`"
            }
            (Phase::Load, _) if extends.is_some() && step.inherits() == 0 => {
                "the load omits the workload that it extends; add the step `{ inherit = true }`, or replace \
                 `extends` by `check = { workload = \"NAME\" }`"
            }
            (Phase::Load, false) => {
                "the load would end before the faults and the recovery; add a step that has no `limit`, \
                 `time_limit`, `until`, `max_failures` or `repeat`"
            }
            (Phase::Setup | Phase::Final, true) => {
                "this phase never ends; add `limit`, `time_limit` or `until` to its last step"
            }
            (Phase::Final, _) if sleeps.sum::<Duration>() > MAX_FINAL_SLEEP => {
                "the final phase is limited to 30s; sleep for at most 20s"
            }
            _ => return Ok((!step.children.is_empty()).then(|| Arc::new(step))),
        };
        Err(field.at.error(problem))
    }

    fn children(
        &mut self,
        list: &Field,
        phase: Phase,
        parent: &Body,
        at_each_node: bool,
    ) -> Parsed<Vec<Arc<Step>>> {
        let mut children = Vec::new();
        for field in list.items() {
            let mut step = self.step(field, phase, parent)?;
            if at_each_node && !matches!(step.body, Body::Sleep(_) | Body::Inherit) {
                step.each.get_or_insert(Each::Client);
                step.max_failures.get_or_insert(FINAL_FAILURES);
                if field.get("clients").is_none() {
                    step.clients = Clients::OnePerNode;
                }
            }
            step.verify(phase)?;
            let is_leaf = matches!(step.body, Body::Operation(..) | Body::Sleep(_) | Body::Inherit);
            if self.options.enable(field)? && step.weight > 0 && (is_leaf || !step.children.is_empty()) {
                children.push(Arc::new(step));
            }
        }
        Ok(children)
    }

    fn operation(&mut self, table: &Field, field: &Field) -> Parsed<Body> {
        let f = field.string()?;
        field.at.require_name(f)?;
        if matches!(f, "hello" | "goodbye") {
            return Err(field.at.error(format!("the client protocol reserves `{f}`; choose another name")));
        }
        self.names.push(f.to_owned());
        let value = table.optional("value", |value| self.templates.template(value))?;
        Ok(Body::Operation(f.into(), Arc::new(value.unwrap_or(Template::Constant(Value::Nil)))))
    }

    fn bare_step(&mut self, table: &Field, phase: Phase, in_sequence: bool) -> Parsed<Step> {
        let (kind, field) = table.kind(&KINDS)?;
        table.allow(&match kind {
            "f" => [&[kind, "value"][..], &MODIFIERS, &REPETITIONS].concat(),
            "sequence" => [&[kind, "wait"][..], &MODIFIERS, &REPETITIONS].concat(),
            "sleep" => vec![kind, "when"],
            "inherit" => [&[kind][..], &MODIFIERS].concat(),
            _ => [&[kind][..], &MODIFIERS, &REPETITIONS].concat(),
        })?;
        let leaf = |body| Step::new(&table.at, body, Vec::new());
        let body = match kind {
            "f" => return self.operation(table, field).map(leaf),
            "sleep" if in_sequence => return field.time().map(Body::Sleep).map(leaf),
            "sleep" => {
                return Err(field
                    .at
                    .error("a sleep delays nothing here; put it in a `sequence`, or use `delay`"));
            }
            "inherit" => return field.choice(&[("true", ())]).map(|()| leaf(Body::Inherit)),
            "alternate" if field.items().len() != 2 => return Err(field.expected("two steps")),
            "alternate" => Body::Alternate,
            "mix" => Body::Mix,
            "any" => Body::Any,
            _ => Body::Sequence { waits: table.flag_or("wait", true)? },
        };
        let children = self.children(field, phase, &body, false)?;
        Ok(Step::new(&table.at, body, children))
    }

    fn step(&mut self, table: &Field, phase: Phase, parent: &Body) -> Parsed<Step> {
        self.count += 1;
        if self.count > MAX_STEPS {
            return Err(table
                .at
                .error(format!("more than {MAX_STEPS} steps; use `for_each` or a generator program")));
        }
        let in_sequence = matches!(parent, Body::Sequence { .. });
        let mut step = self.bare_step(table, phase, in_sequence)?;
        step.same = self.templates.same(table)?;
        step.limit = table.optional("limit", Field::count)?;
        step.time_limit = table.optional("time_limit", Field::time)?;
        step.until = table.optional("until", |it| {
            it.choice(&[("ok", Until::Ok), ("fail", Until::Fail), ("empty", Until::Empty)])
        })?;
        step.for_each = self.templates.for_each(table)?;
        step.restarts = step.for_each.is_some() && !in_sequence;
        step.max_failures = table.optional("max_failures", Field::count)?;
        step.stagger = table.optional("stagger", Field::time)?;
        step.delay = table.optional("delay", Field::time)?;
        step.each = table
            .optional("each", |it| it.choice(&[("client", Each::Client), ("process", Each::Process)]))?;
        step.clients = table.optional("clients", Clients::read)?.unwrap_or(Clients::All);
        if let Some(weight) = table.get("weight") {
            if !matches!(parent, Body::Mix) || step.clients.is_reservation() {
                return Err(weight.at.error(
                    "only steps that share the clients of a `load` or `mix` have a weight; remove it",
                ));
            }
            step.weight = weight.weight()?;
        }
        let repeats = step.is_bounded() || !(in_sequence || step.restarts);
        step.repeat = match (table.get("repeat"), &step.body) {
            (Some(field), _) if field.flag() == Ok(true) => Repeat::Forever,
            (Some(field), _) => {
                Repeat::Times(field.count().map_err(|_| field.expected("true or a positive integer"))?)
            }
            (None, Body::Operation(..) | Body::Sequence { .. }) if repeats && step.inherits() == 0 => {
                Repeat::Forever
            }
            (None, Body::Operation(..)) if phase == Phase::Final => Repeat::UntilServed,
            (None, _) => Repeat::Times(1),
        };
        Ok(step)
    }
}
