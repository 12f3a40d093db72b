//! Reads a suite file that describes a hunt, so that every pipeline and engine of suites can run one.

use std::path::Path;
use std::time::SystemTime;

use results::suite::KnownIssue;
use serde::Deserialize;
use targets::user_file::{self, CONFIG_MIB};

use super::known::Known;
use super::menu::is_variety_or_class;
use crate::drivers::flags::hunt::HuntArgs;
use crate::drivers::flags::{BaseSeed, SuiteArgs};
use crate::engine::lookup::is_file_name;
use crate::engine::secrets::message_without_secrets;

/// The flags that the command line of `suite` sets.
const SET_BY_SUITE: [&str; 6] = ["out", "json", "shard", "campaign", "resume", "junit"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HuntFile {
    /// Suites have one, so it is allowed.
    #[serde(rename = "title")]
    _title: Option<String>,
    hunt: Option<String>,
    #[serde(default)]
    known: Vec<KnownTable>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownTable {
    finding: String,
    #[serde(default)]
    faults: Vec<String>,
    link: String,
    /// A string or a date.
    until: toml::Value,
}

fn read(file: &Path) -> Result<HuntFile, String> {
    let text = user_file::read_text(file, CONFIG_MIB)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    toml::from_str(&text).map_err(|error| {
        let line = text
            .bytes()
            .take(error.span().map_or(0, |span| span.start))
            .filter(|byte| *byte == b'\n')
            .count();
        format!("{}:{}: {}", file.display(), line + 1, error.message())
    })
}

/// Reads the `[[known]]` tables.
pub(crate) fn read_known(file: &Path) -> Result<Vec<Known>, String> {
    let issue = |KnownTable { finding, faults, link, until }| {
        if let Some(name) = faults.iter().find(|name| !is_variety_or_class(name)) {
            return Err(format!(
                "{}: faults: `{name}` is no class or variety; write one such as `kill` or `disk:torn`, or `none`",
                file.display()
            ));
        }
        let until = until
            .as_str()
            .map_or_else(|| until.as_datetime().map(ToString::to_string).unwrap_or_default(), str::to_owned);
        let issue = KnownIssue { anomaly: finding, link, until, always: false, expired: false };
        let issue =
            issue.at(SystemTime::now()).map_err(|error| format!("{}: until: {error}", file.display()))?;
        Ok(Known { issue, faults })
    };
    read(file)?.known.into_iter().map(issue).collect()
}

/// Returns whether a suite file has a `hunt` in place of cases.
pub(crate) fn is_hunt(file: &Path) -> bool {
    let text = user_file::read_text(file, CONFIG_MIB).unwrap_or_default();
    text.contains("hunt")
        && toml::from_str::<toml::Table>(&text)
            .is_ok_and(|table| table.get("hunt").is_some_and(toml::Value::is_str))
}

/// Returns the words of the file's hunt, and its arguments under the flags of `suite`.
pub(crate) fn of_suite(suite: &SuiteArgs) -> Result<(Vec<String>, HuntArgs), String> {
    let located = |reason: &str| format!("{}: hunt: {reason}", suite.file.display());
    if !suite.only.is_empty() || suite.runs.or(suite.repeat).or(suite.controls).is_some() {
        return Err(located("a hunt has no cases; remove --only, --runs, --repeat and --controls"));
    }
    let mut words = shlex::split(&read(&suite.file)?.hunt.unwrap_or_default())
        .ok_or_else(|| located("unclosed quote"))?;
    let dir = suite.file.parent().unwrap_or(Path::new(""));
    for word in words.iter_mut().filter(|word| is_file_name(word) && dir.join(word.as_str()).is_file()) {
        *word = dir.join(word.as_str()).display().to_string();
    }
    let mut args = HuntArgs::parse(&words).map_err(|error| {
        let text = message_without_secrets(&error.to_string(), &words);
        located(text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: "))
    })?;
    if let Some(flag) = SET_BY_SUITE.iter().find(|flag| args.given.contains(**flag)) {
        return Err(located(&format!("--{flag} belongs on the command line; remove it")));
    }
    (args.shard, args.resume, args.budget) = (suite.shard, suite.resume, suite.budget.or(args.budget));
    (args.campaign, args.run.out, args.run.json) = (suite.campaign.clone(), suite.out.clone(), suite.json);
    args.known.get_or_insert_with(|| suite.file.clone());
    if suite.jobs > 1 {
        args.jobs = suite.jobs.try_into().ok();
    }
    if let Some(BaseSeed::Number(seed)) = suite.seed {
        args.run.seed = Some(seed);
    }
    Ok((words, args))
}
