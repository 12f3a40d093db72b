//! Holds what a person reads about each kind of failure: the summary, `explain` and `ISSUE.md`.
//!
//! `INSTA_UPDATE=always` rewrites the files in `snapshots/`. Read a changed one as its recipient would.

use std::path::PathBuf;

use results::internal::FailureKind;

use super::{HUNT, Project, REAL, SIMULATED};
use crate::file_points::lacks_fuse;

/// Returns the flags of a run that has this failure.
fn flags(kind: FailureKind) -> (&'static str, &'static str) {
    match kind {
        FailureKind::Anomaly => (SIMULATED, "behavior=forgets"),
        FailureKind::BrokenInvariant => (SIMULATED, "behavior=disagrees"),
        FailureKind::Assertion => (REAL, "behavior=asserts"),
        FailureKind::NoRestart => (SIMULATED, "behavior=cannot-restart"),
        FailureKind::ServerCrash => (SIMULATED, "behavior=crashes"),
        FailureKind::FailedStart => (SIMULATED, "layout=packed"),
        FailureKind::CorruptAnswer => (SIMULATED, "behavior=garbles"),
        FailureKind::SeveralPrimaries => (SIMULATED, "behavior=two-leaders"),
        FailureKind::NotRecovered => (SIMULATED, "behavior=refuses"),
        FailureKind::LogError => (SIMULATED, "behavior=panics"),
        FailureKind::NotJudged => (SIMULATED, "behavior=no-leader"),
        FailureKind::HarnessFailure => (SIMULATED, "behavior=exits"),
    }
}

/// Returns the folder of each finding of a hunt.
fn hunt(project: &Project, run: &str) -> Vec<PathBuf> {
    let _ = project.execute(&format!("hunt {run} {HUNT} --runs 3 --out hunt"));
    let hunts = project.0.path().join("hunt").read_dir().unwrap().flatten();
    let hunts = hunts.filter(|entry| entry.file_type().unwrap().is_dir());
    let folders = hunts.flat_map(|entry| entry.path().join("findings").read_dir()).flatten().flatten();
    let mut folders = Vec::from_iter(folders.map(|entry| entry.path()));
    folders.sort();
    folders
}

/// Removes what depends on the machine, the day or the version of Python.
fn stable(project: &Project, text: &str) -> String {
    let run = project.0.path().join("runs/latest").canonicalize().unwrap();
    let text = text
        .replace(run.file_name().unwrap().to_str().unwrap(), "RUN")
        .replace(project.0.path().to_str().unwrap(), "PROJECT")
        .replace(&format!("Stormglass {}", env!("CARGO_PKG_VERSION")), "Stormglass VERSION");
    let is_marker = |line: &str| !line.trim().is_empty() && line.trim().chars().all(|c| "^~".contains(c));
    Vec::from_iter(text.lines().filter(|line| !is_marker(line))).join("\n")
}

/// Real processes give other numbers in each run, and therefore other line breaks.
fn without_numbers(text: &str) -> String {
    let word = |word| if str::contains(word, |c: char| c.is_ascii_digit()) { "#" } else { word };
    let paragraph = |text| Vec::from_iter(str::split_whitespace(text).map(word)).join(" ");
    Vec::from_iter(text.split("\n\n").map(paragraph)).join("\n\n")
}

fn outputs(base: &str, option: &str) -> String {
    let project = Project::new();
    // Python then names the script in its traces without a directory, whose length would move line breaks.
    let launcher = r#""-c", "import runpy; runpy.run_path('simulated.py')"]"#;
    project.0.file("simulated.toml", &project.read("simulated.toml").replace(r#""simulated.py"]"#, launcher));
    let run = format!("{base} --opt {option}");
    let ended = project.execute(&format!("run {run} --seed 1"));
    let mut summary = ended.stdout;
    if base == REAL {
        // The rows below the headline depend on the load of the machine.
        summary.truncate(summary.find("\n\n").unwrap());
    }
    let explained = project.execute("explain runs/latest").stdout;
    let mut text = format!("===== run\n\n{summary}\n\n===== explain\n\n{explained}");
    for folder in hunt(&project, &run) {
        text += &format!("\n===== ISSUE.md\n\n{}", std::fs::read_to_string(folder.join("ISSUE.md")).unwrap());
    }
    let text = stable(&project, &text);
    if base == REAL { without_numbers(&text) } else { text }
}

#[test]
fn live_every_kind_of_failure_reads_as_in_its_snapshot() {
    let differing = FailureKind::ALL.iter().filter(|kind| {
        let (base, option) = flags(**kind);
        std::panic::catch_unwind(|| insta::assert_snapshot!(kind.name(), outputs(base, option), option))
            .is_err()
    });
    assert_eq!(Vec::from_iter(differing), [] as [&FailureKind; 0]);
}

#[test]
fn each_finding_of_a_run_has_its_own_account() {
    insta::assert_snapshot!("two-failures", outputs(SIMULATED, "behavior=disagrees,forgets"), "two failures");
}

#[test]
fn live_the_issue_of_a_power_failure_names_the_files_and_works_in_another_place() {
    if lacks_fuse() {
        return;
    }
    let project = Project::new();
    let run = "real.toml -c 1 -r 100 -t 2s --fault-interval 500ms -f disk:lose-unsynced --op-timeout 20s \
               --opt behavior=never-syncs";
    let folders = hunt(&project, run);
    let found = folders.iter().find(|folder| folder.to_str().unwrap().contains("lost-set")).unwrap();
    let receiver = Project(crate::program::TestDir::new());
    std::fs::rename(found, receiver.0.path()).unwrap();
    drop(project);

    let issue = receiver.read("ISSUE.md");
    for part in [
        "# After a power failure on n1, acknowledged data was lost",
        "real.py 10.",
        " never-syncs\n```",
        "`lose-unsynced` then drops every change that was not synced.",
        " bytes of elements.log",
        "fsync elements.log\nwrite elements.log",
        "```text\nelements.log has no end marker\n```",
    ] {
        assert!(issue.contains(part), "`{part}` is not in\n{issue}");
    }
    let command = issue.lines().find_map(|line| line.strip_prefix("stormglass run ")).unwrap();
    let _ = receiver.execute(&format!("run {command}")).with_code(1);
}
