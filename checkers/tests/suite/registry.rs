//! The names of the registry resolve.
//!
//! These tests reach every checker. As unit tests, they would have all checkers optimised a second time.

use checkers::Checker;
use checkers::internal::{Facts, UndoneBy};
use checkers::invariants::Composition;
use checkers::model::Model;
use checkers::registry::{
    CHECKERS, MODELS, TRANSACTION_CONSISTENCY, accepts_keys, checker_by_name, isolation_by_name,
    linearizable_by_name, model_by_name,
};
use checkers::transactions::history::Holds;
use checkers::transactions::isolation::Level;

#[test]
fn only_keyed_entries_accept_keys() {
    assert!(["kv", "lock-waits", "per-key-set"].into_iter().all(accepts_keys));
    assert!(!["register", "set", "semaphore-3", "no-such"].into_iter().any(accepts_keys));
}

#[test]
fn a_checker_and_its_wrappers_agree_with_its_entry() {
    for name in CHECKERS.iter().flat_map(|it| [it.name.to_owned(), format!("per-key-{}", it.name)]) {
        let Some(checker) = checker_by_name(&name) else { continue };
        let facts = Facts::by_name(&name);
        assert_eq!(Facts::of(checker.as_ref()), facts, "{name}");
        let composed = Composition::new("all").with_named("one", checker);
        assert_eq!(composed.needs_the_end(), facts.undone_by == UndoneBy::Anything, "{name}");
    }
}

#[test]
fn listed_names_resolve() {
    for listed in MODELS {
        assert!(linearizable_by_name(listed.name).is_some(), "{}", listed.name);
        let lifted = format!("per-key-{}", listed.name.trim_start_matches("per-key-"));
        for name in [listed.name, &lifted] {
            assert_eq!(model_by_name(name).unwrap().name(), name);
        }
    }
    let with_model = ["linearizable", "sequential", "sequential-per-key"];
    let alone = CHECKERS.iter().filter(|listed| !with_model.contains(&listed.name));
    for listed in alone {
        assert_eq!(checker_by_name(listed.name).unwrap().name(), listed.name);
    }
    assert!(linearizable_by_name("queue").is_none() && checker_by_name("no-such").is_none());
    assert_eq!(checker_by_name("per-key-bank").unwrap().name(), "per-key-bank");
    assert!(checker_by_name("per-key-per-key-bank").is_none() && checker_by_name("per-key-").is_none());
}

#[test]
fn every_level_is_listed() {
    let listed: Vec<&str> = TRANSACTION_CONSISTENCY.iter().map(|listed| listed.name).collect();
    assert_eq!(listed, Level::all().map(Level::name).collect::<Vec<_>>());
    assert!(listed.iter().all(|level| isolation_by_name(level, Holds::Lists).is_some()));
}
