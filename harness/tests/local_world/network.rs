//! Tests of partitions on each kind of port.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use harness::net::Endpoint::{Client, Clients, Node};
use harness::net::{
    Endpoint, Evidence, Finding, NetNamespace, Network, NetworkError, NetworkOptions, Partition, PortBackend,
    bench,
};
use harness::sandbox::Sandbox;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};

use crate::scenario::{Scenario, Skip, User};

/// Much longer than a healthy round trip, but short enough to keep the tests fast.
const SILENCE: Duration = Duration::from_millis(300);
/// Ample time for TCP to retransmit after a partition.
const TIMEOUT: Duration = Duration::from_secs(20);

pub fn tap() -> Result<(), Skip> {
    run_scenario(User::Current, "tap")
}

pub fn packet() -> Result<(), Skip> {
    run_scenario(User::Current, "packet")
}

pub fn bridge() -> Result<(), Skip> {
    run_scenario(User::Current, "bridge")
}

pub fn fall_backs() -> Result<(), Skip> {
    let (status, text) = Scenario::new(User::Current, "fall-backs", &[]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    Ok(())
}

pub fn lone_clients() -> Result<(), Skip> {
    let (status, text) = Scenario::new(User::Current, "lone-clients", &[]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    Ok(())
}

pub fn as_a_user() -> Result<(), Skip> {
    run_scenario(User::Unprivileged, "auto")
}

fn run_scenario(user: User, backend: &str) -> Result<(), Skip> {
    let (status, text) = Scenario::new(user, "faults", &[backend]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    print!("{text}");
    Ok(())
}

/// Runs all partition checks in one sandbox.
pub fn run_faults(sandbox: &Sandbox, backend: &str) -> Result<(), Skip> {
    let options = NetworkOptions { backend: backend_named(backend), ..NetworkOptions::default() };
    let network = create_network(5, &options)?;
    println!("  sandbox in {:?}, 5 nodes in {:?}: {}", sandbox.set_up, network.set_up(), network.backend());

    all_links_open(&network);
    halves(&network);
    one_way(&network);
    clients(&network);
    detects_unexpected_partition(&network);
    single_probes(&network);
    cut_connection_resumes(&network);
    cut_client_connection_resumes(&network);
    rejects_unknown_nodes(&network);
    all_links_open(&network);
    round_trips(&network);

    drop(network);
    other_sizes(&options);
    Ok(())
}

/// Partitions individual clients that use plain TCP and know only the address to connect to.
pub fn run_lone_clients() -> Result<(), Skip> {
    let options = NetworkOptions { lone_clients: Some([1, 2].into()), ..NetworkOptions::default() };
    let network = create_network(3, &options)?;
    if let Err(NetworkError::NoLane { reason, .. }) = network.block(Client(1), Node(0)) {
        return Err(Skip(reason));
    }
    network.heal().expect("a healed network");
    // 3 × 2 links between nodes, plus 2 directions × 3 nodes × 3 lanes (client 1, client 2, the rest).
    assert_eq!(set_and_verify(&network, &Partition::default()).summary().reached, 6 + 2 * 3 * 3);

    let listener = |node: usize| {
        let node = network.node(node);
        let listening = node.namespace().run(|| TcpListener::bind((node.ctl_addr(), 0)));
        listening.expect("a namespace").expect("a listener")
    };
    let listeners: Vec<TcpListener> = (0..3).map(listener).collect();
    let connected = |client: u32, node: usize| {
        let port = listeners[node].local_addr().expect("an address").port();
        let near = TcpStream::connect_timeout(&(network.client_addr(client, node), port).into(), TIMEOUT);
        (near.expect("a connection"), listeners[node].accept().expect("a connection").0)
    };
    let control = || {
        let address = listeners[0].local_addr().expect("an address");
        let near = TcpStream::connect_timeout(&address, TIMEOUT).expect("a connection");
        (near, listeners[0].accept().expect("a connection").0)
    };

    let nodes = ["n1", "n2", "n3"];
    for node in 0..3 {
        let alone = Partition::between(&["client-1"], &nodes);
        let (from, to) = connected(1, node);
        let (mut other, mut there) = connected(2, node);
        let (mut third, mut there_too) = connected(7, node);
        resumes_while(&network, &alone, from, to, || {
            passes(&mut other, &mut there);
            passes(&mut there_too, &mut third);
            let (mut client, mut server) = control();
            passes(&mut client, &mut server);
        });
    }
    let answers_lost = [(Node(0), Client(2))].into_iter().collect();
    let (from, to) = connected(2, 0);
    resumes_while(&network, &answers_lost, to, from, || {});

    // Control traffic still passes while all clients are partitioned.
    let all = Partition::between(&["clients"], &nodes);
    let (from, to) = connected(1, 0);
    let (from, to) = resumes_while(&network, &all, from, to, || {
        let (mut client, mut server) = control();
        passes(&mut client, &mut server);
    });
    drop((from, to));
    let (from, to) = connected(7, 2);
    resumes_while(&network, &all, from, to, || {});

    let error = network.block(Client(5), Node(0)).expect_err("no lane for it");
    assert_eq!(
        error.to_string(),
        "client-5 cannot be partitioned on its own: the network was created without a dedicated address \
         for it"
    );
    Ok(())
}

fn passes(from: &mut TcpStream, to: &mut TcpStream) {
    let mut word = [0; 4];
    from.write_all(b"word").expect("an open connection");
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    to.read_exact(&mut word).expect("the word");
}

/// The backend falls back from TAP to AF_PACKET to a bridge.
pub fn run_fall_backs() -> Result<(), Skip> {
    let backend =
        || create_network(2, &NetworkOptions::default()).map(|network| network.backend().to_owned());
    let no_tun = "could not create a TAP device: ENOTTY: Not a typewriter";
    let is_there = backend()? == "user-space switch, TAP ports";
    if is_there {
        // This mount affects only the sandbox.
        let nothing = MsFlags::MS_BIND;
        mount(Some("/dev/null"), "/dev/net/tun", None::<&str>, nothing, None::<&str>).expect("a mount");
        assert_eq!(backend()?, format!("user-space switch, AF_PACKET ports ({no_tun})"));
    }
    drop_cap_net_raw();
    let backend = backend()?;
    assert!(backend.starts_with("kernel bridge, partitions only (could not "), "{backend}");
    assert!(
        backend.ends_with("; could not open a packet socket: EPERM: Operation not permitted)"),
        "{backend}"
    );
    Ok(())
}

/// Drops CAP_NET_RAW, for this thread and those that it starts.
fn drop_cap_net_raw() {
    const CAP_NET_RAW: u32 = 13;
    // Version 3, this thread. The sets are effective, permitted and inheritable, in two halves.
    let header = [0x2008_0522_u32, 0];
    let mut sets = [0_u32; 6];
    // SAFETY: both buffers have the size that version 3 requires.
    let got = unsafe { libc::syscall(libc::SYS_capget, header.as_ptr(), sets.as_mut_ptr()) };
    sets[0] &= !(1 << CAP_NET_RAW);
    sets[1] &= !(1 << CAP_NET_RAW);
    // SAFETY: as above.
    let set = unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), sets.as_ptr()) };
    assert_eq!((got, set), (0, 0));
}

pub fn backend_named(name: &str) -> PortBackend {
    match name {
        "tap" => PortBackend::Tap,
        "packet" => PortBackend::Packet,
        "bridge" => PortBackend::Bridge,
        _ => PortBackend::Auto,
    }
}

/// Creates a network, or skips the test if this machine lacks the backend.
pub fn create_network(nodes: usize, options: &NetworkOptions) -> Result<Network, Skip> {
    match Network::create(nodes, options) {
        Err(error @ NetworkError::Port(_)) => Err(Skip(error.to_string())),
        // The kernel lacks bridges or nftables.
        Err(NetworkError::Netlink(error))
            if matches!(error.errno(), Errno::EOPNOTSUPP | Errno::EPROTONOSUPPORT) =>
        {
            Err(Skip(error.to_string()))
        }
        network => Ok(network.expect("a network")),
    }
}

fn all_links_open(network: &Network) {
    network.heal().expect("a healed network");
    network.heal().expect("healing twice");
    let evidence = network.verify_partition(&Partition::default());
    assert!(evidence.holds(), "{:?}", evidence.summary());
    // 5 × 4 between nodes, 5 each from and to clients.
    assert_eq!(evidence.summary().reached, 30);
}

fn halves(network: &Network) {
    let before = network.counts(0, 4);
    let partition = Partition::between(&["n1", "n2"], &["n3", "n4", "n5"]);
    let evidence = set_and_verify(network, &partition);
    assert_eq!(evidence.summary().not_arrived, 12);
    assert_eq!(evidence.summary().reached, 18);
    assert!(network.counts(0, 4).dropped_frames > before.dropped_frames);
    println!("  halves verified in {} us", evidence.took_us);
    all_links_open(network);
}

fn one_way(network: &Network) {
    let partition = [(Node(1), Node(3))].into_iter().collect();
    let evidence = set_and_verify(network, &partition);
    assert_eq!(evidence.summary().not_arrived, 1);
    all_links_open(network);
}

fn clients(network: &Network) {
    let partition: Partition = [(Clients, Node(0)), (Node(1), Clients)].into_iter().collect();
    let evidence = set_and_verify(network, &partition);
    assert_eq!(evidence.summary().not_arrived, 2);
    // Replace the partition without healing, with one that also cuts links between nodes.
    let mut more = Partition::between(&["clients", "n3"], &["n4"]);
    more.cut(Clients, Node(0));
    let evidence = set_and_verify(network, &more);
    assert_eq!(evidence.summary().not_arrived, 5);
    println!("  client cuts verified in {} us", evidence.took_us);
    all_links_open(network);
}

fn detects_unexpected_partition(network: &Network) {
    let cut: Partition = [(Node(0), Node(1)), (Clients, Node(2))].into_iter().collect();
    network.set_partition(&cut).expect("a partition");
    let evidence = network.verify_partition(&Partition::default());
    assert_eq!(mismatches(&evidence), [(Node(0), Node(1)), (Clients, Node(2))]);
    network.heal().expect("a healed network");
    let evidence = network.verify_partition(&cut);
    assert_eq!(mismatches(&evidence), [(Node(0), Node(1)), (Clients, Node(2))]);
}

fn mismatches(evidence: &Evidence) -> Vec<(Endpoint, Endpoint)> {
    evidence.mismatches().map(|link| (link.source, link.destination)).collect()
}

fn single_probes(network: &Network) {
    network.block(Node(0), Node(1)).expect("a cut");
    network.block(Node(2), Clients).expect("a second cut");
    assert_eq!(network.partition().links().count(), 2);
    let probe = |source, destination| network.probe(source, destination).expect("a probe");
    let dropped = Finding::NotArrived { seen_dropped: Some(true) };
    assert_eq!(probe(Node(0), Node(1)), dropped);
    assert!(matches!(probe(Node(1), Node(0)), Finding::Reached { .. }));
    assert!(matches!(probe(Node(2), Clients), Finding::NotArrived { .. }));
    assert!(matches!(probe(Clients, Node(2)), Finding::Reached { .. }));
}

fn set_and_verify(network: &Network, partition: &Partition) -> Evidence {
    network.set_partition(partition).expect("a partition");
    let evidence = network.verify_partition(partition);
    assert!(evidence.holds(), "{:?}", evidence.summary());
    evidence
}

fn cut_connection_resumes(network: &Network) {
    network.heal().expect("a healed network");
    let (from, to) = connection(
        Some(network.node(0).namespace()),
        network.node(1).namespace(),
        network.node(1).peer_addr(),
    );
    let partition = Partition::between(&["n1"], &["n2"]);
    resumes(network, &partition, from, to);
}

fn cut_client_connection_resumes(network: &Network) {
    let (from, to) = connection(None, network.node(0).namespace(), network.node(0).ctl_addr());
    let requests_lost = [(Clients, Node(0))].into_iter().collect();
    let (from, to) = resumes(network, &requests_lost, from, to);
    let answers_lost = [(Node(0), Clients)].into_iter().collect();
    resumes(network, &answers_lost, to, from);
}

/// Checks that data written during a partition arrives only after healing.
fn resumes(
    network: &Network,
    partition: &Partition,
    from: TcpStream,
    to: TcpStream,
) -> (TcpStream, TcpStream) {
    resumes_while(network, partition, from, to, || {})
}

/// Like [`resumes`], and runs `meanwhile` during the partition.
fn resumes_while(
    network: &Network,
    partition: &Partition,
    mut from: TcpStream,
    mut to: TcpStream,
    meanwhile: impl FnOnce(),
) -> (TcpStream, TcpStream) {
    let mut word = [0; 5];
    from.write_all(b"first").expect("an open connection");
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    to.read_exact(&mut word).expect("the first word");
    set_and_verify(network, partition);
    from.write_all(b"later").expect("buffer space");
    to.set_read_timeout(Some(SILENCE)).expect("a timeout");
    let silence = to.read(&mut word).expect_err("nothing arrives");
    assert!(matches!(silence.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{silence}");
    meanwhile();
    network.heal().expect("a healed network");
    to.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    to.read_exact(&mut word).expect("the word is sent again");
    assert_eq!(&word, b"later");
    (from, to)
}

/// Returns both ends of a TCP connection. `None` connects from the controller's namespace.
pub fn connection(
    from: Option<&NetNamespace>,
    to: &NetNamespace,
    address: Ipv4Addr,
) -> (TcpStream, TcpStream) {
    let listener = to.run(|| TcpListener::bind((address, 0)));
    let listener = listener.expect("a namespace").expect("a listener");
    let address: SocketAddr = listener.local_addr().expect("an address");
    let connect = || TcpStream::connect_timeout(&address, TIMEOUT);
    let near = match from {
        Some(namespace) => namespace.run(connect).expect("a namespace"),
        None => connect(),
    };
    let (far, _) = listener.accept().expect("a connection");
    (near.expect("a connection"), far)
}

/// Asserts neither latency nor loss, because both depend on the machine.
fn round_trips(network: &Network) {
    let trips = bench::round_trips(&bench::Route::between(network, 0, 1), 2000).expect("round trips");
    assert_eq!(trips.returned + trips.lost, 2000);
    println!("  round trip p50 {:.1} us, p99 {:.1} us", trips.p50_us, trips.p99_us);
    network.block(Node(1), Node(0)).expect("a cut");
    let error = bench::round_trips(&bench::Route::between(network, 0, 1), 1).expect_err("nothing comes back");
    assert_eq!(error.kind(), ErrorKind::TimedOut);
}

fn rejects_unknown_nodes(network: &Network) {
    let error = network.set_partition(&Partition::between(&["n1"], &["db1"])).expect_err("an invalid name");
    assert!(matches!(error, NetworkError::Endpoint(_)), "{error}");
    let error = network.block(Node(0), Node(5)).expect_err("no such node");
    let text = error.to_string();
    assert_eq!(text, "there is no n6 in a network of 5 nodes; use n1 to n5, or clients");
    assert!(network.partition().is_empty(), "nothing has changed");
}

fn other_sizes(options: &NetworkOptions) {
    for nodes in [0, 65] {
        assert!(matches!(Network::create(nodes, options), Err(NetworkError::NodeCount(_))));
    }
    for nodes in [1, 2, 64] {
        let network = Network::create(nodes, options).expect("names are free again");
        let evidence = network.verify_partition(&Partition::default());
        assert!(evidence.holds(), "{:?}", evidence.summary());
        println!("  {nodes} nodes in {:?}, verified in {} us", network.set_up(), evidence.took_us);
    }
}
