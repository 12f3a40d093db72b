//! What running servers report about themselves.

/// The result of the first contact with existing servers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Contact {
    /// The addresses of the nodes `n1`, `n2` and so on. All of them answered.
    pub addresses: Vec<String>,
    /// What the user should know, such as members that did not answer.
    pub warnings: Vec<String>,
    /// The given addresses, if all clients go through them.
    #[doc(hidden)]
    pub fronts: Vec<String>,
    /// How the clients use the given addresses, if there is a choice.
    #[doc(hidden)]
    pub reading: Option<String>,
}

/// The product, version and role of a server, for the summary and the report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerInfo {
    /// The name of the product, such as `Valkey`.
    pub product: String,
    /// The version, such as `9.1.0`, if the server reveals it.
    pub version: Option<String>,
    /// The role in the product's own terms, such as `replica` or `leader`.
    pub role: Option<String>,
    /// A text that differs after each start of the server's process, and the time since that start.
    #[doc(hidden)]
    pub process: Option<(String, std::time::Duration)>,
}

impl ServerInfo {
    /// Describes a server whose version and role are unknown.
    pub fn new(product: impl Into<String>) -> Self {
        ServerInfo { product: product.into(), version: None, role: None, process: None }
    }

    /// Sets the version.
    #[must_use]
    pub fn with_version(self, version: impl Into<String>) -> Self {
        ServerInfo { version: Some(version.into()), ..self }
    }

    /// Sets the role.
    #[must_use]
    pub fn with_role(self, role: impl Into<String>) -> Self {
        ServerInfo { role: Some(role.into()), ..self }
    }
}
