//! The output of `stormglass explain` for a hunt.

use std::path::Path;

use serde_json::{Value as Json, json};

use super::{Finding, Hunt};
use crate::judgement::known::wanted::{TO_ACCEPT, as_toml};
use crate::outputs::brief::{BriefFormat, fit, wrapped};
use crate::record::run_results::FORMAT;
use crate::text::words::counted;

impl Hunt {
    /// Renders the verdict and the first findings of the hunt stored in `dir`, in under 2 kB.
    pub fn brief(&self, dir: &Path, format: BriefFormat) -> String {
        let groups = self.listed();
        // If only a few fit, each is of another defect.
        let leads = groups.iter().map(|(lead, _)| lead);
        let all = leads.chain(groups.iter().flat_map(|(_, others)| others)).copied();
        let failing = Vec::from_iter(all.filter(|finding| finding.fails()));
        fit(|room| {
            let shown = failing.iter().take(room.items);
            let doubt = self.doubt().map(|doubt| room.cut(&doubt));
            let path = |finding: &Finding| room.whole(&dir.join(finding.folder.as_ref()?).to_string_lossy());
            let entry =
                |finding: &Finding| as_toml(&finding.wanted_entry()).filter(|it| it.len() <= room.exact);
            let BriefFormat::Text(width) = format else {
                let describe = |finding: &&Finding| {
                    json!({
                        "fingerprint": room.cut(&finding.fingerprint),
                        "sentence": room.cut(&finding.sentence),
                        "folder": path(finding),
                        "known": entry(finding),
                    })
                };
                let brief = json!({
                    "format": FORMAT,
                    "hunt": room.cut(&self.target),
                    "exit_code": self.exit_code,
                    "title": self.verdict(),
                    "notes": Vec::from_iter(doubt),
                    "failure_count": failing.len(),
                    "failures": shown.map(describe).collect::<Json>(),
                    "truncated": failing.len() > room.items,
                });
                return brief.to_string();
            };
            let title = format!(
                "Hunt of {}: {} (exit code {})",
                room.cut(&self.target),
                self.verdict(),
                self.exit_code
            );
            let mut lines = vec![wrapped("", &title, width)];
            lines.extend(doubt.map(|doubt| wrapped("", &doubt, width)));
            for finding in shown.clone() {
                lines.push(format!("\n{}", room.cut(&finding.fingerprint)));
                lines.push(wrapped("  ", &room.cut(&finding.sentence), width));
                lines.extend(path(finding).map(|path| format!("  Stored in: {path}")));
            }
            if failing.len() > room.items {
                lines.push(format!(
                    "\nNot shown: {}.",
                    counted((failing.len() - room.items) as u64, "more finding")
                ));
            }
            let entries = Vec::from_iter(shown.filter_map(|finding| entry(finding)));
            if !entries.is_empty() {
                lines.push(format!("\n{}\n\n{}", wrapped("", TO_ACCEPT, width), entries.join("\n\n")));
            }
            lines.join("\n")
        })
    }
}
