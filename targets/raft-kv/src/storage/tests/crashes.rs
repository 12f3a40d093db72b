//! Injects a kill, power failure or disk error at every I/O step, and a second one during recovery. Then
//! checks that no acknowledged data is missing.

use super::sim_directory::{IoFault, SimDirectory, Surviving};
use super::*;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The logical stored state: the term and vote, the snapshot's last entry, and later entries.
#[derive(Debug, Clone, PartialEq)]
struct View {
    hard: HardState,
    snapshot: (Index, Term),
    entries: Vec<(Index, Term)>,
}

impl View {
    fn of(durable: &Durable) -> Self {
        let snapshot = durable.snapshot.as_ref().map_or((0, 0), |s| (s.meta.index, s.meta.term));
        assert!(durable.log.base().0 <= snapshot.0 && durable.log.term(snapshot.0) == Some(snapshot.1));
        let mut entries = terms(durable);
        entries.retain(|(index, _)| *index > snapshot.0);
        View { hard: durable.hard, snapshot, entries }
    }

    fn last_index(&self) -> Index {
        self.snapshot.0 + self.entries.len() as u64
    }
}

fn apply(durable: &mut Durable, op: &Persist) {
    match op.clone() {
        Persist::HardState(hard) => durable.hard = hard,
        Persist::Entries(entries) => {
            for entry in entries {
                durable.log.truncate_from(entry.index);
                durable.log.push(entry);
            }
        }
        Persist::Snapshot { snapshot, base, tail } => {
            durable.snapshot = Some(snapshot);
            durable.log = Log::new(base, tail);
        }
    }
}

fn snapshot(at: (Index, Term), base: (Index, Term), tail: &[(Index, Term)]) -> Persist {
    let mut snapshot = Snapshot::default();
    (snapshot.meta.index, snapshot.meta.term) = at;
    let tail = tail.iter().map(|(index, term)| entry(*index, *term)).collect();
    Persist::Snapshot { snapshot, base, tail }
}

#[derive(Debug, Clone, Copy)]
struct Crash {
    fault: IoFault,
    /// The effect of a power failure right after the fault, if there is one.
    power: Option<Surviving>,
}

/// Linux error numbers.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// The number of interrupted recoveries to test after each crash.
const RECOVERIES: usize = 8;

/// Returns every kind of crash. Partial power failures use new seeds on each call.
fn crashes(rng: &mut ChaCha8Rng) -> Vec<Crash> {
    let some = [Surviving::Some(rng.random()), Surviving::Some(rng.random())];
    let power = [None, Some(Surviving::Nothing), Some(Surviving::Everything), Some(some[0]), Some(some[1])];
    let faults = [IoFault::Kill, IoFault::Errno(EIO), IoFault::Errno(ENOSPC)];
    faults.into_iter().flat_map(|fault| power.map(|power| Crash { fault, power })).collect()
}

impl Crash {
    /// Applies the power failure, if any, and prepares the disk for a restart.
    fn complete(self, disk: &SimDirectory) {
        disk.restart();
        if let Some(surviving) = self.power {
            disk.fail_power(surviving);
        }
    }
}

fn open(disk: &SimDirectory, name: &str) -> Result<(Storage, Durable), StorageError> {
    let files = Files::new(Path::new("data"), Box::new(disk.clone()));
    Storage::recover(files, initial_identity(name), StorageFaults::default())
}

/// Crashes in every way before each I/O step of `batches`, and then interrupts some recoveries.
fn check(batches: &[Vec<Persist>]) {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let undisturbed = SimDirectory::default();
    persist_all(&undisturbed, batches);
    for first in 0..undisturbed.steps() {
        for crash in crashes(&mut rng) {
            let disk = SimDirectory::default();
            disk.inject_after(first, crash.fault);
            let expected = persist_all(&disk, batches);
            assert!(expected.crashed, "{crash:?} after {first}: the fault was not reported");
            crash.complete(&disk);
            check_recoveries(&disk, &expected, &format!("{crash:?} after {first}"), &mut rng);
        }
    }
}

fn check_recoveries(disk: &SimDirectory, expected: &Expected, first: &str, rng: &mut ChaCha8Rng) {
    let undisturbed = disk.fork();
    open(&undisturbed, "n2").unwrap_or_else(|e| panic!("{first}: {e}"));
    for _ in 0..RECOVERIES {
        let second = rng.random_range(0..undisturbed.steps());
        let crash = *crashes(rng).choose(rng).expect("an end");
        let context = format!("{first}, {crash:?} after {second}");
        let disk = disk.fork();
        disk.inject_after(second, crash.fault);
        assert!(open(&disk, "n2").is_err(), "{context}: the fault was not reported");
        crash.complete(&disk);
        check_recovered(&disk, expected, &context);
    }
}

/// The states that recovery may return: all acknowledged operations plus any prefix of the rest.
struct Expected {
    allowed: Vec<View>,
    /// Whether a fault interrupted the run.
    crashed: bool,
    /// Whether the storage was opened, so that peers could have seen its identity.
    was_opened: bool,
}

/// Persists `batches` until they are done or a fault occurs.
fn persist_all(disk: &SimDirectory, batches: &[Vec<Persist>]) -> Expected {
    let mut durable = Durable::default();
    let mut expected = Expected { allowed: vec![View::of(&durable)], was_opened: false, crashed: true };
    let Ok((mut storage, _)) = open(disk, "n1") else {
        return expected;
    };
    expected.was_opened = true;
    for batch in batches {
        for op in batch {
            apply(&mut durable, op);
            expected.allowed.push(View::of(&durable));
        }
        if storage.persist(batch.clone()).is_err() {
            return expected;
        }
        expected.allowed = vec![View::of(&durable)];
    }
    expected.crashed = false;
    expected
}

fn check_recovered(disk: &SimDirectory, expected: &Expected, context: &str) {
    let reopen = || {
        let (storage, durable) = open(disk, "n3").unwrap_or_else(|e| panic!("{context}: {e}"));
        // Everything that `open` returns must already be durable.
        disk.fail_power(Surviving::Nothing);
        (storage, durable)
    };
    let (mut storage, mut durable) = reopen();
    let found = View::of(&durable);
    assert!(
        expected.allowed.contains(&found),
        "{context}: found {found:?}, not one of {:?}",
        expected.allowed
    );
    let identity = storage.identity().clone();
    assert!(!expected.was_opened || identity == initial_identity("n1"), "{context}: became {identity:?}");
    let (last, term) = (found.last_index(), durable.hard.term + 1);
    let more = [
        vec![hard(term), entries(last + 1..=last + 2, term)],
        vec![snapshot((last + 1, term), (last + 1, term), &[(last + 2, term)])],
        vec![entries(last + 3..=last + 3, term)],
    ];
    for batch in more {
        batch.iter().for_each(|op| apply(&mut durable, op));
        storage.persist(batch).unwrap_or_else(|e| panic!("{context}: {e}"));
        disk.fail_power(Surviving::Nothing);
        let (again, found) = reopen();
        assert_eq!(View::of(&found), View::of(&durable), "{context}");
        assert_eq!(*again.identity(), identity, "{context}");
        storage = again;
    }
}

#[test]
fn append_survives_every_crash() {
    check(&[vec![hard(1), entries(1..=5, 1)], vec![hard(2), entries(3..=4, 2)], vec![entries(5..=5, 2)]]);
}

#[test]
fn local_snapshot_survives_every_crash() {
    check(&[
        vec![hard(1), entries(1..=5, 1)],
        vec![snapshot((4, 1), (3, 1), &[(4, 1), (5, 1)])],
        vec![entries(6..=6, 1)],
    ]);
}

#[test]
fn snapshot_within_a_batch_survives_every_crash() {
    let tail = [(6, 2)];
    check(&[
        vec![hard(1), entries(1..=3, 1)],
        vec![hard(2), entries(4..=6, 2), snapshot((5, 2), (5, 2), &tail), hard(3), entries(7..=7, 3)],
    ]);
}

#[test]
fn installed_snapshot_beyond_the_log_survives_every_crash() {
    check(&[vec![hard(1), entries(1..=2, 1)], vec![hard(2), snapshot((5, 2), (5, 2), &[])]]);
}

#[test]
fn installed_snapshot_on_empty_disk_survives_every_crash() {
    check(&[vec![hard(2), snapshot((5, 2), (5, 2), &[]), entries(6..=6, 2)]]);
}

#[test]
fn conflicting_installed_snapshot_survives_every_crash() {
    check(&[
        vec![hard(1), entries(1..=7, 1)],
        vec![hard(3), snapshot((5, 2), (5, 2), &[]), entries(6..=6, 3)],
    ]);
}

#[test]
fn consecutive_snapshots_survive_every_crash() {
    check(&[
        vec![hard(1), entries(1..=5, 1), snapshot((4, 1), (4, 1), &[(5, 1)])],
        vec![snapshot((5, 1), (5, 1), &[]), hard(2), snapshot((9, 2), (9, 2), &[])],
    ]);
}
