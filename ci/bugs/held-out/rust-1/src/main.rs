//! Registers in Redis, through a blocking connection of redis-rs.

mod protocol;

use std::time::Duration;

use protocol::Outcome;
use redis::{Commands, Connection, ConnectionLike, RedisError, RedisResult};
use serde_json::{Value, json};

struct Registers {
    redis: redis::Client,
    connection: Option<Connection>,
    timeout: Duration,
}

impl Registers {
    fn open(&self) -> RedisResult<Connection> {
        let connection = self.redis.get_connection_with_timeout(self.timeout)?;
        connection.set_read_timeout(Some(self.timeout))?;
        connection.set_write_timeout(Some(self.timeout))?;
        Ok(connection)
    }

    /// Keeps the connection until the library says that it must be replaced.
    fn send<T>(&mut self, command: impl FnOnce(&mut Connection) -> RedisResult<T>) -> RedisResult<T> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.open()?,
        };
        let result = command(&mut connection);
        let is_broken = result.as_ref().is_err_and(RedisError::is_unrecoverable_error);
        if connection.is_open() && !is_broken {
            self.connection = Some(connection);
        }
        result
    }
}

impl protocol::Client for Registers {
    const OPERATIONS: &[&str] = &["read", "write"];

    fn connect(greeting: &Value, timeout: Duration) -> Outcome<Self> {
        let url = greeting["url"].as_str().ok_or("the greeting has no URL")?;
        let redis = redis::Client::open(url)?;
        Ok(Self { redis, connection: None, timeout })
    }

    fn perform(&mut self, operation: &str, value: &Value) -> Outcome<Value> {
        let key = value[0].as_str().ok_or("the request has no key")?;
        match operation {
            "read" => {
                let number: Option<i64> = self.send(|connection| connection.get(key))?;
                Ok(json!([key, number]))
            }
            "write" => {
                let number = value[1].as_i64().ok_or("the request has no number")?;
                self.send::<()>(|connection| connection.set(key, number))?;
                Ok(value.clone())
            }
            _ => Err(format!("unknown operation `{operation}`").into()),
        }
    }
}

fn main() -> Outcome<()> {
    protocol::serve::<Registers>()
}
