//! The cookies of the tested service. No request goes elsewhere, so their domains and paths do not matter.

use std::collections::BTreeMap;

/// As many as a browser keeps for one site.
const MAX_COOKIES: usize = 180;

#[derive(Clone, Debug, Default)]
pub(in crate::file) struct Jar(pub(super) BTreeMap<String, String>);

/// Reads a `Set-Cookie` header. The value is `None` if the header removes the cookie.
pub(super) fn parse(header: &str) -> Option<(&str, Option<&str>)> {
    let mut parts = header.split(';').map(str::trim);
    let (name, value) = parts.next()?.split_once('=')?;
    let has_expired = |part: &str| {
        let part = part.to_ascii_lowercase();
        let age = part.strip_prefix("max-age=").and_then(|age| age.parse::<i64>().ok());
        age.is_some_and(|age| age <= 0) || part.starts_with("expires=") && part.contains("1970")
    };
    Some((name.trim(), Some(value.trim()).filter(|value| !value.is_empty() && !parts.any(has_expired))))
}

impl Jar {
    pub(super) fn set(&mut self, name: &str, value: Option<&str>) {
        self.0.remove(name);
        if let Some(value) = value.filter(|_| self.0.len() < MAX_COOKIES) {
            self.0.insert(name.to_owned(), value.to_owned());
        }
    }

    pub(super) fn header(&self) -> Option<(String, String)> {
        let pairs = Vec::from_iter(self.0.iter().map(|(name, value)| format!("{name}={value}")));
        (!pairs.is_empty()).then(|| ("cookie".to_owned(), pairs.join("; ")))
    }
}
