//! Existing servers: authentication, TLS and key cleanup.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use checkers::{Process, Value};
use targets::endpoints::{Endpoints, Kind};
use targets::file::load;
use targets::{NodeAddress, Target, TargetOptions};
use workloads::{Client, Op, Outcome};

use crate::cluster::{Cluster, examples, have};

/// The target, options and nodes of a run against one endpoint.
struct EndpointRun {
    target: Endpoints,
    options: TargetOptions,
    nodes: Vec<NodeAddress>,
}

impl EndpointRun {
    fn new(kind: Kind, address: &str, options: &[(&str, &str)]) -> Self {
        let unspecified = std::net::Ipv4Addr::UNSPECIFIED.into();
        let pairs = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        EndpointRun {
            target: Endpoints::new(kind, &[address.to_owned()], 7).expect("an address"),
            options: TargetOptions {
                options: pairs.collect(),
                nodes: 1,
                op_timeout: Duration::from_secs(10),
                ..TargetOptions::default()
            },
            nodes: vec![NodeAddress { name: "n1".into(), peer: unspecified, client: unspecified, log: None }],
        }
    }

    async fn preflight(&self) -> Result<(), String> {
        self.target.try_client(&self.nodes, &self.options).await
    }

    async fn client(&self) -> Box<dyn Client> {
        let process = Process::client(0).expect("a process");
        self.target.open(&self.nodes, 0, process, &self.options).await.expect("a client")
    }

    async fn leave(&self) -> Result<(), String> {
        self.target.leave(&self.options).await
    }
}

fn write() -> Op {
    Op::new("write", Value::pair("r1", 1))
}

/// Checks that a run can write, and deletes only its own keys even if another has the same prefix.
async fn assert_cleans_up_only_its_keys(kind: Kind, address: &str, options: &[(&str, &str)]) {
    let run = || EndpointRun::new(kind, address, &[options, &[("prefix", "a[b/")]].concat());
    let (neighbour, subject) = (run(), run());
    for run in [&neighbour, &subject] {
        assert_eq!(run.preflight().await, Ok(()));
        assert!(matches!(run.client().await.invoke(&write()).await, Outcome::Ok(_)));
    }
    assert_eq!(subject.leave().await, Ok(()));
    let read = Op::new("read", Value::pair("r1", Value::Nil));
    assert_eq!(subject.client().await.invoke(&read).await, Outcome::Ok(read.value.clone()));
    assert_eq!(neighbour.client().await.invoke(&read).await, Outcome::Ok(write().value));
    assert_eq!(neighbour.leave().await, Ok(()));
}

#[tokio::test]
async fn redis_endpoint_authenticates_and_cleans_up() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let mut cluster = Cluster::new(load(&examples().join("redis.toml")).unwrap(), 1, &[]);
    cluster.start_all().await;
    let address = format!("{}:6379", cluster.nodes[0].client);
    assert_cleans_up_only_its_keys(Kind::Redis, &address, &[]).await;

    let args = ["-h", &cluster.nodes[0].client.to_string(), "config", "set", "requirepass", "secret"];
    assert!(Command::new("redis-cli").args(args).stdout(Stdio::null()).status().unwrap().success());
    for (options, expected) in [(&[][..], "NOAUTH"), (&[("password", "wrong")][..], "WRONGPASS")] {
        let rejected = EndpointRun::new(Kind::Redis, &address, options).preflight().await.unwrap_err();
        assert!(rejected.contains(expected) && rejected.contains(&address), "{rejected}");
    }
    assert_cleans_up_only_its_keys(Kind::Redis, &address, &[("password", "secret")]).await;
    let unreachable = EndpointRun::new(Kind::Redis, "127.0.0.1:1", &[]).preflight().await.unwrap_err();
    assert!(unreachable.contains("127.0.0.1:1: Connection refused"), "{unreachable}");
}

#[tokio::test]
async fn etcd_endpoint_cleans_up() {
    if !have("etcd", "etcd-server") {
        return;
    }
    let mut cluster = Cluster::new(load(&examples().join("etcd.toml")).unwrap(), 1, &[]);
    cluster.start_all().await;
    let address = format!("{}:2379", cluster.nodes[0].client);
    assert_cleans_up_only_its_keys(Kind::Etcd, &address, &[]).await;
    let rejected = EndpointRun::new(Kind::Redis, &address, &[]).preflight().await.unwrap_err();
    assert!(rejected.contains(&address), "{rejected}");
}

struct KillOnDrop(std::process::Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Writes a CA certificate and a certificate for 127.0.0.1 signed by it.
fn certificates(dir: &Path) {
    let authority_key = rcgen::KeyPair::generate().unwrap();
    let mut authority = rcgen::CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "an authority");
    let root = authority.self_signed(&authority_key).unwrap();
    let issuer = rcgen::Issuer::new(authority, authority_key);
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap();
    std::fs::write(dir.join("ca.pem"), root.pem()).unwrap();
    std::fs::write(dir.join("cert.pem"), certificate.pem()).unwrap();
    std::fs::write(dir.join("key.pem"), key.serialize_pem()).unwrap();
}

#[tokio::test]
async fn tls_endpoint_requires_a_trusted_certificate() {
    if !have("redis-server", "redis-server") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    certificates(dir.path());
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port().to_string();
    let mut server = Command::new("redis-server");
    server.args(["--port", "0", "--tls-port", &port, "--bind", "127.0.0.1", "--save", ""]);
    server.args(["--tls-cert-file", "cert.pem", "--tls-key-file", "key.pem", "--tls-ca-cert-file", "ca.pem"]);
    server.current_dir(dir.path()).stdout(Stdio::null()).stderr(Stdio::null());
    let _server = KillOnDrop(server.spawn().unwrap());

    let address = format!("127.0.0.1:{port}");
    let ca = dir.path().join("ca.pem").display().to_string();
    let file = |name: &str| dir.path().join(name).display().to_string();
    let (certificate, key) = (file("cert.pem"), file("key.pem"));
    let known = [("tls", "true"), ("tls-ca", &ca), ("tls-cert", &certificate), ("tls-key", &key)];
    let began = Instant::now();
    while let Err(reason) = EndpointRun::new(Kind::Redis, &address, &known).preflight().await {
        assert!(began.elapsed() < Duration::from_secs(30), "{reason}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_cleans_up_only_its_keys(Kind::Redis, &address, &known).await;
    let other_dir = tempfile::tempdir().unwrap();
    certificates(other_dir.path());
    let other_ca = other_dir.path().join("ca.pem").display().to_string();
    let untrusting = EndpointRun::new(Kind::Redis, &address, &[("tls", "true"), ("tls-ca", &other_ca)]);
    let rejected = untrusting.preflight().await.unwrap_err();
    assert!(rejected.contains("another key than that of the trusted CA"), "{rejected}");
    assert!(EndpointRun::new(Kind::Redis, &address, &[]).preflight().await.is_err(), "plain TCP must fail");
}
