//! Server addresses as clients dial them: `host:port`, `[IPv6]:port` or `unix:PATH`.

use std::net::{IpAddr, Ipv6Addr};

use super::error::ClientError;
use crate::io::route;

/// The longest name that DNS allows.
const MAX_HOST: usize = 253;

/// Joins a host and a port, or returns `None` if either is malformed.
pub(crate) fn join(host: &str, port: &str) -> Option<String> {
    let port = port.parse::<u16>().ok().filter(|port| *port != 0)?;
    let is_name = |text: &str| {
        (1..=MAX_HOST).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let (ip, zone) = bare.split_at(bare.find('%').unwrap_or(bare.len()));
    match ip.parse::<Ipv6Addr>() {
        Ok(ip) if zone.strip_prefix('%').is_none_or(is_name) => Some(format!("[{ip}{zone}]:{port}")),
        _ => (is_name(host) && host != "unix").then(|| format!("{host}:{port}")),
    }
}

/// Returns the address that the server at `from` announces. An empty or unspecified host means that
/// server's own host. A container is called by the name of its node, which outlasts its address.
pub(crate) fn announced(host: &str, port: &str, from: &str) -> Option<String> {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    if !host.is_empty() && !ip.is_ok_and(|ip| ip.is_unspecified()) {
        let located = route::installed().and_then(|router| router.locate(host, port.parse().ok()?));
        return located.map_or_else(|| join(host, port), |(node, port)| Some(format!("{node}:{port}")));
    }
    join(if from.starts_with("unix:") { "127.0.0.1" } else { from.rsplit_once(':')?.0 }, port)
}

/// Splits an address for a driver that takes the host and the port separately.
pub(super) fn host_and_port(address: &str) -> Result<(&str, u16), ClientError> {
    address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)))
        .ok_or_else(|| ClientError::unsent(format!("invalid address `{address}`; expected HOST:PORT")))
}
