//! Client connections. Requests are pipelined, and responses are sent in completion order.

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::{Event, Handler, no_delay};
use crate::core::Core;
use crate::wire::{self, Encodable, MAX_CLIENT_FRAME, next_frame};

/// The maximum number of pending requests per connection. Reading pauses at this limit.
const MAX_OPEN_REQUESTS: usize = 1024;

/// The response channel for one request.
#[derive(Debug)]
pub(super) struct ReplyTo<R> {
    number: u64,
    answers: mpsc::UnboundedSender<Answer<R>>,
    permit: OwnedSemaphorePermit,
}

impl<R> ReplyTo<R> {
    /// Sends the response, or drops it if the client has disconnected.
    pub(super) fn send(self, response: R) {
        let answer = Answer { number: self.number, response, _permit: self.permit };
        let _ = self.answers.send(answer);
    }
}

/// A queued response. It counts as a pending request until it is written.
#[derive(Debug)]
struct Answer<R> {
    number: u64,
    response: R,
    _permit: OwnedSemaphorePermit,
}

pub(super) fn handler<C: Core>(events: mpsc::Sender<Event<C>>) -> Handler {
    Box::new(move |stream| Box::pin(serve(stream, events.clone())))
}

async fn serve<C: Core>(stream: TcpStream, events: mpsc::Sender<Event<C>>) -> io::Result<()> {
    no_delay(&stream)?;
    let (read, write) = stream.into_split();
    let (answers, outbox) = mpsc::unbounded_channel();
    // The writer ends when a write fails, or when the reader and all pending requests have dropped
    // `answers`. The reader ends when the client disconnects.
    let writer = tokio::spawn(write_answers(write, outbox));
    let result = read_requests(read, events, answers).await;
    if result.is_err() {
        writer.abort();
    }
    result
}

async fn read_requests<C: Core>(
    mut read: OwnedReadHalf,
    events: mpsc::Sender<Event<C>>,
    answers: mpsc::UnboundedSender<Answer<C::Response>>,
) -> io::Result<()> {
    let open = Arc::new(Semaphore::new(MAX_OPEN_REQUESTS));
    let mut received = BytesMut::with_capacity(4096);
    loop {
        while let Some(body) = next_frame(&mut received, MAX_CLIENT_FRAME).map_err(io::Error::other)? {
            let Ok(permit) = open.clone().acquire_owned().await else {
                return Ok(());
            };
            let (number, request) = wire::decode_prefix::<u64>(&body).map_err(io::Error::other)?;
            let reply_to = ReplyTo { number, answers: answers.clone(), permit };
            match C::Request::take(request) {
                Ok(request) => {
                    if events.send(Event::Request { request, reply_to }).await.is_err() {
                        return Ok(());
                    }
                }
                Err(error) => reply_to.send(C::malformed(error.to_string())),
            }
        }
        if read.read_buf(&mut received).await? == 0 {
            return Ok(());
        }
    }
}

async fn write_answers<R: Encodable>(
    mut write: OwnedWriteHalf,
    mut outbox: mpsc::UnboundedReceiver<Answer<R>>,
) {
    let mut answers = Vec::new();
    let mut bytes = Vec::new();
    while outbox.recv_many(&mut answers, 64).await > 0 {
        for answer in &answers {
            wire::put_numbered(answer.number, &answer.response, &mut bytes);
        }
        if write.write_all(&bytes).await.is_err() {
            return;
        }
        answers.clear();
        bytes.clear();
    }
}
