//! Recognizes Maelstrom's histories, and fits their operations to our workloads.

#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use checkers::history::{HistoryBuilder, HistoryError, Rules};
use checkers::invariants::Kafka;
use checkers::{EventType, History, OpStatus, Value, ValueRef};
use machines::output;
use results::internal::StoredPlan;
use results::internal::maelstrom::{POLL_REQUEST, WORKLOAD_EVENT};
use results::text::visible;

use super::choice::Chosen;
use crate::commands::cli::CheckArgs;

/// Jepsen logs its command line within this many bytes.
const LOG_HEAD: u64 = 16 << 10;

/// What a history file and its directory say about the test.
#[derive(Default)]
pub(super) struct Origin {
    workload: Option<String>,
    /// The workload's options, as `name=value`.
    options: Vec<String>,
    /// The value of `--availability`.
    availability: Option<String>,
    /// Whether the log beside the history shows that Maelstrom ran the test.
    is_maelstrom: bool,
}

impl Origin {
    pub(super) fn of(path: &Path, history: &History) -> Self {
        let is_stored =
            path.file_name().is_some_and(|name| name == "history.edn" || name == "history.edn.gz");
        Self::recorded(history)
            .or_else(|| is_stored.then(|| Self::logged(&path.with_file_name("jepsen.log")))?)
            .unwrap_or_else(|| {
                let workload = is_stored.then(|| guess(history)).flatten().map(str::to_owned);
                Origin { workload, ..Origin::default() }
            })
    }

    /// Reads the last event of a history that `stormglass maelstrom` wrote.
    fn recorded(history: &History) -> Option<Self> {
        let event =
            history.events().next_back().filter(|it| it.process.is_nemesis() && it.f == WORKLOAD_EVENT)?;
        let options = event.value.get("options")?.as_list().into_iter().flatten();
        Some(Origin {
            workload: Some(built_in(event.value.get("name")?.as_str()?)?.to_owned()),
            options: options.filter_map(|option| option.as_str().map(str::to_owned)).collect(),
            availability: event.value.get("availability").and_then(ValueRef::as_str).map(str::to_owned),
            is_maelstrom: false,
        })
    }

    /// Reads Maelstrom's command line.
    fn logged(log: &Path) -> Option<Self> {
        let mut head = Vec::new();
        File::open(log).ok()?.take(LOG_HEAD).read_to_end(&mut head).ok()?;
        let head = String::from_utf8_lossy(&head);
        let line = head.lines().skip_while(|line| !line.ends_with("Command line:")).nth(1)?;
        let words: Vec<&str> = line.split([' ', '=']).take_while(|word| *word != "--").collect();
        let value =
            |flags: &[&str]| words.windows(2).rfind(|pair| flags.contains(&pair[0])).map(|pair| pair[1]);
        value(&["--bin"])?;
        let name = value(&["-w", "--workload"]).unwrap_or("lin-kv");
        built_in(name)?;
        let models = value(&["--consistency-models"]).filter(|_| name.starts_with("txn-"));
        let options = models.map(|models| format!("isolation={}", models.replace(',', "+")));
        let weak_levels = (name == "txn-rw-register").then(|| "weak-levels=maelstrom".to_owned());
        let availability = if name == "echo" { Some("total") } else { value(&["--availability"]) };
        Some(Origin {
            workload: Some(name.to_owned()),
            options: options.into_iter().chain(weak_levels).collect(),
            availability: availability.map(str::to_owned),
            is_maelstrom: true,
        })
    }

    /// Adds the test's workload and options to the arguments, unless those choose others.
    pub(super) fn complete(&self, args: &CheckArgs) -> CheckArgs {
        let mut args = args.clone();
        let Some(name) = self.workload.as_deref().filter(|_| args.model.is_none() && args.checker.is_none())
        else {
            return args;
        };
        let mut added = Vec::new();
        if args.workload.is_none() {
            added.push(format!("--workload {name}"));
        }
        if built_in(args.workload.get_or_insert_with(|| name.to_owned())) == built_in(name) {
            let is_level = |option: &str| option.starts_with("isolation=") || option.starts_with("promise=");
            let has_level = !args.consistency.is_empty() || args.opt.iter().any(|option| is_level(option));
            let options = self.options.iter().filter(|option| !(has_level && is_level(option)));
            added.extend(options.clone().map(|option| format!("--opt {option}")));
            args.opt.splice(..0, options.cloned());
        }
        if !added.is_empty() {
            output::err(format_args!("note: checking with {}", visible(&added.join(" "))));
        }
        args
    }

    /// Demands the test's availability, in the fields that a run's plan has for it.
    pub(super) fn fit_plan(&self, plan: &mut StoredPlan, chosen: &Chosen) {
        if let Some(share) = self.availability.as_ref().filter(|_| chosen.is_workload) {
            plan.target = targets::internal::maelstrom::NAME.into();
            plan.options = vec![format!("availability={share}")];
        }
    }

    /// Maelstrom ends `kafka` by polling every log from its start, so a message that no poll returned is lost.
    pub(super) fn fit_checkers(&self, chosen: &mut Chosen, history: &History) {
        let rewinds = |event: checkers::EventRef<'_>| {
            event.event_type == EventType::Ok
                && event.extra.is_some_and(|extra| extra.other.contains_key("seek-to-beginning?"))
        };
        if self.is_maelstrom && chosen.is_workload && history.events().any(rewinds) {
            for checker in chosen.checkers.iter_mut().filter(|checker| checker.name() == "kafka") {
                *checker = Box::new(Kafka { subscription: None, complete: true });
            }
        }
    }
}

fn built_in(name: &str) -> Option<&'static str> {
    workloads::by_name(name).map(|entry| entry.name)
}

/// Returns the only one of Maelstrom's workloads that has the operations of the history.
fn guess(history: &History) -> Option<&'static str> {
    let requests = || history.operations().map(|operation| operation.invocation);
    let has = |f: &str| requests().any(|request| request.f == f);
    let only = |names: &[&str]| requests().all(|request| names.contains(&request.f.as_str()));
    let steps = || requests().filter_map(|request| request.value.as_list()).flatten();
    let has_step = |f: &str| steps().any(|step| step.as_triple().is_some_and(|it| it.0.as_str() == Some(f)));
    let answers = || {
        let reads =
            history.operations().filter(|it| it.invocation.f == "read" && it.status() == OpStatus::Ok);
        reads.filter_map(|read| Some(read.completion_event()?.value))
    };
    let is_keyed = |request: checkers::EventRef<'_>| request.value.as_pair().is_some();
    let has_amounts = || requests().all(|it| it.value.is_nil() || it.value.as_int().is_some());
    let is = |f: &str, others: &[&str]| has(f) && only(&[&[f], others].concat());
    Some(match () {
        () if is("echo", &[]) => "echo",
        () if is("generate", &[]) => "unique-ids",
        () if is("broadcast", &["read"]) => "broadcast",
        () if is("send", &["poll", "assign", "crash"]) => "kafka",
        () if is("txn", &[]) && has_step("append") => "txn-list-append",
        () if is("txn", &[]) && has_step("w") => "txn-rw-register",
        () if is("write", &["read", "cas"]) && requests().all(is_keyed) => "lin-kv",
        () if !is("add", &["read"]) || !has_amounts() => return None,
        () if answers().any(|answer| answer.as_list().is_some()) => "g-set",
        () if answers().all(|answer| answer.as_int().is_none()) => return None,
        () if requests().any(|it| it.value.as_int().is_some_and(|delta| delta < 0)) => "pn-counter",
        () => "g-counter",
    })
}

/// Gives the operations the names and values that the chosen workload has in a run.
pub(super) fn fit_shapes(mut history: History, args: &CheckArgs) -> Result<History, HistoryError> {
    let has_requests = || history.events().any(|event| poll_request(event).is_some());
    let value: fn(&History, usize) -> Option<Value> = match args.workload.as_deref() {
        Some("broadcast") => {
            history.rename_function("broadcast", "add");
            return Ok(history);
        }
        Some("echo") if (0..history.len()).any(|at| echoed(&history, at).is_some()) => echoed,
        Some("kafka") if has_requests() => log_value,
        _ => return Ok(history),
    };
    let mut fitted = HistoryBuilder::new(Rules::LENIENT);
    for (at, event) in history.events().enumerate() {
        let mut event = event.to_event();
        if let Some(value) = value(&history, at).filter(|_| !event.process.is_nemesis()) {
            event.value = value;
        }
        fitted.push_event(&event)?;
    }
    Ok(fitted.finish())
}

/// Maelstrom records the whole body of the reply.
fn echoed(history: &History, at: usize) -> Option<Value> {
    let body = history.event(at).value;
    (body.get("type")?.as_str()? == "echo_ok")
        .then(|| body.get("echo").map(ValueRef::to_value).unwrap_or_default())
}

fn poll_request(event: checkers::EventRef<'_>) -> Option<&Value> {
    event.extra?.other.get(POLL_REQUEST).filter(|_| event.f == "poll")
}

/// Undoes the micro-operations that `stormglass maelstrom` wrote for a send or a poll.
fn log_value(history: &History, at: usize) -> Option<Value> {
    let (event, invocation) = (history.event(at), history.event(history.partner(at).unwrap_or(at).min(at)));
    let step = event.value.as_list()?.next()?;
    Some(match (event.f.as_str(), event.event_type == EventType::Ok) {
        ("poll", true) => step.as_pair()?.1.as_map()?.next()?.1.to_value(),
        ("poll", false) => poll_request(invocation)?.clone(),
        (_, true) => step.as_triple()?.2.as_pair()?.0.to_value(),
        (_, false) => {
            let (_, key, message) = step.as_triple()?;
            Value::Map([("key".into(), key.to_value()), ("message".into(), message.to_value())].into())
        }
    })
}
