//! A running model program, and its answers so far.
//!
//! A step maps a state and a request to outcomes, whatever the history has recorded as the result. So all reads of one
//! state share one step.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use results::text::shorten;
use serde::de::DeserializeOwned;
use serving::internal::child::Child;

use super::Launch;
use super::protocol::{
    Answer, Declaration, Kind, Outcome, canonical, canonical_result, has_wide_integer, reordered,
};
use crate::engine::workload_file::program::{self, last_lines, parse, problem, with_cause};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The first line may need a compiler or a JVM.
const START_FACTOR: u32 = 3;
/// So many steps are asked again before a violation, and before any other result.
const REPEATS_FOR_VIOLATION: usize = 20_000;
const REPEATS: usize = 500;
/// Before a violation, the newest steps are asked many times, since a random choice can be the same twice.
const DECISIVE_STEPS: usize = 100;
const DECISIVE_REPEATS: usize = 30;
/// The protocol promises this limit for the operations of one line.
const MAX_BATCH: usize = 22;
const MAX_SHOWN_CHARS: usize = 120;
/// What a table needs for an entry, beside its content.
const ENTRY_BYTES: usize = 64;

/// The number of a canonical JSON text: a state, a request or a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Id(u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Request {
    pub(super) text: Id,
    pub(super) is_read: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Next {
    pub(super) state: Id,
    /// `None` fits any result.
    pub(super) result: Option<Id>,
}

/// A mistake in the program.
pub(super) struct Failure {
    /// Completes a sentence that begins with the program.
    problem: String,
    pub(super) last_lines: Vec<String>,
}

impl Failure {
    fn of(child: &Child, problem: &str) -> Self {
        Failure { problem: with_cause(child, problem), last_lines: last_lines(child) }
    }

    pub(super) fn sentence(&self) -> String {
        format!("the model program {}", self.problem)
    }
}

pub(super) struct Session {
    child: Child,
    timeout: Duration,
    pub(super) declaration: Declaration,
    pub(super) initial: Id,
    texts: Vec<Arc<str>>,
    ids: HashMap<Arc<str>, Id>,
    steps: HashMap<(Id, Request), Box<[Next]>>,
    /// The steps that have been asked only once, the newest last.
    unrepeated: Vec<(Id, Request)>,
    pub(super) bytes: usize,
    pub(super) failure: Option<Failure>,
    /// Why the current check may ask no further step.
    pub(super) interruption: Option<String>,
}

impl Session {
    pub(super) fn start(launch: &Launch) -> Result<Self, Failure> {
        let mut child = program::start(&launch.command, &launch.dir, None)
            .map_err(|error| Failure { problem: format!("cannot start: {error}"), last_lines: Vec::new() })?;
        let timeout = launch.timeout.unwrap_or(DEFAULT_TIMEOUT);
        let greeting = format!("{}\n", launch.greeting);
        let declaration: Declaration = exchange(&mut child, &greeting, timeout.saturating_mul(START_FACTOR))?;
        if let Some(name) = declaration.stray_name() {
            let problem = format!("has `{name}` in `with_result`, but in neither `reads` nor `changes`");
            return Err(Failure { problem, last_lines: Vec::new() });
        }
        let initial = canonical(declaration.initial.clone());
        let mut session = Session {
            child,
            timeout,
            declaration,
            initial: Id(0),
            texts: Vec::new(),
            ids: HashMap::new(),
            steps: HashMap::new(),
            unrepeated: Vec::new(),
            bytes: 0,
            failure: None,
            interruption: None,
        };
        session.initial = session.id_of(initial);
        Ok(session)
    }

    pub(super) fn is_halted(&self) -> bool {
        self.failure.is_some() || self.interruption.is_some()
    }

    pub(super) fn id_of(&mut self, text: String) -> Id {
        if let Some(id) = self.ids.get(text.as_str()) {
            return *id;
        }
        let id = Id(self.texts.len() as u32);
        let text = Arc::<str>::from(text);
        self.bytes += text.len() + ENTRY_BYTES;
        self.texts.push(Arc::clone(&text));
        self.ids.insert(text, id);
        id
    }

    pub(super) fn request(&mut self, text: String, kind: Kind) -> Request {
        Request { text: self.id_of(text), is_read: kind == Kind::Read }
    }

    pub(super) fn text(&self, id: Id) -> &str {
        &self.texts[id.0 as usize]
    }

    pub(super) fn known(&self, state: Id, request: Request) -> Option<&[Next]> {
        self.steps.get(&(state, request)).map(|outcomes| &**outcomes)
    }

    /// Asks for these steps in one line, and remembers them.
    pub(super) fn learn(&mut self, state: Id, requests: &[Request]) {
        let text = Arc::clone(&self.texts[state.0 as usize]);
        for (request, outcomes) in requests.iter().zip(self.ask(&text, requests)) {
            if request.is_read && outcomes.iter().any(|next| next.state != state) {
                let step = self.describe(state, *request);
                return self
                    .fail(&format!("changed its state in a read, {step}; move the operation to `changes`"));
            }
            self.bytes += size_of_val(&*outcomes) + ENTRY_BYTES;
            self.steps.insert((state, *request), outcomes);
            self.unrepeated.push((state, *request));
        }
    }

    /// Repeats some steps in another order. A model that keeps anything outside its state then answers otherwise. So
    /// does one that relies on the order of an object's keys, which a state does not keep.
    pub(super) fn ask_again(&mut self, has_violation: bool) {
        let mut steps = std::mem::take(&mut self.unrepeated);
        steps.reverse();
        // A search fails at its newest steps.
        let chosen = match has_violation {
            true => {
                let decisive = steps[..steps.len().min(DECISIVE_STEPS)].repeat(DECISIVE_REPEATS);
                Vec::from_iter(steps.into_iter().take(REPEATS_FOR_VIOLATION).chain(decisive))
            }
            false => Vec::from_iter(steps.iter().copied().step_by(steps.len() / REPEATS + 1)),
        };
        let of_one_state = chosen.chunk_by(|one, next| one.0 == next.0);
        for batch in of_one_state.flat_map(|steps| steps.chunks(MAX_BATCH)) {
            let state = batch[0].0;
            let requests = Vec::from_iter(batch.iter().map(|(_, request)| *request));
            let answers = self.ask(&reordered(self.text(state)), &requests);
            let mut pairs = requests.iter().zip(&answers);
            if let Some((request, _)) =
                pairs.find(|(request, again)| self.known(state, **request) != Some(again))
            {
                let step = self.describe(state, *request);
                self.fail(&format!(
                    "gave two different answers {step}; keep everything in the state, keep an order in a list and \
                     not in the keys of an object, and list all outcomes in place of choosing one"
                ));
            }
        }
    }

    /// Returns the outcomes of each request, or nothing once the program has failed.
    fn ask(&mut self, state: &str, requests: &[Request]) -> Vec<Box<[Next]>> {
        if self.failure.is_some() {
            return Vec::new();
        }
        let operations = Vec::from_iter(requests.iter().map(|request| self.text(request.text))).join(",");
        let line = format!("{{\"state\":{state},\"operations\":[{operations}]}}\n");
        match exchange::<Answer>(&mut self.child, &line, self.timeout) {
            Ok(Answer { outcomes }) if outcomes.len() == requests.len() => {
                return outcomes.into_iter().map(|outcomes| self.numbered(outcomes)).collect();
            }
            Ok(Answer { outcomes }) => self.fail(&format!(
                "gave {} lists of outcomes for {} operations; give one for each",
                outcomes.len(),
                requests.len()
            )),
            Err(failure) => self.failure = Some(failure),
        }
        Vec::new()
    }

    fn numbered(&mut self, outcomes: Vec<Outcome>) -> Box<[Next]> {
        let mut all = Vec::with_capacity(outcomes.len());
        for Outcome { state, result } in outcomes {
            let state = self.id_of(canonical(state));
            all.push(Next { state, result: result.map(|result| self.id_of(canonical_result(result))) });
        }
        all.sort_unstable();
        all.dedup();
        all.into()
    }

    fn describe(&self, state: Id, request: Request) -> String {
        let [state, request] = [state, request.text].map(|id| shorten(self.text(id), MAX_SHOWN_CHARS));
        format!("for {request} in the state {state}")
    }

    fn fail(&mut self, problem: &str) {
        self.failure.get_or_insert_with(|| Failure {
            problem: problem.to_owned(),
            last_lines: last_lines(&self.child),
        });
    }
}

fn exchange<T: DeserializeOwned>(child: &mut Child, line: &str, limit: Duration) -> Result<T, Failure> {
    let answer = child.ask(line.as_bytes(), limit).map_err(problem);
    let read = |answer: Vec<u8>| match has_wide_integer(&answer) {
        true => {
            Err("gave an integer that does not fit into 64 bits; give it as text, as the history does"
                .to_owned())
        }
        false => parse(&answer),
    };
    answer.and_then(read).map_err(|problem| Failure::of(child, &problem))
}
