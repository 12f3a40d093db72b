//! `stormglass new`: writes the files that bring a user's system under test.

mod compose;
mod entrance;
mod openapi;
mod project;
mod simulated;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use machines::exit::Exit;
use machines::output::{self, print_error};
use results::text::visible_lines;
use targets::target::is_installed;

pub use crate::commands::cli::NewArgs;
use crate::commands::cli::Pipeline;
use compose::Subject;
use openapi::Drafts;

/// The name becomes part of the names of directories and containers.
const MAX_NAME_LENGTH: usize = 40;

/// Writes a project and prints the next steps. It never replaces a file.
pub fn new(args: &NewArgs) -> Exit {
    let drafts = match args.openapi.as_deref().map(|file| (file, Drafts::read(file))) {
        Some((file, Err(error))) => {
            return print_error(Exit::BadInput, &format!("{}: {error}", file.display()));
        }
        read => read.and_then(|(_, drafts)| drafts.ok()),
    };
    let has_project = !args.compose.is_empty();
    let subject = match has_project.then(|| Subject::read(&args.compose, &args.dir)).transpose() {
        Ok(subject) => subject,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    match create(args, subject.as_ref(), drafts.as_ref()) {
        Ok(place) => {
            output::out(visible_lines(&next_steps(args, subject.as_ref(), drafts.as_ref(), &place)));
            Exit::Valid
        }
        Err(error) => print_error(Exit::BadInput, &error),
    }
}

/// Returns the project's path in its repository, which is empty if it is the root or there is none.
fn create(args: &NewArgs, subject: Option<&Subject>, drafts: Option<&Drafts>) -> Result<PathBuf, String> {
    let name = args.dir.file_name().and_then(|name| name.to_str()).filter(|name| is_name(name)).ok_or_else(|| {
        format!(
            "`{}` cannot name a system; use up to {MAX_NAME_LENGTH} lowercase letters, digits, `-` and `_`, \
             as in `my-store`",
            args.dir.display()
        )
    })?;
    let cannot_create = |path: &Path, error: io::Error| {
        format!("cannot create {}: {error}; choose another directory", path.display())
    };
    let dir = fs::create_dir_all(&args.dir)
        .and_then(|()| args.dir.canonicalize())
        .map_err(|error| cannot_create(&args.dir, error))?;
    let root = dir.ancestors().find(|parent| parent.join(".git").exists());
    let place = root.and_then(|root| dir.strip_prefix(root).ok()).unwrap_or(Path::new(""));

    let files = match args.simulated {
        Some(language) => simulated::files(name, language),
        None if let Some(drafts) = drafts => {
            let files = subject.map(|subject| subject.files(name, place, args.ci)).unwrap_or_default();
            drafts.complete(files, subject.and_then(|subject| subject.head(name)))
        }
        None if let Some(subject) = subject => subject.files(name, place, args.ci),
        None if args.service => project::files(name, place, project::SERVICE, &project::submitter(), args.ci),
        None => project::files(name, place, project::STORE, &args.client.client(), args.ci),
    };
    let mut paths = files.iter().map(|(path, _)| args.dir.join(path));
    if let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) {
        return Err(format!("{} exists, so nothing was written; choose another name", path.display()));
    }
    let mut written = Vec::new();
    for (path, text) in files {
        let path = args.dir.join(path);
        let created =
            fs::create_dir_all(path.parent().unwrap_or(&dir)).and_then(|()| File::create_new(&path));
        written.extend(created.is_ok().then(|| path.clone()));
        if let Err(error) = created.and_then(|mut file| file.write_all(text.as_bytes())) {
            // Otherwise these files would block the next attempt.
            for path in &written {
                let _ = fs::remove_file(path);
            }
            return Err(cannot_create(&path, error));
        }
    }
    Ok(place.to_owned())
}

fn is_name(name: &str) -> bool {
    name.len() <= MAX_NAME_LENGTH
        && !name.starts_with('-')
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

fn next_steps(args: &NewArgs, subject: Option<&Subject>, drafts: Option<&Drafts>, place: &Path) -> String {
    let (client, dir) = (args.client.client(), args.dir.to_string_lossy());
    if let Some(language) = args.simulated {
        return simulated::next_steps(&dir, language);
    }
    let (mut text, programs) = match subject {
        None if let Some(drafts) = drafts => return drafts.steps(&dir),
        Some(subject) => (drafts.map_or_else(|| subject.steps(&dir), |drafts| drafts.steps(&dir)), vec![]),
        None if args.service => (service_steps(&dir), vec!["python3", "redis-server"]),
        None => (store_steps(&dir, client.source.0), vec![client.program, "python3"]),
    };
    if let Some((pipeline, _)) = args.ci.files().first() {
        text += &format!("\n  4. Set the two variables that {pipeline} names.");
        if !place.as_os_str().is_empty() {
            let moved =
                if matches!(args.ci, Pipeline::Github) { ".github" } else { ".gitlab and .gitlab-ci.yml" };
            text += &format!("\n  5. Merge {moved} into the root of the repository.");
        }
    }
    if let Some(missing) = programs.into_iter().find(|program| !is_installed(program)) {
        text += &format!("\n\n`{missing}` is not in PATH; install it first.");
    }
    text
}

fn store_steps(dir: &str, client: &str) -> String {
    format!(
        "Created {dir} with a stand-in server, store.py. Run it:

  cd {}
  stormglass try target.toml
  stormglass run target.toml --faults kill --time-limit 10s
  stormglass suite suite.toml
  stormglass hunt target.toml --budget 2m

Then test your own system (see docs/own/first-steps.md):

  1. In target.toml, start your server instead of store.py.
  2. In {client}, call your driver, and check it with `stormglass try`.
  3. In suite.toml, list the guarantees to check.",
        shlex::try_quote(dir).unwrap_or_default(),
    )
}

fn service_steps(dir: &str) -> String {
    format!(
        "Created {dir} with a stand-in worker, worker.py, which loses jobs. See it:

  cd {}
  stormglass run target.toml --faults crash@worker --when job -t 10s -r 20

Then fix it, or test your own service (see docs/own/services.md):

  1. In target.toml, list your parts as roles.
  2. In submit.py, call your library; in your job function, `stormglass.job`.
  3. In suite.toml, list the guarantees to check.",
        shlex::try_quote(dir).unwrap_or_default(),
    )
}
