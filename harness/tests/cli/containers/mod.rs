//! Runs with `--compose` and `--containers`. Each test that needs containers has a Docker engine of its own.
//!
//! | module | subject |
//! |---|---|
//! | `engine` | the engine of a test, and what a run may leave on it |
//! | `refusals` | what is refused without an engine |
//! | `private` | a private copy leaves the user's project alone |
//! | `project`, `schema` | a copy is the project that Compose starts, without its data |
//! | `outside` | networks and volumes that exist outside the project |
//! | `commands` | `suite`, `shrink`, `confirm`, `try` and `new` with a project |
//! | `printed` | runs the commands that an output has, as its reader would |
//! | `findings`, `advice` | those of a finding, and those of an error |
//! | `running` | the rules for containers that have other users |
//! | `stock`, `topologies` | each product as its image starts it; replicas, proxies, TLS and slow starts |
//! | `shared_servers`, `secrets` | the data of built-in clients in running containers; what a run masks |
//! | `disks` | a power failure keeps what it keeps on local nodes |
//! | `calls` | faults at the calls between containers |
//! | `driven` | a project that a user's test drives |
//! | `jobs` | workers that report their jobs |
//! | `sidecars` | their security options, and their restarts |
//! | `reported` | the projects that once got a wrong result, from files outside the repository |
//! | `endings` | no ending leaves a resource or a fault |

mod advice;
mod awkward;
mod calls;
mod commands;
mod disks;
mod driven;
mod endings;
mod engine;
mod findings;
mod jobs;
mod outside;
mod printed;
mod private;
mod project;
mod refusals;
mod reported;
mod running;
mod schema;
mod secrets;
mod shared_servers;
mod sidecars;
mod stock;
mod topologies;

use serde_json::{Value as Json, json};

/// Keeps every acknowledged write.
const DURABLE: &str = "
services:
  cache:
    image: redis:7
    command: --appendonly yes --appendfsync always
    restart: always
    volumes: [data:/data]
volumes: { data: }
";

/// Has a volume, but stores its data elsewhere.
const UNUSED_VOLUME: &str = "
services:
  cache:
    image: redis:7
    command: --appendonly yes --appendfsync always --dir /tmp
    volumes: [data:/data]
volumes: { data: }
";

/// A primary that keeps every acknowledged write, and its replica.
const PAIR: &str = "
services:
  primary:
    image: redis:7
    command: --appendonly yes --appendfsync always
    healthcheck: { test: redis-cli ping, interval: 1s, retries: 30 }
    restart: always
    labels: { tier: front }
    volumes: [data:/data]
  replica:
    image: redis:7
    command: --replicaof primary 6379 --repl-diskless-sync-delay 0
    depends_on: [primary]
    restart: always
volumes: { data: }
";

/// Separates the nodes of [`PAIR`].
fn partition() -> Json {
    json!({"class": "partition", "kind": "one", "grudge": {"primary-1": ["replica-1"], "replica-1": ["primary-1"]}})
}

fn on_cache(class: &str) -> Json {
    json!({"class": class, "aim": "one", "nodes": ["cache-1"]})
}

/// A replacement that begins after some writes.
fn replacement() -> Json {
    json!({"id": 0, "at_ms": 1000, "for_ms": 100, "fault": on_cache("replace")})
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    // Summaries are wrapped.
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(words.contains(part), "`{part}` is not in\n{text}");
}
