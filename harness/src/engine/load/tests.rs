use std::collections::BTreeMap;
use std::path::Path;

use async_trait::async_trait;
use checkers::jsonl::{self, TruncatedTail};
use checkers::{Budget, History, OpStatus};
use rand::SeedableRng;
use tokio::task::LocalSet;
use workloads::generator::per_second;
use workloads::memory_kv::MemoryKv;
use workloads::{GeneratorExt, Workload, WorkloadOptions};

use workloads::{Client, Outcome};

use super::*;

const OP_TIMEOUT: Duration = Duration::from_millis(100);
const CLIENTS: u32 = 4;
/// The duration of the load, in nanoseconds.
const LOAD_NS: u64 = 1_000_000_000;
/// A timeout that only a hung test reaches.
const LIMIT: Duration = Duration::from_secs(30);

/// Opens clients of an in-memory store. The client of the first node fails as `first` specifies.
struct MemoryClients {
    store: MemoryKv,
    first: FirstClient,
    /// Raised when the first client is opened.
    at_open: Option<Interrupt>,
}

/// How the first client fails.
#[derive(Clone, Copy, PartialEq)]
enum FirstClient {
    NoAnswer,
    NoConnection,
    Refusal,
}

/// A client whose operations never complete.
struct Unresponsive;

#[async_trait]
impl Client for Unresponsive {
    async fn invoke(&mut self, _: &Op) -> Outcome {
        std::future::pending().await
    }
}

#[async_trait]
impl OpenClient for MemoryClients {
    async fn open(&self, home: usize, _: Process) -> Result<Box<dyn Client>, String> {
        if home == 0
            && let Some(interrupt) = &self.at_open
        {
            interrupt.raise();
        }
        match self.first {
            _ if home != 0 => Ok(Box::new(self.store.client())),
            FirstClient::NoAnswer => Ok(Box::new(Unresponsive)),
            FirstClient::NoConnection => std::future::pending().await,
            FirstClient::Refusal => Err("refused".to_owned()),
        }
    }
}

/// Runs one second of load in which the first client fails as specified and raises `raised` when opened.
/// Asserts that the load ends and that its history is well-formed and has no violation.
fn history_with(first: FirstClient, raised: Option<&Interrupt>) -> History {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("history.jsonl");
    let recorder = Arc::new(Recorder::create(&path).unwrap());
    let workload = workloads::register::Register::default();
    let workload_options = WorkloadOptions { concurrency: CLIENTS, nodes: CLIENTS, compare_and_set: true };
    let mut generator = workload.generator(&workload_options).stagger(per_second(400.0));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let options = LoadOptions {
            concurrency: CLIENTS,
            nodes: (1..=CLIENTS).map(|n| format!("n{n}").as_str().into()).collect(),
            op_timeout: OP_TIMEOUT,
        };
        let interrupt = raised.cloned().unwrap_or_default();
        let at_open = raised.cloned();
        let opener = Arc::new(MemoryClients { store: MemoryKv::new(), first, at_open });
        let mut load = Load::start(options, Arc::clone(&recorder), opener, ChaCha8Rng::seed_from_u64(1));
        let end = recorder.now() + LOAD_NS;
        let loaded = tokio::time::timeout(LIMIT, load.run(&mut generator, Some(end), &interrupt)).await;
        loaded.expect("the load ends").expect("the harness does not fail");
        assert_eq!(load.outstanding, 0);
    });
    recorder.close().unwrap();
    let history = read(&path);
    for checker in workload.checkers() {
        let result = checker.check(&history, &Budget::default());
        assert_ne!(result.verdict, checkers::Verdict::Invalid, "{}: {}", checker.name(), result.reason);
    }
    history
}

fn read(path: &Path) -> History {
    let file = std::io::BufReader::new(std::fs::File::open(path).unwrap());
    jsonl::read(file, TruncatedTail::Refuse).unwrap().history
}

/// Returns the process, status and error of each operation on the first thread.
fn first_thread_operations(history: &History) -> Vec<(u32, OpStatus, String)> {
    let operations = history.operations().filter_map(|operation| {
        let number = operation.process().number()?;
        let error = operation.completion_event().and_then(|event| event.error());
        let error = error.map_or(String::new(), |error| error.as_str().unwrap_or_default().to_owned());
        (number % CLIENTS == 0).then(|| (number, operation.status(), error))
    });
    operations.collect()
}

#[test]
fn unresponsive_client_times_out_without_blocking_others() {
    let history = history_with(FirstClient::NoAnswer, None);
    let first = first_thread_operations(&history);
    assert!(first.len() >= 3, "{first:?}");
    for (nth, (process, status, error)) in first.iter().enumerate() {
        // Each timeout retires the process, so every operation has a new one.
        assert_eq!(*process, nth as u32 * CLIENTS, "{first:?}");
        assert_eq!((*status, error.as_str()), (OpStatus::Info, "timeout"));
    }
    let mut calls = BTreeMap::new();
    for event in history.operations() {
        *calls.entry(event.process()).or_insert(0) += 1;
    }
    let others: Vec<_> = (1..CLIENTS).map(|n| calls[&Process::client(n.into()).unwrap()]).collect();
    assert!(others.iter().all(|&count| count > 4 * first.len()), "{others:?} against {first:?}");
}

#[test]
fn operation_without_a_connection_is_a_definite_failure() {
    for (kind, expected) in [
        (FirstClient::NoConnection, "could not connect within the operation timeout"),
        (FirstClient::Refusal, "refused"),
    ] {
        let first = first_thread_operations(&history_with(kind, None));
        assert!(first.len() >= 2, "{first:?}");
        for (process, status, error) in &first {
            assert_eq!((*process, *status, error.as_str()), (0, OpStatus::Fail, expected));
        }
    }
}

#[test]
fn interrupt_ends_the_load_after_outstanding_operations() {
    // The first client raises the interrupt while its operation is outstanding.
    let interrupt = Interrupt::default();
    let history = history_with(FirstClient::NoAnswer, Some(&interrupt));
    assert!(interrupt.is_raised());
    let first = first_thread_operations(&history);
    assert_eq!(first, [(0, OpStatus::Info, "timeout".to_owned())], "no call after the interrupt");
    let last = history.events().last().expect("events").time;
    assert!(last < LOAD_NS, "the load went on for {last} ns");
}

/// Opens clients that each hold a place at a server until they are dropped.
struct CountedClients {
    store: MemoryKv,
    places: Arc<tokio::sync::Semaphore>,
}

struct Counted {
    client: Box<dyn Client>,
    _place: tokio::sync::OwnedSemaphorePermit,
}

#[async_trait]
impl Client for Counted {
    async fn invoke(&mut self, op: &Op) -> Outcome {
        self.client.invoke(op).await
    }
}

#[async_trait]
impl OpenClient for CountedClients {
    async fn open(&self, _: usize, _: Process) -> Result<Box<dyn Client>, String> {
        let place = Arc::clone(&self.places).acquire_owned().await.unwrap();
        Ok(Box::new(Counted { client: Box::new(self.store.client()), _place: place }))
    }
}

#[test]
fn a_connection_for_one_operation_leaves_its_place_to_the_next() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("history.jsonl");
    let recorder = Arc::new(Recorder::create(&path).unwrap());
    let workload_options = WorkloadOptions { concurrency: CLIENTS, nodes: 1, compare_and_set: false };
    let mut generator = workloads::register::Register::default().generator(&workload_options).limit(20);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let options = LoadOptions { concurrency: CLIENTS, nodes: vec!["n1".into()], op_timeout: LIMIT };
        let places = Arc::new(tokio::sync::Semaphore::new(1));
        let opener = Arc::new(CountedClients { store: MemoryKv::new(), places });
        let mut load = Load::start(options, Arc::clone(&recorder), opener, ChaCha8Rng::seed_from_u64(1));
        load.renewal = Renewal::at_each_operation();
        load.run(&mut generator, None, &Interrupt::default()).await.expect("the harness does not fail");
    });
    recorder.close().unwrap();
    assert_eq!(read(&path).operations().filter(|op| op.status() == OpStatus::Ok).count(), 20);
}
