//! Reads the settings of a container through `/proc`.

use std::path::Path;

use targets::internal::attached::Invocation;

use super::family::ContainerProcesses;
use crate::nodes::clocks::Family;

const MAX_PROCESSES: usize = 20;
const MAX_FILE_BYTES: u64 = 256 << 10;

fn entries(pid: i32, file: &str) -> Vec<String> {
    let bytes = std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).split('\0').filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
}

pub(super) fn invocation(processes: &ContainerProcesses) -> Invocation {
    let mut invocation = Invocation::default();
    for process in processes.processes().iter().take(MAX_PROCESSES) {
        invocation.words.extend(entries(process.pid, "cmdline"));
        for entry in entries(process.pid, "environ") {
            if let Some((name, value)) = entry.split_once('=') {
                invocation.environment.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
    }
    invocation
}

/// A relative path starts at the working directory of the main process.
pub(super) fn file(processes: &ContainerProcesses, path: &str) -> Option<String> {
    let start = if path.starts_with('/') { "root" } else { "cwd" };
    let path = format!("/proc/{}/{start}/{path}", processes.pid());
    // Opening a pipe would wait for its writer.
    Path::new(&path).metadata().ok().filter(|found| found.is_file() && found.len() <= MAX_FILE_BYTES)?;
    std::fs::read_to_string(path).ok()
}

pub(super) fn written_bytes(processes: &ContainerProcesses) -> u64 {
    let written = |pid: i32| {
        let counters = std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
        counters.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<u64>().ok())
    };
    processes.processes().iter().filter_map(|process| written(process.pid)).sum()
}
