//! Users, tokens and certificates.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use nix::sys::signal::Signal;

use super::{NEW, OLD, Run, WORKLOADS, assert_no_errors};
use crate::endpoints::connection::refused;
use crate::fixtures::{Certificates, Etcd, eventually};
use crate::program::{TestDir, is_ok};

const LOGIN: &str = "--opt user=stormglass --opt password=PASSWORD --opt prefix=/stormglass/";
pub(super) const FAST_LOGIN: &str = "--bcrypt-cost=4";

fn configure<'a>(etcd: &Etcd, commands: impl IntoIterator<Item = &'a str>) {
    for command in commands {
        let output = etcd.request(command);
        assert!(!output.contains("Error:"), "{command}: {output}");
    }
}

fn enable_auth(etcd: &mut Etcd) {
    configure(etcd, ["user add root:secret", "auth enable"]);
    etcd.etcdctl.push("--user=root:secret".to_owned());
}

/// Creates the user with the commands in the manual, and returns the options to log in.
pub(super) fn add_documented_user(etcd: &mut Etcd) -> &'static str {
    let manual = include_str!("../../../../../docs/systems/databases.md");
    configure(etcd, manual.lines().filter_map(|line| line.strip_prefix("etcdctl ")));
    enable_auth(etcd);
    LOGIN
}

/// Returns how often a gRPC method was called, according to the server.
fn calls(etcd: &Etcd, method: &str) -> u64 {
    let mut socket = TcpStream::connect(etcd.address()).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    let mut page = String::new();
    socket.read_to_string(&mut page).unwrap();
    let name = format!("grpc_server_started_total{{grpc_method=\"{method}\"");
    let line = page.lines().find(|line| line.starts_with(&name));
    line.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
}

#[test]
fn live_a_user_who_may_not_read_the_status_is_refused_under_an_alarm() {
    let Some(mut etcd) = Etcd::start("etcd-3.5", &[FAST_LOGIN, "--quota-backend-bytes=1"]) else { return };
    eventually("the alarm", || {
        etcd.request("put a b");
        etcd.request("alarm list").contains("NOSPACE")
    });
    let login = add_documented_user(&mut etcd);
    refused(&format!("etcd --endpoint {} {login}", etcd.address()), "etcd has a NOSPACE alarm and rejects");
}

fn assert_role_suffices(version: &str, interface: &str) {
    let Some(mut etcd) = Etcd::start(version, &[FAST_LOGIN]) else { return };
    configure(&etcd, ["put /other 1", "put /stormglass0 1"]);
    let login = add_documented_user(&mut etcd);
    let start =
        |workload| Run::start(&etcd, &format!("-t 1s {login} --opt interface={interface} -w {workload}"));
    for run in WORKLOADS.map(start) {
        let results = run.assert_served().json("results.json").to_string();
        assert!(results.contains("\"version\":\"3."), "{results}");
    }
    assert!(["Lock", "Unlock", "Campaign", "Leader"].iter().all(|method| calls(&etcd, method) > 0));
    assert_eq!(etcd.request("get --prefix --keys-only /"), "/other\n\n/stormglass0");
    eventually("the end of all leases", || etcd.request("lease list") == "found 0 leases");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn documented_role_suffices_for_every_workload() {
    assert_role_suffices(NEW, "grpc");
    assert_role_suffices(OLD, "json");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn documented_role_suffices_for_the_other_versions_and_interfaces() {
    for (version, interface) in [(OLD, "grpc"), (NEW, "json"), ("etcd-3.5", "grpc"), ("etcd-3.5", "json")] {
        assert_role_suffices(version, interface);
    }
}

#[test]
fn live_wrong_login_or_prefix_is_bad_input() {
    for version in [OLD, NEW] {
        let Some(mut etcd) = Etcd::start(version, &[FAST_LOGIN]) else { continue };
        let login = add_documented_user(&mut etcd);
        Run::start(&etcd, "").assert_rejected(&["user name is empty", "--opt user"]);
        Run::start(&etcd, &login.replace("PASSWORD", "wrong")).assert_rejected(&["authentication failed"]);
        Run::start(&etcd, &login.replace("/stormglass/", "/other/"))
            .assert_rejected(&["permission denied", "--opt prefix"]);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn common_name_of_a_certificate_is_the_user() {
    let files = Certificates::new();
    let (certificate, key) = files.client(Some("stormglass"));
    let tls = format!("-t 300ms --opt prefix=/stormglass/ --opt tls=true --opt tls-ca={}", files.ca);
    let named = format!("{tls} --opt tls-cert={certificate} --opt tls-key={key}");
    for version in [OLD, NEW] {
        let Some(mut members) = Etcd::cluster(version, 1, Some(&files), &[FAST_LOGIN]) else { continue };
        let etcd = &mut members[0];
        add_documented_user(etcd);
        Run::start(etcd, &named).assert_served();
        Run::start(etcd, &format!("{named} --opt interface=json"))
            .assert_rejected(&["common name", "interface=grpc"]);
        Run::start(etcd, &tls).assert_rejected(&["ertificate"]);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn expired_jwt_is_renewed() {
    let dir = TestDir::new();
    let tokens =
        format!("--auth-token=jwt,sign-method=HS256,ttl=2s,priv-key={}", dir.file("key", "test key"));
    let runs = [(OLD, "-w watch"), (NEW, "--opt interface=json")].map(|(version, args)| {
        let mut etcd = Etcd::start(version, &[FAST_LOGIN, &tokens])?;
        let login = add_documented_user(&mut etcd);
        let mut run = Run::start(&etcd, &format!("-t 60s {login} {args}"));
        run.await_next("a success", is_ok);
        Some((run, calls(&etcd, "Authenticate"), etcd))
    });
    for (mut run, logins, etcd) in runs.into_iter().flatten() {
        eventually("a new login", || calls(&etcd, "Authenticate") > logins);
        let writes = calls(&etcd, "Put");
        eventually("more writes", || calls(&etcd, "Put") > writes + 10);
        run.await_next("a success", is_ok);
        assert_no_errors(&run.stop(), &["auth", "permission"]);
    }
}

#[test]
fn live_clients_share_one_login_that_outlasts_their_timeouts() {
    // At this cost, a login takes several times as long as an operation may.
    let Some(mut etcd) = Etcd::start(NEW, &["--bcrypt-cost=12"]) else { return };
    let mut run = Run::start(&etcd, "-t 60s -c 10 --op-timeout 100ms --opt user=root --opt password=secret");
    run.await_next("a success", is_ok);
    // The first contact is not repeated, so on a busy machine it must not need such a login.
    let logins = calls(&etcd, "Authenticate");
    enable_auth(&mut etcd);
    eventually("the first login", || calls(&etcd, "Authenticate") > logins);
    run.await_next("a success after the login", is_ok);
    // A client that ran while authentication is off would log in once more.
    run.process.signal(Signal::SIGSTOP);
    // This discards all simple tokens, as their expiry does.
    configure(&etcd, ["auth disable"]);
    etcd.etcdctl.pop();
    let logins = calls(&etcd, "Authenticate");
    configure(&etcd, ["auth enable"]);
    run.process.signal(Signal::SIGCONT);
    eventually("a new login", || calls(&etcd, "Authenticate") > logins);
    let seen = run.dir.history().len();
    run.process.await_some("successes of ten processes", |_| {
        let history = run.dir.history();
        let mut later = history[seen..].iter().filter(|event| is_ok(event));
        // Skip what may have been recorded late.
        later.nth(30)?;
        let served: BTreeSet<_> = later.map(|event| event["process"].as_u64()).collect();
        (served.len() >= 10).then_some(())
    });
    assert_eq!(calls(&etcd, "Authenticate"), logins + 1);
    assert_no_errors(&run.stop(), &["invalid auth token"]);
}
