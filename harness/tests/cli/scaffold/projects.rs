//! The projects of `stormglass new`, and docs/own/first-steps.md.

use std::fs;

use super::{blocks, execute, have, project, write_block};
use crate::program::TestDir;

#[test]
fn new_refuses_bad_names_and_existing_files() {
    let dir = TestDir::new();
    for name in ["MyStore", "'a\"b'", ".", "a/..", "./-a", &"a".repeat(41)] {
        let refused = execute(dir.path(), &format!("stormglass new {name}")).with_code(254);
        assert!(refused.stderr.contains("lowercase letters"), "{}", refused.stderr);
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    // The second file is in the place of a directory, which shows only while writing.
    for (name, obstacle) in [("a", "a/client.py"), ("b", "b/.github")] {
        fs::create_dir(dir.path().join(name)).unwrap();
        let path = dir.file(obstacle, "mine");
        assert!(
            execute(dir.path(), &format!("stormglass new {name}")).with_code(254).stderr.contains(obstacle)
        );
        assert_eq!(fs::read_to_string(path).unwrap(), "mine");
        assert_eq!(fs::read_dir(dir.path().join(name)).unwrap().count(), 1);
    }
}

#[test]
fn a_pipeline_installs_the_language_and_names_the_suite_from_the_root() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join(".git")).unwrap();
    for (ci, file) in [("github", ".github/workflows/stormglass.yml"), ("gitlab", ".gitlab-ci.yml")] {
        for (language, package) in
            [("python", "python3"), ("go", "golang"), ("node", "nodejs"), ("java", "jdk")]
        {
            let place = format!("{ci}/{language}");
            execute(dir.path(), &format!("stormglass new {place} --client {language} --ci {ci}"))
                .with_code(0);
            let text = fs::read_to_string(dir.path().join(&place).join(file)).unwrap();
            assert!(
                text.contains(package) && text.contains(&format!("suite: \"{place}/suite.toml\"")),
                "{text}"
            );
        }
    }
    execute(dir.path(), "stormglass suite github/python/suite.toml --list").with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_next_steps_work_in_every_language() {
    for (language, program) in [("python", "python3"), ("go", "go"), ("node", "node"), ("java", "javac")] {
        if !have(program) {
            continue;
        }
        let dir = TestDir::new();
        let steps = execute(dir.path(), &format!("stormglass new a --client {language}")).with_code(0).stdout;
        let commands: Vec<&str> = steps.lines().filter(|line| line.starts_with("  stormglass ")).collect();
        assert_eq!(commands.len(), 4, "{steps}");
        // A hunt takes minutes, and uses the client as the other commands do.
        let is_wanted = |line: &&str| language == "python" || !line.starts_with("  stormglass hunt ");
        for line in commands.into_iter().filter(is_wanted) {
            execute(&dir.path().join("a"), line).with_code(0);
        }
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_changed_client_is_compiled_again_and_its_error_is_shown() {
    for (language, program, file) in [("go", "go", "client.go"), ("java", "javac", "Client.java")] {
        if !have(program) {
            continue;
        }
        let dir = TestDir::new();
        let project = project(&dir, language);
        execute(&project, "sh -c 'sh client.sh </dev/null'").with_code(0);
        fs::write(project.join(file), "broken").unwrap();
        let ended = execute(&project, "stormglass run target.toml").with_code(255);
        let output = ended.stdout + &ended.stderr;
        assert!(output.contains(&format!("{file}:1")), "{output}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_guide_leads_to_its_verdicts() {
    if !crate::client_programs::installed() {
        return;
    }
    let dir = TestDir::new();
    let mut current = dir.path().to_owned();
    let (guide, _) =
        include_str!("../../../../docs/own/first-steps.md").split_once("## From pytest").unwrap();
    for (language, text) in blocks(guide) {
        if language.starts_with("output") {
            continue;
        }
        if language != "sh" {
            write_block(&current, text);
            continue;
        }
        for line in text.lines() {
            match line.strip_prefix("cd ") {
                Some(name) => current.push(name),
                None => drop(execute(&current, line).with_code(i32::from(line.ends_with("# exits with 1")))),
            }
        }
    }
}
