//! The redirections of Redis Cluster.
//!
//! <https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#redirection-and-resharding>

use crate::clients::address;

/// A `MOVED` or `ASK` reply.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Redirect {
    /// The announced address of the node to use.
    pub(crate) address: String,
    /// Whether the slot is migrating, so that the redirection holds for one request only.
    pub(crate) asking: bool,
}

impl Redirect {
    /// Parses an error reply of the server at `from`.
    pub(crate) fn parse(error: &str, from: &str) -> Option<Self> {
        let mut words = error.split(' ');
        let asking = match words.next()? {
            "MOVED" => false,
            "ASK" => true,
            _ => return None,
        };
        let (host, port) = words.nth(1)?.rsplit_once(':')?;
        Some(Redirect { address: address::announced(host, port, from)?, asking })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_form_of_address() {
        for (error, expected) in [
            ("MOVED 1 10.0.0.2:7001", Some(("10.0.0.2:7001", false))),
            ("ASK 1 db2:7001", Some(("db2:7001", true))),
            ("MOVED 1 fd00::2:7001", Some(("[fd00::2]:7001", false))),
            ("MOVED 1 :7001", Some(("db1:7001", false))),
            ("MOVED 1 ?:7001", None),
            ("MOVED 1 /run/other:1", None),
            ("MOVED 1 unix:1", None),
            ("MOVED 1", None),
            ("ERR 1 db2:7001", None),
        ] {
            let found = Redirect::parse(error, "db1:7000");
            assert_eq!(found.as_ref().map(|to| (to.address.as_str(), to.asking)), expected, "{error}");
        }
    }
}
