use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::io::transport::Unread;

const FOREVER: Duration = Duration::from_secs(3600);

/// A fault for client 0.
enum Fault {
    Cut(Direction),
    Connections(Action),
    Messages(Direction, Action),
    Jitter(AtomicU64),
}

impl Rule for Fault {
    fn applies_to(&self, link: Link) -> bool {
        link == Link { client: 0, server: Some(0) }
    }

    fn cuts(&self, _: Link, direction: Direction) -> bool {
        matches!(self, Fault::Cut(cut) if *cut == direction)
    }

    fn on_injection(&self) -> Action {
        if let Fault::Connections(action) = self { *action } else { Action::Pass }
    }

    fn on_message(&self, message: Message) -> Action {
        match self {
            Fault::Messages(direction, action) if *direction == message.direction => *action,
            Fault::Jitter(count) => Action::Delay(Duration::from_millis(count.fetch_add(3, Relaxed) % 5)),
            _ => Action::Pass,
        }
    }
}

struct Setup {
    proxy: Arc<Proxy>,
    listener: TcpListener,
    address: String,
}

impl Setup {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let proxy = Arc::new(Proxy::new(vec![address.clone()]).with_listeners(str::to_owned));
        Setup { proxy, listener, address }
    }

    /// Returns the client's and the server's end of a new connection.
    async fn pair(&self, client: u32, is_program: bool) -> (Box<dyn Transport>, TcpStream) {
        let connecting = async {
            match is_program {
                true => {
                    transport::connect(&expose(&self.address, Announcements::Opaque).await.unwrap()).await
                }
                false => connect(&self.address).await,
            }
        };
        let mut client = self.proxy.scope(client, connecting).await.unwrap();
        let mut server = self.listener.accept().await.unwrap().0;
        client.write_u8(0).await.unwrap();
        server.read_u8().await.unwrap();
        (client, server)
    }

    fn inject(&self, fault: Fault) {
        self.proxy.inject(1, Arc::new(fault));
    }

    async fn await_effect(&self, name: &str) {
        for _ in 0..30_000 {
            if self.proxy.effects(1).counts.contains_key(name) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
        panic!("no {name}");
    }
}

async fn read_all(mut server: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = server.read_to_end(&mut bytes).await;
    bytes
}

#[tokio::test]
async fn bytes_keep_their_order_while_faults_change() {
    for is_program in [false, true] {
        let setup = Setup::new().await;
        let (client, mut server) = setup.pair(0, is_program).await;
        tokio::spawn(async move {
            let (mut reader, mut writer) = server.split();
            tokio::io::copy(&mut reader, &mut writer).await
        });
        let sent: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_le_bytes).collect();
        let (mut reader, mut writer) = tokio::io::split(client);
        let send = async {
            for (turn, part) in sent.chunks(1_300_000).enumerate() {
                setup.inject(Fault::Jitter(AtomicU64::new(0)));
                if turn == 1 {
                    setup.proxy.heal(1).await;
                }
                writer.write_all(part).await.unwrap();
            }
            writer.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        tokio::join!(send, reader.read_to_end(&mut received)).1.unwrap();
        assert!(received == sent);
    }
}

#[tokio::test]
async fn cut_blocks_one_client_in_one_direction_until_healed() {
    for is_program in [false, true] {
        let setup = Setup::new().await;
        let (mut client, mut server) = setup.pair(0, is_program).await;
        setup.inject(Fault::Cut(Direction::Request));
        setup.pair(1, is_program).await;
        assert_eq!(setup.proxy.effects(1), Effects::default());
        client.write_u8(1).await.unwrap();
        setup.await_effect("requests_blocked").await;
        server.write_u8(2).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 2);
        assert_eq!(server.unread(), Unread::Nothing);
        assert!(setup.proxy.connect(0, &setup.address).now_or_never().is_none());
        assert_eq!(setup.proxy.heal(1).await.counts["connection_attempts_blocked"], 1);
        assert_eq!(server.read_u8().await.unwrap(), 1);
    }
}

#[tokio::test]
async fn half_open_connection_is_closed_only_for_the_server() {
    for is_program in [false, true] {
        let setup = Setup::new().await;
        let (mut client, server) = setup.pair(0, is_program).await;
        setup.inject(Fault::Connections(Action::HalfOpen));
        client.write_u8(1).await.unwrap();
        setup.await_effect("requests_lost").await;
        assert!(read_all(server).await.is_empty());
        setup.pair(0, is_program).await;
        assert_eq!(client.unread(), Unread::Nothing);
        setup.proxy.heal(1).await;
        assert_eq!(client.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}

#[tokio::test]
async fn reset_can_lose_only_the_reply() {
    for is_program in [false, true] {
        let setup = Setup::new().await;
        setup.inject(Fault::Messages(Direction::Reply, Action::Reset));
        let (mut client, mut server) = setup.pair(0, is_program).await;
        server.write_u8(1).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert_eq!(server.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert_eq!(setup.proxy.heal(1).await.counts["replies_lost"], 1);
    }
}

/// Returns the server's end of a connection whose client sent one request and gave up.
async fn abandoned(action: Action, is_program: bool) -> (Setup, TcpStream) {
    let setup = Setup::new().await;
    let (mut client, server) = setup.pair(0, is_program).await;
    setup.inject(Fault::Messages(Direction::Request, action));
    client.write_u8(1).await.unwrap();
    setup.await_effect("requests_delayed").await;
    assert_eq!(server.unread(), Unread::Nothing);
    (setup, server)
}

#[tokio::test]
async fn late_request_arrives_after_its_client_gave_up() {
    for is_program in [false, true] {
        let (setup, server) = abandoned(Action::DelayPastClose(Duration::ZERO), is_program).await;
        assert_eq!(read_all(server).await, [1]);
        assert_eq!(setup.proxy.heal(1).await.counts["requests_delivered_after_close"], 1);
    }
}

#[tokio::test]
async fn healing_ends_after_the_server_has_taken_held_requests() {
    let (setup, server) = abandoned(Action::Delay(FOREVER), false).await;
    let received = tokio::spawn(read_all(server));
    setup.proxy.heal_all().await;
    assert_eq!(received.now_or_never().unwrap().unwrap(), [1]);
}

#[tokio::test]
async fn closing_discards_held_requests() {
    for is_program in [false, true] {
        let (setup, server) = abandoned(Action::Delay(FOREVER), is_program).await;
        setup.proxy.close();
        assert!(read_all(server).await.is_empty());
        assert!(setup.proxy.connect(0, &setup.address).await.is_err());
    }
}
