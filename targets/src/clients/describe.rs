//! Reads the product and version from the answers of servers.

use std::time::Duration;

use crate::types::ServerInfo;

/// The `INFO` field of each product. Redis is last, because the others also report the version of Redis
/// that they imitate.
const REDIS_PRODUCTS: [(&str, &str); 5] = [
    ("dragonfly_version", "Dragonfly"),
    ("garnet_version", "Garnet"),
    ("kvrocks_version", "Kvrocks"),
    ("valkey_version", "Valkey"),
    ("redis_version", "Redis"),
];

/// Reads the fields `server` and `version` of the answer to `HELLO`.
pub(super) fn redis_hello(name: &str, version: &str) -> ServerInfo {
    let mut products = REDIS_PRODUCTS.into_iter().map(|(_, product)| product);
    ServerInfo::new(products.find(|product| product.eq_ignore_ascii_case(name)).unwrap_or(name))
        .with_version(version)
}

/// Reads the fields of `INFO server`.
pub(super) fn redis_info<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Option<ServerInfo> {
    let (version, product) =
        REDIS_PRODUCTS.into_iter().find_map(|(name, product)| Some((get(name)?, product)))?;
    let uptime = get("uptime_in_seconds").and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
    let process = get("run_id").map(str::to_owned).zip(uptime);
    Some(ServerInfo { process, ..ServerInfo::new(product).with_version(version.trim_start_matches("df-v")) })
}

/// Reads the result of `SELECT version()`.
pub(super) fn postgres(text: &str) -> Option<ServerInfo> {
    let mut words = text.split([' ', ',']).filter(|word| !word.is_empty());
    let server = ServerInfo::new(words.next()?);
    let mut numbers = words.map(|word| word.trim_start_matches('v'));
    let version = numbers.find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    Some(ServerInfo { version: version.map(str::to_owned), ..server })
}

/// Reads the result of `SELECT version()`.
pub(super) fn mysql(text: &str) -> ServerInfo {
    let product = if text.contains("MariaDB") { "MariaDB" } else { "MySQL" };
    ServerInfo::new(product).with_version(text.split('-').next().unwrap_or(text))
}

/// Reads the answer to `srvr`. A server without a quorum reports no version.
pub(super) fn zookeeper(answer: &str) -> Option<ServerInfo> {
    let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
    let version = field("Zookeeper version: ")?.split(['-', ',']).next()?;
    let server = ServerInfo::new("ZooKeeper").with_version(version);
    Some(ServerInfo { role: field("Mode: ").map(str::to_owned), ..server })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compatible_products_are_told_apart() {
        let redis =
            |text: &str| redis_info(|name| text.split(' ').find_map(|it| it.strip_prefix(name)?.get(1..)));
        for (found, expected) in [
            (redis("gcc_version:12.2.0 redis_version:6.0.16"), "Redis 6.0.16"),
            (redis("redis_version:7.2.4 valkey_version:9.1.0"), "Valkey 9.1.0"),
            (redis("redis_version:7.4.0 dragonfly_version:df-v1.30.2"), "Dragonfly 1.30.2"),
            (postgres("PostgreSQL 15.3 (Debian 15.3-1) on x86_64"), "PostgreSQL 15.3"),
            (postgres("PostgreSQL 18beta1, compiled by Visual C++"), "PostgreSQL 18beta1"),
            (postgres("CockroachDB CCL v24.2.3 (x86_64)"), "CockroachDB 24.2.3"),
            (
                zookeeper("Zookeeper version: 3.8.0-${id}, built on 2024-01-02\nMode: leader"),
                "ZooKeeper 3.8.0",
            ),
            (Some(mysql("10.11.19-MariaDB-0+deb12u1")), "MariaDB 10.11.19"),
            (Some(mysql("9.6.0")), "MySQL 9.6.0"),
            (zookeeper("Zookeeper version: 3.9.1\r\n"), "ZooKeeper 3.9.1"),
        ] {
            let found = found.unwrap();
            assert_eq!(format!("{} {}", found.product, found.version.unwrap()), expected);
        }
        assert_eq!(
            [redis(""), postgres(" "), zookeeper("not currently serving requests")],
            [None, None, None]
        );
    }
}
