//! The processes of the service: API nodes, and one database that holds the reference store.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serving::simple::{About, Caller, Io, Request, Response, Routing, Server};
use targets::clients::store::{from_text, to_text};
use tokio::time::Instant;
use workloads::internal::reference;
use workloads::{Op, Outcome};

use super::api::{Api, Asker};
use super::case::Habit;
use super::log::{self, Surroundings};
use super::messages::{Answer, Ask};

pub(super) const NAME: &str = "laboratory";
pub(super) const WORKLOADS: &[&str] = &["register", "counter"];
const LEASE: Duration = Duration::from_millis(800);

#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    Ask(Ask),
    Answer(Answer),
}

pub(super) enum Process {
    Api(Box<Api>),
    Database(Database),
}

pub(super) struct Database {
    /// The API node that may take changes, and until when.
    lease: (usize, Duration),
}

impl Database {
    fn answer(&mut self, from: usize, ask: Ask, world: &mut Surroundings) -> Answer {
        let Ask { ticket, is_change, operation } = ask;
        if is_change && world.case.has(Habit::Standby) {
            let (holder, until) = self.lease;
            if holder != from && world.now < until {
                return Answer { ticket, response: Response::Failed("HTTP 503 standby".to_owned()) };
            }
            self.lease = (from, world.now + LEASE);
        }
        let Some((client, f, value)) = operation else { return Answer { ticket, response: Response::Done } };
        let op = Op::new(f.as_str(), from_text(&value));
        let request = reference::Request { now: world.now, node: 0, client, op: &op };
        let response = match world.store.perform(&request).outcome {
            Some(Outcome::Ok(answer)) => Response::Json(to_text(&answer)),
            Some(Outcome::Fail(reason)) => Response::Failed(reason.as_str().unwrap_or_default().to_owned()),
            _ => unreachable!("a correct store answers"),
        };
        Answer { ticket, response }
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        log::with(|world| world.database = None);
    }
}

impl Process {
    /// Lets an API node work from the first request of a client on, which tells the time of the history.
    fn act(&mut self, io: &mut Io<'_, Message>, action: impl FnOnce(&mut Api, &mut Surroundings)) {
        let Process::Api(api) = self else { return };
        log::with(|world| {
            let Some(origin) = world.origin else { return };
            world.now = io.wall_clock() - origin;
            action(api, world);
            for ask in api.asks.drain(..) {
                io.send(world.case.apis, &Message::Ask(ask));
            }
            for (caller, response) in api.responses.drain(..) {
                io.respond(caller, response);
            }
        });
    }
}

impl Server for Process {
    type Message = Message;

    const ABOUT: About = About::new(NAME, "an API with a drawn flaw", WORKLOADS).routing(Routing::Home);

    fn start(io: &mut Io<'_, Message>) -> Self {
        log::with(|world| {
            let starts = world.starts.entry(io.me()).or_default();
            *starts += 1;
            let starts = *starts;
            if io.me() < world.case.apis {
                return Process::Api(Box::new(Api::start(io.me(), starts > 1, io.random(u64::MAX), world)));
            }
            world.database = Some(starts);
            Process::Database(Database { lease: (0, Duration::ZERO) })
        })
    }

    fn request(&mut self, io: &mut Io<'_, Message>, caller: Caller, request: Request) {
        let Request::Custom { f, value } = request else {
            return io.respond(caller, Response::unsupported());
        };
        log::with(|world| {
            let elapsed = Instant::now() - world.began.expect("the world exists");
            world.origin.get_or_insert(io.wall_clock() - elapsed);
        });
        self.act(io, |api, world| api.take(Asker::Client { caller, value }, &f, world));
    }

    fn message(&mut self, io: &mut Io<'_, Message>, from: usize, message: Message) {
        match (message, &mut *self) {
            (Message::Ask(ask), Process::Database(database)) => {
                let answer = log::with(|world| database.answer(from, ask, world));
                io.send(from, &Message::Answer(answer));
            }
            (Message::Answer(answer), _) => self.act(io, |api, world| api.pass_on(answer, world)),
            (Message::Ask(_), Process::Api(_)) => unreachable!("only the database is asked"),
        }
    }

    fn tick(&mut self, io: &mut Io<'_, Message>) {
        self.act(io, Api::tick);
    }
}
