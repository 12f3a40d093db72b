//! Reads the product and version from the answer of a server.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_names_the_product_and_its_version() {
        let server =
            |text: &str| redis_info(|name| text.split(' ').find_map(|it| it.strip_prefix(name)?.get(1..)));
        for (answer, expected) in [
            ("gcc_version:12.2.0 redis_version:6.0.16", "Redis 6.0.16"),
            ("redis_version:7.2.4 valkey_version:9.1.0", "Valkey 9.1.0"),
            ("redis_version:7.4.0 dragonfly_version:df-v1.30.2", "Dragonfly 1.30.2"),
        ] {
            let found = server(answer).unwrap();
            assert_eq!(format!("{} {}", found.product, found.version.unwrap()), expected);
        }
        assert_eq!(server(""), None);
    }
}
