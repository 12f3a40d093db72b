//! The histories in elle-cli's `jepsen` and `custom` directories, with the verdicts from the index.

use checkers::Verdict::{Invalid, Unknown, Valid};
use checkers::formats::Format;
use checkers::invariants::{Bank, LongFork};
use checkers::registry::checker_by_name;
use checkers::{Budget, Checker, Verdict};

use super::problems;
use crate::corpus_path::corpus;
use crate::formats_corpus::read;

#[test]
fn the_corpus_has_the_expected_verdicts() {
    let Some(corpus) = corpus() else { return };
    let index = std::fs::read_to_string(corpus.join("INDEX.tsv")).unwrap();
    let mut differ = Vec::new();
    let mut seen = 0;
    for row in index.lines().skip(1) {
        let columns: Vec<&str> = row.split('\t').collect();
        let [file, format, model, expected, ..] = columns[..] else { panic!("{row}") };
        if !(file.starts_with("jepsen-cli/jepsen/") || file.starts_with("jepsen-cli/custom/")) {
            continue;
        }
        seen += 1;
        let format = if format == "EDN" { Format::Edn } else { Format::Json };
        let history = read(&corpus.join(file), format).unwrap_or_else(|error| panic!("{file}: {error}"));
        let checker: Box<dyn Checker> = match (model, file) {
            // elle-cli takes the group size from a flag.
            ("long-fork", _) => Box::new(LongFork { group_size: Some(3) }),
            // This file's total differs from elle-cli's default.
            ("bank", "jepsen-cli/jepsen/bank-neg.edn") => {
                Box::new(Bank { total: Some(30), ..Bank::default() })
            }
            _ => checker_by_name(model).expect(model),
        };
        checker.understands(&history).unwrap_or_else(|error| panic!("{file}: {error}"));
        let result = checker.check(&history, &Budget::default());
        if result.verdict.as_str() != expected {
            let first = if result.verdict == Invalid { problems(&result)[0] } else { "" };
            differ.push((file.to_owned(), result.verdict, first.to_owned(), result.reason));
        }
    }
    assert_eq!(seen, 12, "files of the index");
    // Deliberate differences from the index.
    let known: &[(&str, Verdict, &str)] = &[
        // elle-cli has no verdict; 430 is read without 425, which was acknowledged before it began.
        ("jepsen-cli/custom/comments.edn", Invalid, "causal-reverse"),
        // One read and no transfer.
        ("jepsen-cli/jepsen/bank-neg.edn", Unknown, ""),
        // 287 adds and no read. Jepsen finds no wrong read and reports valid.
        ("jepsen-cli/jepsen/counter.edn", Unknown, ""),
        ("jepsen-cli/jepsen/counter.json", Unknown, ""),
    ];
    for (file, verdict, problem, reason) in &differ {
        let expected = known.iter().find(|(known, ..)| known == file);
        assert_eq!(expected.map(|(_, v, p)| (v, *p)), Some((verdict, problem.as_str())), "{file}: {reason}");
    }
    assert_eq!(differ.len(), known.len());
}

#[test]
fn corpus_violations_have_expected_messages() {
    let Some(corpus) = corpus() else { return };
    let outcome_of = |model: &str, file: &str| {
        let format = if file.ends_with("json") { Format::Json } else { Format::Edn };
        let history = read(&corpus.join("jepsen-cli").join(file), format).unwrap();
        let result = checker_by_name(model).unwrap().check(&history, &Budget::default());
        (result.verdict, result.reason)
    };
    assert_eq!(
        outcome_of("bank", "jepsen/bank-negative-balances.json"),
        (Invalid, "the read completed at event 3 shows a negative balance of -1 for account 7".to_owned())
    );
    assert_eq!(
        outcome_of("comments", "custom/comments.edn"),
        (
            Invalid,
            "the read at event 0 sees 430, whose write began at event 3, but not 425, whose write \
             completed at event 2"
                .to_owned()
        )
    );
    assert_eq!(
        outcome_of("long-fork", "jepsen/long-fork.edn"),
        (
            Invalid,
            "the read at event 0 sees the write to key 1 but not to key 2; the read at event 2 sees the \
             write to key 2 but not to key 1"
                .to_owned()
        )
    );
    let (verdict, reason) = outcome_of("bank", "jepsen/bank-tidb.edn");
    assert!(verdict == Invalid && reason.contains(" instead of "), "{reason}");
    // The final read alone gives the same verdict.
    assert_eq!(outcome_of("set", "jepsen/set_full.edn").0, Invalid);
    // A checker for another workload reports `unknown`.
    assert_eq!(outcome_of("counter", "jepsen/bank.edn").0, Unknown);
    assert_eq!(outcome_of("set-full", "jepsen/set.edn").0, Valid);
}
