//! The `http` protocol: the target file defines each request and how to interpret its response.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Value;
use minijinja::value::{Serde, Value as Named};
use workloads::client::MISTAKE;
use workloads::internal::{Field, FileError, Outcome, Perform};
use workloads::{Capability, Client, Op};

use super::request::render::{Kept, Renderer};
use super::request::reply::{ACCEPTED, Meaning, Reply};
use super::request::sender::{Answered, SendError, Sender, Surroundings};
use super::request::shapes::{Likeness, Shapes};
use super::request::{Purpose, Request as Rule, Way};
use super::template::{NoValue, Scope, Templates};
use crate::client_program::Programs;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::store::{Request, from_text};
use crate::clients::web::{HttpRequest, WebConnection};
use crate::types::NodeStatus;

const REMEDY: &str = "correct `value` or `unknown` in the target file";

/// The requests that the file defines. All others are rejected.
#[derive(Debug)]
pub struct Rules {
    read: Option<Rule>,
    write: Option<Rule>,
    cas: Option<Rule>,
    add: Option<Rule>,
    elements: Option<Rule>,
    /// The numbers of changes that all clients have begun and ended.
    begun: AtomicU64,
    ended: AtomicU64,
    shapes: Shapes,
}

/// A change that is under way, also until its timeout.
struct Change<'a>(&'a Rules);

impl Drop for Change<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Relaxed);
    }
}

impl Rules {
    pub fn compares_and_sets(&self) -> bool {
        self.cas.is_some()
    }

    fn begin_change(&self) -> Change<'_> {
        self.begun.fetch_add(1, Relaxed);
        Change(self)
    }

    /// Parses the request definitions in `[client]`.
    pub fn read(table: &Field) -> Result<Self, FileError> {
        let read = |name| table.optional(name, |field| Rule::read(field, Purpose::StoreRead));
        let change = |name, method| {
            // `absent` counts as success, so on a write it would record a change that never happened.
            if let Some(absent) = table.get(name).and_then(|field| field.get("absent")) {
                return Err(absent.at.error(
                    "`absent` is only allowed for `read` and `elements`; if this status means that the \
                     write was rejected, list it in `fail`",
                ));
            }
            table.optional(name, |field| Rule::read(field, Purpose::StoreChange(method)))
        };
        Ok(Rules {
            read: read("read")?,
            write: change("write", "PUT")?,
            cas: change("cas", "POST")?,
            add: change("add", "POST")?,
            elements: read("elements")?,
            begun: AtomicU64::new(0),
            ended: AtomicU64::new(0),
            shapes: Shapes::default(),
        })
    }

    pub fn workloads(&self) -> Vec<&'static str> {
        let register = self.read.is_some() && self.write.is_some();
        let set = self.add.is_some() && self.elements.is_some();
        let capabilities =
            register.then_some(Capability::Registers).into_iter().chain(set.then_some(Capability::Set));
        workloads::supported_by(&capabilities.collect::<Vec<_>>())
    }

    fn rule(&self, request: Request<'_>) -> Option<&Rule> {
        match request {
            Request::Read { .. } => self.read.as_ref(),
            Request::Write { .. } => self.write.as_ref(),
            Request::CompareAndSet { .. } => self.cas.as_ref(),
            Request::Add { .. } => self.add.as_ref(),
            Request::Elements => self.elements.as_ref(),
            _ => None,
        }
    }

    /// Turns the error of an answer that does not fit its request into a mistake, if it seems meant for another one.
    fn note_mix_up(&self, request: Request<'_>, reply: &Reply, error: ClientError) -> ClientError {
        if error.code.as_deref() != Some(model::answer::UNFIT) {
            return error;
        }
        let other = match self.shapes.likeness(name_of(request), reply) {
            Some(Likeness::Answer(name)) => format!("`{name}`"),
            Some(Likeness::Confirmation) if request.is_read_only() => "a change".to_owned(),
            Some(Likeness::Confirmation) | None => return error,
        };
        ClientError::unanswered(format!(
            "{MISTAKE}`{}` got what looks like the answer to {other}: {}; if the server may answer so, describe \
             that in the target file with `unknown` or `| default(none)`",
            name_of(request),
            error.reason
        ))
    }

    /// Returns a request that stores `value`, and one that shows it.
    pub(super) fn write_and_read(&self, value: &Value, around: &Surroundings) -> Option<[HttpRequest; 2]> {
        let Surroundings { session, templates, scope, .. } = around;
        let key = "r0";
        let pairs = [
            [Request::Add { element: value }, Request::Elements],
            [Request::Write { key, value }, Request::Read { key }],
        ];
        let base = session
            .base(templates, scope)
            .ok()
            .filter(|_| session.login.is_empty() && session.once.is_empty())?;
        let render = |request| {
            let Way::Http(http) = &self.rule(request)?.way else { return None };
            let renderer = Renderer::new(templates, &with_variables(request, scope), Kept::default());
            renderer.http(http, &base, &session.headers).ok()
        };
        pairs.into_iter().find_map(|[write, read]| Some([render(write)?, render(read)?]))
    }

    /// Checks each request with sample values, and with the names that the session keeps.
    pub fn check(&self, templates: &Templates, scope: &Scope, kept: &[String]) -> Result<(), FileError> {
        let [one, two] = [1, 2].map(Value::Int);
        for request in [
            Request::Read { key: "r0" },
            Request::Write { key: "r0", value: &one },
            Request::CompareAndSet { key: "r0", from: &one, to: &two },
            Request::Add { element: &one },
            Request::Elements,
        ] {
            if let Some(rule) = self.rule(request) {
                rule.check(templates, &with_variables(request, scope), &mut kept.to_vec())?;
            }
        }
        Ok(())
    }
}

/// Returns the name of its rule.
fn name_of(request: Request<'_>) -> &'static str {
    match request {
        Request::Read { .. } => "read",
        Request::Write { .. } => "write",
        Request::CompareAndSet { .. } => "cas",
        Request::Add { .. } => "add",
        _ => "elements",
    }
}

fn with_variables(request: Request<'_>, scope: &Scope) -> Scope {
    let value = |value: &Value| Named::from(Serde(value));
    match request {
        Request::Read { key } => scope.with([("key", Named::from(key))]),
        Request::Write { key, value: new } => scope.with([("key", Named::from(key)), ("value", value(new))]),
        Request::CompareAndSet { key, from, to } => {
            scope.with([("key", Named::from(key)), ("from", value(from)), ("to", value(to))])
        }
        Request::Add { element } => scope.with([("element", value(element))]),
        _ => scope.clone(),
    }
}

fn interpret(rule: &Rule, answered: &Answered, templates: &Templates) -> Result<Value, ClientError> {
    let Answered { meaning, reply, scope, .. } = answered;
    match meaning {
        Meaning::Success => {}
        Meaning::Absent => return Ok(Value::Nil),
        Meaning::Refused => {
            let has_lost = reply.holds(&rule.outcomes.contention, templates, scope) == Ok(Some(true));
            return Err(ClientError::refused(reply.brief()).with_code(reply.status).contention_if(has_lost));
        }
        Meaning::Elsewhere => return Err(ClientError::unsent(reply.brief()).with_code(reply.status)),
        Meaning::Unknown => return Err(ClientError::unanswered(reply.brief()).with_code(reply.status)),
        Meaning::Unlisted => {
            let hint =
                if reply.status == ACCEPTED { "; if 202 means that it is done, list it in `ok`" } else { "" };
            let error = ClientError::unanswered(format!("unclassified: {}{hint}", reply.brief()));
            return Err(error.with_code(reply.status));
        }
    }
    let value = match (&rule.value, &reply.json) {
        (None, Some(pages)) if reply.pages > 1 => return Ok(from_text(&pages.to_string())),
        (None, _) if reply.text.trim().is_empty() => return Ok(Value::Nil),
        (None, _) => return Ok(from_text(reply.text.trim())),
        (Some(value), _) => reply.value_of(value, templates, scope).map_err(|no_value| {
            // A value that a filter has refused must not pass as an outage.
            let is_mistake = rule.purpose == Purpose::StoreRead && matches!(no_value, NoValue::Refused(_));
            let problem = format!("{}; the response was {}", no_value.into_error(), reply.brief());
            if is_mistake {
                ClientError::unanswered(format!("{MISTAKE}{problem}; {REMEDY}"))
            } else {
                ClientError::unanswered(problem).with_code(model::answer::UNFIT)
            }
        })?,
    };
    let value = serde_json::from_value(value).map(parse_strings);
    value.map_err(|error| ClientError::unanswered(format!("{MISTAKE}{error}; {REMEDY}")))
}

/// Decodes strings as JSON, because a store may return a written number as a string.
fn parse_strings(value: Value) -> Value {
    match &value {
        Value::Str(text) => from_text(text),
        Value::List(items) => Value::list(items.iter().cloned().map(parse_strings)),
        _ => value,
    }
}

/// [`Rules`] together with the context for rendering their templates.
pub struct Http {
    pub rules: Arc<Rules>,
    pub(super) around: Surroundings,
}

#[async_trait]
impl Protocol for Http {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut sender = Sender::new(self.around.clone(), address);
        sender.web = Some(WebConnection::connect(address, None).await?);
        Ok(Box::new(HttpConnection { sender, rules: Arc::clone(&self.rules) }))
    }

    /// Only checks that the server accepts connections.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        WebConnection::connect(address, None).await?;
        Ok(NodeStatus { primary: false, term: None, leader: None, applied: None })
    }
}

struct HttpConnection {
    sender: Sender,
    rules: Arc<Rules>,
}

impl HttpConnection {
    /// Returns the value, and the number of its pages.
    async fn ask(&mut self, rule: &Rule, request: Request<'_>) -> Result<(Value, usize), ClientError> {
        let scope = with_variables(request, &self.sender.around.scope);
        let answered = self.sender.send(rule, &scope, &mut Kept::default()).await;
        let unfit = self.sender.unfit.take();
        let Surroundings { session, templates, .. } = &self.sender.around;
        let found = match answered {
            Ok(it) if it.is_early && matches!(request, Request::CompareAndSet { .. }) => {
                Err(ClientError::cas_mismatch())
            }
            Ok(answered) => match interpret(rule, &answered, templates) {
                Ok(value) => {
                    self.rules.shapes.note(name_of(request), &answered.reply);
                    Ok((value, answered.reply.pages))
                }
                Err(error) => Err(self.rules.note_mix_up(request, &answered.reply, error)),
            },
            Err(SendError::Client(error)) => Err(match &unfit {
                Some(reply) => self.rules.note_mix_up(request, reply, error),
                None => error,
            }),
            Err(SendError::Mistake(problem)) => Err(ClientError::unanswered(format!("{MISTAKE}{problem}"))),
        };
        found.map_err(|error| ClientError { reason: session.mask(error.reason), ..error })
    }
}

fn has_duplicates(list: &Value) -> bool {
    list.as_list().is_some_and(|items| checkers::internal::cold::set(items).len() < items.len())
}

#[async_trait]
impl Connection for HttpConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let rules = Arc::clone(&self.rules);
        let Some(rule) = rules.rule(request) else {
            return Err(ClientError::refused("the target file does not define this request"));
        };
        let _change = (!request.is_read_only()).then(|| rules.begin_change());
        let ended = rules.ended.load(Relaxed);
        let counted = Arc::clone(&rules);
        self.sender.is_quiet = Box::new(move || counted.begun.load(Relaxed) == ended);
        let (found, pages) = self.ask(rule, request).await?;
        // A worker or a late write can push an element onto the next page, which then shows it again.
        if pages > 1 && has_duplicates(&found) && self.ask(rule, request).await?.0 != found {
            return Err(ClientError::contention(super::request::sender::CHANGING_PAGES));
        }
        Ok(match request {
            // An empty set may not exist on the server.
            Request::Elements if found.is_nil() => Value::list([]),
            Request::Read { .. } | Request::Elements => found,
            _ => Value::Nil,
        })
    }

    fn is_in_step(&self) -> bool {
        // The sender holds no connection during an exchange, and gets it back only with the whole response.
        self.is_open()
    }

    fn is_open(&self) -> bool {
        self.sender.web.as_ref().is_some_and(WebConnection::is_open)
    }
}

/// Holds the answers of an HTTP target to the rules for client programs, because a user has also written
/// how they are decoded.
pub(super) struct HttpClient {
    store: Box<dyn Client>,
    programs: Arc<Programs>,
}

impl HttpClient {
    pub(super) fn new(store: Box<dyn Client>) -> Self {
        HttpClient { store, programs: Programs::current() }
    }
}

#[async_trait]
impl Perform for HttpClient {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let rules = &self.programs.rules;
        rules.argument(op);
        let problem = |outcome: &Outcome| Some(outcome.error()?.as_str()?.strip_prefix(MISTAKE)?.to_owned());
        match self.store.invoke_with_cause(op).await {
            Outcome::Ok(answer) => {
                let outcome = rules.of_success(op, Some(&answer), Duration::ZERO);
                problem(&outcome).map_or(outcome, |problem| Outcome::mistake(format!("{problem}; {REMEDY}")))
            }
            other => problem(&other).map_or(other, Outcome::mistake),
        }
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.store)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};

    fn interpret(fields: &str, status: u16, body: &str) -> Result<Value, ClientError> {
        let text = format!("rule = {{ path = '/', {fields} }}");
        let top = Field::from_toml("x.toml".as_ref(), &text).unwrap();
        let rule = top.get("rule").unwrap();
        let scope = Scope::common(top.at.file.as_ref(), &Default::default(), &Default::default(), 1);
        let reply = crate::file::request::reply::Reply::new(status, body.to_owned());
        let rule = Rule::read(rule, Purpose::StoreRead).unwrap();
        let templates = Templates::default();
        let meaning = rule.meaning(&reply, &templates, &scope).map_err(ClientError::unanswered)?;
        super::interpret(&rule, &Answered { meaning, reply, scope, is_early: false }, &templates)
    }

    #[test]
    fn only_the_file_says_which_rejections_are_contention() {
        use workloads::internal::ErrorCause;
        let fields = "fail = [409, 429], done = 'json.done', contention = 'status == 409 or json.lost'";
        for (status, body, expected) in [
            (409, "", ErrorCause::Contention),
            (200, r#"{"done":false,"lost":true}"#, ErrorCause::Contention),
            (429, "conflict: too many concurrent requests", ErrorCause::Unserved),
        ] {
            let error = interpret(fields, status, body).unwrap_err();
            assert_eq!((error.meaning, error.cause), (Refused, expected), "{status} {body}");
        }
    }

    #[test]
    fn responses_follow_the_rules_and_default_to_indeterminate() {
        let fields = "absent = [404], fail = [409], elsewhere = [421], unknown = '\"EOF\" in text', \
                      done = 'json.done', value = 'json.items'";
        let interpret = |status, body| interpret(fields, status, body);
        let items = Value::list([Value::Int(1), Value::Int(2), Value::Nil]);
        assert_eq!(interpret(200, r#"{"done":true,"items":[1,"2",null]}"#), Ok(items));
        assert_eq!(interpret(404, ""), Ok(Value::Nil));
        for (status, body, meaning) in [
            (200, r#"{"done":false}"#, Refused),
            (200, r#"{"done":false,"error":"EOF"}"#, Doubtful),
            (202, r#"{"done":true,"items":[]}"#, Doubtful),
            (404, "EOF", Doubtful),
            (409, "", Refused),
            (409, "EOF", Doubtful),
            (421, "", NotHere),
            (500, "", Doubtful),
            (200, r#"{"done":true}"#, Doubtful),
            (200, r#"{"items":[]}"#, Doubtful),
            (200, "what", Doubtful),
        ] {
            let error = interpret(status, body).unwrap_err();
            assert!(error.meaning == meaning && !error.reason.starts_with(MISTAKE), "{status} {body}");
        }
        assert!(interpret(500, "no idea").unwrap_err().reason.starts_with("unclassified: 500"));
    }

    #[test]
    fn a_listed_202_is_a_success() {
        assert_eq!(interpret("ok = [202]", 202, "7"), Ok(Value::Int(7)));
    }
}
