//! Systems that did not start empty.

use checkers::initial::Initial;
use checkers::registry::{self, MODELS};
use checkers::sequential::Scope;
use checkers::transactions::Level;
use checkers::transactions::history::Holds;
use checkers::{Budget, CheckResult, Checker, History, Value, Verdict};

use crate::answers::serial;
use crate::invariants::script;
use crate::untested::by_definition;

fn initial(json: &str) -> Initial {
    Initial::of(serde_json::from_str::<Value>(json).unwrap())
}

fn check_from(checker: &dyn Checker, history: &History, json: &str) -> CheckResult {
    initial(json).check(checker, history, &Budget::default())
}

/// Asserts that the history is valid from `right` and invalid from `wrong`, and that the evidence cites
/// only recorded events.
fn assert_depends(checker: &dyn Checker, history: &History, right: &str, wrong: &str) {
    let case = format!("{} of {:?}", checker.name(), checker.state());
    let valid = check_from(checker, history, right);
    assert_eq!(by_definition(&valid), Verdict::Valid, "{case} from {right}: {}", valid.reason);
    let invalid = check_from(checker, history, wrong);
    assert_eq!(invalid.verdict, Verdict::Invalid, "{case} from {wrong}: {}", invalid.reason);
    let text = serde_json::to_string(&invalid).unwrap();
    assert!(!text.contains("4294967295") && !text.contains("1000000"), "{case}: {text}");
    for call in invalid.evidence.iter().flat_map(|evidence| evidence.positions()) {
        assert!(history.get(call).is_some_and(|event| event.is_invoke()), "{case}: {text}");
    }
}

/// Name, the right and a wrong initial state, operations.
const OF_MODELS: &[[&str; 4]] = &[
    ["register", "0", "1", "read null 0; write 1 1; read null 1"],
    ["cas-register", "0", "null", "cas [0,1] [0,1]; write 0 0; read null 0"],
    ["multi-register", r#"{"x":1,"2":5}"#, "1", r#"read ["x"] {"x":1}; txn [["r",2,null]] [["r",2,5]]"#],
    ["kv", r#""a""#, r#""c""#, r#"append [1,"b"] [1,"b"]; get [1,null] [1,"ab"]"#],
    ["versioned-kv", "3", "4", r#"get "x" ["x",3]; cas ["y",[3,4]] {"revision":2}"#],
    ["mutex", r#""held""#, r#""free""#, "release null null; acquire null null"],
    ["owned-mutex", "0", "1", "release null null; acquire null null"],
    ["semaphore-2", "1", "2", "release 1 1; acquire 2 2"],
    ["fenced-lock", r#"{"held":4}"#, "4", "release 4 4; acquire null 5"],
    ["fenced-lock", "4", "5", "acquire null 5"],
    ["set", "[1]", "[1,3]", "add 2 2; read null [1,2]"],
    ["multiset", "[1,1]", "[1]", "read null [1,1]"],
    ["fifo-queue", "[1,2]", "[2,1]", "dequeue null 1; dequeue null 2"],
    ["unordered-queue", "[1]", "[1,2]", "dequeue null 1; dequeue null null"],
    ["priority-queue", "[3,2]", "[2,1]", "dequeue null 2"],
    ["stack", "[1,2]", "[2,1]", "pop null 2; pop null 1"],
    ["log", "[7]", "[7,9]", "append 8 [8,1]; read 0 [0,7]"],
    ["counter", "-5", "5", "add 1 1; read null -4"],
];

const OF_CHECKERS: &[[&str; 4]] = &[
    ["staleness", "0", "5", "write 1 1; read null 0"],
    ["staleness", "null", "0", "write 1 1; read null null"],
    ["staleness", r#"{"7":0}"#, r#"{"8":0}"#, "read [7,null] [7,0]"],
    ["set", "[1]", "[1,3]", "add 2 2; read null [1,2]"],
    ["set-full", "[1]", "[1,3]", "add 2 2; read null [1,2]"],
    ["set-full-linearizable", "[1]", "[]", "add 2 2; read null [1,2]"],
    ["queue", "[1]", "[2]", "dequeue null 1"],
    ["total-queue", "[1]", "[1,2]", "drain null [1]"],
    ["counter", "10", "11", "add 1 1; read null 11"],
    ["unique-ids", "[1]", "[2]", "generate null 2"],
    ["bank", "5", "6", r#"transfer {"from":0,"to":1,"amount":1} null; read null {"0":4,"1":6}"#],
    ["bank", "[4,6]", r#"{"0":6,"1":4}"#, r#"read null {"0":4,"1":6}"#],
    ["causal-reverse", "[1]", "[3]", "write 2 2; read null [1,2]"],
    ["monotonic", "[1]", "[0,1]", "add null 2; read null [1,2]"],
    ["lock-safety", "4", "6", "use 4 4; acquire null 5"],
    ["durability", "1", "2", "read null 1"],
    [
        "kafka",
        "[7]",
        "[6]",
        r#"send [["send","x",8]] [["send","x",[1,8]]]; poll [["poll"]] [["poll",{"x":[[0,7],[1,8]]}]]"#,
    ],
    [
        "long-fork",
        "0",
        "9",
        r#"read null [["r",1,0],["r",2,0]]; write [["w",1,1]] [["w",1,1]]; read null [["r",1,1],["r",2,0]]"#,
    ],
    ["rw-register", "0", "9", REGISTERS],
    ["list-append", "[1,2]", "[2,1]", LISTS],
];

const REGISTERS: &str =
    r#"txn [["r",1,null],["w",1,3]] [["r",1,0],["w",1,3]]; txn [["r",1,null]] [["r",1,3]]"#;
const LISTS: &str = r#"txn [["append",1,1]] [["append",1,1]]; txn [["r",1,null]] [["r",1,[1,2,1]]]"#;

/// Runs the case on a single object and under the key `k`.
fn alone_and_per_key(
    [name, right, wrong, operations]: [&str; 4],
    checker: impl Fn(&str) -> Box<dyn Checker>,
) {
    assert_depends(checker(name).as_ref(), &serial(operations, None), right, wrong);
    let [right, wrong] = [right, wrong].map(|value| format!(r#"{{"k":{value}}}"#));
    assert_depends(
        checker(&format!("per-key-{name}")).as_ref(),
        &serial(operations, Some("k")),
        &right,
        &wrong,
    );
}

#[test]
fn every_model_starts_from_the_given_state() {
    for model in MODELS {
        assert!(OF_MODELS.iter().any(|[name, ..]| *name == model.name.trim_start_matches("per-key-")));
    }
    for case in OF_MODELS {
        alone_and_per_key(*case, |name| registry::linearizable_by_name(name).unwrap());
        for scope in [Scope::Whole, Scope::PerKey] {
            alone_and_per_key(*case, |name| registry::sequential_by_name(name, scope).unwrap());
        }
    }
}

#[test]
fn every_checker_with_a_state_starts_from_the_given_one() {
    for case in OF_CHECKERS {
        alone_and_per_key(*case, |name| registry::checker_by_name(name).unwrap());
    }
}

#[test]
fn no_order_puts_an_operation_before_the_initial_state() {
    let finds_nothing = serial(r#"txn [["r",1,null]] [["r",1,null]]"#, None);
    for level in Level::all() {
        for (holds, operations, right, wrong) in
            [(Holds::Registers, REGISTERS, "0", "9"), (Holds::Lists, LISTS, "[1,2]", "[1]")]
        {
            let checker = registry::isolation_by_name(level.name(), holds).unwrap();
            assert_depends(checker.as_ref(), &serial(operations, None), right, wrong);
            assert_eq!(check_from(checker.as_ref(), &finds_nothing, right).verdict, Verdict::Invalid);
        }
    }
    let sequential = registry::sequential_by_name("register", Scope::Whole).unwrap();
    for operations in ["read null null", "write 1 1; read null 0", "write 1 1; write 1 1; read null 0"] {
        assert_eq!(check_from(sequential.as_ref(), &serial(operations, None), "0").verdict, Verdict::Invalid);
    }
    let lagging = script("0 invoke write 1\n0 ok write 1\n1 invoke read\n1 ok read 0");
    assert_depends(sequential.as_ref(), &lagging, "0", "2");
}

#[test]
fn unusable_initial_state_gives_unknown() {
    for (name, state, operations, reason) in [
        ("counter", r#""a""#, "read null 1", "must be an integer"),
        ("set", "1", "read null [1]", "must be a list"),
        ("semaphore-2", "3", "release 1 1", "from 0 to 2"),
        ("mutex", r#""held""#, "", "no client operation"),
        ("bank", r#"{"0":1}"#, r#"read null {"0":1,"1":1}"#, "no balance for the account `1`"),
        ("rw-register", "3", REGISTERS, "also its initial value"),
        ("versioned-kv", "3", r#"get "x" ["x",{"value":3,"version":9}]"#, "versions and revisions"),
    ] {
        let checker =
            registry::linearizable_by_name(name).or_else(|| registry::checker_by_name(name)).unwrap();
        let result = check_from(checker.as_ref(), &serial(operations, None), state);
        assert!(result.verdict == Verdict::Unknown && result.reason.contains(reason), "{result:?}");
    }
}

#[test]
fn unwritten_value_suggests_initial_flag() {
    for [name, right, _, operations] in OF_CHECKERS {
        let checker = registry::checker_by_name(name).unwrap();
        let result = checker.check(&serial(operations, None), &Budget::default());
        if result.verdict == Verdict::Invalid {
            let names_it = result.evidence.iter().any(|evidence| evidence.sentence().contains("--initial"));
            assert!(names_it, "{name} without {right}: {}", result.reason);
        }
    }
}
