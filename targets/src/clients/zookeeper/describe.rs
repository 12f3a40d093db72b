//! Reads the product and version from the answer of a server.

use crate::types::ServerInfo;

/// Reads the answer to `srvr`. A server without a quorum reports no version.
pub(super) fn server(answer: &str) -> Option<ServerInfo> {
    let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
    let version = field("Zookeeper version: ")?.split(['-', ',']).next()?;
    let server = ServerInfo::new("ZooKeeper").with_version(version);
    Some(ServerInfo { role: field("Mode: ").map(str::to_owned), ..server })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_names_the_product_and_its_version() {
        for (answer, expected) in [
            ("Zookeeper version: 3.8.0-${id}, built on 2024-01-02\nMode: leader", "ZooKeeper 3.8.0"),
            ("Zookeeper version: 3.9.1\r\n", "ZooKeeper 3.9.1"),
        ] {
            let found = server(answer).unwrap();
            assert_eq!(format!("{} {}", found.product, found.version.unwrap()), expected);
        }
        assert_eq!(server("not currently serving requests"), None);
    }
}
