//! The kernel's packet counters in a node's namespace.

use std::fs::File;
use std::os::unix::fs::FileExt;

/// The counters of a network namespace.
#[derive(Debug)]
pub(crate) struct KernelCounters {
    counters: Option<File>,
}

impl KernelCounters {
    /// Opens the counters of the calling thread's network namespace.
    pub(crate) fn open() -> Self {
        Self { counters: File::open("/proc/thread-self/net/snmp").ok() }
    }

    /// Returns the number of packets rejected for a bad checksum.
    pub(super) fn rejected(&self) -> Option<u64> {
        let mut text = [0; 4096];
        let length = self.counters.as_ref()?.read_at(&mut text, 0).ok()?;
        rejected(std::str::from_utf8(&text[..length]).ok()?)
    }
}

/// Parses `/proc/net/snmp`, which has a line of names and a line of values for each protocol.
fn rejected(text: &str) -> Option<u64> {
    let number = |protocol: &str, name: &str| -> Option<u64> {
        let mut lines = text.lines().filter(|line| line.starts_with(protocol));
        let (names, numbers) = (lines.next()?, lines.next()?);
        let at = names.split_whitespace().position(|found| found == name)?;
        numbers.split_whitespace().nth(at)?.parse().ok()
    };
    Some(number("Udp:", "InCsumErrors")? + number("Ip:", "InHdrErrors")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_error_counters_by_name() {
        let text = "Ip: Forwarding DefaultTTL InReceives InHdrErrors\nIp: 2 64 9 3\n\
                    Udp: InDatagrams NoPorts InErrors OutDatagrams RcvbufErrors SndbufErrors InCsumErrors\n\
                    Udp: 7 0 5 7 0 0 4\nUdpLite: InDatagrams\nUdpLite: 0\n";
        assert_eq!(rejected(text), Some(7));
        assert_eq!(rejected("Ip: InHdrErrors\nIp: 3\n"), None);
        assert!(KernelCounters::open().rejected().is_some());
    }
}
