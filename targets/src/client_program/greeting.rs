//! The value of the `hello` request, and the secrets in it.

use checkers::Value;
use serde_json::{Value as Json, json};

use super::Hello;
use crate::types::NodeAddress;
use crate::types::masking::spellings;

/// A [`Hello`] with the fields that the target and the run add.
#[derive(Clone)]
pub(super) struct Greeting {
    pub(super) process: u32,
    pub(super) value: Json,
    pub(super) secrets: Secrets,
}

impl Greeting {
    pub(super) fn new(hello: &Hello) -> Self {
        Greeting {
            process: hello.process.unwrap_or(u32::MAX),
            value: json!(hello),
            secrets: Secrets::default(),
        }
    }

    /// Adds the fields of an object, except those that are null.
    pub(super) fn extend(&mut self, fields: &Json) {
        for (name, value) in fields.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            self.value[name] = value.clone();
        }
    }

    /// Adds both IP addresses of each node. Existing servers have none.
    pub(super) fn add_ips(&mut self, cluster: &[NodeAddress]) {
        let nodes = self.value["nodes"].as_array_mut().into_iter().flatten();
        for (entry, node) in nodes.zip(cluster).filter(|(_, node)| !node.peer.is_unspecified()) {
            entry["ip"] = json!(node.peer);
            entry["client_ip"] = json!(node.client);
        }
    }
}

/// Text that a program may repeat in its errors, but that must not be stored with the run.
#[derive(Clone, Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// Adds a secret in each spelling that the greeting has. The run masks an ordinary word only where it stands as a secret.
    pub(super) fn add(&mut self, secret: &str) {
        if !crate::adapter::secrets::is_judged(secret) {
            self.0.extend(spellings(secret));
        }
    }

    pub(super) fn mask(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "***"))
    }

    pub(super) fn mask_value(&self, value: Value) -> Value {
        let text = value.as_str().map_or_else(|| json!(value).to_string(), str::to_owned);
        let masked = self.mask(&text);
        // These errors are words of the protocol, even if a short password is part of them.
        if masked == text || ["held", "empty"].contains(&text.as_str()) { value } else { Value::from(masked) }
    }
}
