//! Register histories with known verdicts. Skipped if the corpus is absent.

use checkers::formats::Format;
use checkers::models::CasRegister;
use checkers::{Budget, Checker, Linearizability};

use crate::corpus_path::corpus;
use crate::formats_corpus::read;

/// Every operation fails in these files. Knossos reports linearizable; Stormglass reports `unknown`.
const NOTHING_OBSERVED: [&str; 2] = ["mongodb-v0-ack-rollback-9.edn", "mongodb-v0-ack-rollback-10.edn"];

#[test]
fn register_verdicts_match_the_corpus() {
    let Some(corpus) = corpus() else { return };
    let index = std::fs::read_to_string(corpus.join("INDEX.tsv")).unwrap();
    let mut checked = 0;
    let mut wrong = Vec::new();
    for row in index.lines() {
        let columns: Vec<&str> = row.split('\t').collect();
        let format = match (columns[1], columns[2]) {
            ("jepsen-log", "cas-register") => Format::JepsenLog,
            ("EDN", "cas-register") => Format::Edn,
            ("JSON", "cas-register") => Format::Json,
            _ => continue,
        };
        let history = match read(&corpus.join(columns[0]), format) {
            Ok(history) => history,
            Err(error) => {
                wrong.push(format!("{}: {error}", columns[0]));
                continue;
            }
        };
        let result = Linearizability::new(CasRegister::default()).check(&history, &Budget::default());
        checked += 1;
        let nothing = NOTHING_OBSERVED.iter().any(|name| columns[0].ends_with(name));
        let expected = if nothing { "unknown" } else { columns[3] };
        if result.verdict.as_str() != expected {
            let (verdict, reason) = (result.verdict, result.reason);
            wrong.push(format!("{}: {verdict} instead of {expected}: {reason}", columns[0]));
        }
    }
    assert!(checked > 100, "the index names only {checked} histories of registers");
    assert!(wrong.is_empty(), "{} of {checked}:\n{}", wrong.len(), wrong.join("\n"));
}
