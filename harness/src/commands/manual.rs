//! `stormglass manual`: generates shell completions and man pages.

use std::path::Path;

use machines::exit::Exit;
use machines::output::{self, print_error};

use crate::commands::cli::{self, Manual, ManualArgs};

/// Prints a completion script or writes the man pages.
pub fn manual(args: &ManualArgs) -> Exit {
    match &args.part {
        Manual::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut cli::definition(), "stormglass", &mut script);
            output::out(String::from_utf8_lossy(&script).trim_end());
            Exit::Valid
        }
        Manual::Pages { dir } => match pages(dir) {
            Ok(()) => Exit::Valid,
            Err(error) => print_error(Exit::BadInput, &format_args!("{}: {error}", dir.display())),
        },
    }
}

fn pages(dir: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(dir)?;
    clap_mangen::generate_to(cli::definition(), dir)
}
