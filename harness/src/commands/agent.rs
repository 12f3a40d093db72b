//! `stormglass agent`: manages one node for a controller on another machine.

use machines::agent::{self, AgentOptions, HostClockPermit};
use machines::exit::Exit;
use machines::output::{self, print_error};
use network::ExemptConnection;

use crate::commands::cli::{AgentArgs, AgentCommand, AgentStartArgs};

/// Runs the agent until the controller disconnects, or cleans up after an agent that was killed.
///
/// This function forks, so it must be called while the process has only one thread.
pub fn agent(args: &AgentArgs) -> Exit {
    match (&args.command, &args.life) {
        (Some(AgentCommand::Clean { dir }), _) => match agent::clean(dir) {
            Ok(found) => {
                output::out(format_args!("clean: found {found}"));
                Exit::Valid
            }
            Err(error) => print_error(Exit::HarnessFailure, &error),
        },
        (Some(AgentCommand::MendClock { boot, ahead_ns }), _) => {
            match agent::restore_clock(boot, *ahead_ns) {
                Ok(()) => Exit::Valid,
                Err(error) => print_error(Exit::HarnessFailure, &error),
            }
        }
        (None, Some(args)) => start(args),
        (None, None) => {
            print_error(Exit::BadInput, &"an agent needs a directory and a name: `--dir DIR --name n1`")
        }
    }
}

fn start(args: &AgentStartArgs) -> Exit {
    let spared = match args.spare.as_deref().filter(|text| !text.is_empty()).map(ExemptConnection::from_ssh) {
        Some(None) => {
            return print_error(
                Exit::BadInput,
                &"--spare expects `ADDRESS PORT ADDRESS PORT`, as in SSH_CONNECTION: the client, \
                     then the server",
            );
        }
        spared => spared.flatten(),
    };
    agent::run(&AgentOptions {
        dir: args.dir.clone(),
        name: args.name.clone(),
        lease: args.lease,
        spared,
        host_clock: args.host_clock.map(HostClockPermit::new),
    })
}
