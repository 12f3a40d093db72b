//! The client of each project declares that it reconnects, so a run keeps its object.

use std::fs;

use super::{edit, execute, have, project};
use crate::program::TestDir;

/// No `connect` may time out, because the client would then get a second object.
const RUN: &str = "stormglass run target.toml -w set -c 1 -r 50 -t 2s --min-operations 30 --op-timeout 20s \
                   -f kill --fault-interval 1s --seed 1";
const MARK: &str = "a new object";

/// Two edits of a project's client, each as the old and the new text.
struct Edits {
    file: &'static str,
    /// Prints [`MARK`] in `connect`.
    mark: [&'static str; 2],
    /// Opens no connection after the first.
    never_reconnect: [&'static str; 2],
}

fn check(language: &str, edits: &Edits) {
    let dir = TestDir::new();
    let project = project(&dir, language);
    let client = project.join(edits.file);

    edit(&client, edits.mark[0], edits.mark[1]);
    execute(&project, RUN).with_code(0);
    let log = fs::read_to_string(project.join("runs/latest/nodes/n1/client.log")).unwrap();
    assert_eq!(log.matches(MARK).count(), 1, "{log}");

    edit(&client, edits.never_reconnect[0], edits.never_reconnect[1]);
    execute(&project, &format!("{RUN} --recovery-limit 2s")).with_code(3);
}

#[test]
fn live_a_python_object_is_kept_and_must_reconnect() {
    let edits = Edits {
        file: "client.py",
        mark: ["[self._dial()]", r#"[self._dial()]; print("a new object")"#],
        never_reconnect: ["stream = self._dial()", r#"raise OSError("no connection")"#],
    };
    if have("python3") {
        check("python", &edits);
    }
}

#[test]
fn live_a_node_object_is_kept_and_must_reconnect() {
    let edits = Edits {
        file: "client.mjs",
        mark: ["push(await this.#dial());", r#"push(await this.#dial()); console.log("a new object");"#],
        never_reconnect: [
            "?? (await this.#dial())",
            r#"?? (await Promise.reject(new Error("no connection")))"#,
        ],
    };
    if have("node") {
        check("node", &edits);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_go_object_is_kept_and_must_reconnect() {
    let edits = Edits {
        file: "client.go",
        mark: ["return s, err", r#"if err == nil { fmt.Println("a new object") }; return s, err"#],
        never_reconnect: ["conn, err = s.dial()", r#"err = fmt.Errorf("no connection")"#],
    };
    if have("go") {
        check("go", &edits);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_java_object_is_kept_and_must_reconnect() {
    let edits = Edits {
        file: "Client.java",
        mark: ["idle.add(dial());", r#"idle.add(dial()); System.out.println("a new object");"#],
        never_reconnect: ["this::dial", r#"() -> { throw new IOException("no connection"); }"#],
    };
    if have("javac") {
        check("java", &edits);
    }
}
