//! The command line, and a server as a process.

use std::future::Future;
use std::time::Duration;

use clap::ArgAction;
use serving::NodeId;
use serving::bugs::Bug as _;
use serving::failpoints::Failpoints;
use serving::server::{self, Ready, ServerError, parse_duration};
use serving::store::{Store, Syncing};

use crate::bugs::Bug;
use crate::config::{Config, Failover, Reads, Replication};
use crate::core::Node;

/// How to run a server of a primary and its backups.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Where it is and who the others are.
    #[command(flatten)]
    pub place: server::NodeArgs,

    /// Who must have a change before it is answered: sync (a majority), semi-sync (one backup) or async
    #[arg(long, default_value = "sync", value_name = "HOW")]
    pub replication: Replication,

    /// How a new primary comes to office: majority (of votes) or timeout (the next in rank asks nobody)
    #[arg(long, default_value = "majority", value_name = "HOW")]
    pub failover: Failover,

    /// The member that votes and stores no data
    #[arg(long, value_name = "NAME")]
    pub witness: Option<NodeId>,

    /// Whether backups refuse a primary of an older epoch than they know of
    #[arg(long, default_value_t = true, action = ArgAction::Set, value_name = "BOOL")]
    pub fencing: bool,

    /// Who answers reads: primary, or any (at once, with what it has)
    #[arg(long, default_value = "primary", value_name = "WHO")]
    pub reads: Reads,

    /// How long a primary is silent before it is taken for dead
    #[arg(long, default_value = "300ms", value_parser = parse_duration, value_name = "TIME")]
    pub failover_timeout: Duration,

    /// How long a request may take
    #[arg(long, default_value = "1s", value_parser = parse_duration, value_name = "TIME")]
    pub request_timeout: Duration,

    /// How many changes are kept for backups that lag; others get a whole copy
    #[arg(long, default_value_t = 10_000, value_name = "N")]
    pub backlog: usize,

    /// Break a rule on purpose; may be repeated
    #[arg(long = "bug", value_name = "BUG", value_parser = Bug::named)]
    pub bug: Vec<Bug>,
}

impl Args {
    fn config(&self, id: NodeId) -> Config {
        Config {
            id,
            witness: self.witness,
            replication: self.replication,
            failover: self.failover,
            is_fenced: self.fencing,
            reads: self.reads,
            failover_timeout: self.failover_timeout,
            request_timeout: self.request_timeout,
            backlog: self.backlog,
            bugs: self.bug.iter().copied().collect(),
        }
    }
}

/// Runs a server until it fails; it does not stop by itself. See [`server::run`].
///
/// # Errors
/// The server could not start.
pub fn run(args: Args) -> Result<(), ServerError> {
    server::run(|| serve(args, std::future::pending()))
}

/// Runs a server on the current runtime until `shutdown` is ready.
///
/// # Errors
/// As [`run`].
pub async fn serve(args: Args, shutdown: impl Future<Output = ()>) -> Result<(), ServerError> {
    // BUG backup.reply-before-fsync: what is written is left to the page cache.
    let syncing = match args.bug.contains(&Bug::ReplyBeforeFsync) {
        true => Syncing::Never,
        false => Syncing::Always,
    };
    let failpoints = Failpoints::default();
    let (disk, identity, stored) =
        Store::open(&args.place.data, args.place.initial_identity()?, syncing, &failpoints)?;
    let seed = args.place.seed_of_node();
    let core = Node::new(args.config(identity.id), identity.founders, &stored, seed);
    let core = core.map_err(|error| match error {
        crate::core::InitError::Stored { .. } => ServerError::Stored(error.to_string()),
        _ => ServerError::Setup(error.to_string()),
    })?;
    server::serve(&args.place, Ready { id: identity.id, core, disk, failpoints }, shutdown).await
}
