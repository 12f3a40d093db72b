//! Resolves credentials and TLS settings from options, URLs and environment variables, in that order.

use std::path::PathBuf;

use super::url::{Given, USER_OR_PASSWORD};
use crate::clients::redis::Dialer;
use crate::clients::stream::TlsConfig;
use crate::types::{Kind, TargetOptions};

/// How clients log in to the servers.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Login {
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) database: u32,
    pub(crate) tls: bool,
    pub(crate) tls_ca: Option<PathBuf>,
    pub(crate) tls_cert: Option<PathBuf>,
    pub(crate) tls_key: Option<PathBuf>,
    pub(crate) tls_name: Option<String>,
}

/// Returns an environment variable. An empty one counts as unset.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Parses the value of a boolean option.
pub(super) fn flag(name: &str, value: Option<&str>) -> Result<Option<bool>, String> {
    value
        .map(|text| text.parse().map_err(|_| format!("--opt {name}={text}: expected true or false")))
        .transpose()
}

impl Login {
    /// Reads the settings of the command line.
    pub(super) fn read(given: &Given, options: &TargetOptions) -> Result<Self, String> {
        let get = |name| options.get(name).or_else(|| given.get(name));
        let (user, password) = match get("password") {
            None => (get("user"), given.get(USER_OR_PASSWORD)),
            Some(_) if given.get(USER_OR_PASSWORD).is_some() && get("user").is_none() => {
                return Err("--endpoint: the text before the `@` could be a user name or a password; write USER:@HOST, or use --opt user".to_owned());
            }
            password => (get("user"), password),
        };
        let database = get("db").unwrap_or("0");
        Ok(Login {
            user: user.map(str::to_owned),
            password: password.map(str::to_owned),
            database: database
                .parse()
                .map_err(|_| format!("--opt db={database}: expected a database number, such as 0"))?,
            tls: flag("tls", get("tls"))?.unwrap_or(get("tls-name").is_some()),
            tls_ca: get("tls-ca").map(PathBuf::from),
            tls_cert: get("tls-cert").map(PathBuf::from),
            tls_name: get("tls-name").map(str::to_owned),
            tls_key: get("tls-key").map(PathBuf::from),
        })
    }

    /// Fills the gaps from the variables of `redis-cli` or `etcdctl`. Also returns the names of those used.
    pub(super) fn with_environment(mut self, kind: Kind, may_enable_tls: bool) -> (Self, Vec<&'static str>) {
        let mut used = Vec::new();
        let mut read = |name: &'static str| variable(name).inspect(|_| used.push(name));
        if kind == Kind::Redis {
            self.password =
                self.password.or_else(|| read("REDISCLI_AUTH")).or_else(|| read("VALKEYCLI_AUTH"));
            return (self, used);
        }
        if self.user.is_none()
            && let Some(text) = read("ETCDCTL_USER")
        {
            // As in etcdctl, a separate password allows a colon in the user name.
            let parts = text.split_once(':').filter(|_| variable("ETCDCTL_PASSWORD").is_none());
            self.user = Some(parts.map_or(text.as_str(), |(user, _)| user).to_owned());
            self.password = self.password.or(parts.map(|(_, password)| password.to_owned()));
        }
        if self.user.is_some() {
            self.password = self.password.or_else(|| read("ETCDCTL_PASSWORD"));
        }
        if self.tls || may_enable_tls {
            for (file, name) in [
                (&mut self.tls_ca, "ETCDCTL_CACERT"),
                (&mut self.tls_cert, "ETCDCTL_CERT"),
                (&mut self.tls_key, "ETCDCTL_KEY"),
            ] {
                if file.is_none() {
                    *file = read(name).map(PathBuf::from);
                    self.tls |= file.is_some();
                }
            }
        }
        (self, used)
    }

    /// Returns the login for Sentinels, which have their own users and no databases.
    pub(super) fn for_sentinels(&self, options: &TargetOptions) -> Result<Self, String> {
        Ok(Login {
            user: options.get("sentinel-user").map(str::to_owned),
            password: options.get("sentinel-password").map(str::to_owned),
            database: 0,
            tls: flag("sentinel-tls", options.get("sentinel-tls"))?.unwrap_or(self.tls),
            ..self.clone()
        })
    }

    pub(super) fn security(&self) -> Result<Option<TlsConfig>, String> {
        if !self.tls {
            return Ok(None);
        }
        if self.tls_cert.is_some() != self.tls_key.is_some() {
            return Err("--opt tls-cert and tls-key must be given together".to_owned());
        }
        let identity = self.tls_cert.as_deref().zip(self.tls_key.as_deref());
        let config = TlsConfig::new(self.tls_ca.as_deref(), identity)
            .map_err(|error| format!("--opt tls: {error}"))?;
        let Some(name) = &self.tls_name else { return Ok(Some(config)) };
        let malformed =
            || format!("--opt tls-name={name}: expected a host name without a port, such as db.example.com");
        config.with_server_name(name).map(Some).ok_or_else(malformed)
    }

    pub(super) fn dialer(&self) -> Result<Dialer, String> {
        let Login { user, password, database, .. } = self.clone();
        Ok(Dialer { user, password, database, security: self.security()? })
    }
}
