//! Keeps the documentation true. Every command that it and the pipelines show is accepted by the parser.
//!
//! The module `manual` checks the links and the index. `ci/samples` checks the output that the pages show.

mod manual;

use std::fs;
use std::path::{Path, PathBuf};

use harness::cli::Invocation;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace")
}

/// Returns the source files below `folder`, without hidden and generated ones.
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder of the sources").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || ["target", "runs", "node_modules"].contains(&name.as_str()) {
            continue;
        }
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.extend(files_in(&entry.path()));
        } else {
            files.push(entry.path());
        }
    }
    files.sort();
    files
}

/// Returns the path and the text of each Markdown file below `folder`.
fn pages_in(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut files = files_in(folder);
    files.retain(|file| file.extension().is_some_and(|extension| extension == "md"));
    let read = |file: PathBuf| {
        let text = fs::read_to_string(&file).expect("a page is text");
        (file, text)
    };
    files.into_iter().map(read).collect()
}

fn files() -> Vec<PathBuf> {
    let pages = [
        "README.md",
        "examples/jobs/README.md",
        "examples/kafka/README.md",
        "harness/src/drivers/reference_table/README.md",
        "targets/helpers/README.md",
        "targets/helpers/WORKLOADS.md",
        "targets/helpers/simulated/README.md",
        "targets/quorum-kv/README.md",
        "targets/textbook/README.md",
    ];
    let mut files: Vec<PathBuf> = pages.iter().map(|page| root().join(page)).collect();
    for folder in ["docs", "ci/pipelines", "ci/suites", "examples/tiny-store"] {
        files.extend(files_in(&root().join(folder)));
    }
    files
}

/// Returns the arguments of each line that starts with the program's name.
fn commands(text: &str) -> impl Iterator<Item = String> {
    let joined = text.replace("\\\n", " ");
    let lines: Vec<String> = joined.lines().map(str::to_owned).collect();
    lines.into_iter().filter_map(|line| {
        let line =
            line.trim_start_matches(['#', ' ', '-']).trim_start_matches("run: ").trim_start_matches("exec ");
        let words = line.strip_prefix("stormglass ").or(line.strip_prefix("target/release/stormglass "))?;
        // Drop trailing comments and shell operators.
        let words = [" #", " > ", " && ", " | "]
            .iter()
            .fold(words, |words, end| words.split(end).next().unwrap_or_default());
        Some(words.trim_end_matches(['"', ',', '`']).to_owned())
    })
}

#[test]
fn documented_commands_parse() {
    let mut typed = 0;
    for file in files() {
        let text = fs::read_to_string(&file).unwrap_or_default();
        for command in commands(&text) {
            let known = [
                "run", "suite", "merge", "check", "convert", "list", "report", "serve", "doctor", "clean",
                "manual", "explain", "new", "try", "explore", "shrink", "confirm",
            ];
            let is_command = known.iter().any(|name| command.split(' ').next() == Some(name));
            // Skip prose that starts with the name, and commands that need shell expansion.
            if !is_command || command.contains(['…', '$', '*']) {
                continue;
            }
            let words = shlex::split(&command).unwrap_or_else(|| panic!("{}: {command}", file.display()));
            let words = std::iter::once("stormglass".to_owned()).chain(words);
            // The released types lack the newer triggers, and say so only after the program has accepted them.
            if let Err(error) = Invocation::try_parse_from(words)
                && !error.to_string().contains("only the `stormglass` program has the trigger")
            {
                panic!("{}: stormglass {command}\n{error}", file.display());
            }
            typed += 1;
        }
    }
    assert!(typed > 40, "only {typed} commands were found");
}
