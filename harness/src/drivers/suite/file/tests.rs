use super::*;

fn suite(text: &str) -> Result<Suite, String> {
    // 2026-11-21.
    let now = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_795_222_568);
    let parsed = SuiteFile::parse(Path::new("s.toml"), text, now);
    parsed.map(|file| file.suite).map_err(|error| SuiteError::in_field(error).to_string())
}

#[test]
fn bug_patterns_expand_to_runs_and_controls() {
    let suite =
        suite("title = \"t\"\n[[bugs]]\nnames = [\"raft.*\"]\nruns = 10\nleast = 8\ncontrols = 3").unwrap();
    let case = suite.cases.iter().find(|case| case.name == "raft.leader-reads-locally").unwrap();
    assert_eq!((case.runs(), case.least, case.controls), (10, 8, 3));
    assert_eq!(case.run[..case.control.len()], case.control);
    assert_eq!(case.run[case.control.len()..], ["--bug", "raft.leader-reads-locally"]);
    assert_eq!(case.expected.to_string(), "invalid:stale-read");
}

#[test]
fn errors_name_their_line() {
    let case = |lines: &str| format!("title = \"t\"\n[[case]]\nname = \"a\"\n{lines}\n");
    let run = "run = \"raft-kv --time-limit 1s --faults none\"";
    let valid = case(&format!("{run}\nexpect = \"valid\""));
    let known = |lines: &str| format!("{valid}[[known]]\nlink = \"x\"\n{lines}");
    for (text, expected) in [
        (case(&format!("{run}\nexpect = \"invald\"")), "s.toml:5: unknown expectation `invald`"),
        (case(&format!("{run}\nexpect = \"invalid:lots\"")), "s.toml:5: unknown anomaly `lots`"),
        (
            case("run = \"raft-vk\"\nexpect = \"valid\""),
            "s.toml:4: unknown target `raft-vk` (did you mean `raft-kv`?)",
        ),
        (case("run = \"raft-kv --tme-limit 1s\"\nexpect = \"valid\""), "s.toml:4: unexpected argument"),
        (case("run = \"raft-kv --seed 1\"\nexpect = \"valid\""), "s.toml:4: --seed"),
        (case(&format!("{run}\nexpect = \"valid\"\nat_least = 3")), "s.toml:3: cannot require 3 of 1 runs"),
        (case(&format!("{run}\nexpect = \"valid\"\nseeds = [1, 1]")), "s.toml:3: duplicate seed"),
        (case(&format!("{run}\nexpect = \"valid\"\nsedes = 3")), "unknown field `sedes`"),
        (format!("{valid}{}", &valid[12..]), "duplicate case name `a`"),
        ("title = \"t\"".to_owned(), "s.toml:1: the suite has no cases"),
        ("title = \"t\"\n[[bugs]]\nnames = [\"rift.*\"]".to_owned(), "s.toml:3: no bug matches `rift.*`"),
        (known("case = \"b\"\nanomaly = \"lost\"\nuntil = \"2027-01-01\""), "s.toml:8: no case matches `b`"),
        (known("case = \"a\"\nanomaly = \"lots\"\nuntil = \"2027-01-01\""), "s.toml:9: unknown anomaly"),
        (known("case = \"a\"\nanomaly = \"lost\"\nuntil = \"soon\""), "s.toml:10: `soon` is not a date"),
    ] {
        let error = suite(&text).unwrap_err();
        assert!(error.contains(expected), "{error}\nshould say\n{expected}");
    }
}

const MATRIX: &str = r#"title = "t"
[[matrix]]
targets = ["raft-kv", "quorum-kv"]
workloads = ["register", "election"]
faults = ["none", "partition,kill"]
run = "--fault-interval 1s --time-limit 5s"
seeds = [3, 9]
except = [{ case = "quorum-kv/*/none", expect = "invalid:stale-read" }, { case = "raft-kv/election/none", skip = "dull" }]
[[known]]
case = "raft-kv/*"
anomaly = "lost-write"
link = "https://example.org/7"
until = "2026-11-20"
"#;

#[test]
fn matrix_expands_to_every_supported_combination() {
    let all = suite(MATRIX).unwrap();
    let names: Vec<&str> = all.cases.iter().map(|case| case.name.as_str()).collect();
    assert_eq!(
        names,
        [
            "raft-kv/register/none",
            "raft-kv/register/partition,kill",
            "raft-kv/election/partition,kill",
            "quorum-kv/register/none",
            "quorum-kv/register/partition,kill",
        ]
    );
    let [first, .., third, _] = &all.cases[..] else { panic!("five cases") };
    assert_eq!(
        first.run,
        [
            "raft-kv",
            "--workload",
            "register",
            "--faults",
            "none",
            "--fault-interval",
            "1s",
            "--time-limit",
            "5s"
        ]
    );
    assert_eq!((first.seeds.as_slice(), first.least, first.seconds), (&[3, 9][..], 2, 7.0));
    assert_eq!(third.expected.to_string(), "invalid:stale-read");
    assert!(first.known[0].expired && third.known.is_empty());
    let (before, after) = MATRIX.split_once("except = ").unwrap();
    let after = after.split_once('\n').unwrap().1;
    let unsupported = format!("{before}{after}").replace("\"raft-kv\", ", "");
    assert!(suite(&unsupported).unwrap_err().contains("s.toml:3: `election` has no supported combination"));
}

#[test]
fn former_keys_are_aliases() {
    let current = MATRIX.replace("except =", "at_least = 1\nexcept =");
    let former = MATRIX.replace("except =", "least = 1\nbut =");
    assert_eq!(format!("{:?}", suite(&former).unwrap()), format!("{:?}", suite(&current).unwrap()));
}
