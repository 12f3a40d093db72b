//! Values that fit a schema. None names a host, or an object that the trial has not created.

use serde_json::{Map, Value as Json, json};

use super::api::{Api, Schema, items};

/// The words of fields and paths that make a service contact others, or that change who may use it.
const RISKY_WORDS: &str = "url uri host hostname addr address domain endpoint website link hook webhook mirror \
    callback remote proxy email mail phone invite invitation key token oauth oauth2 secret password credential \
    permission admin account command script path";
const NAME_WORDS: [&str; 7] = ["name", "username", "title", "slug", "label", "login", "id"];
/// A body has at most this many values. A schema that requires itself would have no end.
const MAX_VALUES: usize = 100;

/// Whether a value is for a new object, or replaces one.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Use {
    Creation,
    Change,
}

/// Returns the words of a name in any style, in lower case.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() && spaced.ends_with(|last: char| last.is_ascii_lowercase()) {
            spaced.push(' ');
        }
        spaced.push(if c.is_ascii_alphanumeric() { c } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_ascii_lowercase).collect()
}

pub(super) fn is_risky(name: &str) -> bool {
    let is_listed = |word: &str| RISKY_WORDS.split_whitespace().any(|risky| risky == word);
    words(name).iter().any(|word| is_listed(word) || word.strip_suffix('s').is_some_and(is_listed))
}

/// Returns whether text from the file can stand in a template and in a URL.
pub(super) fn is_plain(text: &str) -> bool {
    text.len() <= 200
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:~@$".contains(c))
        && !text.contains("..")
}

pub(super) struct Sampler<'a, 'd> {
    api: &'a Api<'d>,
    room: usize,
}

impl<'a, 'd> Sampler<'a, 'd> {
    pub(super) fn new(api: &'a Api<'d>) -> Self {
        Sampler { api, room: MAX_VALUES }
    }

    /// Returns an object with the required fields, and with a name if it is new. Fails with the field that it lacks.
    pub(super) fn object(&mut self, schema: &Schema<'d>, purpose: Use) -> Result<Map<String, Json>, &'d str> {
        let mut fields = Map::new();
        for (name, property) in &schema.properties {
            let is_name =
                purpose == Use::Creation && schema.required.is_empty() && ["name", "title"].contains(name);
            if (schema.required.contains(name) || is_name)
                && self.api.schema(property).get("readOnly") != true
            {
                fields.insert((*name).to_owned(), self.value(name, property, Use::Creation).ok_or(*name)?);
            }
        }
        Ok(fields)
    }

    pub(super) fn value(&mut self, name: &str, schema: &'d Json, purpose: Use) -> Option<Json> {
        self.room = self.room.checked_sub(1)?;
        let schema = self.api.schema(schema);
        let format = schema.get("format").as_str().unwrap_or_default();
        let words = words(name);
        let last = words.last().map_or("", String::as_str);
        let is_reference =
            matches!(last, "id" | "ids" | "uuid") && (words.len() > 1 || schema.kind() != "string");
        if !is_plain(name)
            || is_risky(name)
            || is_risky(format)
            || is_reference
            || ["uuid", "ipv4", "ipv6"].contains(&format)
        {
            return None;
        }
        let is_harmless = |value: &&Json| match value.as_str() {
            Some(text) => !text.is_empty() && !text.contains(['{', '/', '.', '@']),
            None => value.is_number() || value.is_boolean(),
        };
        let mut choices = items(schema.get("enum")).iter().chain([schema.get("const")]).filter(is_harmless);
        let is_new = purpose == Use::Creation;
        if let Some(choice) = if is_new { choices.next() } else { choices.next_back() } {
            return Some(choice.clone());
        }
        let example = Some(schema.get("example")).filter(is_harmless).filter(|_| !NAME_WORDS.contains(&last));
        let year = if is_new { 2040 } else { 2041 };
        Some(match (schema.kind(), format) {
            ("string", "date-time") => json!(format!("{year}-01-01T00:00:00Z")),
            ("string", "date") => json!(format!("{year}-01-01")),
            ("string", _) if let Some(example) = example => example.clone(),
            ("string", _) => json!(if is_new { "{{ fresh }}" } else { "{{ fresh }}-{{ who }}" }),
            ("integer" | "number", _) => {
                json!(schema.get("minimum").as_i64().unwrap_or(1).clamp(1, 1 << 40) + i64::from(!is_new))
            }
            ("boolean", _) => json!((schema.get("default") == true) == is_new),
            ("array", _) if is_new && schema.get("minItems").as_u64() < Some(1) => json!([]),
            ("array", _) if is_new => json!([self.value(name, schema.get("items"), purpose)?]),
            ("object", _) if is_new => self.object(&schema, purpose).ok()?.into(),
            ("object", _) if schema.properties.is_empty() => json!({"field{{ who }}": "x"}),
            _ => return None,
        })
    }
}
