//! Finds the secrets in the settings of a deployment, so that a run can mask them.

use percent_encoding::percent_decode_str;

use super::logins::Options;
use super::settings::Settings;
use crate::adapter::attachment::{DeploymentSecrets, ServiceOutline};
use crate::types::masking::secret_in;

/// A shorter secret would also match ordinary text.
const MIN_DISTINCT_BYTES: usize = 6;
/// Beyond the endings that [`secret_in`] knows.
const NAME_PARTS: [&str; 5] = ["PASSWORD", "_PWD", "SECRET", "COOKIE", "REQUIREPASS"];
/// A variable with such an ending says where a secret is, or how it is used.
const OTHER_ENDINGS: [&str; 8] =
    ["_FILE", "_PATH", "_DIR", "_NAME", "_TYPE", "_METHOD", "_ENCRYPTION", "_ENABLED"];
/// The settings whose value is a secret, wherever they appear.
const SETTINGS: [&str; 7] = [
    "requirepass",
    "masterauth",
    "primaryauth",
    "sentinel-pass",
    "default_pass",
    "initial_management",
    "tls-key-file-pass",
];
/// These are also words of sentences, so they count only as flags, or with `=` or `:`.
const KEYS: [&str; 7] = ["password", "passwd", "pass", "token", "secret", "auth", "api-key"];
const SWITCHES: [&str; 8] = ["yes", "no", "true", "false", "on", "off", "none", "null"];
/// Usual passwords that are also words of logs and results.
const COMMON_WORDS: &str = "password passwd secret example changeme default admin administrator postgres postgresql \
    mariadb mongodb rabbitmq zookeeper consul valkey bitnami docker database master replica replication replicator primary \
    secondary cluster server client sentinel testing development production localhost system public private required \
    enabled disabled unknown invalid failed stormglass";

/// Collects secrets, and tells them from the names that the deployment uses openly.
#[derive(Default)]
pub(super) struct Collector {
    /// In lower case.
    public: Vec<String>,
    pub(super) secrets: DeploymentSecrets,
}

impl Collector {
    pub(super) fn of(services: &[ServiceOutline]) -> Self {
        let mut collector = Collector::default();
        for service in services {
            let is_public = |name: &str| {
                ["USER", "USERNAME", "_DB", "DATABASE", "NAME"].iter().any(|it| name.ends_with(it))
            };
            let names =
                service.environment.iter().filter(|(name, value)| is_public(name) && !value.contains(':'));
            let names =
                names.map(|(_, value)| value).chain([&service.name, &service.image]).chain(&service.aliases);
            collector.public.extend(names.map(|name| name.to_lowercase()));
        }
        for service in services {
            collector.add_settings(&Settings::of_outline(service));
            service.secrets.iter().for_each(|secret| collector.add(secret));
        }
        collector
    }

    pub(super) fn add_settings(&mut self, settings: &Settings) {
        for (name, value) in &settings.environment {
            match name.strip_suffix("_FILE").zip(settings.files.get(value)) {
                Some((name, text)) => self.add_variable(name, text),
                None => self.add_variable(name, value),
            }
        }
        for (_, value) in settings.placed(&SETTINGS) {
            self.add(&value);
        }
        for (at, value) in settings.placed(&KEYS) {
            let key = &settings.words[at];
            let is_assigned = settings.words.get(at + 1).is_some_and(|next| next == "=");
            if key.starts_with("--") || key.contains(['=', ':']) || is_assigned {
                self.add(&value);
            }
        }
        for word in
            settings.words.iter().filter(|word| !word.contains('$') && !word.contains(char::is_whitespace))
        {
            let (name, value) = word.split_once('=').unwrap_or_default();
            self.add_variable(&name.replace('-', "_"), value);
            self.add_variable("", word);
        }
    }

    pub(super) fn add_login(&mut self, login: &Options) {
        let secret = login.iter().filter(|(name, _)| name.ends_with("password") || name == "token");
        secret.for_each(|(_, value)| self.add(value));
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        let name = name.to_ascii_uppercase();
        let is_about_secret = OTHER_ENDINGS.iter().any(|ending| name.ends_with(ending));
        if NAME_PARTS.iter().any(|part| name.contains(part)) && !is_about_secret {
            self.add(value);
        } else if let Some(secret) = secret_in(&name, value) {
            self.add(secret);
            self.add(&percent_decode_str(secret).decode_utf8_lossy());
        }
    }

    fn add(&mut self, secret: &str) {
        let secret = secret.trim();
        // A log shows a key line by line. Its first and last line are the same for all keys.
        if secret.contains('\n') {
            let lines = secret
                .lines()
                .filter(|line| line.len() >= 2 * MIN_DISTINCT_BYTES && !line.starts_with("-----"));
            return lines.for_each(|line| self.add(line));
        }
        let lower = secret.to_lowercase();
        let is_path = secret.starts_with('/') && secret.bytes().all(|byte| !byte.is_ascii_uppercase());
        if secret.is_empty() || is_path || SWITCHES.contains(&lower.as_str()) {
            return;
        }
        let is_ordinary = secret.len() < MIN_DISTINCT_BYTES
            || COMMON_WORDS.split_whitespace().any(|word| word.contains(&lower))
            || self.public.iter().any(|name| name.contains(&lower));
        let set = if is_ordinary { &mut self.secrets.ordinary } else { &mut self.secrets.distinct };
        set.insert(secret.to_owned());
    }
}
