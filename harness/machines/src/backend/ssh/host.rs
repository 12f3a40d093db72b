//! Parses hosts such as `root@db1.example.org:2222,peer=10.0.0.1`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use thiserror::Error;

pub(super) const SSH_PORT: u16 = 22;

/// The address and login name of a remote node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshHost {
    /// The login name; by default the local user's.
    pub user: Option<String>,
    /// The host name or address for SSH and for clients.
    pub host: String,
    /// The port of the SSH server.
    pub port: u16,
    /// The address that other nodes use, if it is different.
    pub peer: Option<IpAddr>,
}

/// An error in parsing an [`SshHost`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("invalid host `{text}`: {reason}; use `user@host`, `user@host:2222` or `user@host,peer=10.0.0.1`")]
pub struct HostError {
    text: String,
    reason: &'static str,
}

impl FromStr for SshHost {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        let error = |reason| HostError { text: text.to_owned(), reason };
        let mut parts = text.split(',');
        let address = parts.next().unwrap_or_default().trim();
        let mut peer = None;
        for part in parts {
            let address =
                part.trim().strip_prefix("peer=").ok_or_else(|| error("only `peer=` may follow a comma"))?;
            peer = Some(address.parse().map_err(|_| error("the peer is not an IP address"))?);
        }
        let (user, address) = match address.rsplit_once('@') {
            Some(("", _)) => return Err(error("the user name is empty")),
            Some((user, address)) => (Some(user.to_owned()), address),
            None => (None, address),
        };
        let port = |text: &str| text.parse().map_err(|_| error("the port is not a number below 65536"));
        let (host, port) = match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((host, "")) => (host, SSH_PORT),
            Some((host, rest)) => (host, port(rest.strip_prefix(':').unwrap_or(rest))?),
            None => match address.split_once(':') {
                // Several colons mean an IPv6 address without a port.
                Some((_, rest)) if rest.contains(':') => (address, SSH_PORT),
                Some((host, rest)) => (host, port(rest)?),
                None => (address, SSH_PORT),
            },
        };
        if host.is_empty() || host.contains(char::is_whitespace) || host.starts_with('-') {
            return Err(error("the host name is missing or malformed"));
        }
        Ok(SshHost { user, host: host.to_owned(), port, peer })
    }
}

impl SshHost {
    /// Formats the host as a `--node` argument, including the peer address.
    pub fn typed(&self) -> String {
        self.peer.map_or_else(|| self.to_string(), |peer| format!("{self},peer={peer}"))
    }

    /// Returns the name that `known_hosts` and `ssh-keygen` use.
    pub(super) fn known_name(&self) -> String {
        match self.port {
            SSH_PORT => self.host.clone(),
            port => format!("[{}]:{port}", self.host),
        }
    }

    /// Returns the login name.
    pub(super) fn login(&self) -> String {
        let local_user = || std::env::var("USER").or_else(|_| std::env::var("LOGNAME"));
        self.user.clone().or_else(|| local_user().ok()).unwrap_or_else(|| "root".to_owned())
    }
}

impl fmt::Display for SshHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(user) = &self.user {
            write!(f, "{user}@")?;
        }
        let host = &self.host;
        match self.port {
            SSH_PORT => f.write_str(host),
            port if host.contains(':') => write!(f, "[{host}]:{port}"),
            port => write!(f, "{host}:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_formats_hosts() {
        let read = |text: &str| {
            let host: SshHost = text.parse().expect(text);
            (host.user.clone().unwrap_or_default(), host.host.clone(), host.port, host.to_string())
        };
        let host = |user: &str, host: &str, port, shown: &str| {
            (user.to_owned(), host.to_owned(), port, shown.to_owned())
        };
        assert_eq!(read("db1"), host("", "db1", 22, "db1"));
        assert_eq!(read("root@db1:2222"), host("root", "db1", 2222, "root@db1:2222"));
        assert_eq!(read("me@corp@10.0.0.1"), host("me@corp", "10.0.0.1", 22, "me@corp@10.0.0.1"));
        assert_eq!(read("root@fd00::1"), host("root", "fd00::1", 22, "root@fd00::1"));
        assert_eq!(read("[fd00::1]:2222"), host("", "fd00::1", 2222, "[fd00::1]:2222"));
        let both: SshHost = "root@db1,peer=10.0.0.1".parse().unwrap();
        assert_eq!(both.peer, Some("10.0.0.1".parse().unwrap()));
        assert_eq!(
            (both.to_string().as_str(), both.typed().as_str()),
            ("root@db1", "root@db1,peer=10.0.0.1")
        );
        assert_eq!("db1:2222".parse::<SshHost>().unwrap().known_name(), "[db1]:2222");
    }

    #[test]
    fn explains_invalid_hosts() {
        for text in ["", "@db1", "db1:ssh", "db1,peer=db2", "db1,pear=10.0.0.1", "root@", "-oProxyCommand=x"]
        {
            let error = text.parse::<SshHost>().expect_err(text).to_string();
            assert!(error.contains("user@host"), "{error}");
        }
    }
}
