//! Holds every workload and promise against every reference store. `table.txt` has the right results.
//!
//! | module | contents |
//! |---|---|
//! | `table` | reads `table.txt` |
//! | `judge` | simulates a run, and checks its history in each way that a user can |
//! | `page` | the excerpt in this folder's `README.md` |
//!
//! `STORMGLASS_TABLE=set` limits the test to the sections whose heading starts like that. The name of a
//! behavior limits it to that store.

mod judge;
mod page;
mod table;

use std::sync::Mutex;

use workloads::internal::reference::Behavior;

use judge::{Judged, Occasion, Setup, Verdict, Way};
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

/// These have the checkers of `set` and `counter`, so one setup for each cell is enough.
const VARIANTS: [&str; 4] = ["broadcast", "g-set", "g-counter", "pn-counter"];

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
    fn turn(&self) -> usize {
        self.rank + self.behavior as usize
    }

    /// Returns whether the cell is tested on a run under the default promise. The weaker isolation levels have the
    /// same operations as that, and differ only in how long they wait for a replica.
    fn shares_run(&self) -> bool {
        let has_own_run = matches!(self.behavior, Behavior::Correct | Behavior::LaggingReplica);
        self.section.has_levels() && self.rank > 0 && !has_own_run
    }

    /// Returns the setups that test this cell. The weaker isolation levels take turns at the rates.
    fn setups(&self) -> &'static [Setup] {
        match self.expected {
            Expected::Unaffected if self.rank > 0 => &[],
            Expected::Unaffected => &SETUPS[..1],
            _ if self.section.has_levels() && self.rank > 0
                || VARIANTS.contains(&self.section.heading.as_str()) =>
            {
                std::slice::from_ref(&SETUPS[self.turn() % 3])
            }
            _ if self.behavior.needs_replicas() => &SETUPS[..3],
            _ => &SETUPS,
        }
    }

    /// Returns how the results of checking a run in some way depart from the table.
    fn mismatch(&self, setup: Setup, run: &Judged, way: Way) -> Option<String> {
        let checked = run.check(way, self.promise.filter(|_| self.shares_run()));
        let results = checked.as_ref().ok().filter(|_| self.shares_run()).unwrap_or(&run.results);
        let verdict = Verdict::of(results);
        let problem = match (&checked, self.section.expected_on(setup.nodes, self.behavior, self.promise)) {
            (Err(error), _) => format!("{way:?} is refused: {error}"),
            (Ok(again), _) if Verdict::of(again) != verdict => format!("{way:?} gives {}", again.reason),
            (_, Expected::Unaffected) => {
                let correct =
                    Judged::of((self.section, self.promise), Behavior::Correct, self.behavior, setup);
                (!correct.operations().eq(run.operations()))
                    .then(|| "the behavior affects the workload".to_owned())?
            }
            (_, expected) => (!expected.matches(&verdict)).then(|| format!("expected {expected:?}"))?,
        };
        let (heading, behavior, promise) =
            (&self.section.heading, self.behavior.name(), self.promise.unwrap_or("*"));
        Some(format!(
            "{heading} | {behavior} | {promise} | {verdict} | {problem} | {} | {}",
            results.reason, run.command
        ))
    }
}

/// Performs a run of a cell, and tests the cells that share it too. Each way of checking has two of the six setups.
fn mismatches(cell: &Cell<'_>, at: usize, all: &[Cell<'_>]) -> Vec<String> {
    let setup = cell.setups()[at];
    let run = Judged::of((cell.section, cell.promise), cell.behavior, cell.behavior, setup);
    let is_sharing = |other: &&Cell<'_>| {
        cell.rank == 0
            && std::ptr::eq(other.section, cell.section)
            && other.behavior == cell.behavior
            && other.shares_run()
            && other.setups() == [setup]
    };
    let tested = std::iter::once(cell).chain(all.iter().filter(is_sharing));
    tested.filter_map(|cell| cell.mismatch(setup, &run, WAYS[(cell.turn() / 3 + at + at / 3) % 3])).collect()
}

#[test]
fn every_workload_judges_every_reference_store_as_the_table_says() {
    let mut sections = table::read();
    let only = std::env::var("STORMGLASS_TABLE").unwrap_or_default();
    let only_behavior = Behavior::by_name(&only);
    sections.retain(|section| only_behavior.is_some() || section.heading.starts_with(&only));
    let mut cells = cells(&sections);
    cells.retain(|cell| only_behavior.is_none_or(|behavior| cell.behavior == behavior));
    let own = cells.iter().filter(|cell| !cell.shares_run());
    let mut runs: Vec<_> = own.flat_map(|cell| (0..cell.setups().len()).map(move |at| (cell, at))).collect();
    // `ci/test` has time for every second setup of a cell.
    if std::env::var_os("STORMGLASS_NIGHTLY").is_none() {
        runs.retain(|(cell, at)| cell.setups().len() == 1 || (cell.turn() + at).is_multiple_of(2));
    }
    println!("{} cells, {} runs", cells.len(), runs.len());
    let (left, found) = (Mutex::new(runs.iter()), Mutex::new(Vec::new()));
    let next = || left.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(2, usize::from) {
            scope.spawn(|| {
                let own = std::iter::from_fn(next).flat_map(|(cell, at)| mismatches(cell, *at, &cells));
                let own: Vec<_> = own.collect();
                found.lock().unwrap().extend(own);
            });
        }
    });
    let mut found = found.into_inner().unwrap();
    found.sort();
    assert!(found.is_empty(), "{} verdicts differ:\n{}", found.len(), found.join("\n"));
}

#[test]
fn further_runs_with_and_without_a_conflict_end_as_the_table_says() {
    let mut found = Vec::new();
    for section in &table::read() {
        for (occasion, behavior, expected) in section.occasions() {
            let run = Judged::on(occasion, section, behavior);
            let verdict = Verdict::of(&run.results);
            let lacks_conflict = run.results.coverage.missing_conflict.is_some();
            let is_right = expected.matches(&verdict) && lacks_conflict == (occasion == Occasion::OneClient);
            if !is_right || Verdict::of(&run.check(Way::Run, None).unwrap()) != verdict {
                found.push(format!(
                    "{} | {verdict} | expected {expected:?} | {}",
                    run.command, run.results.reason
                ));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn a_history_in_maelstroms_format_gets_the_verdict_of_its_run() {
    use Behavior::{Correct, EmptyNode, InventsValues, LaggingReplica};
    let others = ["echo", "unique-ids", "register", "append", "rw-register", "kafka"];
    for section in
        table::read().iter().filter(|it| [&VARIANTS[..], &others].concat().contains(&it.heading.as_str()))
    {
        for (behavior, rank) in [(Correct, 0), (LaggingReplica, 0), (EmptyNode, 1), (InventsValues, 0)] {
            let promise = section.promises().get(rank).copied().flatten();
            let run = Judged::of((section, promise), behavior, behavior, SETUPS[0]);
            let again = run.check_as_maelstroms();
            assert!(Verdict::of(&again) == Verdict::of(&run.results), "{}: {}", run.command, again.reason);
        }
    }
}

#[test]
fn every_workload_and_promise_has_its_cells() {
    let sections = table::read();
    let target = targets::internal::built_in_target("reference").unwrap();
    for entry in workloads::all() {
        let name = entry.name;
        assert!(target.about().workloads.contains(&name), "the reference store does not serve `{name}`");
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
    let option = crate::engine::plan::workload_option(workload.as_ref(), "promise");
    let Some(setting) = workload.settings().iter().find(|setting| setting.name == option) else {
        return Vec::new();
    };
    let text = format!("{} {}", setting.summary, workload.set(option, "?").unwrap_err());
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let is_level = setting.name == "isolation";
    let named: Vec<&str> = if is_level { table::levels() } else { words.collect() };
    named.into_iter().filter(|word| workload.set(option, word).is_ok()).map(str::to_owned).collect()
}
