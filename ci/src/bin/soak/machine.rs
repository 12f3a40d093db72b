//! Detects resources that a run has leaked on this machine.

use std::collections::BTreeSet;
use std::path::Path;

/// A snapshot of the machine's mounts, interfaces, processes and firewall rules.
pub struct Machine {
    mounts: BTreeSet<String>,
    interfaces: BTreeSet<String>,
    /// Only the processes of this soak test, because other runs may share the machine.
    processes: BTreeSet<String>,
    rules: BTreeSet<String>,
}

impl Machine {
    /// Takes a snapshot. The soak test's processes are recognized by `out` in their command line.
    pub fn now(out: &Path) -> Self {
        let pids: Vec<String> =
            names("/proc").into_iter().filter(|name| name.bytes().all(|b| b.is_ascii_digit())).collect();
        let command = |pid: &String| {
            let words = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&words).replace('\0', " ")
        };
        let out = out.display().to_string();
        let commands = pids.iter().map(|pid| (pid, command(pid)));
        Machine {
            mounts: lines(std::fs::read("/proc/self/mounts")),
            interfaces: names("/sys/class/net"),
            processes: commands
                .filter(|(_, command)| command.contains(&out))
                .map(|(pid, command)| format!("{pid} ({})", command.chars().take(60).collect::<String>()))
                .collect(),
            rules: ["iptables-save", "ip6tables-save"].iter().flat_map(|program| rules(program)).collect(),
        }
    }

    /// Describes each resource that is in `now` but not in this snapshot.
    pub fn leaks(&self, now: &Machine) -> Vec<String> {
        let more = |what: &str, before: &BTreeSet<String>, now: &BTreeSet<String>| -> Vec<String> {
            now.difference(before).map(|one| format!("{what} {one}")).collect()
        };
        [
            more("mount", &self.mounts, &now.mounts),
            more("interface", &self.interfaces, &now.interfaces),
            more("process", &self.processes, &now.processes),
            more("rule", &self.rules, &now.rules),
        ]
        .concat()
    }
}

fn names(dir: &str) -> BTreeSet<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

fn lines(text: std::io::Result<Vec<u8>>) -> BTreeSet<String> {
    String::from_utf8_lossy(&text.unwrap_or_default()).lines().map(str::to_owned).collect()
}

/// Returns the firewall rules without their counters, or no rules if `program` is not installed.
fn rules(program: &str) -> BTreeSet<String> {
    let stdout = std::process::Command::new(program).output().map(|output| output.stdout);
    lines(stdout).into_iter().filter(|line| line.starts_with("-A")).collect()
}
