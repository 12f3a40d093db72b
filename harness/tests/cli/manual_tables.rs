//! The reference tables of the manual agree with `stormglass list`.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use crate::program::{finish, stormglass};

const DATABASES: &str = include_str!("../../../docs/systems/databases.md");
const ENDPOINTS: &str = include_str!("../../../docs/systems/running-servers.md");
const FAULTS: &str = include_str!("../../../docs/reference/faults.md");
const LOCKS: &str = include_str!("../../../docs/systems/locks.md");
const MEASUREMENTS: &str = include_str!("../../../docs/about/measurements.md");
const WORKLOADS: &str = include_str!("../../../docs/reference/workloads.md");

/// The entries of one topic of `stormglass list`.
struct Listing(Vec<Json>);

impl Listing {
    fn of(topic: &str) -> Self {
        let listed = finish(stormglass(["list", topic, "--json"])).with_code(0).json();
        Listing(listed[topic].as_array().expect("a list").clone())
    }

    fn names(&self) -> BTreeSet<&str> {
        self.0.iter().map(|entry| entry["name"].as_str().expect("a name")).collect()
    }

    fn entry(&self, name: &str) -> &Json {
        self.0.iter().find(|entry| entry["name"] == name).unwrap_or_else(|| panic!("{name} is not listed"))
    }

    /// Returns the texts of an entry's details with this label.
    fn details(&self, name: &str, label: &str) -> Vec<&str> {
        let details = self.entry(name)["more"].as_array().expect("a list");
        details.iter().filter_map(|detail| detail[label].as_str()).collect()
    }

    /// Asserts that the entry has the option of `setting`, such as `wait=2`.
    fn assert_has_option(&self, name: &str, setting: &str) {
        let option = setting.split('=').next();
        let is_listed = self.details(name, "option").iter().any(|text| text.split(':').next() == option);
        assert!(is_listed, "{name} has no option for {setting}");
    }
}

/// Returns the cells of each row of the tables whose header starts with `header`.
fn rows<'a>(page: &'a str, header: &str) -> Vec<Vec<&'a str>> {
    let tables = page.split("\n\n").filter(|block| block.starts_with(header));
    let lines = tables.flat_map(|table| table.lines().skip(2));
    let rows: Vec<Vec<&str>> = lines.map(|line| line.split('|').skip(1).collect()).collect();
    assert!(!rows.is_empty(), "no table starts with {header}");
    rows
}

fn code_spans(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Returns the code spans in one column of those tables.
fn column<'a>(page: &'a str, header: &str, index: usize) -> BTreeSet<&'a str> {
    rows(page, header).into_iter().flat_map(|row| code_spans(row[index])).collect()
}

#[test]
fn every_real_system_has_a_row_with_its_default_workload() {
    let (targets, header) = (Listing::of("targets"), "| target | system |");
    let mut real = targets.names();
    // The course introduces the built-in servers, and the page on workloads the reference store.
    real.retain(|name| !targets.entry(name)["summary"].as_str().unwrap().starts_with("built-in"));
    real.remove("reference");
    // It runs a program of the user, and has a page of its own.
    real.remove("maelstrom");
    assert_eq!(column(DATABASES, header, 0), real);
    for row in rows(DATABASES, header) {
        for name in code_spans(row[0]) {
            let default = targets.details(name, "workloads")[0].split(", ").next();
            assert_eq!(default, Some(code_spans(row[3])[0]), "{name}");
        }
    }
}

#[test]
fn every_workload_is_documented() {
    for name in Listing::of("workloads").names() {
        assert!(WORKLOADS.contains(&format!("`{name}`")), "the page on workloads does not name {name}");
    }
}

#[test]
fn the_documented_options_exist() {
    let (targets, workloads) = (Listing::of("targets"), Listing::of("workloads"));
    for (listing, page, header) in
        [(&targets, DATABASES, "| target | `--opt` |"), (&workloads, WORKLOADS, "| workload | `--opt` |")]
    {
        for row in rows(page, header) {
            for name in code_spans(row[0]) {
                listing.assert_has_option(name, code_spans(row[1])[0]);
            }
        }
    }
    for setting in column(DATABASES, "| `--opt` of `redis` |", 0) {
        targets.assert_has_option("redis", setting);
    }
    for setting in column(LOCKS, "| `--opt` |", 0) {
        workloads.assert_has_option("lock", setting);
    }
    for name in ["redis", "etcd"] {
        for flags in column(DATABASES, &format!("| to test | flags of `stormglass run {name}` |"), 1) {
            for setting in flags.split("--opt ").skip(1) {
                targets.assert_has_option(name, setting.trim_start_matches('\''));
            }
        }
    }
}

#[test]
fn every_fault_is_documented() {
    let (faults, header) = (Listing::of("faults"), "| class |");
    assert_eq!(column(FAULTS, header, 0), faults.names());

    let on_endpoints = column(ENDPOINTS, "| fault |", 0);
    let shapes: BTreeSet<&str> = faults.details("partition", "shapes")[0].split(", ").collect();
    let mut documented = column(FAULTS, "| shape |", 0);
    documented.extend(["unreachable", "no-clients", "one-client"]);
    assert_eq!(documented, shapes);

    for row in rows(FAULTS, header) {
        for class in code_spans(row[0]) {
            for text in faults.details(class, "variety") {
                // The text is like `clock:jump=… (…): steps the clock`.
                let variety = text.split([':', '=', '@', ' ']).nth(1).unwrap();
                let name = format!("{class}:{variety}");
                let is_documented = variety == "NAME"
                    || code_spans(row[1]).contains(&variety)
                    || on_endpoints.iter().any(|span| span.split('=').next() == Some(name.as_str()))
                    || [FAULTS, DATABASES].iter().any(|page| page.contains(&format!("`{name}`")));
                assert!(is_documented, "{name}");
            }
        }
    }
}

#[test]
fn the_measured_bugs_exist() {
    let bugs = Listing::of("bugs");
    let known = bugs.names();
    for name in column(MEASUREMENTS, "| method | found | exceptions |", 2) {
        assert!(known.contains(name), "{name} is not a seeded bug");
    }
}

#[test]
fn the_documented_anomalies_exist() {
    let anomalies = Listing::of("anomalies");
    let known = anomalies.names();
    for (page, header, index) in [
        (LOCKS, "| anomaly |", 0),
        (WORKLOADS, "| anomaly |", 0),
        (WORKLOADS, "| workload | what clients do |", 2),
        (DATABASES, "| database | level |", 4),
        (DATABASES, "| `--opt delivery` |", 3),
    ] {
        for name in column(page, header, index) {
            assert!(known.contains(name), "{name} is not an anomaly");
        }
    }
}
