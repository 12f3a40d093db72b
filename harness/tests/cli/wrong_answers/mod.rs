//! Which operation the explanation of a register's violation blames.

mod store;

use std::time::Duration;

use checkers::internal::Particulars;
use checkers::jsonl::{self, TruncatedTail};
use checkers::model::FailedCas;
use checkers::models::CasRegister;
use checkers::{History, Linearizability, Verdict};
use harness::check::{CheckInput, check_history};
use results::compose::RunError;
use results::coverage::Requirements;
use results::explanation::Explanation;
use results::run_results::RunResults;
use serde_json::Value as Json;

use crate::program::{TestDir, finish, stormglass};

/// The rules of blame were chosen with seeds below 10,000.
const FIRST_SEED: u64 = 1_000_000;
/// The failures of each bug, with unique and with repeated values.
const FAILURES_PER_KIND: usize = 125;

const STALE_AFTER_CAS: &str = r#"{"process":0,"type":"invoke","f":"write","value":4}
{"process":0,"type":"ok","f":"write","value":4,"node":"n1"}
{"process":0,"type":"invoke","f":"cas","value":[4,6]}
{"process":1,"type":"invoke","f":"write","value":7}
{"process":0,"type":"ok","f":"cas","value":[4,6],"node":"n1"}
{"process":1,"type":"ok","f":"write","value":7,"node":"n1"}
{"process":2,"type":"invoke","f":"read","value":null}
{"process":3,"type":"invoke","f":"cas","value":[7,8]}
{"process":2,"type":"ok","f":"read","value":6,"node":"n3"}
{"process":3,"type":"ok","f":"cas","value":[7,8],"node":"n1"}
"#;

const CAS_OF_MISSING_KEY: &str = r#"{"process":1,"type":"invoke","f":"write","value":4}
{"process":7,"type":"invoke","f":"cas","value":[4,5]}
{"process":0,"type":"invoke","f":"read","value":null}
{"process":0,"type":"ok","f":"read","value":null}
{"process":6,"type":"invoke","f":"cas","value":[5,6]}
{"process":6,"type":"ok","f":"cas","value":[5,6]}
{"process":1,"type":"ok","f":"write","value":4}
{"process":2,"type":"invoke","f":"cas","value":[4,9]}
{"process":2,"type":"ok","f":"cas","value":[4,9]}
"#;

/// Returns the results that `check` prints and stores.
fn checked(lines: &str) -> Json {
    let dir = TestDir::new();
    let (file, out) = (dir.file("events.jsonl", lines), dir.out().display().to_string());
    let check = ["check", &file, "--model", "cas-register", "--json", "--out", &out];
    finish(stormglass(check)).with_code(1).json()
}

#[test]
fn a_stale_read_is_not_blamed_on_a_later_cas() {
    let results = checked(STALE_AFTER_CAS);
    let it = &results["explanation"];
    assert_eq!(it["title"], "Stale read");
    assert_eq!(
        it["sentence"],
        "Client 2's read 6 (events 6-8) returned an outdated value: it contradicts client 1's write 7 \
         (events 3-5) and client 0's cas [4,6] (events 2-4). Client 2's read was answered by n3 at event 8."
    );
    assert_eq!(it["node"], "n3");
    assert_eq!(it["groups"].as_array().unwrap().len(), 1, "{it}");
    // Expectations and known entries match the names in this list.
    assert_eq!(results["checkers"]["linearizable"]["details"]["implied"][0], "not-linearizable");
}

#[test]
fn a_later_defect_of_the_changes_does_not_shift_the_blame_for_a_stale_read() {
    // Two cas operations replace the one write of 104.
    let impossible_cas = r#"{"process":5,"type":"invoke","f":"write","value":104}
{"process":6,"type":"invoke","f":"cas","value":[104,105]}
{"process":7,"type":"invoke","f":"cas","value":[105,106]}
{"process":7,"type":"ok","f":"cas","value":[105,106]}
{"process":5,"type":"ok","f":"write","value":104}
{"process":8,"type":"invoke","f":"cas","value":[104,109]}
{"process":8,"type":"ok","f":"cas","value":[104,109]}
"#;
    let results = checked(&format!("{STALE_AFTER_CAS}{impossible_cas}"));
    let sentence = results["explanation"]["sentence"].as_str().unwrap();
    assert!(sentence.starts_with("Client 2's read 6 "), "{sentence}");
}

#[test]
fn the_answer_that_proves_an_uncertain_cas_is_named_and_no_leader_is() {
    let it = &checked(CAS_OF_MISSING_KEY)["explanation"];
    assert_eq!(
        it["sentence"],
        "Client 2's cas [4,9] (events 7-8) or client 6's cas [5,6] (events 4-5) is wrong, and the history does \
         not show which; client 7's cas [4,5] has an unknown outcome, but client 6's cas [5,6] (events 4-5), \
         if it is right, proves that it took effect."
    );
    assert_eq!(
        it["next_step"],
        "Check which node answered each of these operations, and what it knew at that time."
    );
}

fn judged(history: &History) -> RunResults {
    let checker = Linearizability::new(CasRegister { failed_cas: FailedCas::SaysNothing });
    let input = CheckInput {
        history,
        checkers: vec![Box::new(checker)],
        demands: Requirements::of_file(),
        is_run: false,
        trouble: RunError::None,
        limit: Duration::from_hours(1),
        plan: Json::Null,
        seed: None,
    };
    check_history(input).results
}

/// Returns the operation that the headline blames, and after it those that it calls possible too.
fn blamed(results: &RunResults, history: &History) -> Vec<usize> {
    let explanation = Explanation::of(results, history);
    let result = &results.checkers.0.iter().find(|(_, it)| it.verdict == Verdict::Invalid).unwrap().1;
    let detail = result.details.get(Particulars::DETAIL).cloned().unwrap_or_default();
    let particulars = Particulars::of_each(&result.evidence, &serde_json::from_value(detail).unwrap());
    let others = particulars[explanation.evidence.unwrap().index].suspects.iter().skip(1).copied();
    explanation.call.into_iter().chain(others).collect()
}

/// `--nocapture` shows the figures.
#[test]
fn the_headline_names_a_wrong_answer_in_950_of_1000_failures() {
    let (mut failures, mut hits, mut first_hits, mut named) = (0, 0, 0, 0);
    for (bug, repeats) in store::BUGS.into_iter().flat_map(|bug| [(bug, false), (bug, true)]) {
        let runs = (FIRST_SEED..FIRST_SEED + 10_000).filter_map(|seed| {
            let run = store::simulate(bug, repeats, seed);
            let history = jsonl::read(run.lines.as_bytes(), TruncatedTail::Refuse).unwrap().history;
            let results = (!run.wrong.is_empty()).then(|| judged(&history))?;
            (results.verdict == Verdict::Invalid).then(|| (run.wrong, blamed(&results, &history)))
        });
        let earlier_hits = hits;
        for (wrong, blamed) in runs.take(FAILURES_PER_KIND) {
            failures += 1;
            hits += usize::from(blamed.iter().any(|call| wrong.contains(call)));
            first_hits += usize::from(wrong.contains(&blamed[0]));
            named += blamed.len();
        }
        println!("{bug:?}, repeated values: {repeats}: {} of {FAILURES_PER_KIND}", hits - earlier_hits);
    }
    println!("{hits} of {failures} name a wrong answer, {first_hits} as the first; {named} are named in all");
    assert_eq!(failures, 1000);
    assert!(hits >= 950, "{hits}");
    // Naming every operation would reach the goal too.
    assert!(named <= 1400, "{named}");
}
