//! No result depends on what a user's program calls its messages, keys, nodes, roles and errors.

use std::fs;
use std::path::Path;

use serde_json::{Map, Value as Json, json};

use super::execute;
use crate::program::TestDir;

const TARGET: &str = r#"
workloads = ["register"]
options = { names = "plain", mistake = "none" }
simulation = { command = "python3 renamed.py", cas = false, leader = true, spread_clients = true }
"#;

/// Each word of the program, a misleading one that built-in servers use, and one that is hard to parse.
const WORDS: [[&str; 3]; 9] = [
    ["beat", "Append", "still \"here\" (пульс)"],
    ["copy", "Heartbeat", "still new: 複製"],
    ["put", "Set", "γράψε 'το'"],
    ["stored", "discarded", "a \"gardé\""],
    ["entry", "transaction", "log \"条目\""],
    ["head", "witness", "chef d'équipe"],
    ["tail", "primary or not", "подчинённый"],
    ["busy", "too many concurrent requests", "\"занят\", 稍后再试"],
    ["elsewhere", "conflict, aborted", "ask \"другой\" node"],
];
const VOCABULARIES: [&str; 3] = ["plain", "misleading", "foreign"];
/// What the keys `r0`, `r1` and the nodes `n1`, `n2` have instead of their letter.
const KEY: &str = "новый \"order\" ";
const NODE: &str = "узел '東' ";

fn project() -> TestDir {
    let dir = TestDir::new();
    execute(dir.path(), "stormglass new a --simulated python").with_code(0);
    let vocabulary = |at: usize| WORDS.iter().map(|word| (word[0], word[at])).collect::<Json>();
    let names: Json = VOCABULARIES.iter().enumerate().map(|(at, name)| (*name, vocabulary(at))).collect();
    dir.file("a/names.json", &names.to_string());
    dir.file("a/renamed.py", include_str!("../clients/renamed.py"));
    dir.file("a/target.toml", TARGET);
    dir
}

fn map_texts(value: &Json, change: &dyn Fn(&str) -> String) -> Json {
    match value {
        Json::String(text) => change(text).into(),
        Json::Array(items) => items.iter().map(|item| map_texts(item, change)).collect(),
        Json::Object(fields) => {
            Map::from_iter(fields.iter().map(|(name, field)| (change(name), map_texts(field, change)))).into()
        }
        other => other.clone(),
    }
}

fn rename(text: &str) -> String {
    let mut renamed = String::new();
    for piece in text.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        let is_name = |letter| word.strip_prefix(letter).is_some_and(|number| number.parse::<u32>().is_ok());
        let Some((_, stem)) = [('r', KEY), ('n', NODE)].into_iter().find(|(letter, _)| is_name(*letter))
        else {
            renamed += piece;
            continue;
        };
        let is_in_json = renamed.ends_with('"');
        renamed += &stem.replace('"', if is_in_json { "\\\"" } else { "\"" });
        renamed += &piece[1..];
    }
    renamed
}

/// A simulation chooses the keys and the nodes, so they are renamed in its record.
fn rename_keys_and_nodes(run: &Path) {
    for file in ["history.jsonl", "messages.jsonl", "plan.json"] {
        let text = fs::read_to_string(run.join(file)).unwrap();
        let values = serde_json::Deserializer::from_str(&text).into_iter::<Json>();
        let lines: Vec<String> =
            values.map(|value| map_texts(&value.unwrap(), &rename).to_string()).collect();
        fs::write(run.join(file), lines.join("\n") + "\n").unwrap();
    }
    for node in ["n1", "n2", "n3"] {
        fs::rename(run.join("nodes").join(node), run.join("nodes").join(rename(node))).unwrap();
    }
}

/// Returns what the report of a run shows, with the plain names.
fn shown(run: &Path, vocabulary: usize) -> Json {
    let page = fs::read_to_string(run.join("report.html")).unwrap();
    let (_, data) = page.split_once(r#"id="data">"#).unwrap();
    let data: Json = serde_json::from_str(data.split_once("</script>").unwrap().0).unwrap();
    let all = |list: &Json, path: &str| -> Json {
        list.as_array().unwrap().iter().map(|item| item.pointer(path).cloned()).collect()
    };
    let checkers = data["checkers"].as_array().unwrap();
    let shown = json!({
        "exit code": data["exit_code"],
        "title": data["explanation"]["title"],
        "warnings": data["overview"]["warnings"],
        "low service": data["low_service"],
        "outages": data["overview"]["outages"],
        "cause": data["messages"]["cause"],
        // The times, links, heartbeats and leaders of all entries.
        "diagram": all(&data["messages"]["chunks"], "/packed/numbers"),
        "scenes": checkers.iter().map(|checker| all(&checker["evidence"], "/scene")).collect::<Json>(),
        "service scene": data["service_scene"],
        "faults": all(&data["bands"], "/nodes"),
        "leaders": data["primaries"],
    });
    map_texts(&shown, &|text| {
        let mut text = text.replace('\\', "").replace(KEY, "r").replace(NODE, "n");
        for word in WORDS {
            text = text.replace(word[vocabulary], word[0]);
        }
        text
    })
}

/// Runs the program under all names, and returns what each of the reports shows, and the plain run's results.
fn same_under_all_names(flags: &str) -> (Json, Json) {
    let dir = project();
    let project = dir.path().join("a");
    let run = |names: &str| {
        execute(&project, &format!("stormglass run target.toml -n 3 --seed 1 --opt names={names} {flags}"));
        project.join("runs/latest").canonicalize().unwrap()
    };
    let compare = |renamed: Json, plain: &Json, names: &str| {
        for (part, expected) in plain.as_object().unwrap() {
            assert_eq!(&renamed[part], expected, "{part} with {names} names");
        }
    };
    let plain_run = run("plain");
    let plain = shown(&plain_run, 0);
    compare(shown(&run("misleading"), 1), &plain, "misleading");
    let foreign_run = run("foreign");
    compare(shown(&foreign_run, 2), &plain, "foreign");

    rename_keys_and_nodes(&foreign_run);
    fs::remove_file(foreign_run.join("report.html")).unwrap();
    execute(&project, &format!("stormglass check {}", foreign_run.display()));
    compare(shown(&foreign_run, 2), &plain, "foreign key and node");
    (plain, serde_json::from_slice(&fs::read(plain_run.join("results.json")).unwrap()).unwrap())
}

#[track_caller]
fn assert_tells(results: &Json, parts: &[&str]) {
    let cause = &results["explanation"]["cause"];
    assert!(parts.iter().all(|part| cause.to_string().contains(part)), "{cause:#}");
}

#[test]
fn a_stale_read_has_the_same_cause_under_all_names() {
    let (shown, results) = same_under_all_names("-t 2s -r 60 -f partition:primaries --fault-interval 800ms");
    assert_eq!(shown["exit code"], 1);
    assert_tells(&results, &["became head in term 2", ": copy ", "dropped", ": stored "]);
}

#[test]
fn a_broken_invariant_has_the_same_cause_under_all_names() {
    let (shown, results) = same_under_all_names(
        "-t 2s -r 60 -f partition:primaries --fault-interval 800ms --opt mistake=disagrees",
    );
    assert!(shown["title"].as_str().unwrap().starts_with("Broken invariant"), "{}", shown["title"]);
    assert_tells(&results, &["became head in term 2", ": write ", ": copy ", " as entry "]);
}

#[test]
fn refusals_get_the_same_warning_under_all_names() {
    let (shown, _) = same_under_all_names("-t 10s -r 30 -f none --opt mistake=refuses");
    assert!(!shown["low service"].is_null(), "{shown:#}");
}

#[test]
fn a_rolling_partition_is_told_with_its_moves_and_every_leader() {
    let dir = project();
    let project = dir.path().join("a");
    let flags = "-n 5 -t 4s -r 30 --seed 1 -f partition:rolling --fault-interval 2s --opt mistake=disagrees";
    execute(&project, &format!("stormglass run target.toml {flags}")).with_code(1);
    let read = |file: &str| -> Vec<Json> {
        let text = fs::read_to_string(project.join("runs/latest").join(file)).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    };
    let elections: Vec<Json> = read("messages.jsonl").into_iter().filter(|it| it["leads"] == true).collect();
    let shown = shown(&project.join("runs/latest"), 0);
    let drawn = shown["leaders"].as_array().unwrap();
    assert!(elections.len() > 2 && read("history.jsonl").iter().any(|it| it["f"] == "partition-move"));
    for election in &elections {
        let node = election["node"].as_str().unwrap();
        let term: u64 = election["state"]["term"].as_str().unwrap().parse().unwrap();
        assert!(drawn.iter().any(|it| it["claims"][node] == term), "{election} is not in {drawn:?}");
    }
}
