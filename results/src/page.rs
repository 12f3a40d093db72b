//! Pages: one file each, which ask for nothing outside of it, and in which no string of a run becomes markup.
//!
//! A page is a frame, styles, scripts, and its data as JSON in a `<script type="application/json">`, from which the
//! scripts build everything with text nodes.

use serde_json::Value;

use crate::text::{escape_html, visible};

const TEMPLATE: &str = include_str!("../report/page.html");
const STYLE: &str = concat!(include_str!("../report/style.css"), "\n", include_str!("../report/plots.css"));

/// What a page is made of.
pub(crate) struct Page<'a> {
    /// What stands in the tab.
    pub(crate) title: &'a str,
    /// What somebody reads whose browser runs no scripts.
    pub(crate) summary: &'a str,
    /// Its data, by [`script_json`].
    pub(crate) data: &'a str,
    /// Its scripts, in their order.
    pub(crate) scripts: &'a [&'a str],
    /// Whether it may ask the server that it came from.
    pub(crate) allows_fetch: bool,
}

impl Page<'_> {
    /// The page.
    pub(crate) fn render(&self) -> String {
        let scripts = self.scripts.join("\n");
        let parts =
            [("title", escape_html(&visible(self.title))), ("summary", escape_html(&visible(self.summary)))];
        let parts: Vec<(&str, &str)> = parts
            .iter()
            .map(|(name, text)| (*name, text.as_str()))
            .chain([("connect", if self.allows_fetch { "'self'" } else { "'none'" })])
            .chain([("style", STYLE), ("data", self.data), ("scripts", &scripts)])
            .collect();
        fill(TEMPLATE, &parts)
    }
}

/// Replaces each `{{name}}` of the template by its part, once through, so that what a part
/// contains is never taken for a placeholder.
fn fill(template: &str, parts: &[(&str, &str)]) -> String {
    let size = template.len() + parts.iter().map(|(_, part)| part.len()).sum::<usize>();
    let mut page = String::with_capacity(size);
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        page.push_str(before);
        let (name, after) = after.split_once("}}").unwrap_or((after, ""));
        page.push_str(parts.iter().find(|(known, _)| *known == name).map_or("", |(_, part)| part));
        rest = after;
    }
    page.push_str(rest);
    page
}

/// JSON that can stand in a `<script>`: nothing in it can end the element, begin a comment or be
/// taken for the end of a line. Outside of strings JSON has none of these characters.
pub(crate) fn script_json(value: &Value) -> String {
    let text = value.to_string();
    let mut out = String::with_capacity(text.len() + text.len() / 64);
    let mut rest = text.as_str();
    while let Some(at) = rest.find(['<', '>', '&', '\u{2028}', '\u{2029}']) {
        let (before, after) = rest.split_at(at);
        out.push_str(before);
        let mut chars = after.chars();
        out.push_str(match chars.next() {
            Some('<') => "\\u003c",
            Some('>') => "\\u003e",
            Some('&') => "\\u0026",
            Some('\u{2028}') => "\\u2028",
            _ => "\\u2029",
        });
        rest = chars.as_str();
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn placeholders_are_filled_once() {
        let parts = [("a", "{{b}}"), ("b", "x")];
        assert_eq!(fill("<{{a}}|{{b}}|{{c}}>", &parts), "<{{b}}|x|>");
    }

    #[test]
    fn escapes_characters_that_could_close_the_script() {
        let value = json!({"</script>": "<!-- & \u{2028}\u{2029}"});
        let text = script_json(&value);
        assert_eq!(text, "{\"\\u003c/script\\u003e\":\"\\u003c!-- \\u0026 \\u2028\\u2029\"}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }
}
