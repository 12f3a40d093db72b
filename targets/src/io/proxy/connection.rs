//! One connection through the proxy.
//!
//! Without faults, the client reads and writes the socket itself. With faults, messages pass through
//! queues. A separate task delivers the requests, because they can outlive the client.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use calls::{Fate, Gate, Side, Tap, Verdict};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use super::lock;
use super::queue::{Front, Hold, Queue, Until};
use super::rule::{Action, ActiveRule, Direction, Link, Message};
use crate::io::transport::{Transport, Unread};

const MAX_MESSAGE: usize = 16 << 10;
/// The time between a late request and the end of its connection. etcd cancels the requests of a closed
/// connection.
const LINGER: Duration = Duration::from_millis(100);
/// How long a server may take to close its side after the client is gone.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

enum ServerEnd {
    Open(Box<dyn Transport>),
    /// The server closed the connection, perhaps with an error. The client learns that after the replies.
    Closed(Option<io::ErrorKind>),
    Reset,
    HalfOpen(Arc<ActiveRule>),
}

pub(super) struct Connection {
    link: Link,
    server: ServerEnd,
    rules: Vec<Arc<ActiveRule>>,
    tap: Option<Tap>,
    /// What a held call waits for.
    gate: Option<Gate>,
    /// The number of bytes that were held first.
    held_bytes: usize,
    requests: Queue,
    replies: Queue,
    /// When the client stopped sending.
    closed_at: Option<Instant>,
    /// Whether the client has also stopped receiving.
    is_abandoned: bool,
    /// When the server last got a request after `closed_at`.
    delivered_late_at: Option<Instant>,
    /// When the server got the end of the stream.
    shut_down_at: Option<Instant>,
    reader: Waker,
    writer: Waker,
    deliverer: Waker,
}

impl Connection {
    pub(super) fn new(
        link: Link,
        socket: Box<dyn Transport>,
        rules: Vec<Arc<ActiveRule>>,
        tap: Option<Tap>,
    ) -> Self {
        Connection {
            link,
            server: ServerEnd::Open(socket),
            rules,
            tap,
            gate: None,
            held_bytes: 0,
            requests: Queue::default(),
            replies: Queue::default(),
            closed_at: None,
            is_abandoned: false,
            delivered_late_at: None,
            shut_down_at: None,
            reader: Waker::noop().clone(),
            writer: Waker::noop().clone(),
            deliverer: Waker::noop().clone(),
        }
    }

    pub(super) fn open_link(&self) -> Option<Link> {
        matches!(self.server, ServerEnd::Open(_)).then_some(self.link)
    }

    pub(super) fn add_rule(&mut self, active: &Arc<ActiveRule>) {
        if !active.rule.applies_to(self.link) {
            return;
        }
        self.rules.push(Arc::clone(active));
        // A cut at a call meets bytes that wait already.
        for (direction, effect) in
            [(Direction::Request, "requests_blocked"), (Direction::Reply, "replies_blocked")]
        {
            if self.gate.is_some()
                && active.rule.cuts(self.link, direction)
                && !self.queue(direction).is_empty()
            {
                active.count(self.link, effect);
            }
        }
        let is_open = matches!(&self.server, ServerEnd::Open(socket) if socket.unread() != Unread::Closed);
        if is_open && self.closed_at.is_none() {
            self.apply(active, active.rule.on_injection());
        }
    }

    pub(super) fn remove_rule(&mut self, id: u64) {
        self.rules.retain(|rule| rule.id != id);
        self.requests.release(id);
        self.replies.release(id);
        if matches!(&self.server, ServerEnd::HalfOpen(rule) if rule.id == id) {
            self.reset();
        }
        self.wake();
    }

    /// Returns whether the server may still get or execute a request that no fault holds any more.
    pub(super) fn is_delivering(&self) -> bool {
        let is_pending = match self.requests.front(self.closed_at) {
            Front::Due(_) => true,
            Front::Held(_) => false,
            Front::Empty => self.delivered_late_at.is_some(),
        };
        is_pending && !self.is_cut(Direction::Request) && matches!(self.server, ServerEnd::Open(_))
    }

    pub(super) fn reset(&mut self) {
        self.abort(ServerEnd::Reset);
    }

    fn abort(&mut self, end: ServerEnd) {
        if let ServerEnd::Open(socket) = &self.server {
            socket.reset_on_close();
        }
        self.replies = Queue::default();
        self.end(end);
    }

    fn end(&mut self, end: ServerEnd) {
        self.server = end;
        self.tap.iter_mut().for_each(Tap::end_answers);
        self.requests = Queue::default();
        self.wake();
    }

    fn wake(&self) {
        [&self.reader, &self.writer, &self.deliverer].into_iter().for_each(Waker::wake_by_ref);
    }

    fn is_cut(&self, direction: Direction) -> bool {
        self.rules.iter().any(|active| active.rule.cuts(self.link, direction))
    }

    /// Breaks the connection, or returns how long to hold a message.
    fn apply(&mut self, rule: &Arc<ActiveRule>, action: Action) -> Option<Until> {
        let (effect, end) = match action {
            Action::Pass => return None,
            Action::Delay(delay) => return Some(Until::Time(Instant::now() + delay)),
            Action::DelayPastClose(delay) => return Some(Until::AfterClose(delay)),
            Action::Reset => ("connections_reset", ServerEnd::Reset),
            Action::HalfOpen => ("connections_left_half_open", ServerEnd::HalfOpen(Arc::clone(rule))),
        };
        rule.count(self.link, effect);
        self.abort(end);
        None
    }

    /// Lets the rules decide on a message, and queues it unless they break the connection.
    fn submit(&mut self, direction: Direction, bytes: &[u8]) {
        let [blocked, delayed, lost] = match direction {
            Direction::Request => ["requests_blocked", "requests_delayed", "requests_lost"],
            Direction::Reply => ["replies_blocked", "replies_delayed", "replies_lost"],
        };
        let (link, is_cut) = (self.link, self.is_cut(direction));
        let mut holds = Vec::new();
        for active in self.rules.clone() {
            if active.rule.cuts(link, direction) {
                holds.push(Hold::new(&active, Until::Healed));
            } else if !is_cut {
                let others_delayed = active.delayed.load(Relaxed);
                let message = Message { link, direction, length: bytes.len(), others_delayed };
                let until = self.apply(&active, active.rule.on_message(message));
                if !matches!(self.server, ServerEnd::Open(_)) {
                    return active.count(link, lost);
                }
                holds.extend(until.map(|until| Hold::new(&active, until)));
            }
        }
        holds.iter().for_each(|hold| hold.rule.count(link, if is_cut { blocked } else { delayed }));
        let verdict = self.show_to_tap(direction, bytes);
        self.enqueue(direction, bytes, holds, verdict);
    }

    fn queue(&mut self, direction: Direction) -> &mut Queue {
        if direction == Direction::Request { &mut self.requests } else { &mut self.replies }
    }

    fn show_to_tap(&mut self, direction: Direction, bytes: &[u8]) -> Verdict {
        let side = if direction == Direction::Request { Side::Caller } else { Side::Callee };
        self.tap.as_mut().filter(|_| !bytes.is_empty()).map_or(Verdict::Pass, |tap| tap.inspect(side, bytes))
    }

    /// Queues the bytes, and holds the call that a trap wants among them.
    fn enqueue(&mut self, direction: Direction, bytes: &[u8], holds: Vec<Hold>, verdict: Verdict) {
        self.queue(direction).push(bytes, holds);
        if let Verdict::Hold { from, gate } = verdict {
            self.release_call();
            self.held_bytes = bytes.len() - from;
            self.queue(direction).hold_call(bytes.len() - from);
            self.gate = Some(gate);
        }
    }

    fn release_call(&mut self) {
        self.gate = None;
        self.requests.release_call();
        self.replies.release_call();
        self.wake();
    }

    /// Carries out the decision on a held call, once there is one.
    fn poll_gate(&mut self, cx: &Context<'_>) {
        let Some(fate) = self.gate.as_ref().and_then(|gate| gate.poll(cx.waker())) else { return };
        match fate {
            Fate::Pass => {}
            Fate::Reset => self.reset(),
            Fate::Error if self.answer_in_place() => {}
            Fate::Close | Fate::Status(_) | Fate::Error => {
                self.abort(ServerEnd::Closed(None));
                if let Some(answer) = self.gate.as_ref().and_then(Gate::answer) {
                    self.replies.push(&answer, Vec::new());
                }
            }
        }
        self.release_call();
    }

    /// Drops the held request, and gives the client an error for it. Returns `false` if the connection must end.
    fn answer_in_place(&mut self) -> bool {
        let answer = self.gate.as_ref().filter(|gate| gate.keeps_connection()).and_then(Gate::answer);
        let Some(answer) = answer.filter(|_| self.requests.drop_call(self.held_bytes)) else { return false };
        self.show_to_tap(Direction::Reply, &answer);
        self.replies.push(&answer, Vec::new());
        true
    }

    /// Takes everything that the server has sent.
    fn receive(&mut self, cx: &mut Context<'_>) {
        let mut bytes = [0; MAX_MESSAGE];
        while let ServerEnd::Open(socket) = &mut self.server
            && !self.replies.is_full()
        {
            let mut read = ReadBuf::new(&mut bytes);
            match Pin::new(socket).poll_read(cx, &mut read) {
                Poll::Pending => return,
                Poll::Ready(Err(error)) => self.end(ServerEnd::Closed(Some(error.kind()))),
                Poll::Ready(Ok(())) if read.filled().is_empty() => self.end(ServerEnd::Closed(None)),
                Poll::Ready(Ok(())) if self.is_abandoned => {}
                Poll::Ready(Ok(())) => self.submit(Direction::Reply, read.filled()),
            }
        }
    }

    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
        timer: &mut Timer,
    ) -> Poll<io::Result<()>> {
        self.reader.clone_from(cx.waker());
        self.poll_gate(cx);
        if let ServerEnd::Open(socket) = &mut self.server
            && self.rules.is_empty()
            && self.gate.is_none()
            && self.replies.is_empty()
        {
            let start = buf.filled().len();
            ready!(Pin::new(socket).poll_read(cx, buf))?;
            match self.show_to_tap(Direction::Reply, &buf.filled()[start..]) {
                Verdict::Pass => return Poll::Ready(Ok(())),
                hold => self.enqueue(Direction::Reply, &buf.filled()[start..], Vec::new(), hold),
            }
            buf.set_filled(start);
        }
        self.receive(cx);
        loop {
            return match (self.replies.front(self.closed_at), &self.server) {
                (_, ServerEnd::Reset) => Poll::Ready(Err(reset_error())),
                _ if self.is_cut(Direction::Reply) => Poll::Pending,
                (Front::Due(bytes), _) => {
                    let length = bytes.len().min(buf.remaining());
                    buf.put_slice(&bytes[..length]);
                    self.replies.advance(length);
                    Poll::Ready(Ok(()))
                }
                (Front::Held(until), _) => {
                    ready!(timer.poll(cx, until));
                    continue;
                }
                (Front::Empty, ServerEnd::Closed(None)) => Poll::Ready(Ok(())),
                (Front::Empty, ServerEnd::Closed(Some(kind))) => Poll::Ready(Err((*kind).into())),
                (Front::Empty, ServerEnd::Open(_) | ServerEnd::HalfOpen(_)) => Poll::Pending,
            };
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writer.clone_from(cx.waker());
        let message = &bytes[..bytes.len().min(MAX_MESSAGE)];
        match &mut self.server {
            ServerEnd::Open(socket)
                if self.rules.is_empty() && self.tap.is_none() && self.requests.is_empty() =>
            {
                return Pin::new(socket).poll_write(cx, bytes);
            }
            ServerEnd::Reset => return Poll::Ready(Err(reset_error())),
            _ if message.is_empty() => {}
            ServerEnd::Open(_)
                if self.rules.is_empty() && self.gate.is_none() && self.requests.is_empty() =>
            {
                self.write_watched(cx, bytes);
                return Poll::Ready(Ok(bytes.len()));
            }
            ServerEnd::Open(_) if self.requests.is_full() => return Poll::Pending,
            ServerEnd::Open(_) => {
                self.submit(Direction::Request, message);
                self.deliverer.wake_by_ref();
            }
            ServerEnd::HalfOpen(rule) => rule.count(self.link, "requests_lost"),
            // As with TCP, the next read reports it.
            ServerEnd::Closed(_) => {}
        }
        Poll::Ready(Ok(message.len()))
    }

    /// The tap must see each byte once, and before the server does. So what the socket does not take is queued.
    fn write_watched(&mut self, cx: &mut Context<'_>, mut bytes: &[u8]) {
        let verdict = self.show_to_tap(Direction::Request, bytes);
        if let (Verdict::Pass, ServerEnd::Open(socket)) = (&verdict, &mut self.server)
            && let Poll::Ready(Ok(written)) = Pin::new(socket).poll_write(cx, bytes)
        {
            bytes = &bytes[written..];
        }
        if !bytes.is_empty() {
            self.enqueue(Direction::Request, bytes, Vec::new(), verdict);
            self.deliverer.wake_by_ref();
        }
    }

    /// Delivers the queued requests and then the end of the stream. Finishes when the socket is closed.
    fn poll_deliver(&mut self, cx: &mut Context<'_>, timer: &mut Timer) -> Poll<()> {
        self.deliverer.clone_from(cx.waker());
        self.poll_gate(cx);
        if self.is_abandoned {
            self.receive(cx);
        }
        let is_cut = self.is_cut(Direction::Request);
        while let ServerEnd::Open(socket) = &mut self.server {
            match (self.requests.front(self.closed_at), self.shut_down_at) {
                _ if is_cut => return Poll::Pending,
                (Front::Held(until), _) => ready!(timer.poll(cx, until)),
                (Front::Due(bytes), _) => match ready!(Pin::new(socket).poll_write(cx, bytes)) {
                    Ok(length) => self.note_delivery(length),
                    Err(error) => self.end(ServerEnd::Closed(Some(error.kind()))),
                },
                (Front::Empty, None) if self.closed_at.is_some() => {
                    if let Some(time) = self.delivered_late_at {
                        ready!(timer.poll(cx, Some(time + LINGER)));
                    }
                    // The next read reports any error.
                    let _ = ready!(Pin::new(socket).poll_shutdown(cx));
                    self.shut_down_at = Some(Instant::now());
                }
                (Front::Empty, Some(time)) if self.is_abandoned => {
                    ready!(timer.poll(cx, Some(time + CLOSE_LIMIT)));
                    self.reset();
                }
                (Front::Empty, _) => return Poll::Pending,
            }
        }
        Poll::Ready(())
    }

    fn note_delivery(&mut self, length: usize) {
        if self.requests.is_full() {
            self.writer.wake_by_ref();
        }
        let holds = self.requests.advance(length);
        if self.closed_at.is_some() {
            self.delivered_late_at = Some(Instant::now());
            holds.iter().for_each(|hold| hold.rule.count(self.link, "requests_delivered_after_close"));
        }
    }

    fn stop_sending(&mut self) {
        if self.closed_at.is_none() && matches!(self.server, ServerEnd::Open(_)) {
            let cutting = self.rules.iter().filter(|active| active.rule.cuts(self.link, Direction::Request));
            cutting.for_each(|active| active.count(self.link, "closes_blocked"));
        }
        self.closed_at.get_or_insert_with(Instant::now);
        self.wake();
    }
}

fn reset_error() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionReset, "connection reset by an injected fault")
}

#[derive(Default)]
struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// Waits until `deadline`, or forever.
    fn poll(&mut self, cx: &mut Context<'_>, deadline: Option<Instant>) -> Poll<()> {
        let Some(deadline) = deadline else { return Poll::Pending };
        self.0.take_if(|sleep| sleep.deadline() != deadline);
        self.0.get_or_insert_with(|| Box::pin(sleep_until(deadline))).as_mut().poll(cx)
    }
}

/// The client's end of a connection.
pub(super) struct ClientEnd {
    connection: Arc<Mutex<Connection>>,
    timer: Timer,
}

impl ClientEnd {
    pub(super) fn start(connection: Arc<Mutex<Connection>>) -> Self {
        let (shared, mut timer) = (Arc::clone(&connection), Timer::default());
        tokio::spawn(poll_fn(move |cx| lock(&shared).poll_deliver(cx, &mut timer)));
        ClientEnd { connection, timer: Timer::default() }
    }
}

impl Drop for ClientEnd {
    fn drop(&mut self) {
        let mut connection = lock(&self.connection);
        connection.is_abandoned = true;
        connection.replies = Queue::default();
        connection.stop_sending();
        if connection.rules.is_empty() && connection.gate.is_none() && !connection.is_delivering() {
            connection.end(ServerEnd::Closed(None));
        }
    }
}

impl Transport for ClientEnd {
    fn unread(&self) -> Unread {
        let connection = lock(&self.connection);
        match (connection.replies.front(connection.closed_at), &connection.server) {
            (_, ServerEnd::Reset) => Unread::Closed,
            _ if connection.is_cut(Direction::Reply) => Unread::Nothing,
            (Front::Due(_), _) => Unread::Bytes,
            (Front::Held(_), _) | (Front::Empty, ServerEnd::HalfOpen(_)) => Unread::Nothing,
            (Front::Empty, ServerEnd::Closed(_)) => Unread::Closed,
            (Front::Empty, ServerEnd::Open(socket)) => socket.unread(),
        }
    }
}

impl AsyncRead for ClientEnd {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let ClientEnd { connection, timer } = self.get_mut();
        lock(connection).poll_read(cx, buf, timer)
    }
}

impl AsyncWrite for ClientEnd {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        lock(&self.connection).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.connection).stop_sending();
        Poll::Ready(Ok(()))
    }
}
