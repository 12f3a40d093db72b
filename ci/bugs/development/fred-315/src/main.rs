//! A set in Redis, through one client of fred.

mod protocol;

use std::time::Duration;

use fred::prelude::{Builder, Client, ClientLike, Config, ReconnectPolicy, SetsInterface};
use protocol::Outcome;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

const KEY: &str = "elements";

struct Set {
    redis: Client,
    runtime: Runtime,
}

impl protocol::Client for Set {
    const OPERATIONS: &[&str] = &["add", "read"];

    fn connect(greeting: &Value, timeout: Duration) -> Outcome<Self> {
        let url = greeting["url"].as_str().ok_or("the greeting has no URL")?;
        let config = Config::from_url(url)?;
        let mut builder = Builder::from_config(config);
        builder.set_policy(ReconnectPolicy::default());
        builder.with_performance_config(|config| config.default_command_timeout = timeout);
        builder.with_connection_config(|config| {
            config.connection_timeout = timeout;
            config.internal_command_timeout = timeout;
            config.unresponsive.max_timeout = Some(Duration::from_secs(5));
        });
        let redis = builder.build()?;
        let runtime = Runtime::new()?;
        runtime.block_on(redis.init())?;
        Ok(Self { redis, runtime })
    }

    fn perform(&mut self, operation: &str, value: &Value) -> Outcome<Value> {
        match operation {
            "add" => {
                let element = value.as_i64().ok_or("the request has no element")?;
                let _added: u64 = self.runtime.block_on(self.redis.sadd(KEY, element))?;
                Ok(value.clone())
            }
            "read" => {
                let elements: Vec<i64> = self.runtime.block_on(self.redis.smembers(KEY))?;
                Ok(json!(elements))
            }
            _ => Err(format!("unknown operation `{operation}`").into()),
        }
    }
}

fn main() -> Outcome<()> {
    protocol::serve::<Set>()
}
