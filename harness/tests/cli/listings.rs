//! The text and JSON output of `list` and `doctor`, and the layout of help.

use clap::CommandFactory;

use crate::program::{finish, stormglass};

#[test]
fn list_has_the_same_entries_as_text_and_json() {
    let text = finish(stormglass(["list"])).with_code(0).stdout;
    let listed = finish(stormglass(["list", "--json"])).with_code(0).json();
    for title in ["targets", "workloads", "faults", "bugs", "models", "checkers", "consistency", "formats"] {
        assert!(text.contains(&title.to_uppercase()), "{title} in\n{text}");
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
    let program = harness::cli::CommandLine::command();
    let mut commands = vec![vec!["list"], vec!["doctor"], vec!["--help"]];
    for name in program.get_subcommands().map(clap::Command::get_name) {
        commands.extend([vec![name, "-h"], vec![name, "--help"]]);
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
