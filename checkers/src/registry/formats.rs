//! History formats by name.

use super::Listed;

/// All formats; [`Format`](crate::formats::Format) has them by their names.
pub const FORMATS: &[Listed] = &[
    Listed { name: "jsonl", summary: "Stormglass's history.jsonl, one event per line" },
    Listed { name: "edn", summary: "the EDN of Jepsen, Knossos and Elle" },
    Listed { name: "json", summary: "Jepsen's operations as JSON, as used by elle-cli" },
    Listed { name: "jepsen-log", summary: "Jepsen's log lines, including Porcupine's etcd logs" },
    Listed { name: "porcupine-kv", summary: "Porcupine's key-value test histories" },
    Listed { name: "histgen", summary: "register histories from the benchmark generator" },
    Listed { name: "awdit", summary: "AWDIT's test format" },
    Listed { name: "plume", summary: "the text format of Plume and PolySI, also read by AWDIT" },
    Listed { name: "dbcop-json", summary: "dbcop's JSON format" },
    Listed { name: "dbcop-text", summary: "dbcop's text format" },
    Listed { name: "csv", summary: "comma-separated values with a header row" },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::Format;

    #[test]
    fn every_format_is_listed() {
        let listed: Vec<&str> = FORMATS.iter().map(|listed| listed.name).collect();
        assert_eq!(listed, Format::ALL.map(Format::name));
    }
}
