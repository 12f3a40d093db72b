//! Compares direct connections to Redis with both paths through the proxy, without faults.
//!
//! `cargo bench -p targets --bench proxy` starts the `redis-server` on `PATH`.

use std::error::Error;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use checkers::Value;
use targets::clients::redis::Redis;
use targets::clients::{Connection, Protocol, Request};
use targets::proxy::{Announcements, Proxy, expose};
use tokio::runtime::{Builder, Handle};
use tokio::task::JoinSet;

/// The paths take turns, so that a change in the machine's speed affects them alike.
const ROUNDS: u32 = 10;
const ROUND: Duration = Duration::from_millis(300);

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

#[derive(Clone, Copy)]
enum Path {
    Direct,
    InProcess,
    Listener,
}

const PATHS: [(&str, Path); 3] =
    [("direct", Path::Direct), ("in-process", Path::InProcess), ("listener", Path::Listener)];

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn main() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let mut command = Command::new("redis-server");
    command.args([
        "--bind",
        "127.0.0.1",
        "--save",
        "",
        "--pidfile",
        "pid",
        "--port",
        &address.port().to_string(),
    ]);
    let _server = Server(command.current_dir(&dir).stdout(Stdio::null()).spawn()?);
    // As in a run, the listeners do not share a thread with the programs that use them.
    let listeners = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    Builder::new_current_thread().enable_all().build()?.block_on(async {
        let address = address.to_string();
        for _ in 0..500 {
            if dir.path().join("pid").exists() && Redis::default().status(&address).await.is_ok() {
                return compare(&address, listeners.handle()).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Err("redis-server did not start".into())
    })
}

async fn compare(address: &str, listeners: &Handle) -> Result<()> {
    let proxy = Arc::new(Proxy::new(vec![address.to_owned()]).with_listeners(str::to_owned));
    println!("clients  path        operations/s  of direct  median µs  added µs");
    for clients in [50, 1] {
        let mut latencies = PATHS.map(|_| Vec::new());
        for _ in 0..ROUNDS {
            for ((_, path), latencies) in PATHS.iter().zip(&mut latencies) {
                let mut connections = Vec::new();
                for client in 0..clients {
                    connections.push(connect(*path, &proxy, client, address, listeners).await?);
                }
                let end = Instant::now() + ROUND;
                let tasks: JoinSet<_> =
                    connections.into_iter().map(|connection| load(connection, end)).collect();
                for measured in tasks.join_all().await {
                    latencies.extend(measured?);
                }
            }
        }
        let figures = latencies.map(|mut all| {
            all.sort_unstable();
            (all.len() as f64 / (ROUNDS * ROUND).as_secs_f64(), all[all.len() / 2].as_secs_f64() * 1e6)
        });
        for ((name, _), (rate, median)) in PATHS.iter().zip(figures) {
            let (share, added) = (100.0 * rate / figures[0].0, median - figures[0].1);
            println!("{clients:>7}  {name:<10}  {rate:>12.0}  {share:>7.1} %  {median:>9.1}  {added:>8.1}");
        }
    }
    Ok(())
}

async fn connect(
    path: Path,
    proxy: &Arc<Proxy>,
    client: u32,
    address: &str,
    listeners: &Handle,
) -> Result<Box<dyn Connection>> {
    let redis = Redis::default();
    Ok(match path {
        Path::Direct => redis.connect(address).await?,
        Path::InProcess => proxy.scope(client, redis.connect(address)).await?,
        Path::Listener => {
            let address = address.to_owned();
            let exposed = proxy.scope(client, async move { expose(&address, Announcements::Redis).await });
            redis.connect(&listeners.spawn(exposed).await??).await?
        }
    })
}

/// Alternates `SET` and `GET`, and returns their latencies.
async fn load(mut connection: Box<dyn Connection>, end: Instant) -> Result<Vec<Duration>> {
    let (key, value, mut latencies) = ("key", &Value::Int(1), Vec::new());
    while Instant::now() < end {
        for request in [Request::Write { key, value }, Request::Read { key }] {
            let began = Instant::now();
            connection.perform(request).await?;
            latencies.push(began.elapsed());
        }
    }
    Ok(latencies)
}
