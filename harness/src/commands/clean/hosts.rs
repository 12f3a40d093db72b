//! `stormglass clean --node`: removes what runs left on SSH hosts.

use machines::backend::ssh::{self, CleanScope, SshOptions};
use machines::exit::Exit;
use machines::output::print_error;

use crate::commands::cli::CleanArgs;

/// Cleans one host after another, since they may share a home directory.
pub(super) async fn clean(args: &CleanArgs) -> Exit {
    let scope = CleanScope { run: args.run.as_deref(), all: args.all, dry_run: args.dry_run };
    let mut exit = Exit::Valid;
    for host in &args.hosts {
        if let Err(error) = ssh::clean(host, &SshOptions::from(&args.login), &scope).await {
            exit = print_error(Exit::HarnessFailure, &error);
        }
    }
    exit
}
