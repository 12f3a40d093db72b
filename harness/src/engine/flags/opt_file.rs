//! Reads the file of `--opt-file`: endpoints and options in TOML.

use std::path::Path;

use targets::user_file::{self, CONFIG_MIB};
use toml::{Table, Value};

/// The options whose values are paths.
const PATHS: [&str; 3] = ["tls-ca", "tls-cert", "tls-key"];

/// The contents of a file of options.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct OptFile {
    endpoints: Vec<String>,
    /// The options, as `name=value`.
    options: Vec<String>,
    /// Whether the file also defines faults.
    pub(crate) has_faults: bool,
}

impl OptFile {
    /// Reads a file. The error quotes no value, because the file may hold passwords.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let text = user_file::read_text(path, CONFIG_MIB).map_err(|error| error.to_string());
        let parsed = text.and_then(|text| Self::parse(&text, path.parent().unwrap_or(Path::new(""))));
        parsed.map_err(|error| format!("--opt-file {}: {error}", path.display()))
    }

    fn parse(text: &str, dir: &Path) -> Result<Self, String> {
        let table: Table = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            let reason = workloads::internal::syntax_reason(text, line, error.message());
            format!("line {line}: {reason}; write each option as name = \"value\"")
        })?;
        if table.is_empty() {
            return Err("the file has no settings; write lines such as endpoint = \"db1:6379\"".to_owned());
        }
        let mut file = OptFile::default();
        for (name, value) in table {
            let scalar = |value: Value| match value {
                Value::String(text) => Ok(text),
                // TOML would turn `1_000` or `0x1f` into other digits.
                _ if name.ends_with("password") => Err(format!("`{name}`: write the value in quotes")),
                Value::Integer(number) => Ok(number.to_string()),
                Value::Float(number) => Ok(number.to_string()),
                Value::Boolean(flag) => Ok(flag.to_string()),
                _ => Err(format!("`{}`: expected a string, a number, true or false", name.escape_debug())),
            };
            match (name.as_str(), value) {
                ("fault", Value::Table(_)) => file.has_faults = true,
                ("endpoint" | "endpoints", Value::Array(values)) if !values.is_empty() => {
                    file.endpoints.extend(values.into_iter().map(scalar).collect::<Result<Vec<_>, _>>()?);
                }
                ("endpoint" | "endpoints", value) => file.endpoints.push(scalar(value)?),
                (_, value) => {
                    let value = scalar(value)?;
                    file.options.push(match value.strip_prefix("file:") {
                        Some(path) if name.ends_with("password") => {
                            format!("{name}=file:{}", dir.join(path).display())
                        }
                        _ if PATHS.contains(&name.as_str()) => {
                            format!("{name}={}", dir.join(&value).display())
                        }
                        _ => format!("{name}={value}"),
                    });
                }
            }
        }
        Ok(file)
    }

    /// Adds the file's values to those of `--endpoint` and `--opt`, which take precedence.
    pub(crate) fn apply(&self, endpoints: &mut Vec<String>, options: &mut Vec<String>) {
        if endpoints.is_empty() {
            endpoints.clone_from(&self.endpoints);
        }
        let is_unset = |option: &&String| {
            options.iter().all(|typed| typed.split('=').next() != option.split('=').next())
        };
        *options = self.options.iter().filter(is_unset).chain(options.iter()).cloned().collect();
    }
}
