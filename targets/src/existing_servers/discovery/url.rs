//! Parses the values of `--endpoint`, and masks the passwords in them.
//!
//! A general URL parser would end the credentials at a `/`, `#` or `?`, which generated passwords often
//! contain, and treat a part of the password as the host. Here they end at the last `@`.

use std::ops::Range;

use percent_encoding::percent_decode_str;

use crate::clients::address;
use crate::types::Kind;

/// The limit for one value, in bytes.
const MAX_LENGTH: usize = 64 << 10;
/// The kernel's limit for the path of a Unix socket, in bytes.
const MAX_SOCKET_PATH: usize = 107;

/// The query parameters of common client libraries, and the options that they stand for.
const PARAMETERS: &[(&str, &str)] = &[
    ("db", "db"),
    ("user", "user"),
    ("username", "user"),
    ("pass", "password"),
    ("password", "password"),
    ("ssl", "tls"),
    ("ssl_ca_certs", "tls-ca"),
    ("ssl_certfile", "tls-cert"),
    ("ssl_keyfile", "tls-key"),
];
/// Parameters that only tune a library. Those with `timeout` in their name are ignored too.
const IGNORED: &[&str] = &[
    "client_name",
    "decode_responses",
    "family",
    "health_check_interval",
    "max_connections",
    "max_retries",
    "pool_size",
    "protocol",
    "socket_keepalive",
    "ssl_cert_reqs",
];

/// The setting for credentials without a colon. They are a password to `redis-cli`, and a user name to
/// most libraries.
pub(super) const USER_OR_PASSWORD: &str = "login";

/// The contents of all endpoints of a run.
#[derive(Clone, Default)]
pub(super) struct Given {
    /// The addresses, each with whether its port is the default one because none was given.
    addresses: Vec<(String, bool)>,
    /// The options that the URLs imply.
    settings: Vec<(&'static str, String)>,
}

impl Given {
    /// Adds an address, a URL or a comma-separated list of them. The error quotes nothing from `text`.
    pub(super) fn add(&mut self, kind: Kind, text: &str) -> Result<(), String> {
        if text.len() > MAX_LENGTH {
            return Err(format!("the value exceeds the limit of {} KiB", MAX_LENGTH >> 10));
        }
        urls(text).into_iter().try_for_each(|url| self.add_url(kind, url.trim().trim_end_matches(',')))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the distinct addresses. `default_port` replaces the default port of the protocol.
    pub(super) fn addresses(&self, default_port: Option<&str>) -> Vec<String> {
        let with_port =
            |(address, is_default): &(String, bool)| match address.rsplit_once(':').zip(default_port) {
                Some(((host, _), port)) if *is_default => format!("{host}:{port}"),
                _ => address.clone(),
            };
        let mut seen = std::collections::BTreeSet::new();
        self.addresses.iter().map(with_port).filter(|address| seen.insert(address.clone())).collect()
    }

    fn set(&mut self, name: &'static str, value: String) -> Result<(), String> {
        match self.get(name) {
            _ if value.is_empty() => {}
            Some(known) if known != value => {
                return Err(format!(
                    "the URLs differ in `{name}`; all servers of a run need the same settings"
                ));
            }
            Some(_) => {}
            None => self.settings.push((name, value)),
        }
        Ok(())
    }

    fn add_url(&mut self, kind: Kind, url: &str) -> Result<(), String> {
        let scheme = scheme(url).unwrap_or_default().to_lowercase();
        match (kind, scheme.as_str()) {
            (Kind::Redis, "rediss" | "valkeys") | (Kind::Etcd, "https" | "unixs") => {
                self.set("tls", "true".to_owned())?
            }
            (Kind::Etcd, "http") => self.set("tls", "false".to_owned())?,
            (_, "" | "tcp" | "unix") => {}
            (Kind::Redis, "redis" | "valkey" | "redis+unix" | "valkey+unix") => {}
            (Kind::Redis, other) if other.contains("sentinel") => {
                return Err("give the Sentinels as HOST:PORT or redis:// URLs, and add --opt sentinel=NAME"
                    .to_owned());
            }
            (Kind::Redis, _) => {
                return Err("a Redis URL starts with redis://, rediss://, valkey://, valkeys:// or unix://"
                    .to_owned());
            }
            (Kind::Etcd, _) => {
                return Err("an etcd URL starts with http://, https://, unix:// or unixs://".to_owned());
            }
        }
        let mut rest = &url[after_scheme(url)..];
        if let Some(range) = credentials(url) {
            // Otherwise the end of a parameter would become the host, and receive the password.
            if has_query(&url[range.clone()]) {
                return Err("the URL is ambiguous; write an `@` in a parameter as %40, and a `?` in a \
                    password as %3F"
                    .to_owned());
            }
            rest = &url[range.end + 1..];
            match url[range.clone()].split_once(':') {
                _ if scheme.is_empty() => return Err(expected(kind)),
                Some((user, password)) => {
                    self.set("user", decode(user)?)?;
                    self.set("password", decode(password)?)?;
                }
                None => self
                    .set(if kind == Kind::Redis { USER_OR_PASSWORD } else { "user" }, decode(&url[range])?)?,
            }
        }
        let (places, query) = rest.split_once('?').unwrap_or((rest, ""));
        // Errors about the connection would show the password as part of the address.
        if password_parameter(places).is_some() {
            return Err(expected(kind));
        }
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match PARAMETERS.iter().find(|(known, _)| *known == name) {
                Some((_, "db")) if kind == Kind::Etcd => {
                    return Err("etcd has no databases; use --opt prefix for the keys".to_owned());
                }
                Some((_, "tls")) => self.set("tls", value.to_lowercase())?,
                Some((_, option)) => self.set(option, decode(value)?)?,
                None if is_parameter(name) => {}
                None => {
                    let known: Vec<_> = PARAMETERS.iter().map(|(name, _)| *name).collect();
                    return Err(format!(
                        "the URL has an unknown parameter; expected one of: {}",
                        known.join(", ")
                    ));
                }
            }
        }
        for (index, place) in places.split(',').map(str::trim).enumerate() {
            match place.strip_prefix("unix:") {
                _ if index == 0 && scheme.contains("unix") => self.add_socket(&decode(place)?)?,
                Some(path) => self.add_socket(path)?,
                None if is_path(place) && (index > 0 || scheme.is_empty()) => self.add_socket(place)?,
                None => self.add_host(kind, place)?,
            }
        }
        Ok(())
    }

    fn add_socket(&mut self, path: &str) -> Result<(), String> {
        if path.is_empty() || path.len() > MAX_SOCKET_PATH || path.contains(char::is_control) {
            return Err(format!("the path of a Unix socket must be 1 to {MAX_SOCKET_PATH} bytes of text"));
        }
        self.addresses.push((format!("unix:{path}"), false));
        Ok(())
    }

    fn add_host(&mut self, kind: Kind, place: &str) -> Result<(), String> {
        let (host, path) = place.split_once('/').unwrap_or((place, ""));
        // The connection strings of .NET clients mix addresses and settings.
        if host.contains('=') {
            return Err(expected(kind));
        }
        match (kind, path.trim_end_matches('/')) {
            (_, "") => {}
            (Kind::Redis, number) if number.parse::<u32>().is_ok() => self.set("db", number.to_owned())?,
            (Kind::Redis, _) => {
                return Err("the path of a Redis URL is a database number, such as /0".to_owned());
            }
            (Kind::Etcd, _) => {
                return Err("an etcd URL has no path; use --opt prefix for the keys".to_owned());
            }
        }
        let host = host.replace("%25", "%");
        let with_port = host.rsplit_once(':').and_then(|(host, port)| address::join(host, port));
        // The resolver would take a port without a host for an IPv4 address.
        let is_number = host.bytes().all(|byte| byte.is_ascii_digit());
        let without_port = || address::join(&host, default_port(kind)).filter(|_| !is_number);
        let is_default = with_port.is_none();
        self.addresses.push((with_port.or_else(without_port).ok_or_else(|| expected(kind))?, is_default));
        Ok(())
    }
}

fn default_port(kind: Kind) -> &'static str {
    match kind {
        Kind::Redis => "6379",
        Kind::Etcd => "2379",
    }
}

fn expected(kind: Kind) -> String {
    let examples = match kind {
        Kind::Redis => "10.0.0.7:6379 or redis://USER:PASSWORD@db1:6379/0",
        Kind::Etcd => "10.0.0.7:2379 or https://db1:2379",
    };
    format!("expected HOST:PORT or a URL, such as {examples}")
}

fn decode(text: &str) -> Result<String, String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded.map_err(|_| "the URL is not UTF-8 after percent-decoding; write a `%` as %25")?.into_owned())
}

fn is_path(text: &str) -> bool {
    ["/", "./", "../"].iter().any(|start| text.starts_with(start))
}

fn is_parameter(name: &str) -> bool {
    PARAMETERS.iter().any(|(known, _)| *known == name) || IGNORED.contains(&name) || name.contains("timeout")
}

fn has_query(text: &str) -> bool {
    let query = text.split_once('?').map_or("", |(_, query)| query);
    query.split(['?', '&']).any(|part| part.split_once('=').is_some_and(|(name, _)| is_parameter(name)))
}

fn scheme(url: &str) -> Option<&str> {
    let end = url.find(|c: char| !c.is_ascii_alphabetic() && !"+-".contains(c))?;
    (end > 0 && url[end..].starts_with("://")).then(|| &url[..end])
}

fn after_scheme(url: &str) -> usize {
    scheme(url).map_or(0, |scheme| scheme.len() + "://".len())
}

/// Splits a list at the commas before a scheme. Any other comma may be part of a password.
fn urls(text: &str) -> Vec<&str> {
    let (mut urls, mut start) = (Vec::new(), 0);
    for (comma, _) in text.match_indices(',') {
        if scheme(text[comma + 1..].trim_start()).is_some() {
            urls.push(&text[start..comma]);
            start = comma + 1;
        }
    }
    urls.push(&text[start..]);
    urls
}

/// Returns where the value of the first password parameter starts.
fn password_parameter(url: &str) -> Option<usize> {
    let mut names = url.match_indices('=').filter_map(|(equals, _)| {
        let before = url[..equals].trim_end_matches(|c: char| c.is_ascii_alphabetic() || c == '_');
        before.ends_with(['?', '&', ',', ';']).then(|| (url[before.len()..equals].to_lowercase(), equals + 1))
    });
    names.find(|(name, _)| name == "pass" || name.ends_with("password")).map(|(_, value)| value)
}

/// Returns the position of `user:password`.
fn credentials(url: &str) -> Option<Range<usize>> {
    let start = after_scheme(url);
    let rest = &url[start..password_parameter(url).unwrap_or(url.len())];
    if !scheme(url).is_none_or(|scheme| scheme.to_lowercase().contains("unix")) {
        return Some(start..start + rest.rfind('@')?);
    }
    // The paths of systemd's template units contain an `@`.
    let at = rest.rfind("@/").or_else(|| rest.rfind('@'))?;
    let has_port = |place: &&str| place.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let first_other = rest.split(',').find(|place| !has_port(place)).unwrap_or(rest);
    let in_path = |place: &str| is_path(place.trim_start_matches("unix:"));
    let is_socket = in_path(rest) || start == 0 && in_path(first_other) && first_other.contains('@');
    (!is_socket).then_some(start..start + at)
}

/// Returns a value of `--endpoint` with its passwords replaced by `***`. The value need not be valid.
pub fn redact(text: &str) -> String {
    let redact_url = |url: &str| {
        let url = url.trim();
        let mut shown = url.to_owned();
        if let Some(start) = password_parameter(url) {
            let is_harmless = |text: &&str| {
                text.split_once('=').is_some_and(|(name, _)| is_parameter(name) && !name.contains("pass"))
            };
            let harmless = url[start..].split('&').skip(1).filter(is_harmless);
            shown.replace_range(start.., &["***"].into_iter().chain(harmless).collect::<Vec<_>>().join("&"));
        }
        if let Some(range) = credentials(url) {
            let user = url[range.clone()].find(':').map_or(0, |colon| colon + 1);
            shown.replace_range(range.start + user..range.end, "***");
        }
        shown
    };
    urls(text).into_iter().map(redact_url).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn parse(kind: Kind, text: &str) -> Result<String, String> {
        let mut given = Given::default();
        given.add(kind, text)?;
        let settings = given.settings.iter().map(|(name, value)| format!("{name}={value}"));
        Ok(given.addresses(None).into_iter().chain(settings).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn reads_the_forms_of_common_clients() {
        for (text, expected) in [
            ("db1", "db1:6379"),
            (" a:1, b:2,a:1,\n", "a:1 b:2"),
            (
                "::1,::1:7000,[fd00::2],[fe80::1%eth0]:1",
                "[::1]:6379 [::1]:7000 [fd00::2]:6379 [fe80::1%eth0]:1",
            ),
            ("REDIS://my_db/", "my_db:6379"),
            ("rediss://me:p%40ss@[::1]:1/3", "[::1]:1 tls=true user=me password=p@ss db=3"),
            ("valkey://:a+b/c=@db1", "db1:6379 password=a+b/c="),
            ("redis://:12#,?%@[]@db1", "db1:6379 password=12#,?%@[]"),
            ("redis://pw@db1", "db1:6379 login=pw"),
            ("redis://:pw@a,b:1/2", "a:6379 b:1 password=pw db=2"),
            ("redis://:pw@a, redis://:pw@b", "a:6379 b:6379 password=pw"),
            ("redis://a?password=x@y&ssl=True&socket_timeout=5", "a:6379 password=x@y tls=true"),
            ("/run/redis@main/s,./s,unix:s", "unix:/run/redis@main/s unix:./s unix:s"),
            ("unix://me:pw@/run/a@b/s?db=2", "unix:/run/a@b/s user=me password=pw db=2"),
            ("redis+unix:///a%20b?pass=x&protocol=3", "unix:/a b password=x"),
        ] {
            assert_eq!(parse(Kind::Redis, text).as_deref(), Ok(expected), "{text}");
        }
        assert_eq!(parse(Kind::Etcd, "https://me@a,https://b:1/").unwrap(), "a:2379 b:1 tls=true user=me");
    }

    #[test]
    fn names_what_is_wrong() {
        for text in [
            "",
            "6379",
            ":6379",
            "db1:redis",
            "db1:0",
            "db1:65536",
            "a b",
            "a,,b",
            "me:pw@db1:1",
            "redis:///0",
            "unix:///s&pass=pw",
        ] {
            assert!(parse(Kind::Redis, text).unwrap_err().contains("10.0.0.7:6379"), "{text}");
        }
        for (kind, text, expected) in [
            (Kind::Etcd, "db1:x", "10.0.0.7:2379"),
            (Kind::Etcd, "redis://db1", "starts with http://"),
            (Kind::Etcd, "http://db1/v3", "no path"),
            (Kind::Redis, "https://db1", "starts with redis://"),
            (Kind::Redis, "redis+sentinel://db1/main", "--opt sentinel=NAME"),
            (Kind::Redis, "redis://db1/cache", "database number"),
            (Kind::Redis, "redis://a/1,redis://b/2", "differ in `db`"),
            (Kind::Redis, "redis://a?bd=1", "unknown parameter"),
            (Kind::Redis, "redis://:pw@a?client_name=worker@b", "%40"),
            (Kind::Redis, "redis://a?db=1&username=me@b", "%40"),
            (Kind::Redis, "redis://:%ff@a", "%25"),
            (Kind::Redis, &"/a".repeat(60), "107 bytes"),
            (Kind::Redis, &"a,".repeat(40_000), "64 KiB"),
        ] {
            assert!(parse(kind, text).unwrap_err().contains(expected), "{text}");
        }
    }

    #[test]
    fn masks_only_passwords() {
        for (text, expected) in [
            ("a:1,/run/redis@main/s", "a:1,/run/redis@main/s"),
            ("redis://me:pw@a/1,redis://pw@b", "redis://me:***@a/1,redis://***@b"),
            ("unix:///s?password=p&w&db=2", "unix:///s?password=***&db=2"),
            ("a:6380,password=pw=,ssl=True", "a:6380,password=***"),
            ("me:pw@a", "me:***@a"),
        ] {
            assert_eq!(redact(text), expected);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_password_is_read_and_masked(password in "[ -~é]{1,24}") {
            for written in [password.replace('%', "%25"), utf8_percent_encode(&password, NON_ALPHANUMERIC).to_string()] {
                let url = format!("redis://me:{written}@db1/1");
                prop_assert_eq!(parse(Kind::Redis, &url), Ok(format!("db1:6379 user=me password={password} db=1")));
                prop_assert_eq!(redact(&url), "redis://me:***@db1/1");
            }
        }

        #[test]
        fn masking_keeps_the_addresses(text in "(redis://|unix://|pass=|db1|é|[:/@,?&%1 \\[\\]]){0,10}") {
            let (mut given, mut masked) = (Given::default(), Given::default());
            let again = masked.add(Kind::Redis, &redact(&text));
            if given.add(Kind::Redis, &text).and(again).is_ok() {
                prop_assert_eq!(given.addresses(None), masked.addresses(None));
            }
        }
    }
}
