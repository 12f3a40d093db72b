//! The client protocol, for a program that keeps one client for its whole life.

use std::time::Duration;

use serde_json::{Value, json};

pub type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

pub trait Client: Sized {
    const OPERATIONS: &[&str];

    /// `timeout` is for the library. As in the helpers, it is 80 % of the operation timeout.
    fn connect(greeting: &Value, timeout: Duration) -> Outcome<Self>;

    /// Returns the value of the answer.
    fn perform(&mut self, operation: &str, value: &Value) -> Outcome<Value>;
}

/// Answers requests until standard input ends.
pub fn serve<C: Client>() -> Outcome<()> {
    let mut lines = std::io::stdin().lines();
    let first_line = lines.next().ok_or("the input has no greeting")??;
    let hello: Value = serde_json::from_str(&first_line)?;
    let greeting = &hello["value"];
    let timeout_ms = greeting["op_timeout_ms"].as_u64().ok_or("the greeting has no timeout")?;
    let timeout = Duration::from_millis(timeout_ms).mul_f64(0.8);
    let read_only = greeting["read_only"].as_array().cloned().unwrap_or_default();
    let abilities = json!({"operations": C::OPERATIONS, "reconnects": true});
    println!("{}", json!({"id": hello["id"], "type": "ok", "value": abilities}));

    let mut kept = None;
    for line in lines {
        let request: Value = serde_json::from_str(&line?)?;
        let id = &request["id"];
        let operation = request["f"].as_str().ok_or("the request has no operation")?;
        let client = connected::<C>(&mut kept, greeting, timeout);
        let has_no_effect = client.is_err() || read_only.contains(&request["f"]);
        let outcome = client.and_then(|client| client.perform(operation, &request["value"]));
        let answer = match outcome {
            Ok(value) => json!({"id": id, "type": "ok", "value": value}),
            Err(error) if has_no_effect => json!({"id": id, "type": "fail", "error": error.to_string()}),
            Err(error) => json!({"id": id, "type": "info", "error": error.to_string()}),
        };
        println!("{answer}");
    }
    Ok(())
}

/// A program can start during a fault, so each operation tries to connect until one succeeds.
fn connected<'a, C: Client>(
    kept: &'a mut Option<C>,
    greeting: &Value,
    timeout: Duration,
) -> Outcome<&'a mut C> {
    let client = match kept.take() {
        Some(client) => client,
        None => C::connect(greeting, timeout)?,
    };
    Ok(kept.insert(client))
}
