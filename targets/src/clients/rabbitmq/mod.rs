//! A RabbitMQ client for one durable queue, with persistent messages and publisher confirms.

mod definite;
pub(super) mod product;
mod wire;

use std::sync::Arc;

use async_trait::async_trait;
use checkers::Value;
use workloads::Capability;

use super::driver::{ANY_OR_PRIMARY, Driver, Security, one_of};
use super::error::ClientError;
use super::protocol::{Connection, Protocol};
use super::socket;
use super::standing::{Part, Rebuff, Standing};
use super::store::{Request, from_text, to_text};
use crate::types::{NodeStatus, ServerInfo};
use wire::{Arguments, Channel, Login, Method};

const DRIVER: Driver = Driver {
    name: "rabbitmq",
    capabilities: &[Capability::Queue],
    fields: &["user", "password", "vhost", "queue", "ack"],
    check_field: |name, value| match name {
        "queue" => one_of(value, &["quorum", "classic"]),
        "ack" => one_of(value, &["manual", "auto"]),
        _ => Ok(()),
    },
    setup_fields: Some(&["vhost", "queue"]),
    read_modes: ANY_OR_PRIMARY,
    // AMQP does not tell which node leads a queue.
    reports_primary: false,
    endpoints: None,
    etcd_membership: false,
    build: |settings| {
        Arc::new(RabbitMq {
            login: Login {
                user: settings.get("user").unwrap_or_else(|| "guest".to_owned()),
                password: settings.get("password").unwrap_or_else(|| "guest".to_owned()),
                virtual_host: settings.get("vhost").unwrap_or_else(|| "/".to_owned()),
            },
            security: settings.security(),
            queue: settings.run_name(),
            queue_type: settings.get("queue").unwrap_or_else(|| "quorum".to_owned()),
            auto_ack: settings.get("ack").is_some_and(|ack| ack == "auto"),
        })
    },
};

const DECLARE: Method = (50, 10);
const DELETE: Method = (50, 40);
const PUBLISH: Method = (60, 40);
const RETURN: Method = (60, 50);
const GET: Method = (60, 70);
const GET_OK: Method = (60, 71);
const GET_EMPTY: Method = (60, 72);
const ACK: Method = (60, 80);
const CONFIRM_SELECT: Method = (85, 10);

const RESERVED: &[u8] = &[0, 0];
const DURABLE: u8 = 0b10;
const MANDATORY: u8 = 0b1;

struct RabbitMq {
    login: Login,
    security: Security,
    queue: String,
    queue_type: String,
    /// Whether the server removes a message when it sends it.
    auto_ack: bool,
}

impl RabbitMq {
    async fn dial(&self, address: &str) -> Result<Channel, Rebuff> {
        Channel::open(socket::reach(address, self.security.tls()?).await?, &self.login).await
    }
}

#[async_trait]
impl Protocol for RabbitMq {
    async fn connect(&self, address: &str) -> Result<Box<dyn Connection>, ClientError> {
        let mut channel = self.dial(address).await?;
        channel.call(CONFIRM_SELECT, Arguments::default().raw(&[0])).await.map_err(ClientError::unsent)?;
        Ok(Box::new(RabbitMqConnection {
            channel,
            queue: self.queue.clone(),
            auto_ack: self.auto_ack,
            may_have_effect: false,
        }))
    }

    async fn prepare(&self, address: &str) -> Result<(), ClientError> {
        let mut options =
            Arguments::default().short("x-queue-type").raw(b"S").long(self.queue_type.as_bytes());
        if self.queue_type == "quorum" {
            // By default, RabbitMQ 4 drops a message after 20 deliveries without an acknowledgment.
            options = options.short("x-delivery-limit").raw(b"I").raw(&i32::MAX.to_be_bytes());
        }
        let queue = Arguments::default().raw(RESERVED).short(&self.queue).raw(&[DURABLE]).table(options);
        self.dial(address).await?.call(DECLARE, queue).await
    }

    async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        self.dial(address).await?;
        Ok(NodeStatus { primary: false, term: None, leader: None, applied: None })
    }

    /// The property `cluster_name` identifies no cluster: by default, each member may report its own name.
    async fn standing(&self, address: &str) -> Result<Standing, Rebuff> {
        self.dial(address).await?;
        Ok(Standing { system: None, part: Part::Writable })
    }

    /// Deleting a queue that does not exist is no error.
    async fn remove_all(&self, address: &str) -> Result<bool, ClientError> {
        let queue = Arguments::default().raw(RESERVED).short(&self.queue).raw(&[0]);
        self.dial(address).await?.call(DELETE, queue).await.map(|()| true)
    }

    async fn describe(&self, address: &str) -> Option<ServerInfo> {
        let channel = self.dial(address).await.ok()?;
        Some(
            ServerInfo::new(channel.server_property("product")?)
                .with_version(channel.server_property("version")?),
        )
    }
}

struct RabbitMqConnection {
    channel: Channel,
    queue: String,
    auto_ack: bool,
    may_have_effect: bool,
}

impl RabbitMqConnection {
    async fn enqueue(&mut self, element: &Value) -> Result<Value, ClientError> {
        self.may_have_effect = true;
        let route = Arguments::default().raw(RESERVED).short("").short(&self.queue).raw(&[MANDATORY]);
        self.channel.send_message(PUBLISH, route, to_text(element).as_bytes()).await?;
        match self.channel.receive().await?.0 {
            ACK => Ok(Value::Nil),
            RETURN => {
                // The server also confirms a message that it returns.
                self.channel.receive_message().await?;
                self.channel.receive().await?;
                Err(ClientError::unsent("the server has no route to the queue"))
            }
            // A replica may have stored the message before the server rejected it.
            _ => Err(ClientError::unanswered("the server did not confirm the message")),
        }
    }

    /// With manual acknowledgment, the server delivers a message again unless the client has received it.
    async fn dequeue(&mut self) -> Result<Value, ClientError> {
        self.may_have_effect = self.auto_ack;
        self.channel
            .send(GET, Arguments::default().raw(RESERVED).short(&self.queue).raw(&[self.auto_ack.into()]))
            .await?;
        let (method, delivery) = self.channel.receive().await?;
        let tag = match (method, delivery.get(..8)) {
            (GET_EMPTY, _) => return Ok(Value::Nil),
            (GET_OK, Some(tag)) => tag,
            _ => return Err(ClientError::unanswered("unexpected answer to basic.get")),
        };
        let element = from_text(&String::from_utf8_lossy(&self.channel.receive_message().await?));
        self.may_have_effect = true;
        if !self.auto_ack {
            // The client has the message whether or not the acknowledgment arrives.
            let _ = self.channel.send(ACK, Arguments::default().raw(tag).raw(&[0])).await;
        }
        Ok(element)
    }
}

#[async_trait]
impl Connection for RabbitMqConnection {
    async fn perform(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        match request {
            Request::Enqueue { element } => self.enqueue(element).await,
            Request::Dequeue => self.dequeue().await,
            _ => Err(request.refusal()),
        }
    }

    fn may_have_effect(&self) -> bool {
        self.may_have_effect
    }

    fn is_open(&self) -> bool {
        self.channel.is_idle()
    }
}
