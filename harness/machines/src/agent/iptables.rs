//! A dedicated iptables chain, for kernels without nftables.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::IpAddr;
use std::process::{Command, Stdio};

use network::{Action, Direction, ExemptConnection, Rule};

use super::home::{Home, run};
use super::prober::Dropped;

/// Wait for the xtables lock, which other programs may hold.
const WAIT: &[&str] = &["-w", "5"];

/// Removes a chain and the jumps to it, if they exist. `iptables` exits with 1 for a missing chain and
/// with other codes for real errors.
const REMOVE: &str = r#"iptables -w 5 -n -L "$1" >/dev/null || { test $? -eq 1; exit; }; for hook in INPUT OUTPUT; do while iptables -w 5 -D $hook -j "$1" 2>/dev/null; do :; done; done; iptables -w 5 -F "$1" && iptables -w 5 -X "$1""#;

/// A chain that all incoming and outgoing packets traverse.
pub(super) struct Iptables {
    chain: String,
    exempt: Option<ExemptConnection>,
    /// The counts of rules that have been replaced.
    counted_before: Dropped,
}

impl Iptables {
    /// Creates an empty chain.
    ///
    /// # Errors
    /// Returns the error output of `iptables`.
    pub(super) fn install(home: &Home, exempt: Option<ExemptConnection>) -> Result<Self, String> {
        let table = Iptables { chain: home.table(), exempt, counted_before: Dropped::default() };
        let chain = table.chain.as_str();
        // Probe first, so that no undo command is recorded if iptables is unusable.
        probe()?;
        home.record_undo(&["sh", "-c", REMOVE, "remove", chain]).map_err(|error| error.to_string())?;
        iptables(&["-N", chain])?;
        for hook in ["INPUT", "OUTPUT"] {
            iptables(&["-I", hook, "1", "-j", chain])?;
        }
        Ok(table)
    }

    /// Atomically replaces all rules.
    pub(super) fn set(&mut self, rules: &[Rule]) -> Result<(), String> {
        if let Some(rule) = rules.iter().find(|rule| rule.peer.is_ipv6()) {
            return Err(format!("cannot filter packets of {}: IPv6 requires nftables", rule.peer));
        }
        self.counted_before = self.dropped().unwrap_or_default();
        let text = restore(&self.chain, self.exempt, rules);
        let mut child = Command::new("iptables-restore")
            .args(["--noflush"])
            .args(WAIT)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("cannot run iptables-restore: {error}"))?;
        if let Some(mut stdin) = child.stdin.take() {
            // If the write fails, the exit status reports the error.
            let _ = stdin.write_all(text.as_bytes());
        }
        let output = child.wait_with_output().map_err(|error| format!("iptables-restore: {error}"))?;
        if output.status.success() {
            return Ok(());
        }
        Err(format!("iptables-restore failed: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }

    /// Returns the drop counters, or `None` if they cannot be read.
    pub(super) fn dropped(&self) -> Option<Dropped> {
        let output = Command::new("iptables").args(WAIT).args(["-nvxL", &self.chain]).output().ok()?;
        let mut counted = self.counted_before.clone();
        for (direction, peer, packets) in counters(&String::from_utf8_lossy(&output.stdout)) {
            let counted = if direction == Direction::From { &mut counted.from } else { &mut counted.to };
            *counted.entry(peer).or_default() += packets;
        }
        output.status.success().then_some(counted)
    }
}

/// Tests whether iptables is usable.
///
/// # Errors
/// Returns the error output of `iptables`.
pub fn probe() -> Result<(), String> {
    iptables(&["-n", "-L", "INPUT"])
}

fn iptables(arguments: &[&str]) -> Result<(), String> {
    let words = ["iptables"].iter().chain(WAIT).chain(arguments);
    run(&words.map(|&word| word.to_owned()).collect::<Vec<_>>())
}

/// Builds the input for `iptables-restore`. Declaring the chain flushes it.
fn restore(chain: &str, exempt: Option<ExemptConnection>, rules: &[Rule]) -> String {
    let mut text = format!("*filter\n:{chain} - [0:0]\n");
    if let Some(ExemptConnection { there, port }) = exempt.filter(|exempt| exempt.there.is_ipv4()) {
        let (ip, remote_port) = (there.ip(), there.port());
        let _ = writeln!(text, "-A {chain} -s {ip} -p tcp --sport {remote_port} --dport {port} -j ACCEPT");
        let _ = writeln!(text, "-A {chain} -d {ip} -p tcp --sport {port} --dport {remote_port} -j ACCEPT");
    }
    for Rule { direction, peer, action } in rules {
        let side = if *direction == Direction::From { "-s" } else { "-d" };
        let action = match *action {
            Action::Drop(share) if share < 1.0 => {
                format!("-m statistic --mode random --probability {share} -j DROP")
            }
            Action::Drop(_) => "-j DROP".to_owned(),
            Action::Queue(queue) => format!("-j NFQUEUE --queue-num {queue} --queue-bypass"),
        };
        let _ = writeln!(text, "-A {chain} {side} {peer} {action}");
    }
    text + "COMMIT\n"
}

/// Parses the packet counts of DROP rules. The columns are packets, bytes, target, protocol, options,
/// two interfaces, source and destination.
fn counters(listing: &str) -> impl Iterator<Item = (Direction, IpAddr, u64)> {
    listing.lines().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [packets, _, "DROP", _, _, _, _, source, destination, ..] = words.as_slice() else { return None };
        let from = source.parse().map(|peer| (Direction::From, peer));
        let (direction, peer) =
            from.or_else(|_| destination.parse().map(|peer| (Direction::To, peer))).ok()?;
        Some((direction, peer, packets.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_rules_for_iptables_restore() {
        let exempt = ExemptConnection { there: "10.0.0.9:51234".parse().unwrap(), port: 22 };
        let peer = |last: u8| IpAddr::from([10, 0, 0, last]);
        let rule = |direction, last, action| Rule { direction, peer: peer(last), action };
        let rules = [
            rule(Direction::From, 2, Action::Drop(1.0)),
            rule(Direction::To, 9, Action::Drop(1.0)),
            rule(Direction::From, 3, Action::Drop(0.25)),
            rule(Direction::From, 4, Action::Queue(7)),
        ];
        assert_eq!(
            restore("test", Some(exempt), &rules),
            "*filter
:test - [0:0]
-A test -s 10.0.0.9 -p tcp --sport 51234 --dport 22 -j ACCEPT
-A test -d 10.0.0.9 -p tcp --sport 22 --dport 51234 -j ACCEPT
-A test -s 10.0.0.2 -j DROP
-A test -d 10.0.0.9 -j DROP
-A test -s 10.0.0.3 -m statistic --mode random --probability 0.25 -j DROP
-A test -s 10.0.0.4 -j NFQUEUE --queue-num 7 --queue-bypass
COMMIT
"
        );
    }

    #[test]
    fn removing_a_missing_chain_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        // Exit code 1 means a missing chain, and 4 means missing permissions.
        for (code, is_clean) in [(1, true), (4, false)] {
            let program = dir.path().join("iptables");
            std::fs::write(&program, format!("#!/bin/sh\necho refused >&2; exit {code}\n")).unwrap();
            std::fs::set_permissions(&program, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
            let path = format!("PATH={}:/usr/bin:/bin", dir.path().display());
            let command = ["env", &path, "sh", "-c", REMOVE, "remove", "test"].map(str::to_owned);
            assert_eq!(run(&command).is_ok(), is_clean, "{code}");
        }
    }

    #[test]
    fn counters_are_read_from_the_listing() {
        let listing = "Chain test (2 references)
    pkts      bytes target     prot opt in     out     source               destination
       3      180 ACCEPT     6    --  *      *       10.0.0.9             0.0.0.0/0            tcp spt:51234 dpt:22
      17     1020 DROP       0    --  *      *       10.0.0.2             0.0.0.0/0
       4      240 DROP       0    --  *      *       0.0.0.0/0            10.0.0.9
";
        let found: Vec<_> = counters(listing).collect();
        let peer = |last: u8| IpAddr::from([10, 0, 0, last]);
        assert_eq!(found, [(Direction::From, peer(2), 17), (Direction::To, peer(9), 4)]);
    }
}
