//! What the first contact learns about a server that Stormglass has not configured.

use super::error::ClientError;

/// The place of a server in its system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The servers of one system have the same value. `None` fits any system.
    pub system: Option<String>,
    /// What it does there.
    pub part: Part,
}

/// What a server does for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// It accepts writes, or passes them on.
    Writable,
    /// It copies another server.
    Replica,
    /// It stores none of the clients' data, as an arbiter does.
    Bystander,
    /// It waits for the command that creates its cluster.
    Uninitiated,
    /// It accepts writes, and lacks the features of a cluster.
    Standalone,
}

/// Why a server cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rebuff {
    /// It does not serve now, but may later.
    Starting(String),
    /// It refuses the login, or one side refuses the other's certificate.
    Login(String),
    /// The user may not create the clients' data, or the database for it does not exist.
    Rights(String),
    /// No login would help. The text has the remedy.
    Unfit(String),
}

impl Standing {
    pub(super) fn in_system(system: impl ToString, part: Part) -> Self {
        Standing { system: Some(system.to_string()), part }
    }
}

impl Rebuff {
    pub(crate) fn text(&self) -> &str {
        let (Rebuff::Starting(text) | Rebuff::Login(text) | Rebuff::Rights(text) | Rebuff::Unfit(text)) =
            self;
        text
    }
}

impl From<ClientError> for Rebuff {
    fn from(error: ClientError) -> Self {
        Rebuff::Starting(error.reason)
    }
}

/// No operation was sent.
impl From<Rebuff> for ClientError {
    fn from(rebuff: Rebuff) -> Self {
        ClientError::unsent(rebuff.text())
    }
}
