//! Reads the product and version from the answer of a server.

use crate::types::ServerInfo;

/// Reads the result of `SELECT version()`.
pub(super) fn server(text: &str) -> ServerInfo {
    let product = if text.contains("MariaDB") { "MariaDB" } else { "MySQL" };
    ServerInfo::new(product).with_version(text.split('-').next().unwrap_or(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_names_the_product_and_its_version() {
        for (answer, expected) in
            [("10.11.19-MariaDB-0+deb12u1", "MariaDB 10.11.19"), ("9.6.0", "MySQL 9.6.0")]
        {
            let found = server(answer);
            assert_eq!(format!("{} {}", found.product, found.version.unwrap()), expected);
        }
    }
}
