//! Tests that recovery tolerates crashes and detects corruption.

mod crashes;
mod sim_directory;

use std::fs;
use std::path::Path;

use super::*;
use crate::core::Log;
use crate::types::{Members, Payload};
use sim_directory::{SimDirectory, Surviving};

fn initial_identity(name: &str) -> Identity {
    let id = name.parse().expect("a name");
    Identity { id, founders: Members::from([(id, "here".to_owned())]) }
}

fn open(dir: &Path) -> Result<(Storage, Durable), StorageError> {
    Storage::open(dir, initial_identity("n1"), StorageFaults::default())
}

fn entry(index: Index, term: Term) -> Entry {
    let payload = Payload::Noop;
    Entry { index, term, payload }
}

fn hard(term: Term) -> Persist {
    Persist::HardState(HardState { term, vote: "n1".parse().ok() })
}

fn entries(range: std::ops::RangeInclusive<u64>, term: Term) -> Persist {
    Persist::Entries(range.map(|index| entry(index, term)).collect())
}

fn snapshot(index: Index, term: Term) -> Persist {
    let mut snapshot = Snapshot::default();
    snapshot.meta.index = index;
    snapshot.meta.term = term;
    Persist::Snapshot { snapshot, base: (index, term), tail: vec![entry(index + 1, term)] }
}

fn terms(durable: &Durable) -> Vec<(Index, Term)> {
    durable.log.iter().map(|e| (e.index, e.term)).collect()
}

fn written(dir: &Path, batches: Vec<Vec<Persist>>) {
    let (mut storage, _) = open(dir).expect("open");
    for batch in batches {
        storage.persist(batch).expect("persist");
    }
}

/// Returns the log file and its length before each batch and after the last.
fn log_of(dir: &Path, batches: Vec<Vec<Persist>>) -> (Vec<u8>, Vec<usize>) {
    let (mut storage, _) = open(dir).expect("open");
    let read = || fs::read(dir.join("log")).expect("log");
    let mut lengths = vec![read().len()];
    for batch in batches {
        storage.persist(batch).expect("persist");
        lengths.push(read().len());
    }
    (read(), lengths)
}

#[test]
fn recovers_persisted_state() {
    let dir = tempfile::tempdir().expect("temp dir");
    let data = dir.path().join("made/on/the/way");
    let first = vec![hard(1), entries(1..=3, 1)];
    let second = vec![hard(2), entries(2..=2, 2)];
    written(&data, vec![first, second]);
    let (storage, found) =
        Storage::open(&data, initial_identity("n2"), StorageFaults::default()).expect("open again");
    assert_eq!(found.hard.term, 2);
    assert_eq!(terms(&found), [(1, 1), (2, 2)]);
    assert_eq!(*storage.identity(), initial_identity("n1"), "a directory keeps its owner");
}

#[test]
fn servers_can_create_a_shared_parent_concurrently() {
    let dir = tempfile::tempdir().expect("temp dir");
    for attempt in 0..20 {
        let above = dir.path().join(attempt.to_string());
        std::thread::scope(|scope| {
            let servers = ["a", "b", "c", "d"].map(|name| above.join("data").join(name));
            let starting = servers.map(|data| scope.spawn(move || open(&data).map(drop)));
            starting.into_iter().for_each(|one| one.join().expect("no panic").expect("open"));
        });
    }
}

#[test]
fn truncates_torn_tail_of_any_length() {
    let dir = tempfile::tempdir().expect("temp dir");
    let batches = vec![vec![hard(1), entries(1..=2, 1)], vec![entries(3..=5, 1)]];
    let (whole, lengths) = log_of(dir.path(), batches);
    let mut torn: Vec<Vec<u8>> = (lengths[1]..lengths[2]).map(|length| whole[..length].to_owned()).collect();
    // A full-length tail whose pages never reached the disk is also torn.
    let mut zeros = whole[..lengths[1]].to_owned();
    zeros.resize(whole.len(), 0);
    torn.push(zeros);
    for log in torn {
        fs::write(dir.path().join("log"), log).expect("tear");
        // The power failure also lost the synced position.
        fs::write(dir.path().join("synced"), b"").expect("forget");
        let (_, found) = open(dir.path()).expect("recover");
        assert_eq!(terms(&found), [(1, 1), (2, 1)]);
    }
}

#[test]
fn reports_corruption_with_its_offset() {
    let dir = tempfile::tempdir().expect("temp dir");
    let batches = vec![vec![hard(1)], vec![entries(1..=9, 1)], vec![hard(2)]];
    let (whole, lengths) = log_of(dir.path(), batches);
    let check = |log: &[u8], record: usize, what: &str| {
        fs::write(dir.path().join("log"), log).expect("damage");
        match open(dir.path()) {
            Err(StorageError::Corrupt { offset, .. }) => assert_eq!(offset, Some(record as u64), "{what}"),
            other => panic!("{what}: {other:?}"),
        }
    };
    // Damage in the second record is detected by its successor, and in the third only by `synced`.
    for record in [1, 2] {
        for position in lengths[record]..lengths[record + 1] {
            let mut damaged = whole.clone();
            damaged[position] ^= 0x10;
            check(&damaged, lengths[record], &format!("byte {position}"));
        }
    }
    for length in lengths[2]..whole.len() {
        check(&whole[..length], lengths[2], &format!("cut to {length}"));
    }
    // The first record is known to be durable even without `synced`.
    fs::write(dir.path().join("synced"), b"").expect("forget");
    check(&whole[..lengths[0] - 1], 8, "the first record cut");
    check(&whole[..4], 0, "no record at all");
    fs::remove_file(dir.path().join("log")).expect("remove");
    written(dir.path(), vec![vec![snapshot(4, 3)]]);
    fs::remove_file(dir.path().join("log")).expect("remove");
    assert!(matches!(open(dir.path()), Err(StorageError::Corrupt { .. })), "term and vote are gone");
}

#[test]
fn record_is_invalid_at_another_position() {
    let (dir, other) = (tempfile::tempdir().expect("temp dir"), tempfile::tempdir().expect("temp dir"));
    let (former, lengths) = log_of(other.path(), vec![vec![hard(7)]]);
    let (log, _) = log_of(dir.path(), vec![]);
    // A power failure exposed blocks of an old log at the end of the new one, at the same or a different
    // offset.
    let stale = &former[lengths[0]..];
    for gap in [0, 3] {
        let torn = [&log[..], &vec![0; gap], stale].concat();
        fs::write(dir.path().join("log"), torn).expect("tear");
        let (_, found) = open(dir.path()).expect("recover");
        assert_eq!(found.hard.term, 0);
    }
}

#[test]
fn a_snapshot_replaces_the_log_it_covers() {
    let dir = tempfile::tempdir().expect("temp dir");
    let batch = vec![hard(3), entries(1..=5, 3), snapshot(4, 3), entries(6..=6, 3)];
    written(dir.path(), vec![batch]);
    let (_, found) = open(dir.path()).expect("open again");
    assert_eq!(found.hard.term, 3);
    assert_eq!(found.snapshot.as_ref().map(|s| s.meta.index), Some(4));
    assert_eq!(terms(&found), [(5, 3), (6, 3)]);
}

#[test]
fn a_crash_between_snapshot_and_log_keeps_the_snapshot() {
    for (snapshot_term, kept) in [(3, vec![(1, 3), (2, 3), (3, 3)]), (4, vec![])] {
        let dir = tempfile::tempdir().expect("temp dir");
        let (old_log, _) = log_of(dir.path(), vec![vec![hard(4), entries(1..=3, 3)]]);
        written(dir.path(), vec![vec![snapshot(2, snapshot_term)]]);
        fs::write(dir.path().join("log"), old_log).expect("undo the second rename");
        fs::write(dir.path().join("log.tmp"), b"half").expect("left over");
        let (_, found) = open(dir.path()).expect("open again");
        assert_eq!(terms(&found), kept);
        let last = found.log.last_index();
        assert_eq!(last, if kept.is_empty() { 2 } else { 3 });
        // New entries must not be appended to the old log.
        written(dir.path(), vec![vec![entries(last + 1..=last + 2, 4)]]);
        let (_, found) = open(dir.path()).expect("open once more");
        assert_eq!(terms(&found), [kept, vec![(last + 1, 4), (last + 2, 4)]].concat());
    }
}

#[test]
fn a_damaged_snapshot_is_an_error() {
    let dir = tempfile::tempdir().expect("temp dir");
    written(dir.path(), vec![vec![snapshot(4, 3)]]);
    let path = dir.path().join("snapshot");
    let mut bytes = fs::read(&path).expect("snapshot");
    bytes[9] ^= 1;
    fs::write(&path, bytes).expect("damage");
    let opened = open(dir.path());
    assert!(matches!(opened, Err(StorageError::Corrupt { .. })), "{opened:?}");
}

/// Proves that the simulated directory loses unsynced writes.
#[test]
fn power_failure_loses_writes_that_bugs_did_not_sync() {
    for bug in [None, Some(Bug::ReplyBeforeFsync), Some(Bug::IgnoresFsyncError)] {
        let disk = SimDirectory::default();
        let faults = StorageFaults { bugs: bug.into_iter().collect(), ..StorageFaults::default() };
        let files = Files::new(Path::new("data"), Box::new(disk.clone()));
        let (mut storage, _) = Storage::recover(files, initial_identity("n1"), faults).expect("open");
        storage.persist([hard(1)]).expect("persist");
        if bug == Some(Bug::IgnoresFsyncError) {
            disk.fail_next_sync();
        }
        storage.persist([entries(1..=3, 1)]).expect("acknowledged");
        let files = || Files::new(Path::new("data"), Box::new(disk.clone()));
        let kept = || {
            let (_, found) = Storage::recover(files(), initial_identity("n1"), StorageFaults::default())
                .expect("open again");
            (found.hard.term, found.log.last_index())
        };
        disk.fail_power(Surviving::Nothing);
        assert_eq!(kept(), (1, if bug.is_none() { 3 } else { 0 }), "{bug:?}");
    }
}
