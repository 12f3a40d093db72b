//! Escapes the text that a CI runner would obey as a command.
//!
//! Runners read their commands from a job's output, where Stormglass quotes servers and files. Stormglass gives no
//! such command itself, so all of its output is escaped. One visible escape breaks a command. An invisible character
//! would not, because the runners that are written in .NET can ignore those when they compare text.
//!
//! | runner | command | place |
//! |---|---|---|
//! | GitHub, Azure, TeamCity | `##[error]`, `##vso[`, `##teamcity[` | anywhere |
//! | GitHub, Gitea | `::error::` | after the indentation |
//! | GitLab, Travis | `section_start:`, `travis_fold:` | anywhere |
//! | Buildkite | `--- `, `+++ ` | in the first column |

use std::borrow::Cow;
use std::fmt::Write;

const LINE_BREAKS: [char; 2] = ['\n', '\r'];
/// Each is a command if a colon follows.
const SECTIONS: [&str; 4] = ["section_start", "section_end", "travis_fold", "travis_time"];
const HEADINGS: [&str; 4] = ["--- ", "+++ ", "~~~ ", "^^^ +++"];

/// Escapes one character of each command, as in `\x23#[error]`.
pub fn escape(text: &str) -> Cow<'_, str> {
    let mut commands = (0..text.len()).filter(|at| is_command(text, *at));
    replace(text, &mut commands, r"\x")
}

/// Escapes the commands in the quoted strings of JSON, EDN or YAML, which then decode to the same values.
pub fn escape_in_strings(data: &str) -> Cow<'_, str> {
    let mut is_quoted = false;
    let mut follows_backslash = false;
    let mut commands = (0..data.len()).filter(|at| {
        match data.as_bytes()[*at] {
            _ if follows_backslash => follows_backslash = false,
            b'\\' => follows_backslash = true,
            b'"' => is_quoted = !is_quoted,
            _ => return is_quoted && is_command(data, *at),
        }
        false
    });
    replace(data, &mut commands, r"\u00")
}

/// Replaces the ASCII character at each of the rising `places` by `prefix` and its hexadecimal code.
fn replace<'t>(text: &'t str, places: &mut dyn Iterator<Item = usize>, prefix: &str) -> Cow<'t, str> {
    let mut escaped = String::new();
    let mut copied = 0;
    for at in places {
        let _ = write!(escaped, "{}{prefix}{:02x}", &text[copied..at], text.as_bytes()[at]);
        copied = at + 1;
    }
    if copied == 0 { Cow::Borrowed(text) } else { Cow::Owned(escaped + &text[copied..]) }
}

/// Returns whether the byte at `at` is the one to escape in a command.
fn is_command(text: &str, at: usize) -> bool {
    match text.as_bytes()[at] {
        b'#' => is_bracketed(&text[at + 1..]),
        b':' => {
            let before = &text[..at];
            SECTIONS.iter().any(|name| before.ends_with(name)) || is_between_colons(before, &text[at + 1..])
        }
        b'-' | b'+' | b'~' | b'^' => {
            let is_first = at == 0 || text[..at].ends_with(LINE_BREAKS);
            is_first && HEADINGS.iter().any(|heading| text[at..].starts_with(heading))
        }
        _ => false,
    }
}

/// Takes the text after a `#`.
fn is_bracketed(after: &str) -> bool {
    let mut rest = compared(after);
    rest.next() == Some('#') && rest.find(|c| !c.is_ascii_alphabetic()) == Some('[')
}

/// Takes the text around a colon. An address such as `::1` is no command.
fn is_between_colons(before: &str, after: &str) -> bool {
    let mut rest = compared(after);
    let has_name = rest.next() == Some(':') && rest.next().is_some_and(|c| c.is_ascii_alphabetic());
    let mut earlier = before.chars().rev().take_while(|c| !LINE_BREAKS.contains(c));
    has_name && !earlier.any(|c| c.is_ascii_graphic()) && rest.any(|c| c == ':')
}

/// Returns the rest of the line, without the characters that a runner might ignore.
fn compared(text: &str) -> impl Iterator<Item = char> {
    text.chars().take_while(|c| !LINE_BREAKS.contains(c)).filter(|c| matches!(c, ' '..='~'))
}
