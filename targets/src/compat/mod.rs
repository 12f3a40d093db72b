//! Names that earlier releases exported. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

mod as_adapter;
mod as_target;
mod bridge;
pub(crate) mod client_error;
mod etcd;
pub(crate) mod functions;
pub(crate) mod lock_service;
pub(crate) mod memory;
pub(crate) mod paths;
pub(crate) mod protocol;
pub(crate) mod released_trait;
pub(crate) mod stream;

use crate::clients::stream::TlsConfig;
use crate::clients::web::WebConnection;
use crate::clients::{ClientError, Request};

pub(crate) mod root {
    #[deprecated(note = "use `in_repo`")]
    pub use crate::systems::in_repo as own;
}

pub(crate) mod backoff {
    use workloads::action::INSUFFICIENT_FUNDS;
    use workloads::client::CAS_MISMATCH;
    use workloads::internal::{LOCK_LOST, STALE_TOKEN};

    /// Guesses from its text whether an error is a correct answer in view of what other clients do.
    pub fn is_contention(error: &str) -> bool {
        error.starts_with("held")
            || error.contains("conflict")
            || error.contains("concurrently")
            || [INSUFFICIENT_FUNDS, CAS_MISMATCH, LOCK_LOST, STALE_TOKEN].contains(&error)
    }
}

pub(crate) mod definite {
    #[deprecated(note = "use `ClientError`")]
    pub type Trouble = crate::clients::definite::ClientError;
    #[deprecated(note = "use `ErrorClass`")]
    pub use crate::clients::definite::ErrorClass as Meaning;
}

pub(crate) mod etcd_members {
    use crate::clients::etcd::Etcd;
    use crate::clients::etcd::members::{Member, MembershipGoal, change_members};

    pub async fn reconcile(addresses: &[String], goal: MembershipGoal<'_>) -> Result<Vec<Member>, String> {
        change_members(&Etcd::default().gateway_client(), addresses, goal).await
    }

    #[deprecated(note = "use `MembershipGoal`")]
    pub use crate::clients::etcd::members::MembershipGoal as Wish;
    #[deprecated(note = "use `reconcile`")]
    pub use reconcile as agree;
}

pub(crate) mod file {
    #[deprecated(note = "use `Location`")]
    pub type Place = crate::file::Location;
}

pub(crate) mod in_repo {
    use serving::Core;

    use crate::systems::in_repo::{ask, expect_obeyed};
    use crate::types::NodeAddress;

    pub async fn send_control<C: Core>(node: &NodeAddress, request: C::Request) -> Result<(), String>
    where
        C::Response: PartialEq,
    {
        expect_obeyed::<C>(&ask::<C>(node, request).await?)
    }

    #[deprecated(note = "use `send_control`")]
    pub use send_control as order;
}

pub(crate) mod in_repo_members {
    #[deprecated(note = "use `MembershipReply`")]
    pub use crate::systems::in_repo::members::MembershipReply as Said;
}

pub(crate) mod locks {
    #[deprecated(note = "use `lock_lost`")]
    pub use super::client_error::lock_lost as lost;
    #[deprecated(note = "use `stale_token`")]
    pub use super::client_error::stale_token as too_old;
}

pub(crate) mod store {
    #[deprecated(note = "use `with_read_results`")]
    pub use crate::clients::store::with_read_results as answered;
}

pub(crate) mod target {
    #[deprecated(note = "use `resolve_program`")]
    pub use crate::types::resolve_program as as_at_a_shell;
}

pub(crate) mod web {
    #[deprecated(note = "use `HttpRequest`")]
    pub type Ask = crate::clients::web::HttpRequest;
    #[deprecated(note = "use `HttpResponse`")]
    pub type Answer = crate::clients::web::HttpResponse;
}

impl ClientError {
    #[doc(hidden)]
    #[deprecated(note = "use `cas_mismatch`")]
    pub fn other_value() -> Self {
        Self::cas_mismatch()
    }
}

impl Request<'_> {
    #[doc(hidden)]
    #[deprecated(note = "use `is_read_only`")]
    pub fn only_reads(&self) -> bool {
        self.is_read_only()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `unsupported`")]
    pub fn unknown(&self) -> ClientError {
        self.unsupported()
    }
}

impl WebConnection {
    #[doc(hidden)]
    #[deprecated(note = "use `open_with_tls`")]
    pub async fn open_by(address: &str, security: Option<&TlsConfig>) -> Result<Self, ClientError> {
        Self::open_with_tls(address, security).await
    }
}
