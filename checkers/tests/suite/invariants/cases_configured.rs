//! Checker options that describe the system under test.

use checkers::Verdict::{Invalid, Unknown, Valid};
use checkers::invariants::{Convergence, LeaderElection, TotalQueue, WatchDelivery};
use checkers::{Budget, Checker, Verdict};

use super::{problems, script};

/// The verdict, and the first problem or the reason.
fn outcome_of(checker: &dyn Checker, text: &str) -> (Verdict, String) {
    let result = checker.check(&script(text), &Budget::default());
    let problem = problems(&result).first().map(|problem| (*problem).to_owned());
    (result.verdict, problem.unwrap_or(result.reason))
}

#[test]
fn queue_that_reports_empty_must_be_seen_empty() {
    let queue = TotalQueue { tells_empty: true, ..TotalQueue::default() };
    let two = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n1 invoke dequeue\n1 ok dequeue 1\n";
    let (verdict, reason) = outcome_of(&queue, two);
    assert!(verdict == Unknown && reason.contains("no later dequeue found the queue empty"), "{reason}");
    assert_eq!(outcome_of(&TotalQueue::default(), two).0, Invalid);
    let empty = format!("{two}1 invoke dequeue\n1 ok dequeue null\n");
    assert_eq!(outcome_of(&queue, &empty), (Invalid, "lost".to_owned()));
    let all = format!("{two}1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue null\n");
    assert_eq!(outcome_of(&queue, &all), (Valid, String::new()));
}

#[test]
fn watcher_that_stops_early_gives_unknown() {
    let writes = "0 invoke write \"a\"\n0 ok write 1\n0 invoke write \"b\"\n0 ok write 2\n";
    let watch = |events: &str| format!("{writes}1 invoke watch {{\"from\":1}}\n1 ok watch [{events}]");
    let to_the_end = WatchDelivery { to_the_end: true };
    let (verdict, reason) = outcome_of(&to_the_end, &watch("[1,\"a\"]"));
    assert!(verdict == Unknown && reason.contains("never received revision 2"), "{reason}");
    assert_eq!(outcome_of(&WatchDelivery::default(), &watch("[1,\"a\"]")).0, Valid);
    assert_eq!(outcome_of(&to_the_end, &watch("[1,\"a\"],[2,\"b\"]")).0, Valid);
}

#[test]
fn compaction_excuses_only_the_revisions_that_it_discarded() {
    let writes = [1, 2, 3, 4, 5].map(|n| format!("0 invoke write {n}\n0 ok write {n}\n")).concat();
    for (before, compacted, after, verdict, cause) in [
        ("[1,1]", 4, "[4,4],[5,5]", Valid, ""),
        ("[1,1]", 9, "", Valid, ""),
        ("[1,1]", 4, "[5,5]", Invalid, "gap-after-resume"),
        ("[1,1],[3,3]", 5, "[5,5]", Invalid, "gap"),
        ("[1,1]", 5, "", Unknown, "never received revision 5"),
        ("", 9, "", Unknown, "compacted its history"),
    ] {
        let history = format!(
            "{writes}1 invoke watch\n1 ok watch {{\"compacted\":{compacted},\"events\":[{before}]}}\n\
             1 invoke watch\n1 ok watch [{after}]"
        );
        let found = outcome_of(&WatchDelivery { to_the_end: true }, &history);
        assert!(found.0 == verdict && found.1.contains(cause), "{found:?} for {history}");
    }
}

#[test]
fn finals_only_ignores_ordinary_reads() {
    let reads = |f: &str, one: &str, two: &str| {
        format!("1 invoke {f} null @n1\n1 ok {f} {one} @n1\n2 invoke {f} null @n2\n2 ok {f} {two} @n2\n")
    };
    // One replica has not received the element yet.
    let early = "0 invoke add 1\n0 ok add 1 @n1\n".to_owned() + &reads("read", "[1]", "[]");
    let finals = Convergence { finals_only: true, ..Convergence::default() };
    assert_eq!(outcome_of(&Convergence::default(), &early).0, Invalid);
    assert_eq!(outcome_of(&finals, &early).0, Unknown);
    let last = |second: &str| format!("{early}{}", reads("final-read", "[1]", second));
    assert_eq!(outcome_of(&finals, &last("[]")), (Invalid, "diverged".to_owned()));
    assert_eq!(outcome_of(&finals, &last("[1]")).0, Valid);
}

#[test]
fn node_that_loses_state_may_report_an_earlier_term() {
    let report = |term: i64, leader: &str| {
        format!("0 invoke leader\n0 ok leader {{\"term\":{term},\"leader\":\"{leader}\"}} @n1\n")
    };
    let terms = report(5, "n2") + &report(4, "n1");
    assert_eq!(outcome_of(&LeaderElection::default(), &terms), (Invalid, "term-decreased".to_owned()));
    assert_eq!(outcome_of(&LeaderElection { nodes_forget: true }, &terms).0, Valid);
    // Two leaders in one term are still a violation.
    let two = report(5, "n2") + &report(5, "n1");
    assert_eq!(outcome_of(&LeaderElection { nodes_forget: true }, &two).0, Invalid);
}
