//! A project outside the workspace can use `checkers` as its README shows.

use std::fs;
use std::path::Path;
use std::process::Command;

#[path = "../../checkers/tests/suite/outside.rs"]
mod outside;

const README: &str = include_str!("../../checkers/README.md");

fn snippet(language: &str, index: usize) -> &'static str {
    let rest =
        README.split(&format!("```{language}\n")).nth(index + 1).expect("the README has such a snippet");
    rest.split("```").next().unwrap()
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Commits the working tree's crate to a new repository. Fixed dates keep the commit id, and so cargo's
/// cache, until the crate changes.
fn publish(root: &Path, repository: &Path) {
    let _ = fs::remove_dir_all(repository);
    for arguments in ["init", "add Cargo.toml checkers", "commit --message snapshot"] {
        run(Command::new("git")
            .args(["-c", "user.name=test", "-c", "user.email=test@localhost"])
            .args(arguments.split(' '))
            .current_dir(root)
            .envs([("GIT_DIR", repository), ("GIT_WORK_TREE", root)])
            .env_remove("GIT_INDEX_FILE")
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .envs(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"].map(|name| (name, "2026-01-01T00:00:00Z"))));
    }
}

fn run_with_dependency(project: &str, dependency: &str, programs: &[(&str, String)]) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let project = Path::new(env!("CARGO_TARGET_TMPDIR")).join(project);
    fs::create_dir_all(project.join("examples")).unwrap();
    let repository = project.join("stormglass.git");
    publish(root, &repository);

    assert!(dependency.contains("git = \"URL\""), "the name `checkers` is taken on crates.io");
    let dependency = dependency.replace("URL", &format!("file://{}", repository.display()));
    let package = "[package]\nname = 'user'\nedition = '2024'\n[workspace]\n";
    fs::write(project.join("Cargo.toml"), format!("{package}{dependency}serde_json = '1'\n")).unwrap();
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).unwrap();

    for (name, source) in programs {
        fs::write(project.join(format!("examples/{name}.rs")), source).unwrap();
        run(Command::new(env!("CARGO"))
            .args(["run", "--target-dir", "target", "--example", name])
            .current_dir(&project));
    }
}

#[test]
fn readme_example_and_released_program_run_with_a_git_dependency() {
    let mut programs = vec![("readme", snippet("rust", 0).to_owned())];
    if let Some(file) = outside::outside("released/2a1217b/api-probe/src/main.rs") {
        programs.push(("released", fs::read_to_string(file).unwrap()));
    }
    run_with_dependency("library-user", snippet("toml", 0), &programs);
}

#[test]
fn readme_example_runs_with_one_feature() {
    run_with_dependency("modular-user", snippet("toml", 1), &[("readme", snippet("rust", 0).to_owned())]);
}
