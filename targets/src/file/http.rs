//! The `http` protocol: the target file defines each request and how to interpret its response.

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use minijinja::value::{Serde, Value as Named};
use workloads::Capability;

use super::fields::{Field, FileError, Table, Text};
use super::probes::response_variables;
use super::template::{Scope, Templates};
use crate::clients::definite::ClientError;
use crate::clients::store::{Connection, Protocol, Request, from_text};
use crate::clients::web::{HttpRequest, HttpResponse, WebConnection};
use crate::target::NodeStatus;

/// The requests that the file defines. All others are rejected.
#[derive(Debug)]
pub struct Rules {
    read: Option<Rule>,
    write: Option<Rule>,
    cas: Option<Rule>,
    add: Option<Rule>,
    elements: Option<Rule>,
}

/// The definition of one request.
#[derive(Debug)]
struct Rule {
    method: String,
    path: Text,
    headers: Vec<(String, Text)>,
    body: Option<Text>,
    /// Status codes that mean success. If empty, any 2xx code does.
    ok: Vec<u16>,
    /// Status codes that mean the request had no effect and never will.
    fail: Vec<u16>,
    /// Status codes that mean the request had no effect, but another node may serve it.
    elsewhere: Vec<u16>,
    /// Status codes that mean the key does not exist.
    absent: Vec<u16>,
    /// An expression that is false if the request was rejected despite a success status.
    done: Option<Text>,
    /// An expression that extracts the value read. The default is the whole body.
    value: Option<Text>,
}

impl Rules {
    pub fn compares_and_sets(&self) -> bool {
        self.cas.is_some()
    }

    /// Parses the request definitions in `[client]`.
    pub fn read(table: &Table) -> Result<Self, FileError> {
        let rule = |name, method| table.field(name).map(|field| Rule::read(&field, method)).transpose();
        let change = |name, method| {
            let Some(rule) = rule(name, method)? else { return Ok(None) };
            // `absent` counts as success, so on a write it would record a change that never happened.
            let absent = table.field(name).and_then(|field| field.table().ok()?.field("absent"));
            absent.map_or(Ok(Some(rule)), |absent| {
                Err(absent.location.error(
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
        };
        if rules.workloads().is_empty() {
            return Err(table.location.error(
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
                for expression in rule.done.iter().chain(&rule.value) {
                    templates.check_expression(expression)?;
                }
            }
        }
        Ok(())
    }
}

impl Rule {
    fn read(field: &Field, default_method: &str) -> Result<Self, FileError> {
        let table = field.table_of(&[
            "method",
            "path",
            "headers",
            "body",
            "ok",
            "fail",
            "elsewhere",
            "absent",
            "done",
            "value",
        ])?;
        let statuses = |name| -> Result<Vec<u16>, FileError> {
            let list = table.field(name).map(|field| field.list()).transpose()?.unwrap_or_default();
            list.iter().map(|status| Ok(status.number(100..=599, "status")? as u16)).collect()
        };
        Ok(Rule {
            method: table.text("method")?.map_or_else(|| default_method.to_owned(), |method| method.text),
            path: table.required("path", "for example \"/kv/{{ key }}\"")?.text()?,
            headers: table.each("headers", |name, field| Ok((name.to_owned(), field.text()?)))?,
            body: table.text("body")?,
            ok: statuses("ok")?,
            fail: statuses("fail")?,
            elsewhere: statuses("elsewhere")?,
            absent: statuses("absent")?,
            done: table.text("done")?,
            value: table.text("value")?,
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

    fn interpret(
        &self,
        answer: &HttpResponse,
        templates: &Templates,
        scope: &Scope,
    ) -> Result<Value, ClientError> {
        let HttpResponse { status, body } = answer;
        let shown = || format!("{status} {:?}", body.chars().take(200).collect::<String>());
        if self.absent.contains(status) {
            return Ok(Value::Nil);
        }
        if self.fail.contains(status) {
            return Err(ClientError::refused(shown()));
        }
        if self.elsewhere.contains(status) {
            return Err(ClientError::unsent(shown()));
        }
        let done = if self.ok.is_empty() { answer.is_success() } else { self.ok.contains(status) };
        if !done {
            return Err(ClientError::unanswered(format!("unclassified: {}", shown())));
        }
        let scope = scope.with(response_variables(*status, body));
        // If the response cannot be interpreted, the outcome is unknown.
        let evaluate = |text: &Text| {
            let value = templates.evaluate(text, &scope);
            value.map_err(|error| ClientError::unanswered(format!("{error}; the response was {}", shown())))
        };
        if let Some(done) = &self.done
            && !evaluate(done)?.is_true()
        {
            return Err(ClientError::refused(shown()));
        }
        match &self.value {
            None if body.trim().is_empty() => Ok(Value::Nil),
            None => Ok(from_text(body.trim())),
            Some(value) => Ok(parse_strings(checkers::value::to_value(&evaluate(value)?))),
        }
    }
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
            web: WebConnection::open(address).await?,
            rules: Arc::clone(&self.rules),
            templates: Arc::clone(&self.templates),
            scope: self.scope.clone(),
        }))
    }

    /// Only checks that the server accepts connections.
    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        WebConnection::open(address).await?;
        Ok(NodeStatus { primary: false, term: None, leader: None, applied: None })
    }
}

struct HttpConnection {
    web: WebConnection,
    rules: Arc<Rules>,
    templates: Arc<Templates>,
    scope: Scope,
}

#[async_trait]
impl Connection for HttpConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        let Some(rule) = self.rules.rule(request) else {
            return Err(ClientError::refused("the target file does not define this request"));
        };
        let ask = rule.ask(request, &self.templates, &self.scope).map_err(ClientError::refused)?;
        let found = rule.interpret(&self.web.ask(&ask).await?, &self.templates, &self.scope)?;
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

#[cfg(test)]
mod tests {
    use toml::de::DeTable;

    use super::super::fields::Source;
    use super::*;
    use crate::clients::definite::ErrorClass::{Doubtful, NotHere, Refused};

    #[test]
    fn responses_follow_the_rules_and_default_to_indeterminate() {
        let text = "rule = { path = '/', absent = [404], fail = [409], elsewhere = [421], \
                    done = 'json.done', value = 'json.items' }";
        let source = Source::new(std::path::Path::new("x.toml").into(), text);
        let table = DeTable::parse(text).unwrap();
        let rule = Table::whole(&source, table.get_ref()).field("rule").unwrap();
        let rule = Rule::read(&rule, "GET").unwrap();
        let scope = Scope::common(source.file.as_ref(), &Default::default(), &Default::default(), 1);
        let interpret = |status, body: &str| {
            rule.interpret(&HttpResponse { status, body: body.to_owned() }, &Templates::default(), &scope)
        };
        let items = Value::list([Value::Int(1), Value::Int(2), Value::Nil]);
        assert_eq!(interpret(200, r#"{"done":true,"items":[1,"2",null]}"#), Ok(items));
        assert_eq!(interpret(404, ""), Ok(Value::Nil));
        for (status, body, meaning) in [
            (200, r#"{"done":false}"#, Refused),
            (409, "", Refused),
            (421, "", NotHere),
            (500, "", Doubtful),
            (200, r#"{"done":true}"#, Doubtful),
            (200, r#"{"items":[]}"#, Doubtful),
            (200, "what", Doubtful),
        ] {
            assert_eq!(interpret(status, body).unwrap_err().meaning, meaning, "{status} {body}");
        }
        assert!(interpret(500, "no idea").unwrap_err().reason.starts_with("unclassified: 500"));
    }
}
