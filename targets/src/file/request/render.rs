//! Fills in the templates of a request. What a service has sent stays data, wherever it is put.

use std::collections::BTreeMap;

use minijinja::value::{Serde, Value};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::Value as Json;
use workloads::internal::{Data, Field, Parsed, Text};

use super::cookies::Jar;
use super::{Body, Http, links};
use crate::clients::web::HttpRequest;
use crate::file::template::quoting::Place;
use crate::file::template::{NoValue, Scope, Templates};

/// The variable that has the cookies by name.
pub(in crate::file) const COOKIES: &str = "cookies";
const CONTENT_TYPE: &str = "content-type";
/// What people type into a query, and no URL may have.
const NOT_IN_URL: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');

/// What the earlier requests of a trial, an operation or a run have left.
#[derive(Clone, Debug, Default)]
pub(in crate::file) struct Kept {
    pub(in crate::file) values: BTreeMap<String, Json>,
    pub(in crate::file) cookies: Jar,
}

pub(in crate::file) struct Renderer<'a> {
    pub(in crate::file) templates: &'a Templates,
    /// It has the kept values too.
    pub(in crate::file) scope: Scope,
    kept: Kept,
}

/// Returns the expression of a template that has nothing else.
pub(in crate::file) fn sole_expression(text: &Text) -> Option<Text> {
    let inner = text.text.strip_prefix("{{")?.strip_suffix("}}").filter(|inner| !inner.contains("{{"))?;
    Some(Text { text: inner.trim().to_owned(), location: text.location.clone() })
}

pub(super) fn plain(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl<'a> Renderer<'a> {
    pub(in crate::file) fn new(templates: &'a Templates, scope: &Scope, kept: Kept) -> Self {
        let values = kept.values.iter().map(|(name, value)| (name.as_str(), Value::from(Serde(value))));
        let scope = scope.with(values.chain([(COOKIES, Value::from(Serde(&kept.cookies.0)))]));
        Renderer { templates, scope, kept }
    }

    fn has_kept_value(&self, text: &Text) -> bool {
        let is_kept = |name: &String| self.kept.values.contains_key(name) || name == COOKIES;
        let has_any = !self.kept.values.is_empty() || !self.kept.cookies.0.is_empty();
        has_any && self.templates.variables(text).iter().any(is_kept)
    }

    pub(super) fn text(&self, text: &Text, place: Option<Place>) -> Parsed<String> {
        match place {
            _ if !text.text.contains('{') => Ok(text.text.clone()),
            Some(place) if self.has_kept_value(text) => self.templates.render_for(place, text, &self.scope),
            _ => self.templates.render(text, &self.scope),
        }
    }

    /// A string that is one expression keeps the type of its value.
    pub(super) fn json(&self, field: &Field) -> Parsed<Json> {
        match &field.data {
            Data::List(items) => items.iter().map(|item| self.json(item)).collect(),
            Data::Table(entries) => {
                let mut object = serde_json::Map::new();
                for (key, value) in entries {
                    let key = Text { text: key.clone(), location: value.at.clone() };
                    object.insert(self.text(&key, None)?, self.json(value)?);
                }
                Ok(object.into())
            }
            Data::Scalar(scalar) => match field.text() {
                Ok(text) => match sole_expression(&text) {
                    Some(expression) => {
                        self.templates.evaluate_as_json(&expression, &self.scope).map_err(NoValue::into_error)
                    }
                    None => self.text(&text, None).map(Json::from),
                },
                Err(_) => Ok(serde_json::json!(scalar)),
            },
        }
    }

    fn form(&self, field: &Field) -> Parsed<String> {
        let fields = self.json(field)?;
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        for (name, value) in fields.as_object().into_iter().flatten() {
            for item in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
                form.append_pair(name, &plain(item));
            }
        }
        Ok(form.finish())
    }

    /// A path that is one kept value is a link, such as the `Location` of a new object.
    fn path(&self, path: &Text, base: &str) -> Parsed<String> {
        if sole_expression(path).is_some() && self.has_kept_value(path) {
            let link = links::without_host(&self.text(path, None)?);
            return link
                .ok_or_else(|| path.location.error("the kept value is no link; begin the path with /"));
        }
        let rendered = self.text(path, Some(Place::Url))?;
        Ok(format!("{base}{}", utf8_percent_encode(&rendered, NOT_IN_URL)))
    }

    /// `shared` are the headers of all requests, which those of this one replace.
    pub(in crate::file) fn http(
        &self,
        http: &Http,
        base: &str,
        shared: &[(String, Text)],
    ) -> Parsed<HttpRequest> {
        let mut headers = Vec::from_iter(self.kept.cookies.header());
        match http.body {
            Body::Json(_) => headers.push((CONTENT_TYPE.to_owned(), "application/json".to_owned())),
            Body::Form(_) => {
                headers.push((CONTENT_TYPE.to_owned(), "application/x-www-form-urlencoded".to_owned()))
            }
            Body::None | Body::Text(_) => {}
        }
        for (name, text) in shared.iter().chain(&http.headers) {
            headers.retain(|(earlier, _)| !earlier.eq_ignore_ascii_case(name));
            headers.push((name.clone(), self.text(text, Some(Place::Header))?));
        }
        let body = match &http.body {
            Body::None => String::new(),
            Body::Json(field) => self.json(field)?.to_string(),
            Body::Form(field) => self.form(field)?,
            Body::Text(text) if sole_expression(text).is_some() => self.text(text, None)?,
            Body::Text(text) => {
                let declared = headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(CONTENT_TYPE));
                self.text(text, Some(place_in_body(declared.map_or("", |(_, kind)| kind))))?
            }
        };
        Ok(HttpRequest { method: http.method.clone(), path: self.path(&http.path, base)?, headers, body })
    }

    pub(super) fn words(&self, words: &[Text]) -> Parsed<Vec<String>> {
        words.iter().map(|word| self.text(word, Some(Place::Code))).collect()
    }
}

fn place_in_body(content_type: &str) -> Place {
    let known = [("json", Place::Json), ("urlencoded", Place::Url), ("xml", Place::Markup)];
    known.into_iter().find(|(word, _)| content_type.contains(word)).map_or(Place::Code, |(_, place)| place)
}
