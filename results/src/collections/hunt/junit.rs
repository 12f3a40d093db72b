//! Renders a hunt as JUnit XML, which has a failure or an error exactly if the exit code is not 0.

use quick_junit::{SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::Hunt;
use crate::collections::suite::junit::{add, described, report, run_again, sanitize, status_of};
use crate::judgement::known::wanted::{TO_ACCEPT, as_toml};

impl Hunt {
    /// Renders one test for the hunt, and one for each finding. A finding that does not count is skipped.
    ///
    /// # Errors
    /// Returns errors of the XML writer. The contents of a hunt cannot cause any.
    pub fn junit(&self) -> Result<String, SerializeError> {
        let mut suite = TestSuite::new(sanitize(&format!("hunt {}", self.target)));
        let name =
            self.shard.map_or("all runs".to_owned(), |shard| format!("all runs, shard {}", shard.index));
        let line = format!("{}: {}", self.verdict(), self.effort());
        let doubt = Vec::from_iter(self.doubt().iter().chain(&self.remarks()).map(|text| sanitize(text)));
        let mut all_runs = TestCase::new(name, described(status_of(self.exit_code), "hunt", &line, &doubt));
        if !self.damage.is_empty() {
            all_runs.set_system_out(sanitize(&self.damage_lines().join("\n")));
        }
        add(&mut suite, all_runs, self.seconds);
        for finding in &self.findings {
            let status =
                if finding.fails() { status_of(finding.exit_code()) } else { TestCaseStatus::skipped() };
            let facts = [
                finding.remark(),
                finding.caveat().map(str::to_owned),
                Some(self.frequency(finding)),
                finding.folder.as_ref().map(|it| format!("files: {it}")),
            ];
            let mut lines = vec![run_again(&finding.rerun)];
            lines.extend(facts.iter().flatten().map(|fact| sanitize(fact)));
            lines.extend(as_toml(&finding.wanted_entry()).map(|entry| format!("{TO_ACCEPT}\n{entry}")));
            let kind = finding.fingerprint.split(':').next().unwrap_or_default();
            let status = described(status, kind, &finding.sentence, &lines);
            add(&mut suite, TestCase::new(sanitize(&finding.fingerprint), status), 0.0);
        }
        report("Stormglass", vec![suite])
    }
}
