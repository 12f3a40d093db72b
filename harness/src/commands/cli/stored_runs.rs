//! The arguments of `explain`, `report` and `serve`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

/// Say briefly what happened in a stored run or suite
#[derive(Debug, Clone, Args)]
#[non_exhaustive]
#[command(after_help = "Examples:
  stormglass explain runs/latest
  stormglass explain runs/suite-night --json")]
pub struct ExplainArgs {
    /// The directory of the run or suite
    #[arg(default_value = "runs/latest")]
    pub run: PathBuf,
    /// Print one line of JSON
    #[arg(long)]
    pub json: bool,
}

/// Regenerate the HTML report of a stored run
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  stormglass report runs/latest")]
pub(crate) struct ReportFlags {
    /// Directory of the run
    pub(crate) run: PathBuf,
    /// Open the report with $BROWSER, or else with xdg-open
    #[arg(long)]
    pub(crate) open: bool,
}

/// Regenerate the HTML report of a stored run
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Directory of the run
    pub run: PathBuf,
}

/// Serve a web page for browsing stored and live runs
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  stormglass serve
  export STORMGLASS_TOKEN=$(openssl rand -hex 16)
  stormglass serve runs --listen 0.0.0.0:7878")]
pub(crate) struct ServeArgs {
    /// Directory that contains the runs
    #[arg(default_value = "runs")]
    pub(crate) dir: PathBuf,
    /// Address to listen on; a non-loopback address requires a token
    #[arg(long, default_value = "127.0.0.1:7878", value_name = "ADDRESS")]
    pub(crate) listen: SocketAddr,
    /// Token for other users and proxies; all visitors must present it [default: $STORMGLASS_TOKEN]
    #[arg(long, value_name = "TEXT")]
    pub(crate) token: Option<String>,
    /// Let visitors stop runs, also on a non-loopback address or through a proxy
    #[arg(long)]
    pub(crate) allow_stop: bool,
    /// Do not let visitors stop runs, even on a loopback address
    #[arg(long, conflicts_with = "allow_stop")]
    pub(crate) read_only: bool,
}
