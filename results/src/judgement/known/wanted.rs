//! The `[[known]]` table that would accept a failure, ready to paste.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::{KnownName, LITERAL_STAR};
use crate::record::store::day;
use crate::text::visible;

/// What introduces such tables.
pub const TO_ACCEPT: &str = "To accept a failure until it is fixed, add its entry with a link to its issue:";
/// The user must decide anew after this time.
const VALIDITY: Duration = Duration::from_secs(90 * 24 * 60 * 60);
const LINK: &str = "https://example.org/issues/1";

/// The fields of the table that depend on the failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WantedEntry {
    /// The name of a case, which is no pattern yet.
    pub(crate) case: Option<String>,
    pub(crate) field: KnownName,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<String>,
}

impl WantedEntry {
    fn toml(&self) -> String {
        let mut lines = vec!["[[known]]".to_owned()];
        lines.extend(self.case.iter().map(|case| format!("case = {}", quoted(&literal_glob(case)))));
        lines.push(match self.field {
            KnownName::Anomaly => format!("anomaly = {}", quoted(&self.name)),
            KnownName::Finding => format!("finding = {}", quoted(&self.name.replace('*', LITERAL_STAR))),
        });
        if !self.faults.is_empty() {
            let faults = Vec::from_iter(self.faults.iter().map(|fault| quoted(fault)));
            lines.push(format!("faults = [{}]", faults.join(", ")));
        }
        lines.push(format!("link = \"{LINK}\""));
        // Results may be read long after their run, and the entry must not have expired by then.
        lines.push(format!("until = \"{}\"", day(SystemTime::now() + VALIDITY)));
        lines.join("\n")
    }
}

/// Returns the tables as TOML, if there are any. It has no character that is unsafe in a terminal, and no `<`.
pub(crate) fn as_toml<'a>(entries: impl IntoIterator<Item = &'a WantedEntry>) -> Option<String> {
    let tables = Vec::from_iter(entries.into_iter().map(WantedEntry::toml));
    (!tables.is_empty()).then(|| tables.join("\n\n"))
}

/// Returns the glob that matches only this text.
fn literal_glob(text: &str) -> String {
    text.chars().map(|c| if "?*[]".contains(c) { format!("[{c}]") } else { c.to_string() }).collect()
}

/// Returns a basic string of TOML.
fn quoted(text: &str) -> String {
    let escape = |c: char| {
        let plain = c.to_string();
        match c {
            '"' | '\\' => format!("\\{c}"),
            _ if c != '<' && visible(&plain) == plain.as_str() => plain,
            '\0'..='\u{ffff}' => format!("\\u{:04X}", u32::from(c)),
            _ => format!("\\U{:08X}", u32::from(c)),
        }
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_becomes_one_harmless_line() {
        assert_eq!(quoted("a \"b\" \\ é\n\u{1b}\u{202e}<"), r#""a \"b\" \\ é\u000A\u001B\u202E\u003C""#);
    }
}
