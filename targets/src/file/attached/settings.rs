//! The settings of a service or a running container: its variables, its command and the files that those name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::words::{self, Substitution};
use crate::adapter::attachment::{Inside, ServiceOutline};
use crate::types::masking::is_secret_name;

/// A command names a script, which names a configuration, which names certificates.
const ROUNDS: usize = 4;
const MAX_FILES: usize = 80;
const CONFIGURATIONS: [&str; 12] =
    ["conf", "cnf", "cfg", "config", "ini", "yml", "yaml", "json", "hcl", "acl", "sh", "js"];
const CERTIFICATES: [&str; 4] = ["crt", "cert", "pem", "key"];
/// The variables whose names have one of these hold arguments or a configuration.
const TEXT_VARIABLES: [&str; 5] = ["ARGS", "FLAGS", "OPTS", "OPTIONS", "CONFIG"];

#[derive(Clone, Default)]
pub(super) struct Settings {
    pub(super) environment: BTreeMap<String, String>,
    pub(super) files: BTreeMap<String, String>,
    /// Those of the command, then those of the variables and files with a configuration.
    pub(super) words: Vec<String>,
    arguments: Vec<String>,
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    Path::new(path).extension().is_some_and(|own| extensions.iter().any(|known| own == *known))
}

/// The start scripts of images mention every setting, whether or not it is used.
fn belongs_to_image(path: &str) -> bool {
    path.starts_with("/usr/local/bin/docker-")
        || path.starts_with("/opt/bitnami/scripts/") && !path.contains("start-scripts")
}

impl Settings {
    /// Returns what is known before the service runs.
    pub(super) fn of_outline(service: &ServiceOutline) -> Self {
        let mut settings = Settings {
            environment: service.environment.clone(),
            files: service.files.clone(),
            words: Vec::new(),
            arguments: service.command.clone(),
        };
        settings.split();
        settings
    }

    /// Adds what a running container shows. `usual_files` are those that its server reads without being told.
    pub(super) async fn of_node(
        service: &ServiceOutline,
        node: &str,
        inside: &dyn Inside,
        usual_files: Option<&[&str]>,
    ) -> Self {
        let mut settings = Settings::of_outline(service);
        let invocation = inside.invocation(node).await;
        // A script may have changed a variable, and a server overwrites them with its title.
        for (name, value) in invocation.environment {
            settings.environment.entry(name).or_insert(value);
        }
        settings.arguments.extend(invocation.words);
        settings.split();
        let mut asked = BTreeSet::new();
        for _ in 0..ROUNDS {
            let mut paths = settings.files_of_variables();
            if let Some(usual) = usual_files {
                paths.extend(usual.iter().map(|path| (*path).to_owned()).chain(settings.named_files()));
            }
            for path in paths {
                if asked.len() < MAX_FILES
                    && asked.insert(path.clone())
                    && let Some(text) = inside.file(node, &path).await
                {
                    settings.files.insert(path, text);
                }
            }
            settings.split();
        }
        settings
    }

    fn split(&mut self) {
        self.words = words::of_arguments(&self.arguments);
        let is_text = |name: &str| TEXT_VARIABLES.iter().any(|part| name.contains(part));
        let variables = self.environment.iter().filter(|(name, _)| is_text(name));
        let files = self.files.iter().filter(|(path, _)| has_extension(path, &CONFIGURATIONS));
        self.words.extend(variables.chain(files).flat_map(|(_, text)| words::of_text(text)));
    }

    fn files_of_variables(&self) -> Vec<String> {
        let is_secret = |name: &str| name.contains("PASS") || is_secret_name(name);
        let paths =
            self.environment.iter().filter(|(name, _)| name.strip_suffix("_FILE").is_some_and(is_secret));
        paths.map(|(_, path)| path.clone()).collect()
    }

    fn named_files(&self) -> Vec<String> {
        let mut paths = Vec::new();
        for (name, value) in &self.environment {
            paths.extend((name.ends_with("_FILE") && value.starts_with('/')).then(|| value.clone()));
        }
        for word in self.words.iter().chain(self.environment.values()) {
            let expanded = words::expand(word, |substitution| {
                if let Substitution::File(path) = substitution {
                    paths.extend(self.expand(path));
                }
                self.substitute(&substitution)
            });
            let word = expanded.as_deref().unwrap_or(word);
            let path = word.rsplit('=').next().unwrap_or(word);
            if has_extension(path, &CERTIFICATES) {
                paths.push(path.to_owned());
                paths.extend(client_files_beside(path).into_iter().flatten());
            } else if has_extension(path, &CONFIGURATIONS) && !belongs_to_image(path) {
                paths.push(path.to_owned());
            }
        }
        paths.retain(|path| !path.contains(char::is_whitespace));
        paths
    }

    fn substitute(&self, substitution: &Substitution<'_>) -> Option<String> {
        match substitution {
            Substitution::Variable { name, default } => self.variable(&[name]).or(default.map(str::to_owned)),
            Substitution::File(path) => self.line_of(&self.expand(path)?),
        }
    }

    fn expand(&self, word: &str) -> Option<String> {
        words::expand(word, |substitution| self.substitute(&substitution))
    }

    /// Returns a file with a single value.
    fn line_of(&self, path: &str) -> Option<String> {
        Some(self.files.get(path)?.trim_end_matches(['\r', '\n']).to_owned())
    }

    /// Returns the first of these variables that is set, directly or as the file `NAME_FILE`.
    pub(super) fn variable(&self, names: &[&str]) -> Option<String> {
        let direct = |name: &str| self.environment.get(name).filter(|value| !value.is_empty()).cloned();
        let mut values = names
            .iter()
            .filter_map(|name| direct(name).or_else(|| self.line_of(&direct(&format!("{name}_FILE"))?)));
        values.find(|value| !value.is_empty())
    }

    /// Returns the values of the settings with these names, each with its position among the words.
    pub(super) fn placed(&self, names: &[&str]) -> Vec<(usize, String)> {
        let value_at = |at: usize| {
            let word = names.iter().find_map(|name| words::value_at(&self.words[at..], name))?;
            // A password may have a `$`.
            let literal = || (!word.starts_with('$')).then(|| word.to_owned());
            self.expand(word).or_else(literal).filter(|value| !value.is_empty() && !value.starts_with("--"))
        };
        (0..self.words.len()).filter_map(|at| Some((at, value_at(at)?))).collect()
    }

    /// Returns the values of the variables and the settings with these names.
    pub(super) fn values(&self, names: &[&str]) -> Vec<String> {
        let variables = names.iter().filter_map(|name| self.variable(&[name]));
        self.placed(names).into_iter().map(|(_, value)| value).chain(variables).collect()
    }

    /// Returns whether one of these variables or settings is switched on.
    pub(super) fn is_on(&self, names: &[&str]) -> bool {
        self.values(names)
            .iter()
            .any(|value| ["yes", "true", "on", "1"].contains(&value.to_lowercase().as_str()))
    }

    /// Returns the words, and the names and values of the variables.
    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        let variables = self.environment.iter().flat_map(|(name, value)| [name, value]);
        self.words.iter().chain(variables).map(String::as_str)
    }
}

/// Returns where a client's certificate and key usually are, given another file of the same authority.
pub(super) fn client_files_beside(path: &str) -> Vec<[String; 2]> {
    let usual =
        [["client.crt", "client.key"], ["client.pem", "client-key.pem"], ["client.pem", "client.pem"]];
    let beside = |name| Path::new(path).with_file_name(name).to_string_lossy().into_owned();
    usual.into_iter().map(|pair| pair.map(beside)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_all_secret_variables_are_read() {
        let variables = [("API_TOKEN_FILE", "/token"), ("DB_PWD_FILE", "/pwd"), ("LOG_FILE", "/log")];
        let environment = variables.map(|(name, path)| (name.to_owned(), path.to_owned())).into();
        let settings = Settings { environment, ..Settings::default() };
        assert_eq!(settings.files_of_variables(), ["/token", "/pwd"]);
    }
}
