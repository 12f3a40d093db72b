//! `stormglass serve`: a web interface for a directory of runs.

use std::process::ExitCode;

use machines::exit::Exit;
use machines::output::{self, print_error};
use tokio::net::TcpListener;

use crate::commands::cli::ServeArgs;
pub use crate::compat::cli::functions::{serve, serve_with};
use crate::drivers::serve::guard::Guard;
use crate::drivers::serve::{StopPolicy, serve_with as answer};

/// The environment variable for the token. Unlike `--token`, it does not appear in process listings.
const TOKEN: &str = "STORMGLASS_TOKEN";

/// Serves requests until Ctrl-C.
pub(crate) fn command(args: &ServeArgs) -> ExitCode {
    let token = args.token.clone().or_else(|| std::env::var(TOKEN).ok()).filter(|token| !token.is_empty());
    let guard = match Guard::new(args.listen.ip(), token.clone()) {
        Ok(guard) => guard,
        Err(error) => return print_error(Exit::BadInput, &error).into(),
    };
    if !args.dir.is_dir() {
        let problem =
            format!("{}: no such directory; `stormglass run` stores its runs in `runs`", args.dir.display());
        return print_error(Exit::BadInput, &problem).into();
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return print_error(Exit::HarnessFailure, &format!("cannot start the runtime: {error}")).into();
        }
    };
    let served = runtime.block_on(async {
        let listener = TcpListener::bind(args.listen).await?;
        let address = listener.local_addr()?;
        // Print the bound address, because the system may have chosen the port.
        let query = if token.is_some() { "/?token=…" } else { "/" };
        output::out(format_args!("http://{address}{query}"));
        answer(listener, &args.dir, guard, stop_policy(args), async {
            let _ = tokio::signal::ctrl_c().await;
        })
        .await
    });
    // A normal shutdown would wait for pages that follow a live run.
    runtime.shutdown_background();
    match served {
        Ok(()) => Exit::Valid.into(),
        Err(error) => print_error(Exit::BadInput, &format!("--listen {}: {error}", args.listen)).into(),
    }
}

fn stop_policy(args: &ServeArgs) -> StopPolicy {
    match args.allow_stop {
        true => StopPolicy::Always,
        false if args.listen.ip().is_loopback() && !args.read_only => StopPolicy::Local,
        false => StopPolicy::Never,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopping_over_the_network_needs_the_flag() {
        let policy = |allow_stop| {
            let listen = std::net::SocketAddr::from(([0_u8; 4], 7878));
            stop_policy(&ServeArgs { dir: "runs".into(), listen, token: None, allow_stop, read_only: false })
        };
        assert!(matches!((policy(false), policy(true)), (StopPolicy::Never, StopPolicy::Always)));
    }
}
