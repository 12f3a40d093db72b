//! Reads the file of `--opt-file`: endpoints and options in TOML.

use std::path::Path;

use targets::TargetOption;
use targets::adapter::secrets::Reference;
use targets::internal::Availability;
use targets::user_file::{self, CONFIG_MIB};
use workloads::internal::{Field, FileError, Location, Parsed, plain};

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
    pub(crate) availability: Availability,
}

impl OptFile {
    /// Reads a file. The error quotes no value, because the file may hold passwords.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        Self::read_for(path, &[])
    }

    /// The same for a target with these options, some of which may be secret.
    pub(crate) fn read_for(path: &Path, declared: &[TargetOption<'_>]) -> Result<Self, String> {
        Self::parse(path, declared).map_err(|error| format!("--opt-file {error}"))
    }

    fn parse(path: &Path, declared: &[TargetOption<'_>]) -> Parsed<Self> {
        let text = user_file::read_text(path, CONFIG_MIB)
            .map_err(|error| Location::of_file(path).error(error.to_string()))?;
        let top = Field::from_toml(path, &text).map_err(|FileError { place, reason }| {
            place.error(format!("{reason}; write each option as name = \"value\""))
        })?;
        if top.entries()?.is_empty() {
            return Err(top
                .at
                .error("the file has no settings; write lines such as endpoint = \"db1:6379\""));
        }
        let dir = path.parent().unwrap_or(Path::new(""));
        let mut file = OptFile::default();
        for (name, field) in top.entries()? {
            match name.as_str() {
                "fault" if field.is_table() => file.has_faults = true,
                Availability::TABLE if field.is_table() => file.availability = Availability::read(&top)?,
                "endpoint" | "endpoints" if !field.items().is_empty() => {
                    file.endpoints.extend(field.items().iter().map(scalar).collect::<Parsed<Vec<_>>>()?);
                }
                _ => file.options.push(format!("{name}={}", option_value(name, field, dir, declared)?)),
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

fn scalar(field: &Field) -> Parsed<String> {
    let value = field.as_scalar().filter(|_| !field.is_out_of_range());
    value.map(plain).ok_or_else(|| field.at.error("expected a string, a number, true or false"))
}

/// Relative paths start at `dir`.
fn option_value(name: &str, field: &Field, dir: &Path, declared: &[TargetOption<'_>]) -> Parsed<String> {
    if PATHS.contains(&name) {
        return Ok(dir.join(scalar(field)?).display().to_string());
    }
    let is_password = name.ends_with("password");
    let value = if is_password {
        // TOML would turn `1_000` or `0x1f` into other digits.
        field.as_text().ok_or_else(|| field.at.error("write the value in quotes"))?.to_owned()
    } else {
        scalar(field)?
    };
    let is_secret = is_password || declared.iter().any(|option| option.secret && option.name == name);
    let reference = Reference::parse(&value).filter(|_| is_secret);
    Ok(reference.map_or(value, |reference| reference.relative_to(dir).to_string()))
}
