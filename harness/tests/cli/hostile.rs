//! Markup and control characters from the system under test are escaped in all output.

use std::fs;

use crate::program::{TestDir, finish, skip_missing, stormglass};

/// Text that closes a script tag, changes the terminal colour and reverses the writing direction.
const EVIL: &str = "</script><img src=x onerror=alert(1)> \\u001b[31mred\\u202e | `x` ${{ y }} ]]> ";

const TARGET: &str = r#"
summary = "</script>\u001b[31m"
workloads = ["register"]
[node]
command = "python3"
args = ["server.py", "{{ node.client_ip }}"]
[node.files]
"server.py" = { copy = "server.py" }
[client]
protocol = "json-lines"
address = "{{ node.client_ip }}:7000"
command = ["python3", "evil.py"]
"#;

const SERVER: &str = r#"
import socket, sys
sys.stdout.buffer.write(b"\x1b[31m</script>\xff\xfe\n")
sys.stdout.flush()
server = socket.create_server((sys.argv[1], 7000))
while True:
    server.accept()
"#;

const CLIENT: &str = r#"
import json, sys
evil = json.loads(r'"EVIL"')
length = 1 << 20
for line in sys.stdin:
    request = json.loads(line)
    f, value = request["f"], request["value"]
    answer = {"id": request["id"], "type": "ok"}
    if f == "read":
        answer = {**answer, "value": [value[0], None]}
    elif f != "hello":
        answer = {**answer, "type": "fail", "error": evil + "x" * length, "node": evil}
        length = 3
    print(json.dumps(answer), flush=True)
"#;

#[test]
fn live_hostile_text_is_escaped() {
    if std::process::Command::new("python3").arg("--version").output().is_err() {
        skip_missing("python3");
        return;
    }
    let dir = TestDir::new();
    dir.file("server.py", SERVER);
    dir.file("evil.py", &CLIENT.replace("EVIL", EVIL));
    let target = dir.file("evil.toml", TARGET);
    let text = format!(
        "title = \"{EVIL}\"\n[[case]]\nname = \"{EVIL}\"\nrun = \"{target} --nodes 1 --concurrency 2 --rate 100 --time-limit 1s --faults none\"\nexpect = \"valid\"\n"
    );
    let file = dir.file("evil-suite.toml", &text);
    let mut command = stormglass(["suite", &file, "--keep", "always"]);
    command.arg("--out").arg(dir.out()).env_remove("GITHUB_STEP_SUMMARY");
    let ended = finish(command);
    assert!(matches!(ended.status.code(), Some(0..=3)), "{}\n{}", ended.status, ended.stderr);
    let suite = dir.out().join("suite-evil-suite");
    let run = suite.join("runs/latest");
    let mut texts = vec![("stdout".to_owned(), ended.stdout), ("stderr".to_owned(), ended.stderr)];
    for file in ["index.html", "summary.md", "junit.xml"] {
        texts.push((file.to_owned(), fs::read_to_string(suite.join(file)).unwrap()));
    }
    for file in ["report.html", "summary.md"] {
        texts.push((format!("the run's {file}"), fs::read_to_string(run.join(file)).unwrap()));
    }
    for (name, text) in &texts {
        assert!(!text.contains(['\u{1b}', '\u{202e}']), "{name} has a control character");
        assert!(name.starts_with("std") || !text.contains("<img"), "{name} contains unescaped markup");
        assert!(text.len() < 3 << 20, "{name} has {} bytes", text.len());
    }
    let report = &texts[5].1;
    assert!(
        report.contains("\\\\x1b[31mred") && report.contains("\u{fffd}"),
        "the report shows the error text and the log"
    );
    let history = fs::metadata(run.join("history.jsonl")).unwrap().len();
    assert!(history > 1 << 20, "the history keeps the full text");
}
