//! Reads the product and version from the answer of a server.

use crate::types::ServerInfo;

/// Reads the result of `SELECT version()`.
pub(super) fn server(text: &str) -> Option<ServerInfo> {
    let mut words = text.split([' ', ',']).filter(|word| !word.is_empty());
    let server = ServerInfo::new(words.next()?);
    let mut numbers = words.map(|word| word.trim_start_matches('v'));
    let version = numbers.find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    Some(ServerInfo { version: version.map(str::to_owned), ..server })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_names_the_product_and_its_version() {
        for (answer, expected) in [
            ("PostgreSQL 15.3 (Debian 15.3-1) on x86_64", "PostgreSQL 15.3"),
            ("PostgreSQL 18beta1, compiled by Visual C++", "PostgreSQL 18beta1"),
            ("CockroachDB CCL v24.2.3 (x86_64)", "CockroachDB 24.2.3"),
        ] {
            let found = server(answer).unwrap();
            assert_eq!(format!("{} {}", found.product, found.version.unwrap()), expected);
        }
        assert_eq!(server(" "), None);
    }
}
