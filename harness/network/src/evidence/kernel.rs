//! What the kernel counts in a node's namespace.

use std::fs::File;
use std::os::unix::fs::FileExt;

/// The counters of a network namespace.
#[derive(Debug)]
pub(crate) struct KernelCounters {
    counters: Option<File>,
}

impl KernelCounters {
    /// Of the network namespace of the calling thread.
    pub(crate) fn open() -> Self {
        Self { counters: File::open("/proc/thread-self/net/snmp").ok() }
    }

    /// How many packets were rejected for a wrong checksum.
    pub(super) fn rejected(&self) -> Option<u64> {
        let mut text = [0; 4096];
        let length = self.counters.as_ref()?.read_at(&mut text, 0).ok()?;
        rejected(std::str::from_utf8(&text[..length]).ok()?)
    }
}

/// Reads what `/proc/net/snmp` says: a line with names, then a line with numbers.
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
    fn what_the_kernel_rejected_is_found_by_name() {
        let text = "Ip: Forwarding DefaultTTL InReceives InHdrErrors\nIp: 2 64 9 3\n\
                    Udp: InDatagrams NoPorts InErrors OutDatagrams RcvbufErrors SndbufErrors InCsumErrors\n\
                    Udp: 7 0 5 7 0 0 4\nUdpLite: InDatagrams\nUdpLite: 0\n";
        assert_eq!(rejected(text), Some(7));
        assert_eq!(rejected("Ip: InHdrErrors\nIp: 3\n"), None);
        assert!(KernelCounters::open().rejected().is_some());
    }
}
