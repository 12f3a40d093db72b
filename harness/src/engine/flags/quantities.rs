//! Parses durations and numbers of clients.

use std::time::Duration;

/// The number of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Concurrency {
    /// A total for the whole cluster.
    Clients(u32),
    /// A number for each node.
    PerNode(u32),
}

impl std::str::FromStr for Concurrency {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (digits, per_node) = match text.strip_suffix('n') {
            Some(digits) => (digits, true),
            None => (text, false),
        };
        let count: u32 = digits.parse().map_err(|_| {
            format!("`{text}` is not a number of clients; write `10`, or `2n` for two per node")
        })?;
        if count == 0 {
            return Err("at least one client is needed; write `10`, or `2n` for two per node".to_owned());
        }
        Ok(if per_node { Concurrency::PerNode(count) } else { Concurrency::Clients(count) })
    }
}

/// Parses a duration such as `200ms`, `30s`, `5m` or `1h`.
pub fn duration(text: &str) -> Result<Duration, String> {
    durations::parse(text, durations::POSITIVE).map_err(|error| error.to_string())
}

/// Parses a duration, or `auto` as zero.
pub(super) fn duration_or_auto(text: &str) -> Result<Duration, String> {
    if text == "auto" { Ok(Duration::ZERO) } else { duration(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_and_concurrency() {
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(duration("1.5m"), Ok(Duration::from_secs(90)));
        for bad in ["5x", "5", "s", "", "-1s", "0s", "99999h"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
        assert_eq!("2n".parse(), Ok(Concurrency::PerNode(2)));
        assert_eq!("10".parse(), Ok(Concurrency::Clients(10)));
        for bad in ["", "n", "0", "0n", "-1", "2m"] {
            assert!(bad.parse::<Concurrency>().is_err(), "{bad}");
        }
    }
}
