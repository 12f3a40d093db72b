//! `stormglass agent`: this binary as a node of a run elsewhere.

use crate::agent::{self, AgentOptions, HostClockPermit};
use crate::cli::args::{AgentArgs, AgentCommand, AgentLife};
use crate::commands::complain;
use crate::exit::Exit;
use crate::net::Spared;
use crate::output;

/// Lives until the controller has gone, or cleans up after an agent that was killed.
///
/// Must be called before the program has a second thread: it makes processes of itself.
pub fn agent(args: &AgentArgs) -> Exit {
    match (&args.command, &args.life) {
        (Some(AgentCommand::Clean { dir }), _) => match agent::clean(dir) {
            Ok(found) => {
                output::out(format_args!("clean: there was {found}"));
                Exit::Valid
            }
            Err(error) => complain(Exit::HarnessFailure, &error),
        },
        (Some(AgentCommand::MendClock { boot, ahead_ns }), _) => match agent::mend_clock(boot, *ahead_ns) {
            Ok(()) => Exit::Valid,
            Err(error) => complain(Exit::HarnessFailure, &error),
        },
        (None, Some(life)) => live(life),
        (None, None) => {
            complain(Exit::BadInput, &"an agent needs a folder and a name: `--dir DIR --name n1`")
        }
    }
}

fn live(life: &AgentLife) -> Exit {
    let spared = match life.spare.as_deref().filter(|text| !text.is_empty()).map(Spared::from_ssh) {
        Some(None) => {
            return complain(
                Exit::BadInput,
                &"--spare wants `ADDRESS PORT ADDRESS PORT`, as in SSH_CONNECTION: theirs, then ours",
            );
        }
        spared => spared.flatten(),
    };
    agent::live(&AgentOptions {
        dir: life.dir.clone(),
        name: life.name.clone(),
        lease: life.lease,
        spared,
        host_clock: life.host_clock.map(HostClockPermit::new),
    })
}
