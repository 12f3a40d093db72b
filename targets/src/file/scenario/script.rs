//! Writes the requests of a race as Python, for a script that needs no Stormglass.
//!
//! Every text from the target file or from the service becomes a string literal.

use checkers::internal::scenarios::Case;
use serde_json::json;
use workloads::internal::{Data, Field, Text};

use super::Scenarios;
use crate::file::request::render::sole_expression;
use crate::file::request::sender::Surroundings;
use crate::file::request::{Body, Purpose, Request, Way};

const FRAME: &str = include_str!("script.txt");
const WITH_JINJA: &str = "\
import jinja2  # The scenario has expressions; pip install jinja2


def jinja(expression, v):
    return jinja2.Environment().compile_expression(expression)(v)
";
/// The script expects to see the race this often, and tries at least as many times as the second number.
const EXPECTED_FAILURES: u64 = 10;
const MIN_TRIES: u64 = 50;

fn literal(text: &str) -> String {
    json!(text).to_string()
}

struct Writer<'a> {
    around: &'a Surroundings,
    needs_jinja: bool,
}

impl Writer<'_> {
    /// Returns the value of an expression that is the same in the whole run.
    fn constant(&self, expression: &Text) -> Option<serde_json::Value> {
        let Surroundings { templates, scope, .. } = self.around;
        templates.check_expression(expression, scope, &[]).ok()?;
        templates.evaluate_as_json(expression, scope).ok()
    }

    fn expression(&mut self, expression: &Text) -> String {
        let text = expression.text.trim();
        let is_name =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let dotted = text.replace("[0]", ".0");
        match self.constant(expression) {
            Some(value) if value.is_string() || value.is_number() => value.to_string(),
            Some(value) => format!("json.loads({})", literal(&value.to_string())),
            None if dotted.split('.').all(is_name) => {
                let dotted = if text.starts_with("headers.") { dotted.replace('_', "-") } else { dotted };
                let index =
                    |part: &str| format!("[{}]", if part == "0" { part.to_owned() } else { literal(part) });
                format!("v{}", String::from_iter(dotted.split('.').map(index)))
            }
            None => match text.split_once('|').filter(|(_, filter)| filter.trim() == "string") {
                Some((inner, _)) if is_name(inner.trim()) => format!("str(v[{}])", literal(inner.trim())),
                _ => {
                    self.needs_jinja = true;
                    format!("jinja({}, v)", literal(text))
                }
            },
        }
    }

    /// Each value that is no constant passes through the Python function `convert`.
    fn template(&mut self, text: &Text, convert: &str) -> Option<String> {
        if text.text.contains("{%") {
            return self.around.templates.render(text, &self.around.scope).ok().map(|it| literal(&it));
        }
        let mut pieces = text.text.split("{{");
        let mut parts = vec![literal(pieces.next()?)];
        for piece in pieces {
            let (inner, rest) = piece.split_once("}}")?;
            let inner = Text { text: inner.to_owned(), location: text.location.clone() };
            let convert = if self.constant(&inner).is_some() { "str" } else { convert };
            parts.extend([format!("{convert}({})", self.expression(&inner)), literal(rest)]);
        }
        if parts.len() > 1 {
            parts.retain(|part| *part != literal(""));
        }
        Some(parts.join(" + "))
    }

    fn value(&mut self, field: &Field) -> Option<String> {
        let mut parts = Vec::new();
        match &field.data {
            Data::List(items) => {
                items.iter().try_for_each(|item| self.value(item).map(|item| parts.push(item)))?;
                Some(format!("[{}]", parts.join(", ")))
            }
            Data::Table(entries) => {
                for (key, value) in entries {
                    let key =
                        self.template(&Text { text: key.clone(), location: value.at.clone() }, "str")?;
                    parts.push(format!("{key}: {}", self.value(value)?));
                }
                Some(format!("{{{}}}", parts.join(", ")))
            }
            Data::Scalar(scalar) => match (field.text(), scalar.as_bool()) {
                (Ok(text), _) => match sole_expression(&text) {
                    Some(expression) => Some(self.expression(&expression)),
                    None => self.template(&text, "str"),
                },
                (_, Some(flag)) => Some(if flag { "True" } else { "False" }.to_owned()),
                _ => Some(json!(scalar).to_string()),
            },
        }
    }

    fn headers(&mut self, headers: &[(String, Text)]) -> Option<Vec<String>> {
        headers
            .iter()
            .map(|(name, text)| Some(format!("{}: {}", literal(name), self.template(text, "str")?)))
            .collect()
    }

    /// Returns the statements of a request. A command or a function has the addresses of one run, and gets none.
    fn request(&mut self, request: &Request) -> Option<Vec<String>> {
        let Way::Http(http) = &request.way else { return None };
        let Surroundings { session, templates, scope, .. } = self.around;
        let mut lines = self.requests(&mut request.before.iter())?;
        let path = match sole_expression(&http.path) {
            Some(link) => self.expression(&link),
            None => {
                let text = session.base(templates, scope).ok()? + &http.path.text;
                self.template(&Text { text, location: http.path.location.clone() }, "quote")?
            }
        };
        let body = match &http.body {
            Body::None => String::new(),
            Body::Text(text) => format!(", {}", self.template(text, "str")?),
            Body::Json(field) => format!(", json.dumps({})", self.value(field)?),
            Body::Form(field) => format!(", urllib.parse.urlencode({}, True)", self.value(field)?),
        };
        let mut headers = Vec::from_iter(matches!(http.body, Body::Json(_)).then(|| "**JSON".to_owned()));
        headers
            .extend((!request.is_anonymous && !session.headers.is_empty()).then(|| "**shared(v)".to_owned()));
        headers.extend(self.headers(&http.headers)?);
        lines.push(format!("send(v, {}, {path}, {{{}}}{body})", literal(&http.method), headers.join(", ")));
        if let Some(done) = &request.outcomes.done {
            lines.push(format!(r#"v["ok"] = v["ok"] and bool({})"#, self.expression(done)));
        }
        match request.purpose {
            Purpose::Setup => lines.push(r#"assert v["ok"], v["text"]"#.to_owned()),
            Purpose::Before => lines.extend([r#"if not v["ok"]:"#, "    return {}"].map(str::to_owned)),
            _ => {}
        }
        for (name, expression) in &request.keep {
            lines.push(format!("v[{}] = {}", literal(name), self.expression(expression)));
        }
        Some(lines)
    }

    fn requests(&mut self, requests: &mut dyn Iterator<Item = &Request>) -> Option<Vec<String>> {
        Some(requests.map(|request| self.request(request)).collect::<Option<Vec<_>>>()?.concat())
    }

    /// The same, and a last statement that gives its answer under its name.
    fn shown(&mut self, verb: &str, name: &str, request: &Request) -> Option<Vec<String>> {
        let mut lines = self.request(request)?;
        let value = request.value.as_ref().map_or(r#"v["json"]"#.to_owned(), |value| self.expression(value));
        lines.push(format!(r#"{verb} {{{}: {value} if v["ok"] else v["status"]}}"#, literal(name)));
        Some(lines)
    }
}

fn function(name: &str, lines: &[String]) -> String {
    let body = if lines.is_empty() { "pass".to_owned() } else { lines.join("\n    ") };
    format!("def {name}(v):\n    {body}\n")
}

impl Scenarios {
    /// Returns the script of a race whose requests all use HTTP.
    pub(in crate::file) fn script(&self, case: &Case, around: &Surroundings) -> Option<String> {
        let scenario = self.named(case.subject.split(':').next()?)?;
        let [first, second] = &case.pair[..] else { return None };
        let mut writer = Writer { around, needs_jinja: false };
        let mut blocks = vec![format!(
            "FIELDS = {}\nCHOSEN_BY_SERVICE = {}\nOFFSET = {}  # Seconds between the two requests.\n\
             SETTLE = {}  # Seconds for a worker to finish.\nJSON = {{\"Content-Type\": \"application/json\"}}\n",
            json!(case.fields),
            json!(case.masked),
            case.offset_us as f64 / 1e6,
            if case.is_late { 3 } else { 0 },
        )];
        let session = &around.session;
        if !session.headers.is_empty() {
            blocks.push(function(
                "shared",
                &[format!("return {{{}}}", writer.headers(&session.headers)?.join(", "))],
            ));
        }
        let (before, after) = session.around_login();
        blocks.push(function(
            "prepare",
            &writer.requests(&mut before.iter().chain(&session.login).chain(after))?,
        ));
        blocks
            .push(function("setup", &writer.requests(&mut scenario.setup.iter().map(|step| &step.request))?));
        for (name, sending) in [("first", first), ("second", second)] {
            let mut lines = vec![format!(r#"v["who"] = {}"#, sending.who)];
            lines.extend(writer.shown("return", &sending.action, scenario.request(&sending.action)?)?);
            blocks.push(function(name, &lines));
        }
        let looks = scenario.looks.iter().map(|look| writer.shown("yield", &look.name, &look.request));
        blocks.push(function("looks", &looks.collect::<Option<Vec<_>>>()?.concat()));
        if writer.needs_jinja {
            blocks.insert(0, WITH_JINJA.to_owned());
        }
        let tries = (EXPECTED_FAILURES * case.tried / case.failed.max(1)).max(MIN_TRIES);
        let frame = FRAME.replace("@SUBJECT@", &case.subject).replace("@TRIES@", &tries.to_string());
        Some(frame.replace("@REQUESTS@", blocks.join("\n\n").trim_end()))
    }
}
