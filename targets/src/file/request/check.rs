//! Finds the unknown names in a request before any server starts.

use workloads::internal::{Data, Field, Parsed, Text};

use super::render::COOKIES;
use super::reply::ANSWER_NAMES;
use super::{Body, Request, Way};
use crate::file::template::{Scope, Templates};

/// The variables that the requests of scenarios get.
const OWN_NAMES: [&str; 2] = ["fresh", "who"];

fn texts_in(field: &Field, texts: &mut Vec<Text>) {
    match &field.data {
        Data::Scalar(_) => texts.extend(field.text().ok()),
        Data::List(items) => items.iter().for_each(|item| texts_in(item, texts)),
        Data::Table(entries) => {
            for (key, value) in entries {
                texts.push(Text { text: key.clone(), location: value.at.clone() });
                texts_in(value, texts);
            }
        }
    }
}

impl Request {
    fn templates(&self) -> Vec<Text> {
        let mut texts = Vec::new();
        match &self.way {
            Way::Http(http) => {
                texts.push(http.path.clone());
                texts.extend(http.headers.iter().map(|(_, text)| text.clone()));
                match &http.body {
                    Body::None => {}
                    Body::Text(text) => texts.push(text.clone()),
                    Body::Json(field) | Body::Form(field) => texts_in(field, &mut texts),
                }
            }
            Way::Command { words, env } => {
                texts.extend(words.iter().chain(env.iter().map(|it| &it.1)).cloned())
            }
            Way::Call { argument, .. } => argument.iter().for_each(|field| texts_in(field, &mut texts)),
        }
        texts
    }

    /// Returns whether one of its templates has this variable.
    pub(in crate::file) fn uses(&self, name: &str, templates: &Templates) -> bool {
        let mut texts = self.before.iter().chain([self]).flat_map(Request::templates);
        texts.any(|text| templates.variables(&text).contains(name))
    }

    /// Checks it against `scope` and the `later` names, whose values only a run has. Adds the names that it keeps.
    pub(in crate::file) fn check(
        &self,
        templates: &Templates,
        scope: &Scope,
        later: &mut Vec<String>,
    ) -> Parsed<()> {
        for earlier in &self.before {
            earlier.check(templates, scope, later)?;
        }
        let mut names = Vec::from_iter(later.iter().map(String::as_str).chain([COOKIES]));
        for text in self.templates() {
            templates.check_names(&text, scope, &names)?;
        }
        names.extend(ANSWER_NAMES);
        let outcomes = &self.outcomes;
        let expressions = [&outcomes.unknown, &outcomes.done, &outcomes.contention, &self.value, &self.next];
        for expression in expressions.into_iter().flatten().chain(self.keep.iter().map(|(_, it)| it)) {
            templates.check_expression(expression, scope, &names)?;
        }
        for (name, expression) in &self.keep {
            let is_taken = OWN_NAMES.contains(&name.as_str()) || name == COOKIES || scope.has(name);
            let is_word = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            if is_taken || ANSWER_NAMES.contains(&name.as_str()) {
                return Err(expression
                    .location
                    .error(format!("`{name}` is a variable already; choose another name")));
            }
            if !is_word || !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
                return Err(expression
                    .location
                    .error("the name of a kept value has only letters, digits and _"));
            }
            later.push(name.clone());
        }
        Ok(())
    }
}
