//! The text and JSON output of `list` and `doctor`, and the layout of help.

use clap::CommandFactory;
use harness::cli::CommandLine;

use crate::program::{TestDir, finish, stormglass};

#[test]
fn list_has_the_same_entries_as_text_and_json() {
    let text = finish(stormglass(["list"])).with_code(0).stdout;
    let listed = finish(stormglass(["list", "--json"])).with_code(0).json();
    for title in ["targets", "workloads", "faults", "bugs", "models", "checkers", "consistency", "formats"] {
        assert!(text.contains(&title.to_uppercase()), "{title} in\n{text}");
        let text = finish(stormglass(["list", title])).with_code(0).stdout;
        let entries = listed[title].as_array().expect(title);
        assert!(!entries.is_empty(), "{title}");
        for entry in entries {
            let name = entry["name"].as_str().expect("a name");
            assert!(text.contains(name), "{name} in\n{text}");
            assert_ne!(entry["summary"], "", "{name}");
        }
        let alone = finish(stormglass(["list", title, "--json"])).with_code(0).json();
        assert_eq!(alone[title], listed[title]);
    }
}

#[test]
fn doctor_prints_text_and_json() {
    let findings = finish(stormglass(["doctor", "--json"])).with_code(0).json();
    let faults = findings["faults"].as_array().expect("a list");
    assert!(
        faults.iter().any(|fault| fault["fault"] == "clock" && fault["backend"] == "local"),
        "{faults:?}"
    );
    let findings = findings["capabilities"].as_array().expect("a list");
    for name in ["sandbox", "user namespaces"] {
        let finding = findings.iter().find(|finding| finding["name"] == name).expect(name);
        assert!(finding["works"].is_boolean() && finding["detail"].is_string(), "{finding}");
    }
    let text = finish(stormglass(["doctor"])).with_code(0).stdout;
    assert!(text.contains("sandbox"), "{text}");
}

#[test]
fn help_list_and_doctor_fit_in_80_columns() {
    let program = CommandLine::command();
    let mut commands = vec![vec!["list"], vec!["doctor"], vec!["--help"]];
    for name in program.get_subcommands().map(clap::Command::get_name) {
        commands.push(vec![name, "--help"]);
    }
    for args in commands {
        let mut command = stormglass(args.iter().copied());
        command.env("COLUMNS", "80");
        for line in finish(command).with_code(0).stdout.lines() {
            let is_one_word = !line.trim().contains(' ');
            assert!(line.chars().count() <= 80 || is_one_word, "{args:?}: {line}");
        }
    }
}

/// Returns the output in a window of 80 columns.
#[track_caller]
fn shown(line: &str) -> String {
    let mut command = stormglass(line.split(' '));
    command.env("COLUMNS", "80");
    finish(command).with_code(0).stdout
}

#[test]
fn help_has_each_command_once_under_its_task() {
    let help = shown("--help");
    for command in CommandLine::command().get_subcommands() {
        let rows = help.lines().filter(|line| line.starts_with(&format!("  {} ", command.get_name())));
        assert_eq!(rows.count(), usize::from(!command.is_hide_set()), "{} in\n{help}", command.get_name());
    }
    let places =
        ["Test a system:\n  run ", "Find and fix a bug:\n  hunt ", "  explore ", "  shrink ", "  confirm "];
    assert!(places.map(|text| help.find(text).expect(text)).is_sorted(), "{help}");
}

/// Checks `-h` of a command and of the commands below it. `words` name it, and end with a space.
fn assert_short_help_fits(command: &clap::Command, words: &str) {
    let short = shown(&format!("{words}-h"));
    // The prompt takes the last line.
    assert!(short.lines().count() < 24, "{short}");
    assert!(short.lines().all(|line| line.chars().count() <= 80), "{short}");

    let whole = shown(&format!("{words}--help"));
    let points_to_the_rest = short.contains(&format!("`stormglass {words}--help`"));
    let flags = command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(clap::Arg::get_long);
    for flag in flags.map(|name| format!("--{name}")) {
        assert!(whole.contains(&flag), "{flag} in\n{whole}");
        assert!(points_to_the_rest || short.contains(&flag), "{flag} in\n{short}");
    }
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        assert!(short.contains(&format!("\n  {} ", inner.get_name())), "{short}");
        assert_short_help_fits(inner, &format!("{words}{} ", inner.get_name()));
    }
}

#[test]
fn every_short_help_fits_a_screen_and_the_long_help_has_every_flag() {
    assert_short_help_fits(&CommandLine::command(), "");
    assert_eq!(shown("run raft-kv -h"), shown("run -h"));
}

#[test]
fn the_help_command_man_pages_and_completions_have_every_flag_of_run() {
    let dir = TestDir::new();
    let _ = finish(stormglass(["manual", "pages", dir.path().to_str().unwrap()])).with_code(0);
    let page = std::fs::read_to_string(dir.path().join("stormglass-run.1")).unwrap().replace("\\-", "-");
    assert!(page.contains("Also ask the next node"), "{page}");
    let forms = [shown("help run"), shown("manual completions bash"), page];
    let program = CommandLine::command();
    let flags = program.find_subcommand("run").unwrap().get_arguments().filter(|arg| !arg.is_hide_set());
    for flag in flags.filter_map(clap::Arg::get_long) {
        assert!(forms.iter().all(|text| text.contains(&format!("--{flag}"))), "--{flag}");
    }
}

#[test]
fn targets_and_bugs_take_one_line_each() {
    for topic in ["targets", "bugs"] {
        let listed = finish(stormglass(["list", topic, "--json"])).with_code(0).json();
        let names: Vec<_> = listed[topic].as_array().unwrap().iter().map(|it| it["name"].as_str()).collect();
        let text = shown(&format!("list {topic}"));
        assert_eq!(text.lines().map(|line| line.split(' ').next()).collect::<Vec<_>>(), names, "{text}");
    }
}

#[test]
fn a_name_selects_the_details_of_one_entry() {
    for (topic, name, detail) in [
        ("targets", "galera", "--opt sync-wait"),
        ("bugs", "raft.leader-reads-locally", "run: stormglass run raft-kv --bug"),
        ("workloads", "register", "--opt"),
        ("faults", "disk", "disk:torn"),
    ] {
        let text = shown(&format!("list {topic} {name}"));
        let headings: Vec<&str> = text.lines().filter(|line| !line.starts_with(' ')).collect();
        assert!(headings == [name] && text.contains(detail), "{text}");
        let one = finish(stormglass(["list", topic, name, "--json"])).with_code(0).json();
        let all = finish(stormglass(["list", topic, "--json"])).with_code(0).json();
        assert_eq!(one[topic].as_array().unwrap().len(), 1, "{one}");
        assert!(all[topic].as_array().unwrap().contains(&one[topic][0]), "{one}");
    }
}

#[test]
fn a_misspelled_name_gets_a_suggestion() {
    for (topic, given, meant) in [
        ("targets", "galerra", "galera"),
        ("bugs", "raft.vote", "raft.vote-not-persisted"),
        ("workloads", "regster", "register"),
    ] {
        let ended = finish(stormglass(["list", topic, given])).with_code(254);
        assert!(ended.stderr.contains(&format!("did you mean `{meant}`?")), "{}", ended.stderr);
    }
}

#[test]
fn a_target_without_its_program_is_marked_with_the_package() {
    let dir = TestDir::new();
    let list = |line: &str| {
        let mut command = stormglass(line.split(' '));
        command.env("PATH", dir.path()).env("COLUMNS", "80");
        finish(command).with_code(0)
    };
    let text = list("list targets").stdout;
    let row = |name: &str| text.lines().find(|line| line.starts_with(&format!("{name} "))).expect(name);
    assert!(row("valkey").contains("[needs valkey-server]"), "{text}");
    assert!(row("mongodb").contains("[needs mongodb from conda-forge]"), "{text}");
    assert!(!row("raft-kv").contains("[needs"), "{text}");
    assert!(list("list targets valkey").stdout.contains("missing: cannot find `valkey-server`"));
    assert!(list("list targets valkey --json").json()["targets"][0]["missing"].is_string());
}
