//! Items for the other crates of Stormglass. They can change in any release.

pub use serving::internal::shuffle::Shuffling;

pub use crate::adapter::membership::{ChangeError, ChangeRules};
pub use crate::adapter::own_requests::{Destination, LoginError, OwnRequests};
pub use crate::adapter::service::{RestartPolicy, Role, Servers, Service, StartStep};
pub use crate::built_in::{built_in_target, built_in_targets, is_routed};
pub use crate::client_program::broken_rule::BrokenRule;
pub use crate::client_program::entrance::{Entrance, EntranceError};
pub use crate::client_program::kept::WITNESS;
pub use crate::clients::brief_retries::with_brief_retries;
pub use crate::clients::census::{Connections, is_hidden_limit, is_too_many_connections};
pub use crate::clients::key_group::in_key_group;
pub use crate::clients::sql::trace::with_statements;
pub use crate::existing_servers::discovery::entrances::{Connected, SoundAddress};
pub use crate::existing_servers::discovery::options::{Promises, all as endpoint_options};
pub use crate::existing_servers::footprint::connections::{ConnectionGauge, NoCount};
pub use crate::existing_servers::footprint::gauge::{Evictions, Gauge, NoReading, Reading, StoreState};
pub use crate::existing_servers::footprint::heartbeat::Removal;
pub use crate::existing_servers::footprint::preflight::Requests;
pub use crate::existing_servers::footprint::reader::{Heartbeat, Reader, ReaderConnection};
pub use crate::existing_servers::footprint::witnesses::{Testimony, WitnessKeys};
pub use crate::file::service::Mix;
pub use crate::file::surroundings::offer_cache;
pub use crate::io::socket_table;
pub use crate::systems::given_servers::GivenServers;
pub use crate::types::assertions::{assertion_variables, holds_assertions};
pub use crate::types::given_server::GivenServer;
pub use crate::types::masking::{
    gives_secret, is_secret_name, is_switch, secret_in, secret_in_setting, spellings,
};
pub use crate::types::{Availability, FailureLimit, LatencyLimit};

/// Targets whose servers Compose or Kubernetes starts.
pub mod attached {
    pub use crate::adapter::attachment::{
        Activity, Attachment, DeploymentSecrets, Inside, Invocation, ServiceOutline, Starting, Unready,
    };
    pub use crate::clients::product::data::{DataSign, data_signs};
    pub use crate::clients::product::usual_client::{UsualClient, usual_client};
    pub use crate::clients::web::HttpRequest;
    pub use crate::file::ComposeFields;
    pub use crate::file::attached::SampleRequests;
    pub use crate::file::attached::{
        Attached, BARE_PROJECT, Deployment, NamedService, SuggestedRun, attach, bare_project, suggested_runs,
        target_for,
    };
    pub use crate::io::route::{Routed, Router, install as install_router};

    /// Returns what a target file says about its Compose project.
    pub fn compose_fields(target_file: &std::path::Path) -> ComposeFields {
        crate::file::compose_fields(target_file).unwrap_or_default()
    }
}

/// Local servers without a sandbox.
pub mod unsandboxed {
    pub use crate::types::unsandboxed::{Block, Needs, Row, password};
}

/// The target for Maelstrom's programs.
pub mod maelstrom {
    pub use crate::systems::maelstrom::{Journal, Maelstrom, Mistake, NAME, Party, Record, Router, Settings};
}

/// Reads any target file.
///
/// # Errors
/// Fails like [`load`](crate::file::load).
pub fn load_target(
    path: &std::path::Path,
) -> Result<std::sync::Arc<dyn crate::adapter::Adapter>, crate::file::FileError> {
    crate::file::load_any(path, built_in_target)
}

/// Returns the target that has these servers as its roles.
///
/// # Errors
/// Fails if a server is malformed, unknown or repeated.
pub fn load_mix(
    mix: &Mix<'_>,
) -> Result<std::sync::Arc<dyn crate::adapter::Adapter>, crate::types::OptionError> {
    mix.read(built_in_target)
}

/// Returns whether a target file names a program for the simulator.
pub fn is_stepped(path: &std::path::Path) -> bool {
    crate::file::is_stepped(path)
}
