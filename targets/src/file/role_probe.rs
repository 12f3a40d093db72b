//! Asks nodes for their role with the `[primary]` probe, for `reads = "primary"`.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;

use super::probes::Primary;
use super::template::{Scope, Templates};
use crate::clients::succession::Claims;

/// The `[primary]` probe with the context for running it.
pub(super) struct RoleProbe {
    pub(super) primary: Arc<Primary>,
    pub(super) templates: Arc<Templates>,
    pub(super) dir: PathBuf,
    /// The variables of each node for the templates in `[primary]`.
    pub(super) scopes: Vec<Scope>,
}

#[async_trait]
impl Claims for RoleProbe {
    fn nodes(&self) -> usize {
        self.scopes.len()
    }

    async fn is_primary(&self, node: usize) -> bool {
        self.primary.ask(&self.templates, &self.scopes[node], &self.dir).await == Ok(true)
    }
}
