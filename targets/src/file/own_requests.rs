//! Connects the requests of a target file to its nodes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use checkers::internal::scenarios::{Case, Outline};
use tokio::time::{Instant, sleep, timeout_at};
use workloads::Client;

use super::request::sender::{SendError, Sender};
use super::scenario::client::ScenarioClient;
use super::{FileTarget, host_names, option_error};
use crate::adapter::own_requests::{Destination, LoginError, OwnRequests};
use crate::types::{OptionError, TargetOptions};

/// A proxy accepts connections long before the application behind it answers.
const LOGIN_LIMIT: Duration = Duration::from_secs(60);
const LOGIN_PAUSE: Duration = Duration::from_millis(500);

impl FileTarget {
    fn sender(&self, Destination { cluster, home, options }: Destination<'_>) -> Result<Sender, OptionError> {
        let node =
            cluster.get(home).ok_or(OptionError { reason: "the cluster has no such node".to_owned() })?;
        let scope = self
            .scope_of(node, cluster, Path::new("data"), &self.scope(options), None)
            .map_err(option_error)?;
        let client = &self.definition.client;
        let address = self.templates.render(&client.address, &scope).map_err(option_error)?;
        Ok(Sender::new(client.surroundings(&self.templates, &scope), &host_names::resolve(address, node)))
    }

    /// Performs `once` and the first login, which may take longer than an operation.
    pub(super) async fn begin_session(&self, to: Destination<'_>) -> Result<(), OptionError> {
        let mut sender = self.sender(to)?;
        let deadline = Instant::now() + LOGIN_LIMIT;
        let reason = loop {
            match timeout_at(deadline, sender.begin()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(SendError::Client(_))) if Instant::now() + 2 * LOGIN_PAUSE < deadline => {
                    sleep(LOGIN_PAUSE).await
                }
                Ok(Err(error)) => break error.to_string(),
                Err(_) => break format!("`once` and `login` did not end within {} s", LOGIN_LIMIT.as_secs()),
            }
        };
        Err(OptionError { reason: sender.around.session.mask(reason) })
    }
}

#[async_trait]
impl OwnRequests for FileTarget {
    fn outline(&self) -> Outline {
        self.definition.scenarios.outline(&self.templates)
    }

    fn client(
        &self,
        to: Destination<'_>,
        program: Option<Box<dyn Client>>,
    ) -> Result<Box<dyn Client>, OptionError> {
        let mut sender = self.sender(to)?;
        sender.program = program;
        Ok(Box::new(ScenarioClient { scenarios: Arc::clone(&self.definition.scenarios), sender }))
    }

    fn script(&self, case: &Case, options: &TargetOptions) -> Option<String> {
        let around =
            self.definition.client.surroundings(&self.templates, &self.placeholder_scope(options).ok()?);
        self.definition.scenarios.script(case, &around)
    }

    async fn login_error(&self, to: Destination<'_>) -> Option<LoginError> {
        self.definition.client.session.login.first()?;
        self.sender(to).ok()?.login_error().await
    }

    fn can_replace_session(&self) -> bool {
        self.definition.client.session.is_replaceable()
    }

    fn has_http_rules(&self) -> bool {
        self.definition.client.http().is_some()
    }

    fn tokens(&self) -> Vec<String> {
        self.definition.client.session.tokens()
    }
}
