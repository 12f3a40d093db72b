//! Finds the secrets in the settings of a deployment, so that a run can mask them.

use percent_encoding::percent_decode_str;
use serde_json::Value as Json;

use crate::adapter::attachment::{DeploymentSecrets, ServiceOutline};
use crate::adapter::secrets::is_common;
use crate::clients::product::login::Options;
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::{PasswordFlag, Product, words};
use crate::types::masking::{is_switch, secret_in_setting};

/// A shorter secret would also match ordinary text.
const MIN_DISTINCT_BYTES: usize = 6;
/// Names of secrets. They are also words of sentences, so they count only as flags, or with `=` or `:`.
const KEYS: [&str; 8] = ["password", "passwd", "pwd", "pass", "token", "secret", "auth", "api-key"];
/// How many words may lie between a tool or the user of an ACL, and the password.
const REACH: usize = 12;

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
            collector.add_settings(&ContainerSettings::of_outline(service));
            collector.add_unnamed(&words::of_arguments(&service.health_check));
            service.secrets.iter().for_each(|secret| collector.add(secret));
        }
        collector
    }

    pub(super) fn add_settings(&mut self, settings: &ContainerSettings) {
        for (name, value) in &settings.environment {
            match name.strip_suffix("_FILE").zip(settings.files.get(value)) {
                Some((name, text)) => self.add_variable(name, text),
                None => self.add_variable(name, value),
            }
        }
        for (_, text) in settings.files.iter().filter(|(path, _)| path.ends_with("pgpass")) {
            self.add_contents(text);
        }
        self.add_unnamed(&settings.words);
        let names = Vec::from_iter(Product::all().flat_map(|product| product.secret_settings).copied());
        for (_, value) in settings.placed(&names) {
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

    /// Adds the passwords in the short flags of tools, and in the rules of an ACL.
    fn add_unnamed(&mut self, words: &[String]) {
        for (at, word) in words.iter().enumerate() {
            let earlier = &words[at.saturating_sub(REACH)..at];
            let follows = |names: &[&str]| {
                let mut own_names = earlier.iter().filter_map(|it| it.rsplit('/').next());
                own_names.any(|own| names.iter().any(|name| own.eq_ignore_ascii_case(name)))
            };
            let flags = || Product::all().filter_map(|product| product.password_flag.as_ref());
            let is_before = |it: &PasswordFlag| {
                !it.is_joined && earlier.last().is_some_and(|last| last == it.flag) && follows(it.tools)
            };
            let is_prefix =
                |it: &&PasswordFlag| it.is_joined && word.starts_with(it.flag) && follows(it.tools);
            let password = if flags().any(is_before) {
                Some(word.as_str())
            } else if let Some(joined) = flags().find(is_prefix) {
                word.strip_prefix(joined.flag)
            } else {
                word.strip_prefix('>').filter(|_| follows(&["user", "--user", "setuser"]) && follows(&["on"]))
            };
            if let Some(password) = password.filter(|it| !it.starts_with('$')) {
                self.add(password);
            }
        }
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        if let Some(secret) = secret_in_setting(name, value) {
            self.add(secret);
            self.add(&percent_decode_str(secret).decode_utf8_lossy());
        }
    }

    /// Adds the passwords inside JSON or a `.pgpass`, which a log shows without the rest.
    fn add_contents(&mut self, text: &str) {
        if let Ok(json @ (Json::Object(_) | Json::Array(_))) = serde_json::from_str::<Json>(text) {
            return self.add_json("", &json);
        }
        for line in text.lines() {
            let fields = Vec::from_iter(line.splitn(5, ':'));
            if let [_, port, _, _, password] = fields[..]
                && (port == "*" || port.parse::<u16>().is_ok())
            {
                self.add_whole(&password.replace("\\:", ":").replace("\\\\", "\\"));
            }
        }
    }

    fn add_json(&mut self, key: &str, json: &Json) {
        match json {
            // Only in JSON is a bare `pwd` no directory.
            Json::String(value) => self.add_variable(&format!("_{key}"), value),
            Json::Array(items) => items.iter().for_each(|item| self.add_json(key, item)),
            Json::Object(fields) => fields.iter().for_each(|(key, value)| self.add_json(key, value)),
            _ => {}
        }
    }

    fn add(&mut self, secret: &str) {
        self.add_contents(secret);
        self.add_whole(secret);
    }

    fn add_whole(&mut self, secret: &str) {
        let secret = secret.trim();
        // A log shows a key line by line. Its first and last line are the same for all keys.
        if secret.contains('\n') {
            let lines = secret
                .lines()
                .filter(|line| line.len() >= 2 * MIN_DISTINCT_BYTES && !line.starts_with("-----"));
            return lines.for_each(|line| self.add_whole(line));
        }
        let lower = secret.to_lowercase();
        let is_path = secret.starts_with('/') && secret.bytes().all(|byte| !byte.is_ascii_uppercase());
        if secret.is_empty() || is_path || is_switch(secret) {
            return;
        }
        let is_ordinary = secret.len() < MIN_DISTINCT_BYTES
            || is_common(secret)
            || self.public.iter().any(|name| name.contains(&lower));
        let set = if is_ordinary { &mut self.secrets.ordinary } else { &mut self.secrets.distinct };
        set.insert(secret.to_owned());
    }
}
