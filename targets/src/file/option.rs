//! An entry of the `[options]` table.

use super::fields::{Field, FileError};

/// An option that `--opt` sets.
#[derive(Debug)]
pub struct OptionDefinition {
    pub name: String,
    pub default: String,
    pub summary: String,
    /// The allowed values. If empty, any value is allowed.
    pub values: Vec<String>,
    /// Whether the value must be kept out of stored runs.
    pub secret: bool,
}

impl OptionDefinition {
    /// Finds `given` among the values. Manuals write `REPEATABLE READ` or `repeatable_read` for `repeatable-read`.
    pub(super) fn listed(&self, given: &str) -> Option<&String> {
        let plain = |text: &str| text.to_lowercase().replace([' ', '_'], "-");
        let exact = self.values.iter().find(|value| *value == given);
        exact.or_else(|| self.values.iter().find(|value| plain(value) == plain(given)))
    }
}

/// Parses an option: either a default value, as in `appendfsync = "always"`, or a table.
pub(super) fn read(name: &str, field: &Field) -> Result<OptionDefinition, FileError> {
    let name = name.to_owned();
    if !field.is_table() {
        let default = field.word()?.text;
        let summary = format!("default: `{default}`");
        return Ok(OptionDefinition { name, summary, default, values: Vec::new(), secret: false });
    }
    let table = field.table_of(&["default", "values", "summary", "secret"])?;
    let default = table.required("default", "set it to the value to use without --opt")?.word()?;
    let values = table.field("values").map(|field| field.words()).transpose()?.unwrap_or_default();
    if !values.is_empty() && !values.contains(&default.text) {
        return Err(default
            .location
            .error(format!("the default `{}` is not listed in `values`", default.text)));
    }
    let mut summary = table.text("summary")?.map(|text| format!("{}; ", text.text)).unwrap_or_default();
    let secret = table.flag("secret")?;
    summary.push_str(&if secret { "secret".to_owned() } else { format!("default: `{}`", default.text) });
    if !values.is_empty() {
        summary.push_str(&format!("; values: {}", values.join(", ")));
    }
    Ok(OptionDefinition { name, default: default.text, summary, values, secret })
}
