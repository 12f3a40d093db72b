//! `stormglass node`: runs a built-in server.

use crate::cli::args::{NodeArgs, Server};
use crate::commands::print_error;
use crate::exit::Exit;

/// Runs the server until it is killed.
pub fn node(args: NodeArgs) -> Exit {
    let ended = match args.server {
        Server::RaftKv(args) => raft_kv::server::run(args),
        Server::QuorumKv(args) => quorum_kv::server::run(args),
        Server::PrimaryBackup(args) => primary_backup::server::run(args),
    };
    match ended {
        Ok(()) => Exit::Valid,
        Err(error) => print_error(Exit::HarnessFailure, &error),
    }
}
