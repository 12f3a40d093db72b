//! `new --openapi`: drafts a scenario for each kind of object that an API can create, read and change.
//!
//! | module | contents |
//! |---|---|
//! | `draft` | **start here**: which scenarios a kind of object gets |
//! | `scenario`, `edits`, `looks` | the actions and looks of one scenario |
//! | `setup`, `fill`, `request` | the objects of a trial, and the requests that name them |
//! | `sample`, `pattern` | values that fit a schema |
//! | `kinds`, `answers`, `verbs`, `words` | what the paths, fields and operations probably mean |
//! | `api`, `schema` | the operations and schemas of OpenAPI 2 and 3 |
//! | `files`, `yaml`, `room` | the files of a specification, within one directory and a limit of memory |
//! | `skip` | why an operation has no draft |

mod answers;
mod api;
mod draft;
mod edits;
mod files;
mod fill;
mod kinds;
mod looks;
mod pattern;
mod request;
mod room;
mod sample;
mod scenario;
mod schema;
mod setup;
mod siblings;
mod skip;
mod verbs;
mod words;
mod yaml;

use std::path::Path;

use results::text::{shorten, visible};

use api::Api;
use draft::Drafter;
use files::Files;
use kinds::Kinds;
use skip::Skip;

/// The list can be larger than a target file may be.
const SKIPPED_FILE: &str = "skipped.txt";
/// An error has this many lines of that list.
const MAX_SHOWN: usize = 10;
const LOGIN: &str = "\
# The API needs a login. Give a fixed header, or a request that gets a token:
# login = { post = \"/login\", json = { user = \"test\", password = \"test\" }, keep.token = \"json.token\" }
# headers.Authorization = \"Bearer {{ token }}\"
";
const LOCAL_HEAD: &str = include_str!("target.toml");

#[derive(Debug, thiserror::Error)]
pub(super) enum OpenApiError {
    #[error("cannot read it: {0}")]
    Unreadable(#[from] std::io::Error),
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("invalid YAML: {0}")]
    Yaml(#[from] saphyr_parser::ScanError),
    #[error("it has more than {0}; give a file with a part of the API")]
    TooLarge(String),
    #[error("`{0:.200}` refers to itself; correct the file")]
    Cyclic(String),
    #[error("it has no `paths`, or no field `openapi` or `swagger`; give a file in OpenAPI 2 or 3")]
    NoApi,
    #[error(
        "no path names an object that a request can create, read and change; write the scenarios by hand, as \
         docs/own/scenarios.md shows{0}"
    )]
    NoResource(String),
}

/// The scenarios for one API.
pub(super) struct Drafts {
    operations: usize,
    scenarios: usize,
    /// The further fields of `[client]`, and the tables that follow it.
    text: String,
    /// A line for each reference that was not read.
    unread: Vec<String>,
    /// A line for each operation that no scenario sends, the writes first.
    skipped: Vec<String>,
    /// How many of those are in comments.
    commented: usize,
}

fn listed(name: &str, reason: &dyn std::fmt::Display) -> String {
    visible(&format!("{}: {reason}", shorten(name, 200))).into_owned() + "\n"
}

impl Drafts {
    pub(super) fn read(file: &Path) -> Result<Self, OpenApiError> {
        let files = Files::read(file)?;
        let api = Api::of(&files)?;
        let kinds = Kinds::of(&api);
        let drafter = Drafter::draft(&kinds);

        let unread = api.targets.unread.iter().map(|(name, reason)| listed(&format!("$ref {name}"), reason));
        let unread = Vec::from_iter(unread);
        let writes = api.operations.iter().filter(|it| it.is_write());
        let mut skipped = Vec::new();
        for operation in writes.chain(api.operations.iter().filter(|it| !it.is_write())) {
            if let Some(reason) = &drafter.skips[operation.index] {
                skipped.push(listed(
                    &format!("{} {}", operation.method.to_ascii_uppercase(), operation.path),
                    reason,
                ));
            }
        }
        if drafter.text.is_empty() {
            let shown = unread.iter().chain(&skipped).take(MAX_SHOWN);
            return Err(OpenApiError::NoResource(shown.map(|it| format!("\n  {}", it.trim_end())).collect()));
        }

        let mut text = match api.base() {
            "" => String::new(),
            base if words::is_plain(base) => format!("base = \"{base}\"\n"),
            _ => "# The server's path has variables or unusual characters; set `base` to it.\n".to_owned(),
        };
        text.extend(api.needs_login().then_some(LOGIN));
        text += &drafter.text;
        let commented = drafter.skips.iter().filter(|it| matches!(it, Some(Skip::Outward))).count();
        Ok(Drafts {
            operations: api.operations.len(),
            scenarios: drafter.enabled,
            text,
            unread,
            skipped,
            commented,
        })
    }

    /// Puts the scenarios into the files of a Compose project, or into new ones for a local service.
    pub(super) fn complete(
        &self,
        mut files: Vec<(&'static str, String)>,
        head: Option<String>,
    ) -> Vec<(&'static str, String)> {
        let head = head.as_deref().unwrap_or(LOCAL_HEAD);
        let own = [
            ("target.toml", format!("api_operations = {}\n{head}{}", self.operations, self.text)),
            ("suite.toml", include_str!("suite.toml").to_owned()),
            (".gitignore", "/runs\n".to_owned()),
        ];
        files.retain(|(path, _)| own.iter().all(|(name, _)| name != path));
        files.extend(own);
        let skipped = self.unread.concat() + &self.skipped.concat();
        if !skipped.is_empty() {
            files.push((SKIPPED_FILE, skipped));
        }
        files
    }

    pub(super) fn steps(&self, dir: &str) -> String {
        let mut counts = String::new();
        for (label, count, file) in [
            ("Operations skipped", self.skipped.len() - self.commented, SKIPPED_FILE),
            ("Operations commented out, which may mail, pay or deploy", self.commented, "target.toml"),
            ("References not read", self.unread.len(), SKIPPED_FILE),
        ] {
            if count > 0 {
                counts += &format!("\n{label}: {count} (see {file}).");
            }
        }
        format!(
            "Created {}. Scenarios drafted: {} (see docs/own/scenarios.md).{counts}

  1. In target.toml, check how the service starts, and add its login.
  2. See which scenarios work, and correct or delete the others:

       cd {}
       stormglass try target.toml

  3. Look for bugs: stormglass hunt target.toml --budget 5m",
            visible(dir),
            self.scenarios,
            shlex::try_quote(dir).unwrap_or_default(),
        )
    }
}

#[cfg(test)]
mod tests;
