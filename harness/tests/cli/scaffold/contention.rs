//! Only a client can say that a refusal is contention. The words of its error change no warning.

use std::fs;

use serde_json::Value as Json;

use super::{edit, execute};
use crate::program::TestDir;

const WARNING: &str = "served almost nothing";

/// A register that refuses 19 of 20 requests during the load.
const BUSY: &str = r#"
from stormglass_simulation import Server, serve

class Busy(Server):
    def start(self):
        self.data, self.requests = {}, 0

    def request(self, request):
        self.requests += 1
        if self.io.now < 10 and self.requests % 20:
            getattr(self.io, self.io.options["answer"])(request.id, self.io.options["error"])
        elif request.f == "read":
            self.io.ok(request.id, self.data.get(str(request.key)))
        else:
            self.data[str(request.key)] = request.value
            self.io.ok(request.id)

serve(Busy)
"#;

#[test]
fn a_busy_server_gets_a_warning_in_any_words_unless_it_declares_contention() {
    let dir = TestDir::new();
    execute(dir.path(), "stormglass new a --simulated python").with_code(0);
    let project = dir.path().join("a");
    fs::write(project.join("register.py"), BUSY).unwrap();
    edit(&project.join("target.toml"), "[options]", "[options]\nanswer = \"fail\"\nerror = \"none\"");
    let run = |answer: &str, error: &str| {
        let flags =
            format!("-n 1 -f none -t 10s -r 100 --seed 1 --opt answer={answer} --opt 'error={error}'");
        execute(&project, &format!("stormglass run target.toml {flags}")).with_code(0);
        let read = |file: &str| fs::read_to_string(project.join("runs/latest").join(file)).unwrap();
        let results: Json = serde_json::from_str(&read("results.json")).unwrap();
        (results["reason"].as_str().unwrap().to_owned(), read("history.jsonl"))
    };

    let (reason, history) = run("fail", "too many requests");
    assert!(reason.contains(WARNING), "{reason}");
    assert!(history.contains(r#""outcome":"unserved""#));
    for error in ["too many concurrent requests", "conflict", "deadlock"] {
        assert_eq!(run("fail", error).0, reason, "{error}");
    }

    let (reason, history) = run("contention", "too many requests");
    assert!(!reason.contains(WARNING), "{reason}");
    assert!(history.contains(r#""outcome":"contention""#));
}
