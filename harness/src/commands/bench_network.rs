//! `stormglass bench network`: measures the overhead of the network between nodes and the accuracy of
//! link conditions.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use machines::output::print_json;
use machines::{output, sandbox};
use network::bench::{DirectLinks, Load, OneWayLatency, RoundTrips, Route, one_way, requests, round_trips};
use network::{Conditions, Delay, Distribution, Loss, Network, NetworkOptions, PortBackend};
use serde::Serialize;

const NODES: usize = 5;
const ROUNDS: usize = 20_000;
/// The load on each pair of nodes.
const LOAD: Load = Load { connections: 4, in_flight: 16, time: Duration::from_secs(2) };
const DELAY: Delay = Delay { mean_us: 10_000, jitter_us: 0, distribution: Distribution::Uniform };
const DELAYED: usize = 2000;
const LOSS: Loss = Loss { share: 0.1, burst: 0.0 };
const LOSSY: usize = 10_000;
/// The pause between two datagrams. The kernel adds about 50 us.
const PAUSE: Duration = Duration::from_micros(500);
const SHORT_PAUSE: Duration = Duration::from_micros(10);

/// The performance goals for the user-space switch, as a table row.
const GOALS: &str =
    "goal                                to 15  from 300000           9.8-10.2     to 11     9-11";

/// The measurements for one kind of network.
#[derive(Debug, Serialize)]
struct Measured {
    name: &'static str,
    round_trip: RoundTrips,
    /// The median round-trip time minus that of a plain veth pair.
    #[serde(skip_serializing_if = "Option::is_none")]
    added_us: Option<f64>,
    requests_per_second: f64,
    /// The CPU time of the switch per frame during those requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    processor_us_per_frame: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delayed: Option<OneWayLatency>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lossy: Option<OneWayLatency>,
}

/// Enters the sandbox, measures each kind of network, and prints the results.
pub fn bench(json: bool) -> Result<(), Box<dyn Error>> {
    sandbox::enter(&sandbox::Options::default())?;
    let mut rows = vec![veth()?];
    let bare_us = rows[0].round_trip.p50_us;
    for (name, backend) in
        [("bridge", PortBackend::Bridge), ("AF_PACKET", PortBackend::Packet), ("TAP", PortBackend::Tap)]
    {
        match Network::create(NODES, &options(backend)) {
            Ok(network) => rows.push(measure_backend(name, backend, &network, bare_us)?),
            Err(error) => output::err(format_args!("skipping {name}: {error}")),
        }
    }
    if json {
        print_json(&rows);
    } else {
        print(&rows);
    }
    Ok(())
}

/// Measures the baseline: nodes connected directly by veth pairs.
fn veth() -> Result<Measured, Box<dyn Error>> {
    let network = Network::create(NODES, &NetworkOptions::default())?;
    let wires = DirectLinks::create(&network)?;
    let paths: Vec<_> = (0..NODES).map(|node| wires.from(node)).collect();
    measure("veth", &paths, || 0)
}

/// Measures one port backend, including delay and loss if it supports them.
fn measure_backend(
    name: &'static str,
    backend: PortBackend,
    network: &Network,
    bare_us: f64,
) -> Result<Measured, Box<dyn Error>> {
    // From each node to the next.
    let paths: Vec<_> = (0..NODES).map(|node| Route::between(network, node, (node + 1) % NODES)).collect();
    let has_switch = backend != PortBackend::Bridge;
    let mut measured = measure(name, &paths, || if has_switch { network.totals().frames } else { 0 })?;
    measured.added_us = Some(measured.round_trip.p50_us - bare_us);
    if has_switch {
        let under = |conditions, datagrams, pause| {
            network.set_conditions(&BTreeMap::from([((0, 1), conditions)]))?;
            Ok::<_, Box<dyn Error>>(Some(one_way(&paths[0], datagrams, pause)?))
        };
        let normal = Conditions::default();
        measured.delayed = under(Conditions { delay: Some(DELAY), ..normal }, DELAYED, PAUSE)?;
        measured.lossy = under(Conditions { loss: Some(LOSS), ..normal }, LOSSY, SHORT_PAUSE)?;
    }
    Ok(measured)
}

/// Measures latency and throughput. `frames` returns the number of frames that the switch has forwarded.
fn measure(
    name: &'static str,
    paths: &[Route<'_>],
    frames: impl Fn() -> u64,
) -> Result<Measured, Box<dyn Error>> {
    let round_trip = round_trips(&paths[0], ROUNDS)?;
    let before = (switch_time(), frames());
    let requests_per_second = requests(paths, LOAD)?;
    let (took, frames) = (switch_time() - before.0, frames() - before.1);
    Ok(Measured {
        name,
        round_trip,
        added_us: None,
        requests_per_second,
        processor_us_per_frame: (frames > 0).then(|| took.as_secs_f64() * 1e6 / frames as f64),
        delayed: None,
        lossy: None,
    })
}

fn options(backend: PortBackend) -> NetworkOptions {
    NetworkOptions { backend, ..NetworkOptions::default() }
}

/// Returns the CPU time of the thread named `switch`.
fn switch_time() -> Duration {
    let threads = std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let of_switch = threads.map(|thread| thread.path()).filter(|thread| {
        std::fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.trim() == "switch")
    });
    // The first field of `schedstat` is the time on a CPU, in nanoseconds.
    let nanos = of_switch.filter_map(|thread| {
        let times = std::fs::read_to_string(thread.join("schedstat")).ok()?;
        times.split_whitespace().next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanos.sum())
}

fn print(rows: &[Measured]) {
    output::out("            round trip, us        added      5 pairs,  us for     10 ms of delay     10 %");
    output::out("          min     p50     p99    to p50   requests/s  a frame      p50       p99  of loss");
    for row in rows {
        let RoundTrips { min_us, p50_us, p99_us, .. } = row.round_trip;
        output::out(format_args!(
            "{:<9}{min_us:>5.1} {p50_us:>7.1} {p99_us:>7.1} {} {:>12.0} {} {} {} {}",
            row.name,
            column(row.added_us, 9, 1),
            row.requests_per_second,
            column(row.processor_us_per_frame, 8, 2),
            column(row.delayed.map(|delivery| delivery.p50_ms), 8, 3),
            column(row.delayed.map(|delivery| delivery.p99_ms), 9, 3),
            column(row.lossy.map(|delivery| delivery.lost * 100.0), 8, 2),
        ));
    }
    output::out(GOALS);
}

fn column(number: Option<f64>, width: usize, digits: usize) -> String {
    number.map_or_else(|| format!("{:>width$}", "-"), |number| format!("{number:>width$.digits$}"))
}
