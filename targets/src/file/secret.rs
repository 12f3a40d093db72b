//! `secrets` in a setup step: secret options whose values come from the step's output.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, PoisonError};

use workloads::internal::{Field, FileError, Text};

use super::FileTarget;
use super::option::OptionDefinition;
use super::probes::response_variables;
use super::template::{Scope, Templates};

/// A run replaces the value in all its files, so it must not be an ordinary word or a number of the history.
const LENGTH: std::ops::RangeInclusive<usize> = 12..=16_384;
const MAX_GUESSES: usize = 100;

#[derive(Debug)]
pub(super) struct SecretDefinition {
    name: String,
    /// An expression over `text` and `json`.
    pub(super) expression: Text,
}

impl SecretDefinition {
    pub(super) fn read(name: &str, field: &Field) -> Result<Self, FileError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        if name.is_empty() || !name.chars().all(is_plain) {
            return Err(field.at.error("invalid option name; use letters, digits, - and _"));
        }
        Ok(SecretDefinition { name: name.to_owned(), expression: field.text()? })
    }

    /// Adds the option, unless the file defines it.
    pub(super) fn declare(&self, options: &mut Vec<OptionDefinition>) -> Result<(), FileError> {
        match options.iter().find(|option| option.name == self.name) {
            Some(option) if option.secret => {}
            Some(_) => {
                let reason = format!(
                    "the option `{}` is not secret; add secret = true, or choose another name",
                    self.name
                );
                return Err(self.expression.location.error(reason));
            }
            None => options.push(OptionDefinition {
                name: self.name.clone(),
                default: String::new(),
                summary: "secret; the setup sets it".to_owned(),
                values: Vec::new(),
                secret: true,
            }),
        }
        Ok(())
    }

    /// Returns the name and the value. An error never quotes the output.
    pub(super) fn extract(
        &self,
        templates: &Templates,
        scope: &Scope,
        output: &str,
    ) -> Result<(String, String), String> {
        let Text { text, location } = &self.expression;
        let value = templates.evaluate(&self.expression, &scope.with(response_variables(0, output))).ok();
        let problem = match value.as_ref().and_then(|value| value.as_str()).map(str::trim) {
            None => {
                "gives no string; `text` is the whole output, and `json` the same if it is JSON".to_owned()
            }
            Some(value) if value.contains(char::is_control) => {
                "has several lines or control characters; select one line, or encode it in Base64".to_owned()
            }
            Some(value) if !LENGTH.contains(&value.len()) || value.bytes().all(|it| it.is_ascii_digit()) => {
                format!(
                    "gives {} bytes; to be masked, a secret needs {} to {} bytes that are not all digits",
                    value.len(),
                    LENGTH.start(),
                    LENGTH.end()
                )
            }
            Some(value) => return Ok((self.name.clone(), value.to_owned())),
        };
        Err(format!("{location}: `{text}` {problem}"))
    }
}

impl FileTarget {
    /// Returns the options that the setup has set so far.
    pub(super) fn setup_values(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.setup_values.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Masks each word of a step's output that looks like a token. The expression has failed to select it, but the
    /// server may have logged it.
    pub(super) fn mask_likely_secrets(&self, output: &str) {
        let is_likely = |word: &&str| {
            LENGTH.contains(&word.len())
                && word.contains(|c: char| c.is_ascii_digit())
                && word.contains(|c: char| c.is_ascii_alphabetic())
        };
        let words = output.split(|c: char| !c.is_ascii_alphanumeric() && !"+/-_.".contains(c));
        let likely = words.filter(is_likely).take(MAX_GUESSES).enumerate();
        self.setup_values().extend(likely.map(|(at, word)| (format!("word {at}"), word.to_owned())));
    }

    /// Renders the probes and stages of the running nodes again, with the values that the setup has just set.
    pub(super) fn render_again(&self) -> Result<(), String> {
        let all: Vec<Arc<_>> =
            self.started.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect();
        for started in all {
            let Some(request) = &started.request else { continue };
            self.start(&request.node, &request.cluster, &request.data_dir, &request.options, None)
                .map_err(|error| error.to_string())?;
            self.last_start(&request.node.name)?.was_ready.store(started.was_ready.load(Relaxed), Relaxed);
        }
        Ok(())
    }
}
