//! An async server with one register for each key on n1, which the other nodes call.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_simulation::{AsyncServer, Io, Request, Value};
use tokio::time::{Instant, sleep};

#[derive(Serialize, Deserialize)]
enum Message {
    Read(String),
    Write(String, Value),
}

struct Forwarder(Mutex<BTreeMap<String, Value>>);

impl AsyncServer for Forwarder {
    type Message = Message;
    type Reply = Value;

    async fn start(io: &Io) -> Self {
        let (origin, clock) = (Instant::now(), io.clone());
        tokio::spawn(async move {
            loop {
                tokio::task::yield_now().await;
                assert_eq!(origin.elapsed().as_millis(), clock.now().as_millis());
                assert!(clock.now().as_millis() < clock.option("timeout-ms"), "too old");
                sleep(Duration::from_millis(7)).await;
            }
        });
        sleep(Duration::from_millis(25)).await;
        Forwarder(Mutex::new(io.stored_names().map(|key| (key.into(), io.stored(key).unwrap())).collect()))
    }

    async fn message(&self, io: &Io, _: &str, message: Message) -> Value {
        let value = match message {
            Message::Read(key) => self.0.lock().unwrap().get(&key).cloned(),
            Message::Write(key, value) => {
                io.put(&key, &value);
                self.0.lock().unwrap().insert(key, value)
            }
        };
        assert!(io.durable().await);
        value.unwrap_or_default()
    }

    async fn request(&self, io: &Io, request: Request) {
        let key = request.key.to_string();
        let message =
            if request.f == "read" { Message::Read(key) } else { Message::Write(key, request.value) };
        match io.call::<Value>("n1", message, Duration::from_millis(200)).await {
            Some(value) => io.ok(request.id, value),
            None => io.info(request.id, "n1 did not answer"),
        }
    }
}

fn main() {
    stormglass_simulation::serve_async::<Forwarder>();
}
