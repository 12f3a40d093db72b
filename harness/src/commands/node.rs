//! `stormglass node`: runs a built-in server.

use machines::exit::Exit;
use machines::output::print_error;

use crate::commands::cli::{NodeArgs, Server};

/// Runs `stormglass node NAME` if the target of that name serves it. [`Server`] is exhaustive, so it lacks later
/// servers and flags.
pub(super) fn serve_target(words: impl Iterator<Item = std::ffi::OsString>) -> Option<Exit> {
    let words: Vec<String> = words.skip(1).map(|word| word.into_string().ok()).collect::<Option<_>>()?;
    let (command, rest) = words.split_first()?;
    if command != "node"
        || rest.iter().any(|word| ["-h", "--help", "-V", "--version"].contains(&word.as_str()))
    {
        return None;
    }
    let ended = targets::internal::built_in_target(rest.first()?)?.capabilities().embedded?.serve(rest)?;
    Some(ended.map_or_else(|error| print_error(Exit::HarnessFailure, &error), |()| Exit::Valid))
}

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
