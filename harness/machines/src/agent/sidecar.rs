//! An agent beside a container that it has not started.
//!
//! In a pod, the controller reaches it through `kubectl exec`. The ephemeral container's own process then only waits,
//! and ends with the agent, because Kubernetes cannot stop such a container.

use std::io::{self, Read};
use std::os::fd::{AsFd, IntoRawFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant};

use nix::mount::{MntFlags, umount2};
use nix::poll::{PollFd, PollFlags, poll};

use super::guard;
use super::serve::AgentOptions;
use super::sidecar_args::SidecarArgs;
use crate::exit::Exit;
use crate::output::print_error;

const DIR: &str = "/tmp/stormglass-agent";
const LIFELINE: &str = "/tmp/stormglass-sidecar";
/// The agent undoes its faults and exits after this long without a message from the controller.
const LEASE: Duration = Duration::from_secs(5);
/// How long the waiting process and the agent wait for each other.
const MEETING_LIMIT_MS: u16 = 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs `stormglass sidecar`. Call this before starting any threads.
pub fn run(args: &SidecarArgs) -> Exit {
    let met = match (args.wait, args.awaited) {
        (true, _) => wait_for_agent(),
        (false, true) => hold_lifeline(),
        (false, false) => Ok(()),
    };
    if let Err(error) = met {
        return print_error(
            Exit::HarnessFailure,
            &format_args!("{LIFELINE}: {error}; the image needs a writable /tmp"),
        );
    }
    if args.wait {
        return Exit::Valid;
    }
    let options = AgentOptions {
        dir: DIR.into(),
        name: args.name.clone(),
        lease: LEASE,
        spared: None,
        host_clock: None,
    };
    let exit = guard::run_as(&options, Some(args));
    if let Some(dir) = &args.disk {
        // The mount is also the engine's, and would keep it from removing the volume.
        let _ = umount2(dir, MntFlags::MNT_DETACH);
    }
    exit
}

fn wait_for_agent() -> io::Result<()> {
    let listener = UnixListener::bind(LIFELINE)?;
    if poll(&mut [PollFd::new(listener.as_fd(), PollFlags::POLLIN)], MEETING_LIMIT_MS)? > 0 {
        // The read ends when the agent and its guard have.
        listener.accept()?.0.read_to_end(&mut Vec::new())?;
    }
    Ok(())
}

fn hold_lifeline() -> io::Result<()> {
    let deadline = Instant::now() + Duration::from_millis(MEETING_LIMIT_MS.into());
    loop {
        match UnixStream::connect(LIFELINE) {
            Ok(stream) => {
                // The descriptor stays open until the process exits.
                let _ = stream.into_raw_fd();
                return Ok(());
            }
            Err(error) if Instant::now() >= deadline => return Err(error),
            Err(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}
