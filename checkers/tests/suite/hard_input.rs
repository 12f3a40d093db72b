//! Values that were never written, and counterexamples that stay small.

use checkers::linearizability::{never_written, shrink};
use checkers::model::Model;
use checkers::registry::{linearizable_by_name, model_by_name, sequential_by_name};
use checkers::sequential::Scope;
use checkers::{Budget, Checker, Evidence, History, Linearizability, Value, Verdict};

use crate::models::{cases, linearizable, small};
use crate::plain::{self, NIL, Plain};
use crate::plain_stores::{KV, MULTI_REGISTER, VERSIONED_KV};
use crate::simulate::Random;
use crate::text::{history, lines};

/// A register with compare-and-set and three values.
const CAS_REGISTER: Plain = Plain {
    model: "cas-register",
    initial: || vec![vec![NIL]],
    propose: |random| match random.below(5) {
        0 | 1 => ("read", NIL),
        2 | 3 => ("write", plain::small(random)),
        _ => ("cas", Value::pair(plain::small(random), plain::small(random))),
    },
    apply: |state, _, f, argument| match (f, argument.as_pair()) {
        ("read", _) => plain::same(state, state[0].clone()),
        (_, None) => vec![(vec![argument.clone()], NIL)],
        (_, Some((from, to))) if *from == state[0] => vec![(vec![to.clone()], NIL)],
        _ => Vec::new(),
    },
    silent: &[],
};

const MODELS: [Plain; 11] = [
    CAS_REGISTER,
    KV,
    MULTI_REGISTER,
    VERSIONED_KV,
    plain::SET,
    plain::MULTISET,
    plain::FIFO_QUEUE,
    plain::STACK,
    plain::UNORDERED_QUEUE,
    plain::PRIORITY_QUEUE,
    plain::LOG,
];

#[test]
fn brute_force_refutes_every_history_with_an_unwritten_value() {
    for plain in MODELS {
        let (model, mut found) = (model_by_name(plain.model).unwrap(), 0);
        for seed in 0..cases(500) {
            // The first operation is removed, so what it wrote may have no other write.
            let whole = small(&mut Random(seed), &plain, 7);
            let rest = (1..whole.len()).filter(|at| whole.partner(*at) != Some(0));
            let history = History::new(rest.map(|at| whole.event(at).to_event())).unwrap();
            let objects = Linearizability::new(model.clone()).objects(&history).unwrap();
            if objects.iter().any(|object| model.unwritten(&object.calls).is_some()) {
                assert!(!linearizable(&plain, &history), "{}\n{}", plain.model, lines(&history));
                found += 1;
            }
        }
        assert!(found > 0, "{}", plain.model);
    }
}

#[test]
fn an_unwritten_value_is_found_among_many_unanswered_writes() {
    for (model, write, read, answer) in [
        ("cas-register", ":cas [# $]", ":read nil", ":read 99"),
        ("kv", ":append [0 \"#\"]", ":get [0 nil]", r#":get [0 "129"]"#),
        ("multi-register", r#":txn [["w" # $]]"#, r#":txn [["r" 0 nil]]"#, r#":txn [["r" 0 99]]"#),
        ("versioned-kv", ":put [# $]", ":get 0", ":get [0 99]"),
        ("log", ":append #", ":read 3", ":read [3 99]"),
        ("stack", ":push #", ":pop nil", ":pop 99"),
        ("fifo-queue", ":enqueue #", ":dequeue nil", ":dequeue 99"),
        ("unordered-queue", ":enqueue #", ":dequeue nil", ":dequeue 99"),
        ("priority-queue", ":insert #", ":dequeue nil", ":dequeue 99"),
        ("multiset", ":add #", ":read nil", ":read [1 99]"),
    ] {
        let write = |n: usize| write.replace('#', &(n % 8).to_string()).replace('$', &(n / 8).to_string());
        let mut text: Vec<String> = (0..60).map(|n| format!("{n} :invoke {}", write(n))).collect();
        if model == "cas-register" {
            text.push("60 :invoke :write 0".to_owned());
        }
        let history = history(&format!("{}\n61 :invoke {read}\n61 :ok {answer}", text.join("\n")));
        let budget = Budget { max_steps: 1_000, ..Budget::default() };
        for checker in [linearizable_by_name(model), sequential_by_name(model, Scope::Whole)] {
            let result = checker.unwrap().check(&history, &budget);
            assert_eq!(result.verdict, Verdict::Invalid, "{model}: {}", result.reason);
            assert_eq!(result.evidence[0].positions(), [history.len() - 2], "{model}");
        }
        let value = never_written(&history, &*linearizable_by_name(model).unwrap(), history.len() - 2, None);
        assert_eq!(value, (model != "kv").then_some(Value::Int(99)), "{model}");
    }
}

/// Leaving operations out must not create a violation, whichever operations the evidence blames.
#[test]
fn only_a_history_that_brute_force_refutes_has_a_counterexample() {
    for plain in MODELS {
        let checker = linearizable_by_name(plain.model).unwrap();
        let register = Linearizability::new(model_by_name("register").unwrap()).general_only();
        let refuted = register.check(&history("0 :invoke :read nil\n0 :ok :read 1"), &Budget::default());
        let Evidence::Linearizability(template) = &refuted.evidence[0] else { panic!("{refuted:?}") };
        for seed in 0..cases(250) {
            let mut random = Random(seed);
            let history = small(&mut random, &plain, 8);
            let mut blame = template.clone();
            let blamed = history.operations().filter(|_| random.percent(35));
            blame.window =
                blamed.map(|op| checkers::evidence::QuotedOperation::at(&history, op.call, false)).collect();
            blame.key = (plain.model == "kv").then_some(Value::Int(0));
            let real = checker.check(&history, &Budget::default()).evidence.into_iter().next();
            let evidence = real.unwrap_or(Evidence::Linearizability(blame));
            let found = shrink(&history, &*checker, &evidence, &Budget::default());
            assert_eq!(
                found.is_none(),
                linearizable(&plain, &history),
                "{}\n{}",
                plain.model,
                lines(&history)
            );
            assert!(found.is_none_or(|found| !linearizable(&plain, &found.history)), "{}", lines(&history));
        }
    }
}

#[test]
fn a_counterexample_does_not_grow_with_the_history() {
    for (model, round, violation, events) in [
        ("register", "write #", "read nil=298", 6),
        ("register", "write #", "read nil=3", 6),
        ("register", "write #", "read nil=-1", 2),
        ("cas-register", "write 1;cas [1 2];write 3;write 4", "read nil=3", 6),
        ("cas-register", "write 1;cas [1 1]", "read nil=99", 2),
        ("kv", "put [0 #]", "get [0 nil]=[0 298]", 6),
        ("kv", r#"put [0 "a#."];append [0 "b#."]"#, r#"get [0 nil]=[0 "a299."]"#, 6),
        ("multi-register", r#"txn [["w" 0 #]]"#, r#"txn [["r" 0 nil]]=[["r" 0 298]]"#, 6),
        ("fifo-queue", "enqueue #;dequeue nil=#", "enqueue -1;enqueue -2;dequeue nil=-2", 5),
        ("stack", "push #;pop nil=#", "push -1;push -2;pop nil=-1", 6),
        ("set", "add #", "contains 7=false", 4),
    ] {
        let rounds: Vec<String> = (0..300).map(|n| round.replace('#', &n.to_string())).collect();
        let completed = |operation: &str| {
            let (f, values) = operation.split_once(' ').unwrap();
            let (request, answer) = values.split_once('=').unwrap_or((values, values));
            format!("0 :invoke :{f} {request}\n0 :ok :{f} {answer}\n")
        };
        let history = history(
            &format!("{};{violation}", rounds.join(";")).split(';').map(completed).collect::<String>(),
        );
        let checker = linearizable_by_name(model).unwrap();
        let evidence = &checker.check(&history, &Budget::default()).evidence[0];
        let part = shrink(&history, &*checker, evidence, &Budget::default()).unwrap().history;
        assert_eq!(part.len(), events, "{model}, {violation}\n{}", lines(&part));
        assert_eq!(checker.check(&part, &Budget::default()).verdict, Verdict::Invalid);
    }
}
