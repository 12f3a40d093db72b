//! The settings of a service or a running container: its variables, its command and the files that those name.

use std::collections::BTreeMap;
use std::path::Path;

use super::words::{self, Substitution};
use crate::types::masking::is_secret_name;

const CONFIGURATIONS: [&str; 12] =
    ["conf", "cnf", "cfg", "config", "ini", "yml", "yaml", "json", "hcl", "acl", "sh", "js"];
const CERTIFICATES: [&str; 4] = ["crt", "cert", "pem", "key"];
/// The variables whose names have one of these hold arguments or a configuration.
const TEXT_VARIABLES: [&str; 5] = ["ARGS", "FLAGS", "OPTS", "OPTIONS", "CONFIG"];

#[derive(Clone, Default)]
pub(crate) struct ContainerSettings {
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) files: BTreeMap<String, String>,
    /// Those of the command, then those of the variables and files with a configuration.
    pub(crate) words: Vec<String>,
    pub(crate) arguments: Vec<String>,
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    Path::new(path).extension().is_some_and(|own| extensions.iter().any(|known| own == *known))
}

/// The start scripts of images mention every setting, whether or not it is used.
fn belongs_to_image(path: &str) -> bool {
    path.starts_with("/usr/local/bin/docker-")
        || path.starts_with("/opt/bitnami/scripts/") && !path.contains("start-scripts")
}

impl ContainerSettings {
    /// Computes `words` from the other fields.
    pub(crate) fn split(&mut self) {
        self.words = words::of_arguments(&self.arguments);
        let is_text = |name: &str| TEXT_VARIABLES.iter().any(|part| name.contains(part));
        let variables = self.environment.iter().filter(|(name, _)| is_text(name));
        let files = self.files.iter().filter(|(path, _)| has_extension(path, &CONFIGURATIONS));
        self.words.extend(variables.chain(files).flat_map(|(_, text)| words::of_text(text)));
    }

    pub(crate) fn files_of_variables(&self) -> Vec<String> {
        let is_secret = |name: &str| name.contains("PASS") || is_secret_name(name);
        let paths =
            self.environment.iter().filter(|(name, _)| name.strip_suffix("_FILE").is_some_and(is_secret));
        paths.map(|(_, path)| path.clone()).collect()
    }

    pub(crate) fn named_files(&self) -> Vec<String> {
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
    pub(crate) fn variable(&self, names: &[&str]) -> Option<String> {
        let direct = |name: &str| self.environment.get(name).filter(|value| !value.is_empty()).cloned();
        let mut values = names
            .iter()
            .filter_map(|name| direct(name).or_else(|| self.line_of(&direct(&format!("{name}_FILE"))?)));
        values.find(|value| !value.is_empty())
    }

    /// Returns the values of the settings with these names, each with its position among the words.
    pub(crate) fn placed(&self, names: &[&str]) -> Vec<(usize, String)> {
        let value_at = |at: usize| {
            let word = names.iter().find_map(|name| words::value_at(&self.words[at..], name))?;
            // A password may have a `$`.
            let literal = || (!word.starts_with('$')).then(|| word.to_owned());
            self.expand(word).or_else(literal).filter(|value| !value.is_empty() && !value.starts_with("--"))
        };
        (0..self.words.len()).filter_map(|at| Some((at, value_at(at)?))).collect()
    }

    /// Returns the values of the variables and the settings with these names.
    pub(crate) fn values(&self, names: &[&str]) -> Vec<String> {
        let variables = names.iter().filter_map(|name| self.variable(&[name]));
        self.placed(names).into_iter().map(|(_, value)| value).chain(variables).collect()
    }

    /// Returns whether one of these variables or settings is switched on.
    pub(crate) fn is_on(&self, names: &[&str]) -> bool {
        self.values(names)
            .iter()
            .any(|value| ["yes", "true", "on", "1"].contains(&value.to_lowercase().as_str()))
    }

    /// Returns the words, and the names and values of the variables.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let variables = self.environment.iter().flat_map(|(name, value)| [name, value]);
        self.words.iter().chain(variables).map(String::as_str)
    }
}

/// Returns where a client's certificate and key usually are, given another file of the same authority.
pub(crate) fn client_files_beside(path: &str) -> Vec<[String; 2]> {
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
        let settings = ContainerSettings { environment, ..ContainerSettings::default() };
        assert_eq!(settings.files_of_variables(), ["/token", "/pwd"]);
    }
}
