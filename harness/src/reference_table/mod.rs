//! Holds every workload and promise against every reference store. `table.txt` has the right results.
//!
//! | module | contents |
//! |---|---|
//! | `table` | reads `table.txt` |
//! | `judge` | simulates a run, and checks its history in each way that a user can |
//! | `page` | the excerpt in `docs/workloads.md` |
//!
//! `STORMGLASS_TABLE=set` limits the test to the sections whose heading starts like that.

mod judge;
mod page;
mod table;

use std::sync::Mutex;

use workloads::reference::Behavior;

use judge::{Judged, Setup, Way};
use table::{Expected, Section};

/// Each rate on one and on three nodes. Each of three nodes is the odd one once, so that its final read is once the
/// first and once the last.
const SETUPS: [Setup; 6] = [
    Setup { nodes: 3, rate: None, odd_node: 2 },
    Setup { nodes: 3, rate: Some(100), odd_node: 1 },
    Setup { nodes: 3, rate: Some(0), odd_node: 3 },
    Setup { nodes: 1, rate: None, odd_node: 1 },
    Setup { nodes: 1, rate: Some(100), odd_node: 1 },
    Setup { nodes: 1, rate: Some(0), odd_node: 1 },
];

const WAYS: [Way; 3] = [Way::Run, Way::RunWithWorkload, Way::File];

struct Cell<'a> {
    section: &'a Section,
    promise: Option<&'a str>,
    /// The position of the promise in its section. The default has 0.
    rank: usize,
    behavior: Behavior,
    expected: Expected<'a>,
}

fn cells(sections: &[Section]) -> Vec<Cell<'_>> {
    let mut cells = Vec::new();
    for section in sections {
        for (rank, promise) in section.promises().into_iter().enumerate() {
            let cell = |&behavior| Cell {
                section,
                promise,
                rank,
                behavior,
                expected: section.expected(behavior, promise),
            };
            cells.extend(Behavior::ALL.iter().map(cell));
        }
    }
    cells
}

impl Cell<'_> {
    /// Returns the runs that test this cell, each with the way in which it is checked again.
    fn runs(&self) -> Vec<(Setup, Way)> {
        let setups = SETUPS.into_iter().filter(|setup| setup.nodes > 1 || !self.behavior.needs_replicas());
        let turn = self.rank + self.behavior as usize;
        let way = |at: usize| WAYS[at % WAYS.len()];
        match self.expected {
            Expected::Unaffected if self.rank > 0 => Vec::new(),
            Expected::Unaffected => vec![(SETUPS[0], way(turn))],
            // The weaker isolation levels share their operations with the default, and take turns at the rates.
            _ if self.section.has_levels() && self.rank > 0 => vec![(SETUPS[turn % 3], way(turn / 3))],
            _ => setups.enumerate().map(|(at, setup)| (setup, way(turn + at + at / 3))).collect(),
        }
    }

    /// Returns how a run departs from the table.
    fn mismatch(&self, setup: Setup, way: Way) -> Option<String> {
        let waits = self.section.heading.contains("lock")
            || matches!(self.behavior, Behavior::NoIsolation | Behavior::LateRequests);
        let run = |behavior| Judged::of((self.section, self.promise), behavior, waits, setup, way);
        let judged = run(self.behavior);
        let problem = match self.section.expected_on(setup.nodes, self.behavior, self.promise) {
            _ if judged.disagreement.is_some() => judged.disagreement.clone(),
            Expected::Missing => Some("the table has no such cell".to_owned()),
            Expected::Unaffected => {
                let is_same = run(Behavior::Correct).operations().eq(judged.operations());
                (!is_same).then(|| "the behavior affects the workload".to_owned())
            }
            expected => (!expected.matches(&judged.result)).then(|| format!("expected {expected:?}")),
        }?;
        let (heading, promise) = (&self.section.heading, self.promise.unwrap_or("*"));
        Some(format!(
            "{heading} | {} | {promise} | {} | {problem} | {} | {}",
            self.behavior.name(),
            judged.result,
            judged.reason,
            judged.command
        ))
    }
}

#[test]
fn every_workload_judges_every_reference_store_as_the_table_says() {
    let mut sections = table::read();
    let only = std::env::var("STORMGLASS_TABLE").unwrap_or_default();
    sections.retain(|section| section.heading.starts_with(&only));
    let cells = cells(&sections);
    let runs: Vec<_> =
        cells.iter().flat_map(|cell| cell.runs().into_iter().map(move |run| (cell, run))).collect();
    println!("{} sections, {} cells, {} runs", sections.len(), cells.len(), runs.len());
    let (left, mismatches) = (Mutex::new(runs.iter()), Mutex::new(Vec::new()));
    let next = || left.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(|| {
                let found: Vec<_> = std::iter::from_fn(next)
                    .filter_map(|(cell, (setup, way))| cell.mismatch(*setup, *way))
                    .collect();
                mismatches.lock().unwrap().extend(found);
            });
        }
    });
    let mut mismatches = mismatches.into_inner().unwrap();
    mismatches.sort();
    assert!(
        mismatches.is_empty(),
        "{} of {} runs differ:\n{}",
        mismatches.len(),
        runs.len(),
        mismatches.join("\n")
    );
}

#[test]
fn every_workload_and_promise_has_its_cells() {
    let sections = table::read();
    let target = targets::by_name("reference").unwrap();
    for entry in workloads::all() {
        let name = entry.name;
        assert!(target.workloads().contains(&name), "the reference store does not serve `{name}`");
        let section = sections.iter().find(|section| section.heading == name);
        let listed = section.unwrap_or_else(|| panic!("table.txt has no section `{name}`")).promises();
        for promise in promises_of(entry) {
            assert!(listed.contains(&Some(&promise)), "table.txt lacks the promise `{promise}` of `{name}`");
        }
    }
    for Cell { section, promise, behavior, expected, .. } in cells(&sections) {
        assert_ne!(expected, Expected::Missing, "{}, {promise:?}, {}", section.heading, behavior.name());
    }
}

/// Returns the values of `--opt promise`, as far as its help, its error or `list consistency` names them.
fn promises_of(entry: &workloads::registry::Entry) -> Vec<String> {
    let mut workload = (entry.build)();
    let option = crate::plan::workload_option(workload.as_ref(), "promise");
    let Some(setting) = workload.settings().iter().find(|setting| setting.name == option) else {
        return Vec::new();
    };
    let text = format!("{} {}", setting.summary, workload.set(option, "?").unwrap_err());
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let is_level = setting.name == "isolation";
    let named: Vec<&str> = if is_level { table::levels() } else { words.collect() };
    named.into_iter().filter(|word| workload.set(option, word).is_ok()).map(str::to_owned).collect()
}
