//! Reads the values of secret options that are given as `env:NAME` or `file:PATH`.
//!
//! A plan does this once, so every client, server and backend gets the secret itself.
//!
//! It also knows the secrets that are ordinary words, which a run cannot mask everywhere.

use std::env::VarError;
use std::fmt;
use std::path::{Path, PathBuf};

use super::Adapter;
use crate::clients::product::Product;
use crate::io::user_file::{self, CONFIG_MIB};
use crate::types::{OptionError, TargetOptions};

/// Usual passwords that are also words of logs and results.
const COMMON_WORDS: &str = "password passwd secret example changeme default admin administrator \
    bitnami docker database master replica replication replicator primary \
    secondary cluster server client sentinel testing development production localhost system public private required \
    enabled disabled unknown invalid failed stormglass";
/// The words by which a log or an error is judged.
const JUDGED_WORDS: &str = "panicked fatal warning data race thread assertionerror failed addresssanitizer \
    threadsanitizer runtimeerror traceback most recent call last exceptiongroup unhandled uncaught callback occurred \
    never retrieved process caused during handling terminated signal segmentation fault aborted illegal floating exited \
    status code killed worker python node.js java index bounds keyerror nameerror typeerror valueerror indexerror \
    attributeerror oserror timeouterror connectionerror connections refused reset closed canceled cancelled writing \
    body broken pipe disconnected socket.timeout timed deadline exceeded network transport heartbeat unavailable \
    unreachable unexpectedly stream rate limit too many requests quota large maximum full space memory readonly \
    loading denied unauthorized forbidden authentication conflict deadlock leader etcdserver sqlstate http gave";

/// Returns whether masking this secret everywhere could hide what a verdict depends on.
pub(crate) fn is_judged(secret: &str) -> bool {
    let lower = secret.to_lowercase();
    lower.split([' ', ':']).all(|part| JUDGED_WORDS.contains(part))
}

/// Returns whether a secret also occurs in logs as an ordinary word, or as a part of one.
pub fn is_common(secret: &str) -> bool {
    let lower = secret.to_lowercase();
    is_judged(secret)
        || COMMON_WORDS.split_whitespace().any(|word| word.contains(&lower))
        || Product::all().any(|product| product.has_name_with(&lower))
}

/// Where a secret is. This is not secret itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reference {
    /// In the environment variable of this name.
    Variable(String),
    /// In this file, which may end with line breaks.
    File(PathBuf),
}

/// A secret option whose value was read from elsewhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Referred {
    /// The name of the option.
    pub option: String,
    /// Where its value is.
    pub reference: Reference,
}

impl Reference {
    /// Returns `None` for a literal value.
    pub fn parse(value: &str) -> Option<Self> {
        let variable = value.strip_prefix("env:").map(|name| Reference::Variable(name.to_owned()));
        variable.or_else(|| value.strip_prefix("file:").map(|path| Reference::File(path.into())))
    }

    /// Lets a relative path start at `dir`.
    #[must_use]
    pub fn relative_to(self, dir: &Path) -> Self {
        match self {
            Reference::File(path) => Reference::File(dir.join(path)),
            variable => variable,
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reference::Variable(name) => write!(out, "env:{name}"),
            Reference::File(path) => write!(out, "file:{}", path.display()),
        }
    }
}

/// Writes the value of `--opt`.
impl fmt::Display for Referred {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}={}", self.option, self.reference)
    }
}

impl Referred {
    /// Returns the reference in a value from a file in `dir`, if it is one.
    pub(crate) fn in_file(option: &str, value: &str, dir: &Path) -> Option<Self> {
        Some(Referred { option: option.to_owned(), reference: Reference::parse(value)?.relative_to(dir) })
    }

    fn read(&self) -> Result<String, OptionError> {
        let failed = |problem: String| OptionError { reason: format!("--opt {self}: {problem}") };
        match &self.reference {
            Reference::Variable(name) => std::env::var(name).map_err(|error| match error {
                VarError::NotPresent => {
                    failed(format!("the variable {name} is not set; export it, or correct its name"))
                }
                VarError::NotUnicode(_) => {
                    failed(format!("the variable {name} is not UTF-8 text; correct its value"))
                }
            }),
            Reference::File(path) => {
                let text = user_file::read_text(path, CONFIG_MIB)
                    .map_err(|error| failed(format!("cannot read the secret: {error}")))?;
                Ok(text.trim_end_matches(['\r', '\n']).to_owned())
            }
        }
    }
}

/// Replaces the references in the secret options of `target`, and in their defaults, by the secrets. Returns what it
/// has replaced. A secret may look like a reference itself, so call this only once.
///
/// # Errors
/// Fails if a variable is not set or a file cannot be read.
pub fn resolve(target: &dyn Adapter, options: &mut TargetOptions) -> Result<Vec<Referred>, OptionError> {
    let mut all = Vec::new();
    for option in target.options().iter().filter(|option| option.secret) {
        let reference = options.get(option.name).and_then(Reference::parse);
        all.extend(reference.map(|reference| Referred { option: option.name.to_owned(), reference }));
    }
    let defaults = target.referred_defaults().into_iter();
    all.extend(defaults.filter(|default| options.get(&default.option).is_none()));
    for referred in &all {
        options.options.retain(|(name, _)| *name != referred.option);
        options.options.push((referred.option.clone(), referred.read()?));
    }
    Ok(all)
}
