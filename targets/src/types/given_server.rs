//! A running server as a test names it: `[NAME[:LOCAL_PORT]=]WHERE`.

use percent_encoding::percent_decode_str;

use super::{Announcements, OptionError};

const USUAL_PORTS: [(&[&str], u16); 9] = [
    (&["http", "ws"], 80),
    (&["https", "wss"], 443),
    (&["postgres", "postgresql", "postgis"], 5432),
    (&["mysql", "mysql2", "mariadb"], 3306),
    (&["redis", "rediss", "valkey"], 6379),
    (&["mongodb"], 27017),
    (&["amqp"], 5672),
    (&["amqps"], 5671),
    (&["nats"], 4222),
];
/// With these in its query, a driver would ignore the host of a URL.
const OTHER_WAYS: [&str; 6] = ["host", "hostaddr", "port", "socket", "socketPath", "unix_socket"];

/// A server of any protocol.
#[derive(Clone)]
pub struct GivenServer {
    /// The name by which faults and tests know it.
    pub name: String,
    /// The port of the proxy, if it is fixed.
    pub(crate) local_port: Option<u16>,
    /// `HOST:PORT`.
    pub address: String,
    scheme: String,
    /// The URL's text before its host, up to the `@`.
    login: String,
    /// The URL's text after its port.
    tail: String,
}

impl GivenServer {
    /// Returns whether a target begins with such a server.
    pub fn is_meant(target: &str) -> bool {
        let (_, place) = split_name(target.split_whitespace().next().unwrap_or_default());
        let has_port = !place.contains('/')
            && place.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u32>().is_ok());
        place.contains("://") || place.starts_with("env:") || has_port
    }

    /// An address without a scheme gets `usual_scheme`. No error quotes the URL, since it may have a password.
    pub(crate) fn parse(entry: &str, number: usize, usual_scheme: &str) -> Result<Self, OptionError> {
        let (head, place) = split_name(entry);
        let (name, local_port) = head.split_once(':').map_or((head, None), |(name, port)| (name, Some(port)));
        let name = if name.is_empty() { format!("n{number}") } else { name.to_owned() };
        let bad = |problem: &str| OptionError { reason: format!("the server `{name}`: {problem}") };
        let port = |text: &str| {
            text.parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or_else(|| bad("a port must be a number from 1 to 65535"))
        };
        let place = match place.strip_prefix("env:") {
            Some(variable) => std::env::var(variable).map_err(|_| {
                bad(&format!("the variable {variable} is not set; export it, or correct its name"))
            })?,
            None => place.to_owned(),
        };
        let (scheme, rest) = place.trim().split_once("://").unwrap_or((usual_scheme, place.trim()));
        // JDBC has the properties of SQL Server after a semicolon.
        let ends = |c| "/?#".contains(c) || c == ';' && scheme.ends_with("sqlserver");
        let (authority, tail) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
        let (login, host) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
        let mut keys = tail.split(['?', '&']).skip(1).filter_map(|pair| Some(pair.split_once('=')?.0));
        if host.contains(',') || scheme.ends_with("+srv") || keys.any(|key| OTHER_WAYS.contains(&key)) {
            return Err(bad("a driver would go around the proxy with this URL; name one HOST:PORT in it"));
        }
        let is_of_scheme = |names: &[&str]| scheme.split([':', '+']).any(|word| names.contains(&word));
        let usual_port = USUAL_PORTS.iter().find(|(names, _)| place.contains("://") && is_of_scheme(names));
        let (host, number) = match host.rsplit_once(':').filter(|_| !host.ends_with(']')) {
            Some((host, number)) => (host, port(number)?),
            None => (host, usual_port.ok_or_else(|| bad("it has no port; write a URL or HOST:PORT"))?.1),
        };
        if host.is_empty() || !host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c)) {
            return Err(bad("it has no host name or IP address; the proxy carries only TCP"));
        }
        Ok(GivenServer {
            local_port: local_port.map(port).transpose()?,
            address: format!("{host}:{number}"),
            scheme: scheme.to_owned(),
            login: login.to_owned(),
            tail: tail.to_owned(),
            name,
        })
    }

    /// Returns the password in its URL.
    pub fn password(&self) -> Option<String> {
        let (_, password) = self.login.strip_suffix('@')?.split_once(':')?;
        Some(percent_decode_str(password).decode_utf8_lossy().into_owned())
    }

    pub(crate) fn announcements(&self) -> Announcements {
        if ["redis", "valkey"].contains(&self.scheme.as_str()) {
            Announcements::Redis
        } else {
            Announcements::Opaque
        }
    }

    /// Returns its URL with another address.
    pub(crate) fn url_at(&self, address: &str) -> String {
        let GivenServer { scheme, login, tail, .. } = self;
        let has_tls =
            ["https", "rediss", "amqps", "wss"].contains(&scheme.as_str()) || tail.contains("verify");
        let address = match address.rsplit_once(':') {
            // The certificate is for that name.
            Some((_, port)) if has_tls && self.address.starts_with("localhost:") => {
                &format!("localhost:{port}")
            }
            _ => address,
        };
        let mut url = format!("{scheme}://{login}{address}{tail}");
        // The driver would otherwise follow the addresses that a replica set announces.
        if scheme == "mongodb" && !tail.contains("directConnection=true") {
            url.extend(tail.is_empty().then_some('/'));
            url.push(if tail.contains('?') { '&' } else { '?' });
            url.push_str("directConnection=true");
        }
        url
    }
}

/// A URL can have a `=` too.
pub(crate) fn split_name(entry: &str) -> (&str, &str) {
    let is_head = |head: &str| head.chars().all(|c| c.is_ascii_alphanumeric() || "-_:".contains(c));
    entry.split_once('=').filter(|(head, _)| is_head(head)).unwrap_or(("", entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: [(&str, &str); 6] = [
        (
            "db:15432=postgresql+psycopg://u:p%40@pg/shop?a=b",
            "db pg:5432 postgresql+psycopg://u:p%40@X/shop?a=b",
        ),
        ("jdbc:mysql://[::1]/shop", "n1 [::1]:3306 jdbc:mysql://X/shop"),
        ("redis://:a=@b@cache:7", "n1 cache:7 redis://:a=@b@X"),
        ("mongodb://m", "n1 m:27017 mongodb://X/?directConnection=true"),
        ("pay=localhost:8000", "pay localhost:8000 http://X"),
        ("tcp://10.0.0.1:9", "n1 10.0.0.1:9 tcp://X"),
    ];

    #[test]
    fn only_the_address_of_a_url_changes() {
        for (entry, expected) in READ {
            assert!(GivenServer::is_meant(entry), "{entry}");
            let server = GivenServer::parse(entry, 1, "http").unwrap();
            assert_eq!(format!("{} {} {}", server.name, server.address, server.url_at("X")), expected);
        }
        assert!(!["redis", "a=b/c.toml", "/srv/x:1"].into_iter().any(GivenServer::is_meant));
    }

    #[test]
    fn a_url_that_leads_elsewhere_is_refused_without_its_password() {
        for entry in [
            "mongodb+srv://u:secret@a",
            "nats://u:secret@a,b",
            "postgres://u:secret@a/?host=/run",
            "x://u:secret/@a",
            "db:0=a:1",
            "postgres:///shop",
        ] {
            assert!(!GivenServer::parse(entry, 1, "http").err().expect(entry).reason.contains("secret"));
        }
    }

    #[test]
    fn any_edit_gives_an_error_or_a_url_that_leads_to_the_proxy() {
        for (entry, _) in READ {
            for (at, added) in (0..entry.len()).flat_map(|at| "é:/@=?[], ".chars().map(move |c| (at, c))) {
                let edited = format!("{}{added}{}", &entry[..at], &entry[at + 1..]);
                let Ok(server) = GivenServer::parse(&edited, 1, "http") else { continue };
                let again = GivenServer::parse(&format!("a={}", server.url_at("proxy:1")), 1, "http");
                assert_eq!(again.unwrap().address, "proxy:1", "{edited}");
            }
        }
    }
}
