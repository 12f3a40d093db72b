//! Tests of the client that turns operations into calls of a store.

use std::sync::Mutex;

use workloads::{Client, Outcome};

use super::*;
use crate::types::NodeStatus;

/// Returns a scripted response for each address and records the addresses used.
struct FakeProtocol {
    answers: fn(&str) -> Result<Value, ClientError>,
    asked: Arc<Mutex<Vec<String>>>,
}

struct FakeConnection {
    address: String,
    answers: fn(&str) -> Result<Value, ClientError>,
    asked: Arc<Mutex<Vec<String>>>,
}

#[async_trait]
impl Protocol for FakeProtocol {
    fn supports_custom(&self, op: &Op) -> bool {
        op.f == *"generate"
    }

    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        if address == "down" {
            return Err(ClientError::unsent("connection refused"));
        }
        if address == "starved" {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let asked = Arc::clone(&self.asked);
        Ok(Box::new(FakeConnection { address: address.to_owned(), answers: self.answers, asked }))
    }
    async fn status(&self, _: &str) -> Result<NodeStatus, ClientError> {
        Err(ClientError::unsent("not used in these tests"))
    }
}

#[async_trait]
impl Connection for FakeConnection {
    async fn perform_custom(&mut self, _: &Op) -> Result<Value, ClientError> {
        (self.answers)(&self.address)
    }

    async fn perform(&mut self, _: Request<'_>) -> Result<Value, ClientError> {
        self.asked.lock().unwrap().push(self.address.clone());
        (self.answers)(&self.address)
    }
    fn is_open(&self) -> bool {
        true
    }
}

/// Runs a write and a read. Returns both outcomes and the addresses used.
async fn outcomes(
    addresses: &[&str],
    route: Route,
    answers: fn(&str) -> Result<Value, ClientError>,
) -> (Outcome, Outcome, Vec<String>) {
    let asked = Arc::default();
    let protocol = Arc::new(FakeProtocol { answers, asked: Arc::clone(&asked) });
    let nodes = addresses.iter().map(|&address| (Name::from(address), address.to_owned()));
    let mut client = StoreClient::with_protocol(protocol, nodes, 0, route, Duration::from_millis(200));
    let write = client.invoke(&Op::new("write", Value::pair("r", 1))).await;
    let read = client.invoke(&Op::new("read", Value::pair("r", Value::Nil))).await;
    let asked = asked.lock().unwrap().clone();
    (write, read, asked)
}

#[tokio::test]
async fn custom_operation_counts_as_a_write() {
    let answers = |address: &str| match address {
        "up" => Ok(Value::Int(5)),
        _ => Err(ClientError::unanswered("timeout")),
    };
    for (address, f, expected) in [
        ("up", "generate", Outcome::Ok(Value::Int(5))),
        ("hung", "generate", Outcome::Info("timeout".into())),
        ("up", "drop", Outcome::Fail("this store does not support `drop` with 1".into())),
    ] {
        let protocol = Arc::new(FakeProtocol { answers, asked: Arc::default() });
        let nodes = [(Name::from(address), address.to_owned())];
        let mut client = StoreClient::with_protocol(protocol, nodes, 0, Route::Home, Duration::from_secs(10));
        assert_eq!(client.invoke(&Op::new(f, 1)).await, expected);
    }
}

#[tokio::test]
async fn unanswered_write_is_info_and_unanswered_read_is_fail() {
    let (write, read, _) =
        outcomes(&["a"], Route::Anywhere, |_| Err(ClientError::unanswered("it hung up"))).await;
    assert_eq!(write, Outcome::Info(Value::from("it hung up")));
    assert_eq!(read, Outcome::Fail(Value::from("it hung up")));
}

#[tokio::test]
async fn home_route_never_uses_other_nodes() {
    let began = Instant::now();
    let (write, read, asked) = outcomes(&["down", "b"], Route::Home, |_| Ok(Value::Int(5))).await;
    assert!(began.elapsed() >= 2 * PAUSE_AFTER_NO_CONNECTION, "the client must pause");
    assert_eq!(write, Outcome::Fail(Value::from("connection refused")));
    assert_eq!(read, write);
    assert!(asked.is_empty());
}

#[tokio::test]
async fn failover_routes_find_the_serving_node() {
    let serves_at_c = |address: &str| match address {
        "c" => Ok(Value::Int(5)),
        _ => Err(ClientError::redis("READONLY I follow")),
    };
    let (write, read, asked) = outcomes(&["down", "b", "c"], Route::Anywhere, serves_at_c).await;
    assert_eq!(write, Outcome::Ok(Value::pair("r", 1)));
    assert_eq!(read, Outcome::Ok(Value::pair("r", 5)));
    assert_eq!(asked, ["b", "c", "b", "c"]);
    let (.., asked) = outcomes(&["down", "b", "c"], Route::Primary, serves_at_c).await;
    assert_eq!(asked, ["b", "c", "c"], "the client remembers the primary");
    // A final rejection is not retried on other nodes.
    let (write, _, asked) = outcomes(&["a", "b"], Route::Anywhere, |_| Err(ClientError::refused("no"))).await;
    assert_eq!((write, asked.len()), (Outcome::Fail(Value::from("no")), 2));
}

#[tokio::test(start_paused = true)]
async fn the_only_server_gets_more_time_to_connect_unless_the_user_has_set_a_limit() {
    let op_timeout = Duration::from_secs(2);
    for (limit, is_served) in
        [(connect_limit::for_nodes(op_timeout), true), (Duration::from_millis(400), false)]
    {
        let protocol = Arc::new(FakeProtocol { answers: |_| Ok(Value::Int(5)), asked: Arc::default() });
        let nodes = [(Name::from("n1"), "starved".to_owned())];
        let mut client = StoreClient::with_protocol(protocol, nodes, 0, Route::Home, op_timeout);
        let read = Op::new("read", Value::pair("r", Value::Nil));
        let mut served = Vec::new();
        for _ in 0..ATTEMPTS_PER_LONG_CONNECT {
            let outcome = connect_limit::scope(limit, client.invoke(&read)).await;
            served.push(matches!(outcome, Outcome::Ok(_)));
        }
        assert_eq!(served, [false, false, false, is_served], "{limit:?}");
    }
}
