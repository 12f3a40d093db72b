//! The `http` protocol: the target file defines each request and how to interpret its response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use checkers::Value;
use minijinja::value::{Serde, Value as Named};
use serde::de::IgnoredAny;
use workloads::client::MISTAKE;
use workloads::internal::{Field, FileError, Text};
use workloads::internal::{Outcome, Perform};
use workloads::{Capability, Client, Op};

use super::probes::response_variables;
use super::template::{Scope, Templates};
use crate::client_program::Programs;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::store::{Request, from_text};
use crate::clients::web::{BodyEnd, HttpRequest, HttpResponse, WebConnection};
use crate::types::NodeStatus;

/// The status of a request that the server has not finished, and may never finish.
const ACCEPTED: u16 = 202;

/// The requests that the file defines. All others are rejected.
#[derive(Debug)]
pub struct Rules {
    read: Option<Rule>,
    write: Option<Rule>,
    cas: Option<Rule>,
    add: Option<Rule>,
    elements: Option<Rule>,
    /// Whether a body that was needed has ended only with its connection.
    has_unmarked_body: AtomicBool,
}

/// The definition of one request.
#[derive(Debug)]
struct Rule {
    method: String,
    path: Text,
    headers: Vec<(String, Text)>,
    body: Option<Text>,
    /// Status codes that mean success. If empty, any 2xx code except 202 does.
    ok: Vec<u16>,
    /// Status codes that mean the request had no effect and never will.
    fail: Vec<u16>,
    /// Status codes that mean the request had no effect, but another node may serve it.
    elsewhere: Vec<u16>,
    /// Status codes that mean the key does not exist.
    absent: Vec<u16>,
    /// An expression that is true if the outcome is unknown, whatever the status.
    unknown: Option<Text>,
    /// An expression that is false if the request was rejected despite a success status.
    done: Option<Text>,
    /// An expression that is true if a rejected request has lost against another client.
    contention: Option<Text>,
    /// An expression that extracts the value read. The default is the whole body.
    value: Option<Text>,
}

impl Rules {
    pub fn compares_and_sets(&self) -> bool {
        self.cas.is_some()
    }

    pub fn has_unmarked_body(&self) -> bool {
        self.has_unmarked_body.load(Relaxed)
    }

    /// Parses the request definitions in `[client]`.
    pub fn read(table: &Field) -> Result<Self, FileError> {
        let rule = |name, method| table.optional(name, |field| Rule::read(field, method));
        let change = |name, method| {
            let Some(rule) = rule(name, method)? else { return Ok(None) };
            // `absent` counts as success, so on a write it would record a change that never happened.
            let absent = table.get(name).and_then(|field| field.get("absent"));
            absent.map_or(Ok(Some(rule)), |absent| {
                Err(absent.at.error(
                    "`absent` is only allowed for `read` and `elements`; if this status means that the \
                     write was rejected, list it in `fail`",
                ))
            })
        };
        let rules = Rules {
            read: rule("read", "GET")?,
            write: change("write", "PUT")?,
            cas: change("cas", "POST")?,
            add: change("add", "POST")?,
            elements: rule("elements", "GET")?,
            has_unmarked_body: AtomicBool::new(false),
        };
        if rules.workloads().is_empty() {
            return Err(table.at.error(
                "these requests support no workload; define `read` and `write` (and optionally `cas`) \
                 for registers, or `add` and `elements` for a set",
            ));
        }
        Ok(rules)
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

    /// Returns a request that stores `value`, and one that shows it.
    pub fn write_and_read(
        &self,
        value: &Value,
        templates: &Templates,
        scope: &Scope,
    ) -> Option<[HttpRequest; 2]> {
        let key = "r0";
        let pairs = [
            [Request::Add { element: value }, Request::Elements],
            [Request::Write { key, value }, Request::Read { key }],
        ];
        let render = |request| self.rule(request)?.ask(request, templates, scope).ok();
        pairs.into_iter().find_map(|[write, read]| Some([render(write)?, render(read)?]))
    }

    /// Renders each request with sample values to find template errors early.
    pub fn check(&self, templates: &Templates, scope: &Scope) -> Result<(), FileError> {
        let (one, two) = (Value::Int(1), Value::Int(2));
        for request in [
            Request::Read { key: "r0" },
            Request::Write { key: "r0", value: &one },
            Request::CompareAndSet { key: "r0", from: &one, to: &two },
            Request::Add { element: &one },
            Request::Elements,
        ] {
            if let Some(rule) = self.rule(request) {
                rule.ask(request, templates, scope)?;
                for expression in
                    rule.unknown.iter().chain(&rule.done).chain(&rule.contention).chain(&rule.value)
                {
                    templates.check_expression(expression)?;
                }
            }
        }
        Ok(())
    }
}

impl Rule {
    fn read(field: &Field, default_method: &str) -> Result<Self, FileError> {
        let table = field.table(&[
            "method",
            "path",
            "headers",
            "body",
            "ok",
            "fail",
            "elsewhere",
            "absent",
            "unknown",
            "done",
            "contention",
            "value",
        ])?;
        let statuses = |name| table.list_of(name, |status| status.within(100..=599_u16));
        Ok(Rule {
            method: table.text_of("method")?.map_or_else(|| default_method.to_owned(), |method| method.text),
            path: table.required("path", "for example \"/kv/{{ key }}\"")?.text()?,
            headers: table.each_of("headers", |name, field| Ok((name.to_owned(), field.text()?)))?,
            body: table.text_of("body")?,
            ok: statuses("ok")?,
            fail: statuses("fail")?,
            elsewhere: statuses("elsewhere")?,
            absent: statuses("absent")?,
            unknown: table.text_of("unknown")?,
            done: table.text_of("done")?,
            contention: table.text_of("contention")?,
            value: table.text_of("value")?,
        })
    }

    fn ask(
        &self,
        request: Request<'_>,
        templates: &Templates,
        scope: &Scope,
    ) -> Result<HttpRequest, FileError> {
        let value = |value: &Value| Named::from(Serde(value));
        let scope = match request {
            Request::Read { key } => scope.with([("key", Named::from(key))]),
            Request::Write { key, value: new } => {
                scope.with([("key", Named::from(key)), ("value", value(new))])
            }
            Request::CompareAndSet { key, from, to } => {
                scope.with([("key", Named::from(key)), ("from", value(from)), ("to", value(to))])
            }
            Request::Add { element } => scope.with([("element", value(element))]),
            _ => scope.clone(),
        };
        let header = |(name, text): &(String, Text)| Ok((name.clone(), templates.render(text, &scope)?));
        Ok(HttpRequest {
            method: self.method.clone(),
            path: templates.render(&self.path, &scope)?,
            headers: self.headers.iter().map(header).collect::<Result<_, FileError>>()?,
            body: self.body.as_ref().map_or(Ok(String::new()), |body| templates.render(body, &scope))?,
        })
    }

    fn is_success(&self, answer: &HttpResponse) -> bool {
        let status = answer.status;
        let is_listed = [&self.absent, &self.fail, &self.elsewhere].iter().any(|it| it.contains(&status));
        let by_default = self.ok.is_empty() && answer.is_success() && status != ACCEPTED;
        !is_listed && (by_default || self.ok.contains(&status))
    }

    /// Returns whether the outcome depends on the body of `answer`.
    fn needs_body(&self, request: Request<'_>, answer: &HttpResponse) -> bool {
        self.unknown.is_some() || self.is_success(answer) && (request.is_read_only() || self.done.is_some())
    }

    fn interpret(
        &self,
        request: Request<'_>,
        answer: &HttpResponse,
        templates: &Templates,
        scope: &Scope,
    ) -> Result<Value, ClientError> {
        let HttpResponse { status, body } = answer;
        let shown = || format!("{status} {:?}", body.chars().take(200).collect::<String>());
        let scope = scope.with(response_variables(*status, body));
        let explain = |error: FileError| format!("{error}; the response was {}", shown());
        // If the response cannot be interpreted, the outcome is unknown.
        let holds = |condition: &Option<Text>| {
            let value = condition.as_ref().map(|text| templates.evaluate(text, &scope)).transpose();
            let value = value.map_err(|error| ClientError::unanswered(explain(error)))?;
            Ok::<_, ClientError>(value.map(|value| value.is_true()))
        };
        let refusal =
            || ClientError::refused(shown()).contention_if(holds(&self.contention) == Ok(Some(true)));
        if holds(&self.unknown)? == Some(true) {
            return Err(ClientError::unanswered(shown()));
        }
        if self.absent.contains(status) {
            return Ok(Value::Nil);
        }
        if self.fail.contains(status) {
            return Err(refusal());
        }
        if self.elsewhere.contains(status) {
            return Err(ClientError::unsent(shown()));
        }
        if !self.is_success(answer) {
            let hint =
                if *status == ACCEPTED { "; if 202 means that it is done, list it in `ok`" } else { "" };
            return Err(ClientError::unanswered(format!("unclassified: {}{hint}", shown())));
        }
        if holds(&self.done)? == Some(false) {
            return Err(refusal());
        }
        let value = match &self.value {
            None if body.trim().is_empty() => return Ok(Value::Nil),
            None => return Ok(from_text(body.trim())),
            Some(value) => templates.evaluate(value, &scope).map_err(|error| {
                // A filter such as `int` has refused the value, which must not pass as an outage.
                let is_mistake = request.is_read_only() && error.reason.starts_with("invalid template");
                ClientError::unanswered(format!(
                    "{}{}",
                    if is_mistake { MISTAKE } else { "" },
                    explain(error)
                ))
            })?,
        };
        // JSON narrows the 128-bit integers of the `int` filter.
        let value = serde_json::to_value(&value).and_then(serde_json::from_value);
        value.map(parse_strings).map_err(|error| ClientError::unanswered(format!("{MISTAKE}{error}")))
    }
}

/// Returns whether `body` is empty or only the beginning of a JSON value.
fn may_be_cut(body: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(body).is_err_and(|error| error.is_eof())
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
    pub templates: Arc<Templates>,
    pub scope: Scope,
}

#[async_trait]
impl Protocol for Http {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        Ok(Box::new(HttpConnection {
            web: WebConnection::connect(address, None).await?,
            address: address.to_owned(),
            rules: Arc::clone(&self.rules),
            templates: Arc::clone(&self.templates),
            scope: self.scope.clone(),
        }))
    }

    /// Only checks that the server accepts connections.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        WebConnection::connect(address, None).await?;
        Ok(NodeStatus { primary: false, term: None, leader: None, applied: None })
    }
}

struct HttpConnection {
    web: WebConnection,
    address: String,
    rules: Arc<Rules>,
    templates: Arc<Templates>,
    scope: Scope,
}

/// Returns a whole response in place of one that may be cut. Refusing every empty body would hide a server
/// that has lost its data, so a read is repeated: a server that has crashed cannot answer it alike.
async fn repeat_read(
    address: &str,
    request: Request<'_>,
    ask: &HttpRequest,
    first: &HttpResponse,
) -> Result<HttpResponse, ClientError> {
    let cut = || ClientError::unanswered("the connection ended, and the response may be incomplete");
    if !request.is_read_only() {
        return Err(cut());
    }
    let mut web = WebConnection::connect(address, None).await.map_err(|_| cut())?;
    let (second, end) = web.exchange(ask).await.map_err(|_| cut())?;
    if end == BodyEnd::Marked || !may_be_cut(&second.body) || second == *first {
        Ok(second)
    } else {
        Err(cut())
    }
}

#[async_trait]
impl Connection for HttpConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let Some(rule) = self.rules.rule(request) else {
            return Err(ClientError::refused("the target file does not define this request"));
        };
        let ask = rule.ask(request, &self.templates, &self.scope).map_err(ClientError::refused)?;
        let (mut answer, end) = self.web.exchange(&ask).await?;
        if end == BodyEnd::Close && rule.needs_body(request, &answer) {
            self.rules.has_unmarked_body.store(true, Relaxed);
            if may_be_cut(&answer.body) {
                answer = repeat_read(&self.address, request, &ask, &answer).await?;
            }
        }
        let found = rule.interpret(request, &answer, &self.templates, &self.scope)?;
        Ok(match request {
            // An empty set may not exist on the server.
            Request::Elements if found.is_nil() => Value::list([]),
            Request::Read { .. } | Request::Elements => found,
            _ => Value::Nil,
        })
    }

    fn is_open(&self) -> bool {
        self.web.is_open()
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
        let outcome = match self.store.invoke_with_cause(op).await {
            Outcome::Ok(answer) => rules.of_success(op, Some(&answer), Duration::ZERO),
            other => other,
        };
        let Some(problem) =
            outcome.error().and_then(Value::as_str).and_then(|error| error.strip_prefix(MISTAKE))
        else {
            return outcome;
        };
        Outcome::mistake(format!("{problem}; correct `value` or `unknown` in the target file"))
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
        let answer = HttpResponse { status, body: body.to_owned() };
        Rule::read(rule, "GET").unwrap().interpret(Request::Elements, &answer, &Templates::default(), &scope)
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
