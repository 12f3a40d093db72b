//! `stormglass clean --kept`: removes the kept clusters.

use std::io::ErrorKind;

use machines::exit::Exit;
use machines::nodes::kept::cache::{Cache, Entry, Manifest};
use machines::output::{self, print_error};
use results::text::visible;

use crate::commands::cli::CleanArgs;

pub(super) fn clean(args: &CleanArgs) -> Exit {
    let copies = match Cache::locate() {
        Ok(cache) => cache.list(),
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    if copies.is_empty() {
        output::out("nothing to remove");
    }
    let mut exit = Exit::Valid;
    for (dir, bytes) in copies {
        let target =
            Manifest::read(&dir).map_or_else(|_| "incomplete".to_owned(), |manifest| manifest.target);
        let what = format!("kept cluster ({}, {:.1} MB)", visible(&target), bytes as f64 / 1e6);
        match (!args.dry_run).then(|| Entry::exclusive(dir).and_then(Entry::remove)) {
            None => output::out(format_args!("{what}: would be removed")),
            Some(Ok(())) => output::out(format_args!("{what}: removed")),
            Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => {
                output::out(format_args!("{what}: skipped, a run is using it"));
            }
            Some(Err(error)) => exit = print_error(Exit::HarnessFailure, &format_args!("{what}: {error}")),
        }
    }
    exit
}
