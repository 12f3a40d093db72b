//! Rejects a workload whose operations would give its checkers a wrong or empty verdict.
//!
//! Samples of each step show the shapes of requests. A short run in virtual time shows repeated values
//! and keys without a final read. Neither is a proof.

use std::collections::HashSet;
use std::sync::Arc;

use checkers::internal::{Facts, FinalReads, Keys, ReadArgument, Subject, Unique};
use checkers::{Event, EventType, History, Process, Value};

use super::check::{Check, Origin};
use super::compile::{Compiled, Sample};
use super::field::{Location, Parsed};
use super::generate::Run;
use super::step::{Body, Phase};
use crate::client::CRASH;
use crate::generator::awaited::Until;
use crate::generator::simulate::{End, Response, Simulation};
use crate::{Op, WorkloadOptions};

const DRY_RUN_OPERATIONS: u64 = 2_000;

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

fn either(names: &str) -> String {
    format!("`{}`", names.replace(' ', "` or `"))
}

fn quote(op: &Op) -> String {
    format!("`{}` {:.60}", op.f, op.value.to_string())
}

impl Check {
    fn is_keyed(&self) -> bool {
        self.facts.keys == Keys::Pairs
    }

    /// Splits a request into its key, which is nil if there is only one object, and the rest.
    fn split<'v>(&self, value: &'v Value) -> (&'v Value, &'v Value) {
        value.as_pair().filter(|_| self.is_keyed()).unwrap_or((&Value::Nil, value))
    }

    /// Returns the steps of a transaction, or else the operation itself: the name, and what must be unique.
    fn effects<'o>(&self, op: &'o Op) -> Vec<(&'o str, Value)> {
        let (key, value) = self.split(&op.value);
        let Some(steps) = value.as_list().filter(|_| self.facts.requests.has_steps) else {
            return vec![(op.f.as_str(), op.value.clone())];
        };
        let parts = if self.facts.requests.unique == Unique::Keys { 1 } else { 2 };
        let effect = |step: &'o Value| {
            let (f, rest) = step.as_list()?.split_first()?;
            Some((f.as_str()?, Value::list(rest.iter().take(parts).chain([key]).cloned())))
        };
        steps.iter().filter_map(effect).collect()
    }

    fn has(&self, op: &Op, names: &str) -> bool {
        self.sees(&op.f) && (names.is_empty() || self.effects(op).iter().any(|(f, _)| is_among(f, names)))
    }

    /// Returns why the checker cannot decode a request.
    fn decode_error(&self, op: &Op) -> Option<String> {
        let process = Process::client(0)?;
        let events = [EventType::Invoke, EventType::Info]
            .map(|kind| Event::new(0, process, kind, op.f.clone(), op.value.clone()));
        match History::new(events) {
            // This checker decodes a transaction only together with the history's `init`.
            Ok(_) if self.kind == "closed-predicate" && is_among(&op.f, "init txn") => None,
            Ok(history) => self.checker.understands(&history).err().map(|error| error.problem),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Returns why the checker would decode a request, but misread it.
    fn misreading(&self, op: &Op, is_read_only: bool) -> Option<&'static str> {
        let (kind, f, (_, value)) = (self.kind.as_str(), op.f.as_str(), self.split(&op.value));
        let has_key = value.as_pair().is_some_and(|(_, value)| value.is_nil());
        let is_read = is_among(f, "read final-read dequeue drain pop acquire");
        let needs = self.facts.requests;
        Some(match kind {
            _ if self.is_keyed() && op.value.as_pair().is_none() => {
                "it needs a key; write [key, value], or [key, \"$null\"] for a read"
            }
            _ if is_read && has_key && needs.read_argument != ReadArgument::MayBePair => {
                "it checks a single object; put `per-key-` before its name"
            }
            _ if *value == "null" && is_read => "this is a string; write \"$null\"",
            _ if is_read
                && !value.is_nil()
                && value.as_map().is_none()
                && needs.read_argument == ReadArgument::Ignored =>
            {
                "it ignores the argument of a read; omit it, or write [key, \"$null\"] with a `per-key-` checker"
            }
            "counter" | "final-counter"
                if f != "read" && value.as_int().is_none() && (f == "add" || !value.is_nil()) =>
            {
                "it needs an integer; for [key, amount], use `per-key-counter`"
            }
            "bank" | "growing-bank"
                if f == "transfer" && !value["from"].is_nil() && value["from"] == value["to"] =>
            {
                "the accounts must differ; give the second one an `except`"
            }
            "convergence" if is_read_only && !is_read => {
                "it takes that for an update; name the operation `read`"
            }
            "kafka" if !self.is_built_in && is_among(f, "send poll txn") && value.as_list().is_none() => {
                "it needs a list of steps; for the operations of the built-in workload, write { workload = \"kafka\" }"
            }
            _ if value.is_nil() && is_among(f, "add enqueue write") && needs.unique != Unique::Nothing => {
                "the value is missing; add `value = \"$unique\"`"
            }
            _ => return None,
        })
    }
}

/// The requests of each phase in a dry run.
struct DryRun {
    ops: Vec<(Phase, Op)>,
    is_complete: bool,
}

impl Compiled {
    fn dry_run(self: &Arc<Self>, concurrency: u32) -> Parsed<DryRun> {
        let run = Run::dry(Arc::clone(self));
        run.state().invents_answers = true;
        let options = WorkloadOptions { concurrency, nodes: 2, compare_and_set: true };
        let mut dry = DryRun { ops: Vec::new(), is_complete: true };
        for phase in Phase::ALL {
            let Some(mut generator) = run.generator(phase, &options) else { continue };
            let max_operations = DRY_RUN_OPERATIONS * if phase == Phase::Final { 5 } else { 1 };
            let simulation = Simulation { max_operations, ..Simulation::with_clients(concurrency) };
            let trace = simulation.run(&mut generator, |call, _| {
                if call.op.f == CRASH {
                    return Response::info_after_ms(1);
                }
                dry.ops.push((phase, call.op.clone()));
                Response::ok_after_ms(1)
            });
            dry.is_complete = (phase != Phase::Final || trace.end == End::Done) && !run.is_cut_short();
        }
        run.problem.get().map_or(Ok(dry), |problem| Err(problem.0.clone()))
    }

    /// Returns the step that most likely sent `op`.
    fn sender(&self, phase: Phase, op: &Op) -> &Location {
        let mut steps = self.samples.iter().filter(|sample| sample.phase == phase && sample.op.f == op.f);
        let sample = steps.clone().find(|sample| sample.op == *op).or_else(|| steps.next());
        sample
            .or(self.samples.iter().find(|it| it.op.f == op.f))
            .map_or(self.location(phase.name()), |it| &it.at)
    }

    fn verify_requests(&self, check: &Check, dry: &DryRun) -> Parsed<()> {
        let name = check.checker.name();
        let inherited = self
            .base
            .iter()
            .filter(|_| !check.is_built_in)
            .flat_map(|base| base.operations())
            .filter(|it| !it.optional || dry.ops.iter().any(|(_, op)| op.f == it.name()));
        let inherited: Vec<_> =
            inherited.map(|it| Sample { at: check.at.clone(), phase: Phase::Load, op: it.example }).collect();
        for Sample { at, op, .. } in self.samples.iter().chain(&inherited) {
            let is_read_only = self.is_read_only(&op.f);
            let problem = check.misreading(op, is_read_only).map(str::to_owned).or_else(|| {
                let problem = check.decode_error(op)?;
                Some(format!(
                    "{problem}. Rename the operation, or if it does not affect this check, add `ignore = [\"{}\"]` to it",
                    op.f
                ))
            });
            match problem {
                Some(problem) if check.sees(&op.f) => {
                    return Err(at.error(format!("`{name}` cannot check {}: {problem}", quote(op))));
                }
                None if !check.sees(&op.f)
                    && !is_read_only
                    && check.decode_error(&Op::new("?", op.value.clone())).is_some() =>
                {
                    return Err(check.at.error(format!(
                        "`{name}` would blame the system for the effects of `{}`; remove it from `ignore`",
                        op.f
                    )));
                }
                _ => {}
            }
        }
        let crash = Op::new(CRASH, Value::Nil);
        let mut steps = Phase::ALL.into_iter().flat_map(|phase| self.steps(phase));
        match steps.find(|step| matches!(&step.body, Body::Operation(f, _) if *f == CRASH)) {
            Some(step) if check.sees(CRASH) && check.decode_error(&crash).is_some() => Err(step
                .at
                .error(format!("`{name}` has no `crash`; add `ignore = [\"crash\"]` to the check"))),
            _ => Ok(()),
        }
    }

    fn verify_phases(&self, check: &Check, dry: &DryRun) -> Parsed<()> {
        let (name, needs) = (check.checker.name(), check.facts.requests);
        let needs_final_reads = check.facts.needs_final_reads();
        let has = |phase, names| {
            let mut all = self
                .samples
                .iter()
                .map(|it| (it.phase, &it.op))
                .chain(dry.ops.iter().map(|it| (it.0, &it.1)));
            all.any(|(of, op)| of == phase && check.has(op, names))
        };
        let lacks = |field, names: &str| {
            let what = if names.is_empty() {
                "an operation that it does not ignore".to_owned()
            } else {
                either(names)
            };
            Err(self.location(field).error(format!("`{name}` needs {what} in `{field}`; add such a step")))
        };
        if !has(Phase::Load, needs.changes) {
            return lacks("load", needs.changes);
        }
        if !has(Phase::Final, needs.reads) && (needs_final_reads || !has(Phase::Load, needs.reads)) {
            return lacks(if needs_final_reads { "final" } else { "load" }, needs.reads);
        }
        let finals = self.steps(Phase::Final);
        let drains =
            finals.iter().any(|step| matches!(step.until, Some(Until::Empty)) || step.inherits() > 0);
        if check.facts.final_reads == FinalReads::Drain && !drains && !has(Phase::Final, "drain") {
            return Err(self
                .location("final")
                .error(format!("`{name}` needs an empty queue at the end; add `until = \"empty\"`")));
        }
        if !(needs_final_reads && check.is_keyed()) {
            return Ok(());
        }
        let final_reads =
            dry.ops.iter().filter(|(phase, op)| *phase == Phase::Final && check.has(op, needs.reads));
        let read: HashSet<_> = final_reads.map(|(_, op)| check.split(&op.value).0).collect();
        let mut used =
            dry.ops.iter().filter(|(_, op)| check.sees(&op.f)).map(|(_, op)| check.split(&op.value).0);
        let omits_old_keys =
            finals.iter().filter_map(|step| step.for_each).any(|each| each.grows && each.last.is_some());
        if omits_old_keys || (dry.is_complete && used.any(|key| !read.contains(key))) {
            return Err(self.location("final").error(format!(
                "`{name}` needs a final read of every key; use `for_each` with the key, and no `last`"
            )));
        }
        Ok(())
    }

    fn verify_uniqueness(&self, check: &Check, dry: &DryRun) -> Parsed<()> {
        let name = check.checker.name();
        // Measuring the lag of a model's reads needs more than the model itself.
        let own = Facts::by_name(name);
        let needs = if own.subject == Subject::Lag { own.requests } else { check.facts.requests };
        let mut seen = HashSet::new();
        for (phase, op) in
            dry.ops.iter().filter(|(_, op)| needs.unique != Unique::Nothing && check.sees(&op.f))
        {
            if check
                .effects(op)
                .into_iter()
                .any(|(f, value)| is_among(f, needs.changes) && !seen.insert(value))
            {
                let what = if needs.unique == Unique::Keys { "key" } else { "value" };
                return Err(self.sender(*phase, op).error(format!(
                    "`{name}` needs each {what} to be written once, but {} repeats one; take them all from one \
                     `unique`, which gives one number for each operation or item of a `list`",
                    quote(op)
                )));
            }
        }
        Ok(())
    }

    /// Runs the built-in generator too, so this must not be the instance that a run uses.
    pub(super) fn verify(self, concurrency: u32, has_programs: bool) -> Parsed<()> {
        for (phase, step) in Phase::ALL.into_iter().zip(&self.phases) {
            step.iter().try_for_each(|step| step.verify_clients(phase, concurrency))?;
        }
        let file = Arc::new(self);
        let dry = file.dry_run(concurrency)?;
        let checks = file.checks(Origin::Run)?;
        checks.iter().try_for_each(|check| file.verify_requests(check, &dry))?;
        if file.generator.is_some() {
            return Ok(());
        }
        if file.base.is_none() {
            let load = file.root.required_like("load", r#"[{ f = "add", value = "$unique" }]"#)?;
            let mut ops =
                file.samples.iter().filter(|sample| sample.phase == Phase::Load).map(|sample| &sample.op);
            if ops.all(|op| file.is_read_only(&op.f) && op.f != "leader") {
                return Err(load.at.error(
                    "the load only reads, so no run could be valid; add an operation that changes something",
                ));
            }
        }
        for check in &checks {
            file.verify_phases(check, &dry)?;
            file.verify_uniqueness(check, &dry)?;
        }
        file.verify_on_reference_stores(concurrency, has_programs)
    }
}
