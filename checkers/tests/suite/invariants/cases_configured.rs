//! Checkers that are told more of the system than a history says.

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
fn a_queue_that_tells_when_it_is_empty_is_not_taken_for_empty_before() {
    let queue = TotalQueue { tells_empty: true, ..TotalQueue::default() };
    let two = "0 invoke enqueue 1\n0 ok enqueue 1\n0 invoke enqueue 2\n0 ok enqueue 2\n1 invoke dequeue\n1 ok dequeue 1\n";
    let (verdict, reason) = outcome_of(&queue, two);
    assert!(verdict == Unknown && reason.contains("nobody found the queue empty"), "{reason}");
    assert_eq!(outcome_of(&TotalQueue::default(), two).0, Invalid);
    let empty = format!("{two}1 invoke dequeue\n1 ok dequeue null\n");
    assert_eq!(outcome_of(&queue, &empty), (Invalid, "lost".to_owned()));
    let all = format!("{two}1 invoke dequeue\n1 ok dequeue 2\n1 invoke dequeue\n1 ok dequeue null\n");
    assert_eq!(outcome_of(&queue, &all), (Valid, String::new()));
}

#[test]
fn who_was_to_watch_to_the_end_and_did_not_leaves_a_doubt() {
    let writes = "0 invoke write \"a\"\n0 ok write 1\n0 invoke write \"b\"\n0 ok write 2\n";
    let watch = |events: &str| format!("{writes}1 invoke watch {{\"from\":1}}\n1 ok watch [{events}]");
    let to_the_end = WatchDelivery { to_the_end: true };
    let (verdict, reason) = outcome_of(&to_the_end, &watch("[1,\"a\"]"));
    assert!(verdict == Unknown && reason.contains("never told of revision 2"), "{reason}");
    assert_eq!(outcome_of(&WatchDelivery::default(), &watch("[1,\"a\"]")).0, Valid);
    assert_eq!(outcome_of(&to_the_end, &watch("[1,\"a\"],[2,\"b\"]")).0, Valid);
}

#[test]
fn replicas_are_compared_by_final_reads_alone_if_there_shall_be_some() {
    let reads = |f: &str, one: &str, two: &str| {
        format!("1 invoke {f} null @n1\n1 ok {f} {one} @n1\n2 invoke {f} null @n2\n2 ok {f} {two} @n2\n")
    };
    // One of the two has not heard of the element yet.
    let early = "0 invoke add 1\n0 ok add 1 @n1\n".to_owned() + &reads("read", "[1]", "[]");
    let finals = Convergence { finals_only: true, ..Convergence::default() };
    assert_eq!(outcome_of(&Convergence::default(), &early).0, Invalid);
    assert_eq!(outcome_of(&finals, &early).0, Unknown);
    let last = |second: &str| format!("{early}{}", reads("final-read", "[1]", second));
    assert_eq!(outcome_of(&finals, &last("[]")), (Invalid, "diverged".to_owned()));
    assert_eq!(outcome_of(&finals, &last("[1]")).0, Valid);
}

#[test]
fn a_node_that_forgets_may_tell_an_earlier_term() {
    let report = |term: i64, leader: &str| {
        format!("0 invoke leader\n0 ok leader {{\"term\":{term},\"leader\":\"{leader}\"}} @n1\n")
    };
    let terms = report(5, "n2") + &report(4, "n1");
    assert_eq!(outcome_of(&LeaderElection::default(), &terms), (Invalid, "term-decreased".to_owned()));
    assert_eq!(outcome_of(&LeaderElection { nodes_forget: true }, &terms).0, Valid);
    // But there are never two leaders of one term.
    let two = report(5, "n2") + &report(5, "n1");
    assert_eq!(outcome_of(&LeaderElection { nodes_forget: true }, &two).0, Invalid);
}
