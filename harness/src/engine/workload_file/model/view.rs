//! Presents a model program to the search, for one history.

use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::{Mutex, PoisonError};

use checkers::history::OpStatus;
use checkers::model::{DecodeError, Decoded, Model, Recorded};
use checkers::{Value, ValueRef};
use results::text::shorten;
use serde_json::{Value as Json, json};
use workloads::client::CRASH;

use super::lock;
use super::protocol::{Kind, canonical};
use super::session::{Id, Next, Request, Session};
use crate::engine::workload_file::default_name;

/// The search soon tries a state with the operations that overlap the one it asks for. So many before and after that
/// one are asked in the same line.
const NEIGHBOURS: usize = 10;
/// With a larger state, an unneeded step costs more than a further line.
const MAX_BATCHED_BYTES: usize = 256;
const MAX_SHOWN_CHARS: usize = 200;

type IsLate<'a> = &'a (dyn Fn() -> Option<String> + Sync);

pub(super) struct View<'a> {
    name: String,
    session: &'a Mutex<Session>,
    objects: Mutex<Objects>,
    is_late: Option<IsLate<'a>>,
    max_bytes: usize,
}

/// The requests on each key, in the order of their invocations.
#[derive(Default)]
struct Objects {
    numbers: HashMap<Option<Value>, usize>,
    requests: Vec<Vec<Request>>,
}

/// A request. Its place in the history does not make it another one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Input {
    request: Request,
    /// The request and the result if the client has got null. A history then repeats the argument.
    if_null: Option<(Request, Id)>,
    object: usize,
    index: usize,
}

impl PartialEq for Input {
    fn eq(&self, other: &Self) -> bool {
        (self.request, self.if_null) == (other.request, other.if_null)
    }
}

impl Eq for Input {}

impl Hash for Input {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.request.hash(hasher);
    }
}

impl<'a> View<'a> {
    pub(super) fn new(command: &[String], session: &'a Mutex<Session>) -> Self {
        // Reports assume the rules of a built-in model if a name ends like that one.
        let name = format!("{} (a program)", default_name(command));
        View { name, session, objects: Mutex::default(), is_late: None, max_bytes: usize::MAX }
    }

    pub(super) fn within(self, is_late: IsLate<'a>, max_bytes: usize) -> Self {
        View { is_late: Some(is_late), max_bytes, ..self }
    }

    /// Calls `read` with the outcomes of a step, which are none once the session has halted.
    fn outcomes<T>(&self, state: Id, input: &Input, read: impl FnOnce(&[Next]) -> T) -> T {
        let mut session = lock(self.session);
        if let Some(outcomes) = session.known(state, input.request) {
            return read(outcomes);
        }
        if !session.is_halted() {
            let is_full = session.bytes > self.max_bytes;
            let full = || format!("the states of the model took more than {} MiB", self.max_bytes >> 20);
            session.interruption = is_full.then(full).or_else(|| self.is_late?());
        }
        if !session.is_halted() {
            let batch = self.batch(&session, state, input);
            session.learn(state, &batch);
        }
        read(session.known(state, input.request).unwrap_or_default())
    }

    fn batch(&self, session: &Session, state: Id, input: &Input) -> Vec<Request> {
        let mut batch = vec![input.request];
        if session.text(state).len() > MAX_BATCHED_BYTES {
            return batch;
        }
        let objects = self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        let near = objects.requests[input.object].iter().skip(input.index.saturating_sub(NEIGHBOURS));
        for request in near.take(2 * NEIGHBOURS + 1) {
            if !batch.contains(request) && session.known(state, *request).is_none() {
                batch.push(*request);
            }
        }
        batch
    }

    fn place(&self, key: &Option<Value>, request: Request) -> Input {
        let Objects { numbers, requests } = &mut *self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        let object = *numbers.entry(key.clone()).or_insert(requests.len());
        if object == requests.len() {
            requests.push(Vec::new());
        }
        requests[object].push(request);
        Input { request, if_null: None, object, index: requests[object].len() - 1 }
    }
}

/// Returns the ways to understand an operation, each with its result.
fn readings(input: &Input, output: Option<&Id>) -> impl Iterator<Item = (Input, Option<Id>)> {
    let if_null = input.if_null.filter(|_| output.is_some());
    let other = if_null.map(|(request, null)| (Input { request, ..*input }, Some(null)));
    [(*input, output.copied())].into_iter().chain(other)
}

fn fits(next: &Next, recorded: Option<Id>) -> bool {
    next.result.zip(recorded).is_none_or(|(result, recorded)| result == recorded)
}

fn to_json(value: ValueRef<'_>) -> Json {
    json!(value.to_value())
}

/// Returns the key, the argument and the result of an operation on `[key, value]`.
fn without_key<'h>(
    it: &Recorded<'h>,
    kind: Kind,
) -> Result<(Value, ValueRef<'h>, Option<ValueRef<'h>>), DecodeError> {
    let problem = |found| format!("the model has `independent_keys`, so it needs [key, value], not {found}");
    let (key, argument) = it.argument.as_pair().ok_or_else(|| it.bad_call(problem(it.argument)))?;
    let result = match it.result.map(|result| (result, result.as_pair())) {
        None => None,
        Some((_, Some((own, result)))) if own == key => Some(result),
        // A change may end without a result.
        Some((result, _)) if result.is_nil() && kind == Kind::Change => None,
        // The helpers of clients add the key only in place of a null.
        Some((result, _)) if !argument.is_nil() => Some(result),
        Some((result, _)) => {
            return Err(it.bad_completion(problem(result) + ", with the key of the invocation"));
        }
    };
    Ok((key.to_value(), argument, result))
}

impl Model for View<'_> {
    type State = Id;
    type Input = Input;
    type Output = Id;
    type Next = Vec<Id>;

    fn name(&self) -> &str {
        &self.name
    }

    fn initial(&self) -> Id {
        lock(self.session).initial
    }

    fn step(&self, state: &Id, input: &Input, output: Option<&Id>) -> Vec<Id> {
        let mut states = Vec::new();
        for (input, output) in readings(input, output) {
            self.outcomes(*state, &input, |outcomes| {
                states.extend(outcomes.iter().filter(|it| fits(it, output)).map(|it| it.state));
            });
        }
        states.sort_unstable();
        states.dedup();
        states
    }

    fn accepts(&self, state: &Id, input: &Input, output: Option<&Id>) -> bool {
        readings(input, output).any(|(input, output)| {
            self.outcomes(*state, &input, |outcomes| outcomes.iter().any(|next| fits(next, output)))
        })
    }

    fn is_read_only(&self, input: &Input, _: Option<&Id>) -> bool {
        input.request.is_read
    }

    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        let mut session = lock(self.session);
        let declaration = &session.declaration;
        let kind = match declaration.kind_of(operation.f) {
            Err(_) if operation.f == CRASH => return Ok(None),
            kind => kind.map_err(|problem| operation.bad_call(problem))?,
        };
        if operation.fate == OpStatus::Fail || kind == Kind::Read && operation.result.is_none() {
            return Ok(None);
        }
        let (key, argument, result) = match declaration.independent_keys {
            true => {
                without_key(operation, kind).map(|(key, argument, result)| (Some(key), argument, result))?
            }
            false => (None, operation.argument, operation.result),
        };
        let f = declaration.spelling(operation.f);
        let has_result = declaration.with_result.iter().any(|name| name == f);
        let mut fields = json!({"f": f, "value": to_json(argument)});
        if declaration.with_process {
            fields["process"] = json!(operation.process.number());
        }
        let mut number = |result: Option<Json>| {
            let mut fields = fields.clone();
            if let Some(result) = result.clone().filter(|_| has_result) {
                fields["result"] = result;
            }
            (session.request(canonical(fields), kind), result.map(|result| session.id_of(canonical(result))))
        };
        let (request, output) = number(result.map(to_json));
        let is_repeated = result == Some(argument) && !argument.is_nil();
        let if_null = is_repeated.then(|| number(Some(Json::Null))).and_then(|(it, null)| Some((it, null?)));
        Ok(Some(Decoded { input: Input { if_null, ..self.place(&key, request) }, key, output }))
    }

    fn describe(&self, input: &Input, output: Option<&Id>) -> String {
        let session = lock(self.session);
        let request: Json = serde_json::from_str(session.text(input.request.text)).unwrap_or_default();
        let argument = Some(&request["value"]).filter(|value| !value.is_null()).map(Json::to_string);
        // A history repeats the argument of a change that has no result.
        let result = output.map(|id| session.text(*id)).filter(|text| argument.as_deref() != Some(*text));
        let result = result.filter(|text| input.request.is_read || *text != "null");
        let mut text = request["f"].as_str().unwrap_or_default().to_owned();
        text.extend(argument.as_ref().map(|argument| format!(" {}", shorten(argument, MAX_SHOWN_CHARS))));
        text.extend(result.map(|result| format!(" → {}", shorten(result, MAX_SHOWN_CHARS))));
        text
    }

    fn describe_state(&self, state: &Id) -> String {
        shorten(lock(self.session).text(*state), MAX_SHOWN_CHARS)
    }
}
