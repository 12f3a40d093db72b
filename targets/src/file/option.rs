//! An entry of the `[options]` table.

use std::path::Path;

use workloads::internal::{Field, FileError};

use crate::adapter::secrets::Referred;
use crate::types::masking::is_secret_option;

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
    /// Returns where the default of a secret option is, unless it is a literal. `dir` has the target file.
    pub(super) fn referred_default(&self, dir: &Path) -> Option<Referred> {
        Referred::in_file(&self.name, &self.default, dir).filter(|_| self.secret)
    }

    /// Names the option and its value in an error.
    pub(super) fn quote(&self, value: &str) -> String {
        if self.secret { format!("--opt {}", self.name) } else { format!("--opt {}={value}", self.name) }
    }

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
        let default = field.word()?;
        let secret = is_secret_option(&name, &default);
        let summary = describe(&default, secret);
        return Ok(OptionDefinition { name, summary, default, values: Vec::new(), secret });
    }
    let table = field.table(&["default", "values", "summary", "secret"])?;
    let default_field = table.required("default", "set it to the value to use without --opt")?;
    let default = default_field.word()?;
    let values = table.optional("values", Field::words)?.unwrap_or_default();
    if !values.is_empty() && !values.contains(&default) {
        return Err(default_field.at.error(format!("the default `{default}` is not listed in `values`")));
    }
    let mut summary = table.text_of("summary")?.map(|text| format!("{}; ", text.text)).unwrap_or_default();
    let secret = table.flag_or("secret", values.is_empty() && is_secret_option(&name, &default))?;
    summary.push_str(&describe(&default, secret));
    if !values.is_empty() {
        summary.push_str(&format!("; values: {}", values.join(", ")));
    }
    Ok(OptionDefinition { name, default, summary, values, secret })
}

fn describe(default: &str, is_secret: bool) -> String {
    if is_secret { "secret".to_owned() } else { format!("default: `{default}`") }
}
