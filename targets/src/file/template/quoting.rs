//! Escapes the values in a template for the place where its text goes.

use minijinja::{Error, ErrorKind, Output, State, Value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The variable that tells the formatter the place. No template can name it.
pub(super) const VARIABLE: &str = " place";
const RESERVED_IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Where the text of a template goes.
#[derive(Clone, Copy)]
pub(in crate::file) enum Place {
    Url,
    Header,
    /// Inside a JSON string.
    Json,
    Markup,
    /// Text in an unknown language, such as SQL or a shell script. Nothing can be escaped, so only words pass.
    Code,
}

impl Place {
    const ALL: [Place; 5] = [Place::Url, Place::Header, Place::Json, Place::Markup, Place::Code];

    fn escape(self, text: &str) -> Result<String, &'static str> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.:@+".contains(c);
        match self {
            // Such a path would name the parent of the object.
            Place::Url if ["", ".", ".."].contains(&text) => {
                Err("a kept value in a URL is empty, or only dots")
            }
            Place::Url => Ok(utf8_percent_encode(text, RESERVED_IN_URL).to_string()),
            Place::Header if text.contains(char::is_control) => {
                Err("a kept value in a header has a line break")
            }
            Place::Json => {
                let quoted = serde_json::json!(text).to_string();
                Ok(quoted[1..quoted.len() - 1].to_owned())
            }
            Place::Markup => {
                let entity =
                    |c: char| if "<>&'\"".contains(c) { format!("&#{};", u32::from(c)) } else { c.into() };
                Ok(text.chars().map(entity).collect())
            }
            Place::Code
                if !text.chars().all(is_plain)
                    || text.starts_with(['-', '.', '@'])
                    || text.contains("--") =>
            {
                Err(
                    "a value beside a kept one, or the kept one, is more than a word; pass it in `env`, `json` or `form`",
                )
            }
            Place::Header | Place::Code => Ok(text.to_owned()),
        }
    }
}

/// Writes one value. The filters `safe` and `tojson` leave the escaping to the template's author.
pub(super) fn format(out: &mut Output<'_>, state: &mut State<'_, '_>, value: &Value) -> Result<(), Error> {
    let place = state.lookup(VARIABLE).and_then(|number| Place::ALL.get(number.as_usize()?));
    let mut text = value.to_string();
    if let Some(place) = place.filter(|_| !value.is_safe()) {
        text = place.escape(&text).map_err(|reason| Error::new(ErrorKind::InvalidOperation, reason))?;
    }
    out.write_str(&text).map_err(Error::from)
}
