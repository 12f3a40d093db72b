//! Clients on three scripted servers, in virtual time.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use checkers::{Name, Value};
use futures_util::future::join_all;
use tokio::time::sleep_until;
use workloads::Op;
use workloads::internal::Outcome;

use super::*;
use crate::clients::error::ClientError;
use crate::clients::protocol::{Connection, Protocol};
use crate::clients::store::Request;
use crate::clients::store_client::{Route, StoreClient};
use crate::types::NodeStatus;

const NODES: [&str; 3] = ["old", "new", "replica"];
const FAILOVER: Duration = Duration::from_secs(1);
/// It is shorter than the timeout, so no client is freed by that.
const OVERLAP: Duration = Duration::from_secs(1);
const OP_TIMEOUT: Duration = Duration::from_secs(4);

/// What the first primary does between the failover and the end of the overlap.
#[derive(Clone, Copy, PartialEq)]
enum Former {
    /// It keeps its claim and answers reads, and its writes hang.
    Lingers,
    /// The same, and the writes of its successor are slow.
    OutlastsSlowSuccessor,
    /// It keeps its claim and answers reads, but refuses writes at once.
    RefusesWrites,
    /// It gives up its claim, but still answers reads on the connections that it has. Its writes hang.
    BecomesReplica,
    /// All nodes are always primary, and only its writes hang.
    IsOneOfMany,
}

#[derive(Clone)]
struct Servers {
    former: Former,
    began: Instant,
    /// Counts the writes at each of the two primaries.
    writes: Arc<[AtomicI64; 2]>,
    address: String,
}

impl Servers {
    fn has_failed_over(&self) -> bool {
        self.began.elapsed() >= FAILOVER
    }

    fn is_in_overlap(&self) -> bool {
        self.has_failed_over() && self.began.elapsed() < FAILOVER + OVERLAP
    }

    fn claims(&self, address: &str) -> bool {
        match address {
            _ if self.former == Former::IsOneOfMany => true,
            "old" => !self.has_failed_over() || self.is_in_overlap() && self.former != Former::BecomesReplica,
            "new" => self.has_failed_over(),
            _ => false,
        }
    }
}

#[async_trait]
impl Protocol for Servers {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        if !self.claims(address) {
            return Err(ClientError::unsent("the server is a standby"));
        }
        Ok(Box::new(Servers { address: address.to_owned(), ..self.clone() }))
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        Ok(NodeStatus { primary: self.claims(address), term: None, leader: None, applied: None })
    }
}

#[async_trait]
impl Connection for Servers {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        sleep(Duration::from_millis(1)).await;
        let is_deposed = self.address == "old" && self.has_failed_over();
        let [before, after] = &*self.writes;
        match request {
            Request::Read { .. } if is_deposed && self.former != Former::IsOneOfMany => {
                Ok(before.load(Relaxed).into())
            }
            Request::Read { .. } => Ok((before.load(Relaxed) + after.load(Relaxed)).into()),
            _ if is_deposed => {
                if self.former != Former::RefusesWrites {
                    sleep_until(self.began + FAILOVER + OVERLAP).await;
                }
                Err(ClientError::refused("no quorum"))
            }
            _ if self.former == Former::OutlastsSlowSuccessor && self.is_in_overlap() => {
                sleep(3 * PATIENCE).await;
                Ok(after.fetch_add(1, Relaxed).into())
            }
            _ => Ok(self.writes[usize::from(self.has_failed_over())].fetch_add(1, Relaxed).into()),
        }
    }

    fn is_open(&self) -> bool {
        self.address != "old" || self.began.elapsed() < FAILOVER + OVERLAP
    }
}

#[derive(Debug, Default, PartialEq)]
struct Seen {
    stale_reads: u32,
    abandoned: u32,
    unsent: u32,
}

/// Lets each client alternate between reads and writes, and replaces it after an `info`, as the load does.
async fn run(former: Former, clients: usize) -> Seen {
    let servers = Servers { former, began: Instant::now(), writes: Arc::default(), address: String::new() };
    let open = |home| {
        let nodes = NODES.map(|name| (Name::from(name), name.to_owned()));
        let store =
            StoreClient::with_protocol(Arc::new(servers.clone()), nodes, home, Route::Primary, OP_TIMEOUT);
        follow(store, OP_TIMEOUT)
    };
    let seen = Mutex::new(Seen::default());
    let operations = [Op::new("read", Value::pair("r", Value::Nil)), Op::new("write", Value::pair("r", 1))];
    let work = async |thread: usize| {
        let mut client = open(thread % NODES.len());
        for op in operations.iter().cycle().take_while(|_| servers.began.elapsed() < 3 * FAILOVER) {
            let written: i64 = servers.writes.iter().map(|count| count.load(Relaxed)).sum();
            match client.invoke_with_cause(op).await {
                Outcome::Ok(value) if op.f == *"read" => {
                    let found = value.as_pair().and_then(|(_, count)| count.as_int()).unwrap();
                    seen.lock().unwrap().stale_reads += u32::from(found < written);
                }
                Outcome::Ok(_) => {}
                Outcome::Fail(error) => {
                    let is_unsent = error.value.as_str().is_some_and(|text| text.starts_with("not sent"));
                    seen.lock().unwrap().unsent += u32::from(is_unsent);
                }
                Outcome::Info(_) => {
                    seen.lock().unwrap().abandoned += 1;
                    client = open(thread % NODES.len());
                }
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    join_all((0..clients).map(&work)).await;
    seen.into_inner().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_deposed_primary_whose_writes_hang_is_read_beside_its_successor() {
    for clients in [2, 3, 10] {
        let seen = run(Former::Lingers, clients).await;
        assert!(seen.stale_reads > 0 && seen.abandoned == 2, "{clients} clients: {seen:?}");
        sleep(2 * KEPT_WITHOUT_CLIENTS).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_deposed_primary_that_refuses_writes_is_read_beside_its_successor() {
    assert!(run(Former::RefusesWrites, 2).await.stale_reads > 0);
}

#[tokio::test(start_paused = true)]
async fn a_slow_successor_is_not_succeeded_by_the_deposed_primary() {
    assert_eq!(run(Former::OutlastsSlowSuccessor, 6).await.abandoned, 2);
}

#[tokio::test(start_paused = true)]
async fn a_primary_that_gives_up_its_claim_keeps_no_reader() {
    assert_eq!(run(Former::BecomesReplica, 6).await, Seen::default());
}

#[tokio::test(start_paused = true)]
async fn one_of_many_primaries_has_no_successor() {
    assert_eq!(run(Former::IsOneOfMany, 6).await, Seen::default());
}
