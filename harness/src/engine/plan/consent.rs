//! Shows what a run will do to containers or pods, and asks before it touches those that have other users.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::io::{BufRead, IsTerminal, Read};

use machines::backend::attached::Options;
use machines::exit::Exit;
use machines::output::{self, print_json};
use results::text::{visible, visible_lines};
use serde_json::json;

use super::Plan;
use crate::engine::backend::Backend;
use crate::engine::flags::RunArgs;
use crate::faults::{Fault, Step};

const WARNING: &str = "Faults can destroy other applications' data in these containers.";
const DATA_STAYS: &str = "The data that the test writes stays in these containers.\n";
const NO_TERMINAL: &str = "no terminal can confirm this run; test a private copy with --compose, or confirm in a \
    terminal. Or add --yes, but the run then writes to these containers and injects its faults without asking";
const MAX_ANSWER_BYTES: u64 = 100;

/// Whether a run may begin.
pub(crate) enum Consent {
    Given,
    /// `--dry-run` has printed the plan.
    OnlyShown,
}

impl Plan {
    /// Checks the platform's permissions and images, which changes nothing. Then prints the plan for `--dry-run`, or
    /// asks the user if the containers have other users.
    pub(crate) fn ask_consent(&self, args: &RunArgs) -> Result<Consent, (Exit, String)> {
        let flags = &args.containers;
        let Backend::Attached(options) = &self.backend else { return Ok(Consent::Given) };
        let must_ask = options.source.is_shared() && !flags.yes;
        if !flags.dry_run && !must_ask {
            return Ok(Consent::Given);
        }
        let refused = |reason: String| (Exit::BadInput, reason);
        self.refusal.clone().map_or(Ok(()), Err).map_err(refused)?;
        let missing = options.check_without_images().map_err(|error| refused(error.to_string()))?;
        if flags.dry_run {
            match args.json {
                true => _ = print_json(&self.preview_json(options, &missing)),
                false => {
                    output::out(format_args!("{}\nNothing was changed.", self.preview(options, &missing)))
                }
            }
            return Ok(Consent::OnlyShown);
        }
        output::err(self.preview(options, &missing));
        if !std::io::stdin().is_terminal() {
            return Err(refused(NO_TERMINAL.to_owned()));
        }
        output::err("Type `yes` to continue:");
        let mut answer = String::new();
        let _ = std::io::stdin().lock().take(MAX_ANSWER_BYTES).read_line(&mut answer);
        match answer.trim().eq_ignore_ascii_case("yes") {
            true => Ok(Consent::Given),
            false => Err(refused("the run was not confirmed, and nothing was changed".to_owned())),
        }
    }

    fn preview(&self, options: &Options, missing_images: &BTreeSet<String>) -> String {
        let mut text = format!("{}:\n", options.source.heading());
        let width = self.nodes.iter().map(String::len).max().unwrap_or_default();
        for node in &self.nodes {
            let _ = writeln!(text, "  {node:width$}  {}", options.describe(node));
        }
        let differences =
            Vec::from_iter(options.differences().into_iter().chain(options.routine_differences()));
        if !differences.is_empty() {
            text.push_str("Differences from the project:\n");
        }
        for line in differences {
            text.push_str(&output::wrap("  - ", 4, &line));
        }
        if !missing_images.is_empty() {
            text.push_str("Images to pull or build before a run:\n");
        }
        for image in missing_images {
            let _ = writeln!(text, "  {image}");
        }
        let faults = self.fault_lines();
        text.push_str(if faults.is_empty() { "Faults: none\n" } else { "Faults:\n" });
        for line in &faults {
            let _ = writeln!(text, "  {line}");
        }
        if options.source.is_shared() && self.target.existing_servers().footprint(&self.options).is_none() {
            text.push_str(DATA_STAYS);
        }
        if options.source.is_shared() && !faults.is_empty() {
            text.push_str(WARNING);
        }
        visible_lines(text.trim_end()).to_string()
    }

    fn preview_json(&self, options: &Options, missing_images: &BTreeSet<String>) -> serde_json::Value {
        let members = self.nodes.iter().map(|node| json!({"node": node, "is": options.describe(node)}));
        json!({
            "members": Vec::from_iter(members),
            "faults": self.fault_lines(),
            "schedule": self.schedule,
            "notes": options.differences(),
            "other_differences": options.routine_differences(),
            "missing_images": missing_images,
        })
    }

    /// Names each kind of fault once. Another seed chooses other nodes, so the lines have selectors and places.
    fn fault_lines(&self) -> BTreeSet<String> {
        let line = |step: &Step| {
            let aim = step.fault.selector().map(|aim| aim.name());
            let has_variety = aim != Some(&step.fault.kind());
            let mut line = if has_variety { step.fault.label() } else { step.fault.class().to_string() };
            line.extend(aim.map(|aim| format!("@{aim}")));
            if let Fault::Partition { grudge: Some(links), kind } = &step.fault
                && kind == crate::faults::spec::CUSTOM
            {
                let _ = write!(line, " {links}");
            }
            line.extend(step.among.as_ref().map(|place| format!(", among {}", place.nodes.join(", "))));
            visible(&line).to_string()
        };
        self.schedule.steps.iter().map(line).collect()
    }
}
