//! Tests of link conditions on each kind of port.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use harness::net::Endpoint::Node;
use harness::net::{
    Conditions, Delay, Distribution, LinkCounts, Loss, Network, NetworkError, NetworkOptions, Partition,
    PortBackend, Symptom,
};

use crate::network::{connection, create_network};
use crate::scenario::{Scenario, Skip, User, wait_until};

/// A datagram that has not arrived after this long counts as lost.
const SILENCE: Duration = Duration::from_millis(300);
const TIMEOUT: Duration = Duration::from_secs(20);
/// A delay that outlasts any test.
const NEVER: Delay = Delay { mean_us: 60_000_000, jitter_us: 0, distribution: Distribution::Uniform };

type Links = BTreeMap<(usize, usize), Conditions>;

pub fn on_tap() -> Result<(), Skip> {
    run_scenario("conditions", "tap")
}

pub fn on_packet() -> Result<(), Skip> {
    run_scenario("conditions", "packet")
}

pub fn on_a_bridge() -> Result<(), Skip> {
    run_scenario("no-conditions", "bridge")
}

fn run_scenario(scenario: &str, backend: &str) -> Result<(), Skip> {
    let (status, text) = Scenario::new(User::Current, scenario, &[backend]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    print!("{text}");
    Ok(())
}

/// Runs all checks of link conditions in one sandbox.
pub fn run_conditions(backend: PortBackend) -> Result<(), Skip> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let options = NetworkOptions {
        backend,
        seed: 3,
        mtu: Some(9000),
        capture: Some(directory.path().join("frames")),
        ..NetworkOptions::default()
    };
    let network = create_network(5, &options)?;

    all_conditions_are_observed_and_healed(&network);
    detects_unexpected_conditions(&network);
    delayed_frames_never_arrive_early(&network);
    corrupt_payloads_never_reach_the_program(&network);
    tampered_payloads_reach_the_program(&network);
    tcp_survives_a_lossy_link(&network);
    healing_releases_delayed_frames(&network);
    partition_drops_delayed_frames(&network);
    rate_limit_drops_excess_frames(&network);
    jitter_does_not_change_the_order(&network);
    partitions_are_verified_despite_total_loss(&network);
    long_packet_is_one_frame(&network);
    totals_exclude_probes(&network);
    impossible_conditions_change_nothing(&network);

    drop(network);
    every_node_has_its_capture(&directory.path().join("frames"));
    seed_determines_lost_frames(&NetworkOptions { mtu: None, capture: None, ..options });
    Ok(())
}

fn all_conditions_are_observed_and_healed(network: &Network) {
    observed(network, &Links::new());
    let everything = Conditions {
        delay: Some(Delay { mean_us: 4000, jitter_us: 2000, distribution: Distribution::Normal }),
        loss: Some(Loss { share: 0.1, burst: 3.0 }),
        duplicate: 0.1,
        reorder: 0.1,
        corrupt: 0.1,
        tamper: 0.1,
        rate_kbit: Some(20_000),
    };
    let links: Links = [(0, 1), (1, 0), (2, 3), (3, 4), (4, 2)].map(|link| (link, everything)).into();
    network.set_conditions(&links).expect("conditions");
    let evidence = observed(network, &links);
    println!("  everything seen: {}", serde_json::to_string(&evidence).expect("JSON"));
    assert_eq!(evidence.seen.len(), Symptom::ALL.len());
    // Single conditions, including total loss.
    for alone in [
        Conditions { reorder: 0.2, ..Conditions::default() },
        Conditions { corrupt: 1.0, ..Conditions::default() },
        Conditions { loss: Some(Loss { share: 1.0, burst: 0.0 }), ..everything },
        Conditions { rate_kbit: Some(1000), ..Conditions::default() },
        // At this rate, the queue overflows before any frame is delayed.
        Conditions { rate_kbit: Some(10), ..Conditions::default() },
    ] {
        let links = Links::from([((3, 0), alone)]);
        network.set_conditions(&links).expect("conditions");
        observed(network, &links);
    }
    network.set_conditions(&Links::new()).expect("conditions are cleared");
    observed(network, &Links::new());
}

fn observed(network: &Network, links: &Links) -> harness::net::ConditionSummary {
    let evidence = network.observe(links);
    assert!(evidence.holds(), "{:#?}", evidence.summary());
    evidence.summary()
}

fn detects_unexpected_conditions(network: &Network) {
    let twice = Links::from([((0, 1), Conditions { duplicate: 0.9, ..Conditions::default() })]);
    network.set_conditions(&twice).expect("conditions");
    let evidence = network.observe(&Links::new());
    assert!(!evidence.holds(), "{:?}", evidence.summary());
    network.set_conditions(&Links::new()).expect("conditions are cleared");
    let summary = network.observe(&twice).summary();
    assert_eq!(summary.unseen, [Symptom::Duplicate]);
}

/// Sockets of two nodes, connected with each other.
fn sockets(network: &Network, from: usize, to: usize) -> (UdpSocket, UdpSocket) {
    let socket = |node: usize| {
        let node = network.node(node);
        let socket = node.namespace().run(|| UdpSocket::bind((node.peer_addr(), 0)));
        socket.expect("a namespace").expect("a socket")
    };
    let (near, far) = (socket(from), socket(to));
    near.connect(far.local_addr().expect("an address")).expect("a route");
    far.connect(near.local_addr().expect("an address")).expect("a route");
    far.set_read_timeout(Some(SILENCE)).expect("a timeout");
    (near, far)
}

/// Sends numbered datagrams from n1 to n2 under `conditions`. Returns those that arrived and the link's
/// counters.
fn sent_under(network: &Network, conditions: Conditions, datagrams: u64) -> (Vec<Vec<u8>>, LinkCounts) {
    network.set_conditions(&Links::from([((0, 1), conditions)])).expect("conditions");
    let (near, far) = sockets(network, 0, 1);
    let mut arrived = Vec::new();
    let mut buffer = [0; 2000];
    far.set_nonblocking(true).expect("a socket");
    for number in 0..datagrams {
        near.send(&datagram(number)).expect("a datagram");
        // Read meanwhile, so that none is lost to a full queue.
        arrived.extend(far.recv(&mut buffer).map(|length| buffer[..length].to_vec()));
    }
    far.set_nonblocking(false).expect("a socket");
    while let Ok(length) = far.recv(&mut buffer) {
        arrived.push(buffer[..length].to_vec());
    }
    let counts = network.counts(0, 1);
    network.set_conditions(&Links::new()).expect("conditions are cleared");
    (arrived, counts)
}

fn datagram(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(50)
}

fn is_intact(datagram: &[u8]) -> bool {
    datagram.len() == 400 && datagram.chunks(8).all(|word| word == &datagram[..8])
}

fn delayed_frames_never_arrive_early(network: &Network) {
    let delay = Delay { mean_us: 30_000, jitter_us: 0, distribution: Distribution::Uniform };
    let links = Links::from([((0, 1), Conditions { delay: Some(delay), ..Conditions::default() })]);
    network.set_conditions(&links).expect("conditions");
    let (near, far) = sockets(network, 0, 1);
    far.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut buffer = [0; 2000];
    for number in 0..5 {
        let sent = Instant::now();
        near.send(&datagram(number)).expect("a datagram");
        far.recv(&mut buffer).expect("a late datagram");
        assert!(sent.elapsed() >= Duration::from_micros(delay.mean_us), "{:?}", sent.elapsed());
    }
    network.set_conditions(&Links::new()).expect("conditions are cleared");
}

fn corrupt_payloads_never_reach_the_program(network: &Network) {
    let before = network.counts(0, 1).corrupted_frames;
    let half = Conditions { corrupt: 0.5, ..Conditions::default() };
    let (arrived, counts) = sent_under(network, half, 400);
    assert!(arrived.iter().all(|datagram| is_intact(datagram)));
    let corrupted = counts.corrupted_frames - before;
    assert!((100..300).contains(&corrupted), "{corrupted}");
    assert!(arrived.len() as u64 <= 400 - corrupted);
    assert!(!arrived.is_empty());
}

fn tampered_payloads_reach_the_program(network: &Network) {
    let always = Conditions { tamper: 1.0, ..Conditions::default() };
    let (arrived, _) = sent_under(network, always, 100);
    assert!(!arrived.is_empty());
    assert!(arrived.iter().all(|datagram| datagram.len() == 400 && !is_intact(datagram)));

    let (mut from, mut to) = connection(
        Some(network.node(0).namespace()),
        network.node(1).namespace(),
        network.node(1).peer_addr(),
    );
    network.set_conditions(&Links::from([((0, 1), always)])).expect("conditions");
    from.write_all(&[0x55; 64]).expect("buffer space");
    let mut stream = [0; 64];
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    to.read_exact(&mut stream).expect("a changed stream");
    assert_ne!(stream, [0x55; 64]);
    network.set_conditions(&Links::new()).expect("conditions are cleared");
}

/// TCP must mask loss, duplication, reordering and corruption.
fn tcp_survives_a_lossy_link(network: &Network) {
    let rough = Conditions {
        loss: Some(Loss { share: 0.02, burst: 1.0 }),
        duplicate: 0.05,
        reorder: 0.02,
        corrupt: 0.02,
        ..Conditions::default()
    };
    network.set_conditions(&Links::from([((0, 1), rough), ((1, 0), rough)])).expect("conditions");
    let (mut from, mut to) = connection(
        Some(network.node(0).namespace()),
        network.node(1).namespace(),
        network.node(1).peer_addr(),
    );
    let text: Vec<u8> = (0..1_000_000_u32).flat_map(|n| (n % 251).to_le_bytes()).take(1_000_000).collect();
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let read = std::thread::scope(|scope| {
        scope.spawn(|| from.write_all(&text).expect("an open connection"));
        let mut read = vec![0; text.len()];
        to.read_exact(&mut read).expect("the whole stream");
        read
    });
    assert!(read == text, "the stream has changed");
    let counts = network.counts(0, 1);
    assert!(counts.lost_frames > 0 && counts.duplicated_frames > 0 && counts.reordered_frames > 0);
    network.set_conditions(&Links::new()).expect("conditions are cleared");
}

/// Sends a datagram with a one-minute delay and waits until the switch has queued it.
fn held(network: &Network) -> UdpSocket {
    let links = Links::from([((0, 1), Conditions { delay: Some(NEVER), ..Conditions::default() })]);
    network.set_conditions(&links).expect("conditions");
    let (near, far) = sockets(network, 0, 1);
    let before = network.counts(0, 1).delayed_frames;
    near.send(b"held").expect("a datagram");
    wait_until(TIMEOUT, || (network.counts(0, 1).delayed_frames > before).then_some(()))
        .expect("a held frame");
    far
}

fn healing_releases_delayed_frames(network: &Network) {
    let far = held(network);
    network.set_conditions(&Links::new()).expect("conditions are cleared");
    far.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    assert_eq!(far.recv(&mut [0; 9]).expect("the datagram"), 4);
}

fn partition_drops_delayed_frames(network: &Network) {
    let far = held(network);
    let before = network.counts(0, 1).dropped_frames;
    network.set_partition(&Partition::from_iter([(Node(0), Node(1))])).expect("a cut");
    network.set_conditions(&Links::new()).expect("conditions are cleared");
    let is_dropped = || (network.counts(0, 1).dropped_frames > before).then_some(());
    wait_until(TIMEOUT, is_dropped).expect("a dropped frame");
    network.heal().expect("a healed network");
    far.recv(&mut [0; 9]).expect_err("it was dropped");
}

fn rate_limit_drops_excess_frames(network: &Network) {
    let before = network.counts(0, 1).overflowed_frames;
    let slow = Conditions { rate_kbit: Some(1000), ..Conditions::default() };
    // 400 bytes take 3.5 ms, and no queue is longer than 200 ms.
    let (arrived, counts) = sent_under(network, slow, 300);
    assert!(counts.overflowed_frames > before);
    assert!(arrived.len() as u64 <= 300 - (counts.overflowed_frames - before));
}

fn jitter_does_not_change_the_order(network: &Network) {
    let delay = Delay { mean_us: 300, jitter_us: 300, distribution: Distribution::Uniform };
    let jittery = Conditions { delay: Some(delay), ..Conditions::default() };
    let (arrived, _) = sent_under(network, jittery, 2000);
    assert!(!arrived.is_empty());
    // A veth pair can reorder frames itself when two CPUs serve its queue.
    assert!(arrived.is_sorted() || network.backend().contains("AF_PACKET"));
}

fn partitions_are_verified_despite_total_loss(network: &Network) {
    let gone = Conditions { loss: Some(Loss { share: 1.0, burst: 0.0 }), ..Conditions::default() };
    network.set_conditions(&Links::from([((0, 1), gone), ((0, 2), gone)])).expect("conditions");
    let partition = Partition::from_iter([(Node(0), Node(2))]);
    network.set_partition(&partition).expect("a cut");
    let evidence = network.verify_partition(&partition);
    assert!(evidence.holds(), "{:?}", evidence.summary());
    // The cut link is skipped, but the other one is observed.
    let summary = observed(network, &Links::from([((0, 1), gone), ((0, 2), gone)]));
    assert!(summary.seen.contains_key(&Symptom::Loss));
    network.heal().expect("a healed network");
    network.set_conditions(&Links::new()).expect("conditions are cleared");
}

fn long_packet_is_one_frame(network: &Network) {
    let (near, far) = sockets(network, 0, 1);
    let before = network.counts(0, 1);
    near.send(&[7; 8000]).expect("a datagram");
    assert_eq!(far.recv(&mut [0; 9000]).expect("the datagram"), 8000);
    // A frame is counted shortly after it is delivered.
    let passed = || network.counts(0, 1).passed_frames - before.passed_frames;
    wait_until(TIMEOUT, || (passed() > 0).then_some(())).expect("a counted frame");
    assert_eq!(passed(), 1);
}

fn totals_exclude_probes(network: &Network) {
    let before = network.totals();
    let (near, far) = sockets(network, 2, 3);
    for number in 0..10 {
        near.send(&datagram(number)).expect("a datagram");
        far.recv(&mut [0; 2000]).expect("the datagram");
    }
    assert!(network.verify_partition(&Partition::default()).holds());
    observed(network, &Links::new());
    let carried = || {
        let after = network.totals();
        (after.frames - before.frames, after.bytes - before.bytes)
    };
    // A frame is counted shortly after it is delivered.
    let _ = wait_until(TIMEOUT, || (carried() == (10, 10 * 442)).then_some(()));
    assert_eq!(carried(), (10, 10 * 442));
}

fn impossible_conditions_change_nothing(network: &Network) {
    let refused = |link, conditions| {
        let error =
            network.set_conditions(&Links::from([(link, conditions)])).expect_err("invalid conditions");
        error.to_string()
    };
    let much = Conditions { corrupt: 7.0, ..Conditions::default() };
    assert_eq!(refused((0, 1), much), "n1 to n2: corrupt 7 is not a probability; use a number from 0 to 1");
    let text = refused((0, 5), Conditions::default());
    assert_eq!(text, "there is no link from n1 to n6 in a network of 5 nodes");
    observed(network, &Links::new());
}

fn every_node_has_its_capture(directory: &std::path::Path) {
    let capture = |node: usize| std::fs::read(directory.join(format!("n{node}.pcapng"))).expect("a capture");
    let contains = |capture: &[u8], text: &[u8]| capture.windows(text.len()).any(|part| part == text);
    let (sender, receiver) = (capture(1), capture(2));
    for remark in ["lost", "duplicated", "corrupted", "tampered with", "held back"] {
        let remark = format!("{remark} on the way to n2");
        assert!(contains(&sender, remark.as_bytes()), "{remark}");
    }
    assert!(contains(&sender, b"cut off on the way to n3"));
    assert!(contains(&sender, &[7; 8000]) && contains(&receiver, &[7; 8000]));
    assert!(contains(&capture(5), b"eth0"));
}

/// The same datagrams get through, however the two runs are scheduled.
fn seed_determines_lost_frames(options: &NetworkOptions) {
    let survivors = |seed| {
        let network = Network::create(2, &NetworkOptions { seed, ..options.clone() }).expect("a network");
        let half = Conditions { loss: Some(Loss { share: 0.5, burst: 0.0 }), ..Conditions::default() };
        let (mut arrived, _) = sent_under(&network, half, 200);
        arrived.sort();
        arrived
    };
    let first = survivors(1);
    assert!((50..150).contains(&first.len()), "{}", first.len());
    assert_eq!(first, survivors(1));
    assert_ne!(first, survivors(2));
}

/// A bridge rejects link conditions and packet capture, and names the alternatives.
pub fn run_unsupported() -> Result<(), Skip> {
    let options = NetworkOptions { backend: PortBackend::Bridge, ..NetworkOptions::default() };
    let network = create_network(3, &options)?;
    network
        .set_conditions(&Links::from([((0, 1), Conditions::default())]))
        .expect("default conditions are accepted");
    observed(&network, &Links::new());
    let lossy = Links::from([((0, 1), Conditions { duplicate: 0.5, ..Conditions::default() })]);
    let error = network.set_conditions(&lossy).expect_err("unsupported on a bridge");
    assert_eq!(
        error.to_string(),
        "this network does not support conditions such as delay and loss: it is a kernel bridge, \
         partitions only; use the user-space switch with TAP or AF_PACKET ports (`stormglass doctor` \
         lists their requirements)"
    );
    let (near, far) = sockets(&network, 0, 1);
    let before = network.totals();
    near.send(b"word").expect("a datagram");
    assert_eq!(far.recv(&mut [0; 9]).expect("the datagram"), 4);
    let after = network.totals();
    assert_eq!((after.frames - before.frames, after.bytes - before.bytes), (1, 46));
    drop(network);

    let directory = tempfile::tempdir().expect("a temporary directory");
    let capture = Some(directory.path().to_owned());
    let error = Network::create(2, &NetworkOptions { capture, ..options.clone() }).expect_err("no frames");
    assert!(matches!(error, NetworkError::NoSwitch { wanted: "capture", .. }), "{error}");
    let error = Network::create(2, &NetworkOptions { mtu: Some(100), ..options }).expect_err("too short");
    assert_eq!(error.to_string(), "an MTU of 100 bytes is out of range; use 576 to 65521");
    Ok(())
}
