//! The modules that releases have at the root of this crate, in terms of the layers.
//!
//! A module lists its items if its layer is public, so that they gain no second path.

pub use crate::client_program::helpers;
pub use crate::io::{proxy, user_file};
pub use crate::systems::{endpoints, in_repo, primary_backup, quorum_kv, raft_kv, redis, redis_lock};
pub use crate::types::{drill, fault_command};

/// The client for the `election` workload on systems whose nodes report their leader and term.
pub mod election {
    pub use crate::adapter::election::ElectionClient;
}

/// How new servers become a cluster.
pub mod formation {
    pub use crate::adapter::formation::{Formation, Keep, StartOrder};
}

/// The system-independent client for the lock workloads.
pub mod locks {
    pub use crate::clients::lock_service::{Grant, ResourceWrite};
    pub use crate::clients::locks::{LockClient, MakeLock, StoreAndLock, register};
    pub use crate::compat::client_error::{lock_lost, stale_token};
    pub use crate::compat::lock_service::LockService;

    #[doc(hidden)]
    pub use crate::compat::locks::*;
}

/// Membership changes in a running cluster.
pub mod membership {
    pub use crate::adapter::membership::{JoiningOrder, Membership};
}

/// The older trait for a system under test, and the values that adapters and the harness exchange.
pub mod target {
    pub use crate::compat::released_trait::Target;
    pub use crate::types::{
        Access, Bug, Contact, Failpoint, FileContent, Launch, NodeAddress, NodeFile, NodeStatus, OptionError,
        OwnWorkloads, ProcessSpec, Program, READY_WITHIN, RESERVED, ServerInfo, StopSignal, TargetOption,
        TargetOptions, is_installed, resolve_program,
    };

    #[doc(hidden)]
    pub use crate::compat::target::*;
}
