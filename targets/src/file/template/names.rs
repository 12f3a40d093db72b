//! Checks the variables of templates and expressions whose values only a run has.
//!
//! Rendering is not enough. With `default` or `is defined`, a misspelt name gives a value and no error.

use std::collections::BTreeSet;

use checkers::internal::cold;
use minijinja::Value;
use workloads::internal::{FileError, Text};
use workloads::nearest::did_you_mean;

use super::{Scope, Templates, depth, template_error};

/// Replaces each slice by an index, because MiniJinja does not list the variable that is sliced.
fn without_slices(text: &str) -> String {
    let mut plain = String::new();
    let mut open = Vec::new();
    for c in text.chars() {
        match (c, open.last_mut()) {
            ('[' | '{', _) => open.push((plain.len(), false)),
            (':', Some((_, has_colon))) => *has_colon = true,
            (']' | '}', _) => {
                if let (Some((start, true)), ']') = (open.pop(), c) {
                    plain.replace_range(start.., "[0");
                }
            }
            _ => {}
        }
        plain.push(c);
    }
    plain
}

impl Templates {
    /// Returns the variables that a template uses. It has none if it is invalid.
    pub(in crate::file) fn variables(&self, text: &Text) -> BTreeSet<String> {
        if !text.text.contains('{') || depth::of_template(text).is_err() {
            return BTreeSet::new();
        }
        let forms = [text.text.clone(), without_slices(&text.text)];
        let templates = forms.iter().filter_map(|form| self.plain.template_from_str(form).ok());
        cold::set(templates.flat_map(|template| template.undeclared_variables(false)))
    }

    /// Checks a template whose variables are those of `scope` and the `later` ones.
    pub(in crate::file) fn check_names(
        &self,
        text: &Text,
        scope: &Scope,
        later: &[&str],
    ) -> Result<(), FileError> {
        self.check(text)?;
        let used = self.variables(text);
        if used.iter().all(|name| !later.contains(&name.as_str())) {
            // A template may give an unknown name a default, as in any other field.
            let rendered = self.render(text, scope).map(drop);
            return rendered.or_else(|error| self.refuse_unknown(used, text, scope, later).and(Err(error)));
        }
        self.refuse_unknown(used, text, scope, later)
    }

    /// The same for an expression.
    pub(in crate::file) fn check_expression(
        &self,
        text: &Text,
        scope: &Scope,
        later: &[&str],
    ) -> Result<(), FileError> {
        depth::of_expression(text)?;
        let compiled = self.plain.compile_expression(&text.text);
        let compiled = compiled.map_err(|error| template_error(text, &error, &Value::UNDEFINED))?;
        let mut used = cold::set(compiled.undeclared_variables(false));
        if let Ok(indexed) = self.plain.compile_expression(&without_slices(&text.text)) {
            used.extend(indexed.undeclared_variables(false));
        }
        self.refuse_unknown(used, text, scope, later)
    }

    fn refuse_unknown(
        &self,
        used: BTreeSet<String>,
        text: &Text,
        scope: &Scope,
        later: &[&str],
    ) -> Result<(), FileError> {
        let of_scope = Vec::from_iter(scope.0.try_iter().into_iter().flatten().map(|name| name.to_string()));
        let known = Vec::from_iter(later.iter().copied().chain(of_scope.iter().map(String::as_str)));
        let is_known =
            |name: &str| known.contains(&name) || self.plain.globals().any(|(global, _)| global == name);
        let Some(name) = used.iter().find(|name| !is_known(name)) else { return Ok(()) };
        let hint = did_you_mean(name, &known);
        Err(text
            .location
            .error(format!("`{name}` is undefined{hint}; expected one of: {}", known.join(", "))))
    }
}
