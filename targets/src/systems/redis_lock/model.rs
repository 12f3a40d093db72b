//! A model of the four Redis commands that the lock uses, for simulated runs. The system under test is the
//! client's algorithm, which is the same as with real servers.

use std::collections::BTreeMap;
use std::time::Duration;

use serving::simple::{About, Call, Caller, Io, Node, Request, RequestId, Response, Server, Setting, Status};

use crate::clients::error::ClientError;
use crate::clients::redis::lock::{RELEASE_OWN, RENEW_OWN};
use crate::clients::resp::Reply;
use crate::systems::in_repo::{CONNECT_LIMIT, unexpected};

/// Separates the words of a command.
const SEPARATOR: &str = "\n";

pub(super) struct RedisModel {
    /// The value of each key, and the wall-clock time at which it expires.
    keys: BTreeMap<String, (String, Duration)>,
    /// How long a restarted server waits before it serves, until it does.
    delay: Option<Duration>,
}

impl Server for RedisModel {
    type Message = ();

    const ABOUT: About = About::new(super::NAME, "", &[]).settings(&[Setting::time("restart-delay", "", "")]);

    fn start(io: &mut Io<'_, ()>) -> Self {
        let delay = io.load_one::<bool>("started").then(|| io.duration("restart-delay"));
        io.put("started", &(), &true);
        RedisModel { keys: BTreeMap::new(), delay }
    }

    fn request(&mut self, io: &mut Io<'_, ()>, caller: Caller, request: Request) {
        let Request::Custom { value: command, .. } = request else { return };
        if self.delay.is_some() {
            return io.respond(caller, Response::Elsewhere("connection refused".to_owned()));
        }
        let now = io.wall_clock();
        self.keys.retain(|_, (_, expires)| now <= *expires);
        let after = |ms: &str| now + Duration::from_millis(ms.parse().unwrap_or(0));
        let words: Vec<&str> = command.split(SEPARATOR).collect();
        let is_done = match words[..] {
            ["SET", key, ..] if self.keys.contains_key(key) => false,
            ["SET", key, owner, "NX", ref expiry @ ..] => {
                self.keys.insert(
                    key.to_owned(),
                    (owner.to_owned(), expiry.last().map_or(Duration::MAX, |ms| after(ms))),
                );
                true
            }
            ["EVAL", _, _, key, owner, ..] if self.keys.get(key).is_none_or(|(held, _)| held != owner) => {
                false
            }
            ["DEL", key] | ["EVAL", RELEASE_OWN, _, key, _] => self.keys.remove(key).is_some(),
            ["PEXPIRE", key, ms] | ["EVAL", RENEW_OWN, _, key, _, ms] => {
                self.keys.get_mut(key).map(|(_, expires)| *expires = after(ms)).is_some()
            }
            _ => return io.respond(caller, Response::unsupported()),
        };
        io.respond(caller, Response::Value(Some(is_done.into())));
    }

    fn message(&mut self, _: &mut Io<'_, ()>, _: usize, (): ()) {}

    fn tick(&mut self, io: &mut Io<'_, ()>) {
        self.delay.take_if(|delay| io.now() >= *delay);
    }

    fn status(&self) -> Status {
        let mut status = Status::default();
        status.is_starting = self.delay.is_some();
        status
    }
}

/// Sends a command to a simulated server.
pub(super) async fn call(address: &str, words: &[&str]) -> Result<Reply, ClientError> {
    let mut connection =
        serving::Connection::<Node>::connect(address, CONNECT_LIMIT).await.map_err(ClientError::unsent)?;
    let request = Request::Custom { f: String::new(), value: words.join(SEPARATOR) };
    let reply = connection.request(Call::Request(RequestId { client: 0, number: 0 }, request)).await;
    match reply.map_err(ClientError::unanswered)? {
        serving::simple::Reply::Response(Response::Value(Some(count))) => Ok(Reply::Int(count)),
        serving::simple::Reply::Response(Response::Elsewhere(reason)) => Err(ClientError::unsent(reason)),
        other => Err(ClientError::unanswered(unexpected(&other))),
    }
}
