//! `new --openapi`: drafts a scenario for each kind of object that an API can create, read and change.
//!
//! | module | contents |
//! |---|---|
//! | `resource` | **start here**: which paths name an object, and how a trial creates its own |
//! | `draft` | the scenario of one such path, as TOML |
//! | `sample` | values that fit a schema |
//! | `api`, `yaml` | the operations and schemas of OpenAPI 2 and 3; a YAML file as JSON |

mod api;
mod draft;
mod resource;
mod sample;
mod yaml;

use std::path::Path;

use results::text::visible;
use serde_json::Value as Json;

use api::Api;

const MAX_MIB: u64 = 32;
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
        "no path names an object that a request can create, read and change{0}; write the scenarios by hand, as \
         docs/own/scenarios.md shows"
    )]
    NoResource(String),
}

/// The scenarios for one API.
pub(super) struct Drafts {
    operations: usize,
    scenarios: usize,
    /// The further fields of `[client]`, and the tables that follow it.
    text: String,
}

impl Drafts {
    pub(super) fn read(file: &Path) -> Result<Self, OpenApiError> {
        Self::of(&targets::user_file::read_text(file, MAX_MIB)?)
    }

    fn of(text: &str) -> Result<Self, OpenApiError> {
        let text = text.trim_start_matches('\u{feff}');
        let document: Json =
            if text.trim_start().starts_with('{') { serde_json::from_str(text)? } else { yaml::read(text)? };
        draft::all(&Api::of(&document)?)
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
        files
    }

    pub(super) fn steps(&self, dir: &str) -> String {
        format!(
            "Created {}. Scenarios drafted: {} (see docs/own/scenarios.md).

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
