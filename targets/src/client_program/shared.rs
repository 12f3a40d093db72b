//! Processes that serve several clients at once.
//!
//! A task owns each process, so the process ends with the runtime of the load, before keys are removed
//! from existing servers.

mod running;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serving::internal::child::escape_separators;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::answer::{Answer, MISPLACED};
use super::offer::Offer;

/// How many operation timeouts a client may take to answer `goodbye`. Until then, its connection may
/// hold locks in the server.
const GOODBYE_TIMEOUTS: u32 = 2;
/// The maximum number of unanswered `goodbye` requests in a process.
const MAX_LEAVING: usize = 1_000;
const REPLACED: &str = "the client program was replaced, because a client did not answer `goodbye`";

type Reply = Result<Answer, String>;

#[derive(Serialize)]
struct Request<'a, V> {
    id: u64,
    client: u64,
    f: &'a str,
    value: V,
    /// The process of a client that is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    process: Option<u32>,
}

/// The shared processes of a run, by command and working directory.
#[derive(Default)]
pub(super) struct Pool(Mutex<BTreeMap<(Vec<String>, PathBuf), Group>>);

#[derive(Default)]
struct Group {
    concurrency: usize,
    processes: Vec<Arc<SharedProcess>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct SharedProcess {
    state: Mutex<State>,
    has_requests: Notify,
    goodbye_limit: Duration,
}

#[derive(Default)]
struct State {
    unsent: Vec<u8>,
    last_id: u64,
    last_client: u64,
    /// The number of clients that were not sent `goodbye`.
    clients: usize,
    waiting: BTreeMap<u64, Waiter>,
    /// The ids of requests whose answers are no longer wanted.
    abandoned: BTreeSet<u64>,
    /// When each unanswered `goodbye` was sent, by id.
    leaving: BTreeMap<u64, Instant>,
    /// Why the process takes no more requests.
    closed: Option<String>,
}

struct Waiter {
    reply: oneshot::Sender<Reply>,
    is_operation: bool,
}

impl State {
    fn push(
        &mut self,
        client: u64,
        f: &str,
        value: impl Serialize,
        process: Option<u32>,
    ) -> Result<u64, String> {
        if let Some(reason) = &self.closed {
            return Err(reason.clone());
        }
        self.last_id += 1;
        let line = serde_json::to_vec(&Request { id: self.last_id, client, f, value, process });
        let line = line.map_err(|error| error.to_string())?;
        self.unsent.extend(escape_separators(&line));
        self.unsent.push(b'\n');
        Ok(self.last_id)
    }

    fn expect(&mut self, id: u64, is_operation: bool) -> oneshot::Receiver<Reply> {
        let (reply, receiver) = oneshot::channel();
        self.waiting.insert(id, Waiter { reply, is_operation });
        receiver
    }

    fn deliver(&mut self, answer: Answer) -> Result<(), String> {
        let id = answer.id;
        if id == 0 && self.waiting.contains_key(&0) && Offer::of(&answer).is_ok_and(|it| it.concurrency == 1)
        {
            return Err(
                "the client offered `concurrency` at an earlier start, but not at this one".to_owned()
            );
        }
        if let Some(waiter) = self.waiting.remove(&id) {
            let _ = waiter.reply.send(Ok(answer));
        } else if self.leaving.remove(&id).is_none() && !self.abandoned.remove(&id) {
            return Err(format!("{MISPLACED} has the wrong id; no request with the id {id} is open"));
        }
        Ok(())
    }

    fn close(&mut self, reason: &str) {
        self.closed.get_or_insert_with(|| reason.to_owned());
    }
}

impl SharedProcess {
    fn admit(self: &Arc<Self>, concurrency: usize) -> Option<Session> {
        let mut state = lock(&self.state);
        (state.clients + state.leaving.len() < concurrency).then(|| {
            state.clients += 1;
            state.last_client += 1;
            Session { shared: Arc::clone(self), client: state.last_client, asked: None }
        })
    }

    /// Closes a process that has stuck clients, and returns whether its last operation has ended.
    fn can_be_replaced(&self) -> bool {
        let mut state = lock(&self.state);
        let is_late = state.leaving.values().next().is_some_and(|sent| sent.elapsed() > self.goodbye_limit);
        if is_late || state.leaving.len() > MAX_LEAVING {
            state.close(REPLACED);
        }
        state.closed.is_some() && !state.waiting.values().any(|waiter| waiter.is_operation)
    }

    fn end(&self, reason: &str) {
        let mut state = lock(&self.state);
        state.closed = Some(reason.to_owned());
        for waiter in std::mem::take(&mut state.waiting).into_values() {
            let _ = waiter.reply.send(Err(reason.to_owned()));
        }
    }
}

/// One client of a shared process. Dropping it sends `goodbye`.
pub(super) struct Session {
    shared: Arc<SharedProcess>,
    client: u64,
    /// The id of the unanswered request, and its reply.
    asked: Option<(u64, oneshot::Receiver<Reply>)>,
}

impl Session {
    fn first(op_timeout: Duration) -> Self {
        let shared = SharedProcess {
            state: Mutex::new(State { clients: 1, ..State::default() }),
            has_requests: Notify::new(),
            goodbye_limit: op_timeout.saturating_mul(GOODBYE_TIMEOUTS),
        };
        Session { shared: Arc::new(shared), client: 0, asked: None }
    }

    /// Returns why the process takes no more requests, if it does not.
    pub(super) fn closed(&self) -> Option<String> {
        lock(&self.shared.state).closed.clone()
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.asked.is_some()
    }

    /// Queues a request. If that fails, so does [`Session::answer`].
    pub(super) fn send(&mut self, f: &str, value: impl Serialize, process: Option<u32>) {
        let mut state = lock(&self.shared.state);
        self.asked =
            state.push(self.client, f, value, process).ok().map(|id| (id, state.expect(id, f != "hello")));
        self.shared.has_requests.notify_one();
    }

    /// Waits for the answer to the last request. This method is cancel safe.
    pub(super) async fn answer(&mut self) -> Reply {
        let reply = match &mut self.asked {
            Some((_, reply)) => reply.await.ok(),
            None => None,
        };
        self.asked = None;
        reply.unwrap_or_else(|| {
            Err(self.closed().unwrap_or_else(|| "cannot write the request as JSON".into()))
        })
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let mut state = lock(&self.shared.state);
        state.clients -= 1;
        if let Some((id, _)) = &self.asked
            && state.waiting.remove(id).is_some()
        {
            state.abandoned.insert(*id);
        }
        if let Ok(id) = state.push(self.client, "goodbye", (), None) {
            state.leaving.insert(id, Instant::now());
            self.shared.has_requests.notify_one();
        }
    }
}
