//! Faults on a client program, such as `pause@clients`.

use serde::{Deserialize, Serialize};

/// The selector for client processes.
pub(crate) const CLIENTS: &str = "clients";

/// Selects one client process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientFault {
    pub(crate) aim: ClientSelector,
    /// The operation that the client must be performing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) during: Option<String>,
    /// A random number that chooses among the eligible clients.
    #[serde(default)]
    pub(crate) choice: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ClientSelector {
    #[default]
    Clients,
}
