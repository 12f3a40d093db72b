//! `stormglass explain`: says in under 2 kB what happened in a stored run, suite or hunt.

use std::error::Error;
use std::path::Path;

use machines::exit::Exit;
use machines::output::{self, print_error, runner_commands};
use results::explanation::{BriefFormat, Explanation, brief_of_suite};
use results::internal::{HUNT, Hunt};
use results::overview::Overview;
use results::run_results::RunResults;
use results::store::{RunDir, file, read_file};
use results::suite::campaign::CampaignResults;

use super::report::{Loaded, load};
use crate::commands::cli::ExplainArgs;
use crate::drivers::failure_search::shrink::case::run_meant_by;

/// Prints the explanation. Like `report`, it succeeds whatever the verdict was.
pub fn explain(args: &ExplainArgs) -> Exit {
    let width = output::width(&std::io::stdout());
    match brief(&args.run, if args.json { BriefFormat::Json } else { BriefFormat::Text(width) }) {
        Ok(text) => {
            output::out(if args.json {
                runner_commands::escape_in_strings(&text)
            } else {
                text.as_str().into()
            });
            Exit::Valid
        }
        Err(error) => print_error(Exit::BadInput, &error),
    }
}

fn brief(path: &Path, format: BriefFormat) -> Result<String, Box<dyn Error>> {
    let path = directory(path)?;
    if path.join(HUNT).is_file() {
        return Ok(Hunt::read(path)?.brief(path, format));
    }
    let path = &run_meant_by(path)?;
    if !path.join(file::HISTORY).exists() {
        match CampaignResults::read(path) {
            Ok(suite) => return Ok(brief_of_suite(&suite, path, format)),
            Err(error) if path.join("suite.json").exists() => return Err(error.into()),
            Err(_) => {}
        }
    }
    let dir = RunDir::open(path)?;
    let Loaded { history, results, .. } = load(&dir, path)?;
    let explanation = match &history {
        Some(history) => Overview::of_stored(dir.path(), &results, history).explanation().clone(),
        None => without_history(&dir, &results),
    };
    Ok(explanation.brief(&results, format))
}

/// Accepts the files that other outputs link to in place of their directory.
fn directory(path: &Path) -> Result<&Path, String> {
    if !path.is_file() {
        return Ok(path);
    }
    if ![file::RESULTS, file::REPORT, file::SUMMARY, "index.html"].iter().any(|name| path.ends_with(name)) {
        return Err(format!(
            "{} is not the directory of a run or suite; for a history file, run `stormglass check FILE \
             --out DIR` and explain DIR",
            path.display()
        ));
    }
    Ok(path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}

/// Prefers the stored explanation, which names nodes and faults.
fn without_history(dir: &RunDir, results: &RunResults) -> Explanation {
    let stored = || {
        let mut all: serde_json::Value =
            serde_json::from_slice(&read_file(&dir.join(file::RESULTS)).ok()?).ok()?;
        serde_json::from_value(all.get_mut("explanation")?.take()).ok()
    };
    stored().unwrap_or_else(|| Explanation::of_results(results))
}
