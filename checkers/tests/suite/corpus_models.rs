//! Mutex and key-value histories with known verdicts. Skipped if the corpus is absent.

use std::fs::File;
use std::io::BufReader;

use checkers::formats::{self, Format};
use checkers::registry::linearizable_by_name;
use checkers::{Budget, Verdict};

use crate::corpus_path::corpus;
use crate::kv_store::simulate_kv;

#[test]
fn store_and_mutex_verdicts_match_the_corpus() {
    let Some(corpus) = corpus() else { return };
    let index = std::fs::read_to_string(corpus.join("INDEX.tsv")).unwrap();
    let mut checked = 0;
    for row in index.lines() {
        let columns: Vec<&str> = row.split('\t').collect();
        let path = corpus.join(columns[0]);
        let (model, format) = match columns[1..3] {
            ["kv-edn-lines", _] => ("kv", Format::Kv),
            ["EDN", "mutex"] => ("mutex", Format::Edn),
            _ => continue,
        };
        let history = formats::read(format, BufReader::new(File::open(path).unwrap())).unwrap();
        let result = linearizable_by_name(model).unwrap().check(&history, &Budget::default());
        assert_eq!(result.verdict.as_str(), columns[3], "{}: {}", columns[0], result.reason);
        println!("{}: {} steps; {}", columns[0], result.details["steps"], result.reason);
        checked += 1;
    }
    assert!(checked >= 6, "the index names only {checked}");
}

#[test]
fn store_with_many_clients_is_decided_within_budget() {
    let check = |spoiled| {
        let history = simulate_kv(1_712, 50, 10, spoiled);
        let result = linearizable_by_name("kv").unwrap().check(&history, &Budget::default());
        println!("{}: {} steps; {}", result.verdict, result.details["steps"], result.reason);
        result
    };
    assert_eq!(check(false).verdict, Verdict::Valid);
    assert_eq!(check(true).verdict, Verdict::Invalid);
}
