//! Compares the lattice of consistency models with Elle's, and with the literature.

use std::collections::BTreeSet;

use checkers::transactions::consistency::{Anomaly, ConsistencyModel, boundary, ruled_out};
use serde_json::Value as Json;

use crate::corpus_path::corpus;

/// The anomalies that are not in Elle's lattice.
const NOT_IN_ELLE: [&str; 6] = [
    "garbage-read",
    "lost-append",
    "duplicate-appends",
    "duplicate-writes",
    "empty-transaction-graph",
    "cycle-search-incomplete",
];

fn strings(json: &Json) -> BTreeSet<String> {
    json.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned()).collect()
}

fn names(anomalies: impl Iterator<Item = Anomaly>) -> BTreeSet<String> {
    anomalies
        .map(|anomaly| anomaly.name().to_owned())
        .filter(|name| !NOT_IN_ELLE.contains(&&**name))
        .collect()
}

#[test]
fn lattice_matches_elle() {
    let Some(corpus) = corpus() else { return };
    let text = std::fs::read_to_string(corpus.join("transactions/consistency-oracle.json")).unwrap();
    let oracle: Json = serde_json::from_str(&text).unwrap();

    for name in strings(&oracle["all-models"]) {
        assert!(ConsistencyModel::by_name(&name).is_some(), "{name}");
    }
    for (alias, canonical) in oracle["canonical-names"].as_object().unwrap() {
        assert_eq!(ConsistencyModel::by_name(alias).unwrap().canonical_name(), canonical);
    }
    for (canonical, friendly) in oracle["friendly-names"].as_object().unwrap() {
        assert_eq!(ConsistencyModel::by_name(canonical).unwrap().name(), friendly);
    }
    let implies = oracle["model-implies-all"].as_object().unwrap();
    assert_eq!(implies.len(), ConsistencyModel::all().count());
    for (name, implied) in implies {
        let actual: BTreeSet<String> = ConsistencyModel::by_name(name)
            .unwrap()
            .implies()
            .iter()
            .map(|model| model.canonical_name().to_owned())
            .collect();
        assert_eq!(actual, strings(implied), "what {name} implies");
    }
    for (name, prohibited) in oracle["prohibited-by"].as_object().unwrap() {
        let actual = names(ConsistencyModel::by_name(name).unwrap().proscribes().iter());
        assert_eq!(actual, strings(prohibited), "what {name} proscribes");
    }
    let anomalies = oracle["anomaly-implies-all"].as_object().unwrap();
    assert_eq!(anomalies.len() + NOT_IN_ELLE.len(), Anomaly::all().count());
    for (name, implied) in anomalies {
        let actual = names(Anomaly::by_name(name).unwrap().implies().iter());
        assert_eq!(actual, strings(implied), "what {name} implies");
    }
    for (name, expected) in oracle["anomaly-boundary"].as_object().unwrap() {
        let actual = boundary([Anomaly::by_name(name).unwrap()].into_iter().collect());
        let texts = |models: Vec<&str>| models.into_iter().map(str::to_owned).collect::<BTreeSet<_>>();
        assert_eq!(texts(actual.not.names()), strings(&expected["not"]), "`not` for {name}");
        assert_eq!(texts(actual.also_not.names()), strings(&expected["also-not"]), "`also-not` for {name}");
    }
}

fn model(name: &str) -> ConsistencyModel {
    ConsistencyModel::by_name(name).expect(name)
}

/// The names and the order are from Adya's thesis (1999).
#[test]
fn models_have_their_names_and_their_order() {
    for (name, canonical) in [
        ("read-uncommitted", "PL-1"),
        ("read-committed", "PL-2"),
        ("repeatable-read", "PL-2.99"),
        ("snapshot-isolation", "PL-SI"),
        ("serializable", "PL-3"),
    ] {
        assert_eq!((model(name).canonical_name(), model(canonical).name()), (canonical, name));
    }
    let implies = |stronger, weaker| model(stronger).implies().contains(model(weaker));
    for chain in [["PL-SS", "PL-3", "PL-2.99", "PL-2", "PL-1"], ["PL-SI", "PL-FCV", "PL-2+", "PL-2L", "PL-2"]]
    {
        assert!(chain.windows(2).all(|pair| implies(pair[0], pair[1])), "{chain:?}");
    }
    assert!(!implies("PL-SI", "PL-2.99") && !implies("PL-2.99", "PL-SI"));
}

#[test]
fn a_stronger_model_implies_and_proscribes_more() {
    for stronger in ConsistencyModel::all() {
        let (implied, proscribed) = (stronger.implies(), stronger.proscribes());
        for weaker in implied.iter() {
            // This also excludes a cycle, because no model implies itself.
            assert_eq!(implied.union(weaker.implies()), implied, "{stronger} and {weaker}");
            assert_eq!(proscribed.union(weaker.proscribes()), proscribed, "{stronger} and {weaker}");
        }
    }
}

#[test]
fn an_anomaly_rules_out_the_weakest_model_that_proscribes_it() {
    for (anomaly, weakest) in [
        ("G0", "read-uncommitted"),
        ("G1a", "read-committed"),
        ("G1b", "read-committed"),
        ("G1c", "read-committed"),
        ("G-single", "consistent-view"),
        ("G-nonadjacent", "snapshot-isolation"),
        ("G2-item", "repeatable-read"),
        ("G2", "serializable"),
    ] {
        let found = boundary([Anomaly::by_name(anomaly).unwrap()].into_iter().collect());
        assert_eq!(found.not.names(), [weakest], "{anomaly}");
        let stronger = ConsistencyModel::all().filter(|other| other.implies().contains(model(weakest)));
        assert_eq!(found.also_not.iter().collect::<Vec<_>>(), stronger.collect::<Vec<_>>(), "{anomaly}");
    }
}

#[test]
fn ruled_out_distributes_over_union() {
    let all: Vec<Anomaly> = Anomaly::all().collect();
    for one in &all {
        for other in &all {
            let set = |anomalies: &[Anomaly]| ruled_out(anomalies.iter().copied().collect());
            assert_eq!(set(&[*one, *other]), set(&[*one]).union(set(&[*other])), "{one} and {other}");
        }
    }
}
