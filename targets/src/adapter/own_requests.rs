//! The capability of a target file that lists requests of the tested service.

use async_trait::async_trait;
use checkers::internal::scenarios::{Case, Outline};
use workloads::Client;

use crate::types::{NodeAddress, OptionError, TargetOptions};

/// Where the client of a scenario sends its requests.
pub struct Destination<'a> {
    /// All nodes.
    pub cluster: &'a [NodeAddress],
    /// The position of its own among those that serve clients.
    pub home: usize,
    /// The options of the target.
    pub options: &'a TargetOptions,
}

/// Why a login that has worked did not work again.
pub enum LoginError {
    /// The service may allow no further one so soon.
    Refused(String),
    /// It did not accept the credential, which it has lost or which has expired.
    Rejected(String),
    /// It gave no answer or an error of its own.
    Failed(String),
}

/// The scenarios and the login of a target file.
#[async_trait]
pub trait OwnRequests: Send + Sync {
    /// Returns its scenarios, of which there may be none.
    fn outline(&self) -> Outline;

    /// Returns a client for their steps. `program` performs those with `call`.
    ///
    /// # Errors
    /// Fails if the address of the node cannot be rendered.
    fn client(
        &self,
        to: Destination<'_>,
        program: Option<Box<dyn Client>>,
    ) -> Result<Box<dyn Client>, OptionError>;

    /// Returns a Python program that repeats a race without Stormglass, if its requests allow that.
    fn script(&self, case: &Case, options: &TargetOptions) -> Option<String>;

    /// Logs in once more, and returns why that failed.
    async fn login_error(&self, to: Destination<'_>) -> Option<LoginError>;

    /// Returns whether the clients can go on with the session of another login, if that ends their own.
    fn can_replace_session(&self) -> bool;

    /// Returns whether the clients of a store send the HTTP requests of the file.
    fn has_http_rules(&self) -> bool;

    /// Returns the tokens and cookies that the service has given out.
    fn tokens(&self) -> Vec<String>;
}
