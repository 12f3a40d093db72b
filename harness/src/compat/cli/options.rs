//! The commands and flags that release 0.2 added.

use std::path::PathBuf;
use std::time::Duration;

use machines::backend::ssh::SshHost;

use super::args::RunArgs;
use super::selection::{is_simulated, list, one, optional, optional_list, released_args};
use crate::commands::cli;
pub use crate::commands::cli::{ConfirmArgs, ExplainArgs, ShrinkArgs, TryArgs};
use crate::drivers;
pub use crate::drivers::flags::BaseSeed;
use crate::drivers::flags::kubernetes::KubernetesOptions;
pub use crate::engine::flags::Resilience;
use crate::engine::flags::{self, LoginArgs};

released_args! {
    /// Additional flags of `stormglass run`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct RunOptions of flags::RunArgs {
        pub client: Option<String> = optional,
        pub opt_file: Option<PathBuf> = optional,
        pub fresh: bool = one,
        pub connect_timeout: Option<Duration> = optional,
        pub fault_file: Vec<PathBuf> = list,
        pub no_proxy: bool = one,
        pub initial: Vec<String> = list,
        pub keep_going: bool = one,
        pub(super) min_operations: Option<u64> = optional,
        pub(super) fail_on_log_errors: bool = one,
        pub(super) stop_at: Vec<String> = list,
        pub(super) is_simulated: bool = is_simulated,
        pub metrics_file: Option<PathBuf> = optional,
        pub junit: Option<PathBuf> = optional,
    } flatten {
        pub resilience: Resilience,
    }
}

released_args! {
    /// Additional flags of `stormglass suite`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct SuiteOptions of drivers::flags::SuiteArgs ["named"] {
        pub campaign: Option<String> = optional,
        pub seed: Option<BaseSeed> = optional,
        pub min_share: Option<f64> = optional,
        pub previous: Option<PathBuf> = optional,
    } flatten {
        pub(super) kubernetes: KubernetesOptions,
    }
}

released_args! {
    /// Additional flags of `stormglass merge`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct MergeOptions of drivers::flags::MergeArgs {
        pub campaign: Option<String> = optional,
        pub previous: Option<PathBuf> = optional,
    }
}

released_args! {
    /// Additional flags of `stormglass check`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct CheckOptions of cli::CheckArgs {
        pub initial: Vec<String> = list,
        pub opt: Vec<String> = list,
        pub save: bool = one,
        pub out: Option<PathBuf> = optional,
        pub junit: Option<PathBuf> = optional,
    }
}

released_args! {
    /// Additional flags of `stormglass list`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct ListOptions of cli::ListArgs {
        pub file: Option<String> = optional("name"),
    }
}

released_args! {
    /// Additional flags of `stormglass serve`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct ServeOptions of cli::ServeArgs {
        pub allow_stop: bool = one,
        pub read_only: bool = one,
    }
}

released_args! {
    /// Additional flags of `stormglass clean`.
    #[derive(Debug, Clone, Default)]
    #[non_exhaustive]
    struct CleanOptions of cli::CleanArgs ["servers"] {
        pub target: Option<String> = optional,
        pub kept: bool = one,
        pub endpoint: Vec<String> = list,
        pub opt: Vec<String> = list,
        pub opt_file: Option<PathBuf> = optional,
        pub hosts: Vec<SshHost> = list,
    } flatten {
        pub login: LoginArgs,
    }
}

released_args! {
    /// The arguments of `stormglass explore`.
    #[derive(Debug, Clone)]
    #[non_exhaustive]
    struct ExploreArgs of cli::ExploreArgs {
        pub seeds: Option<u64> = optional,
        pub budget: Option<Duration> = optional,
        pub jobs: Option<u16> = optional,
        pub first: Option<Vec<String>> = optional_list,
        pub guided: bool = one,
        pub twice: bool = one,
        pub replay: Option<u64> = optional,
    } flatten {
        pub run: RunArgs,
        pub options: RunOptions,
    }
}
