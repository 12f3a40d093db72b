//! Workload files: what they generate, and which ones are refused.

use std::collections::BTreeSet;
use std::time::Duration;

use checkers::{Budget, Value, Verdict};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};
use workloads::file::{Definition, FileWorkload};
use workloads::generator::phases;
use workloads::generator::simulate::{Response, Simulation, Trace};
use workloads::memory_kv::{MemoryFaults, MemoryKv};
use workloads::{Capability, GeneratorExt, Workload, WorkloadOptions};

const OPTIONS: WorkloadOptions = WorkloadOptions { concurrency: 3, nodes: 2, compare_and_set: true };

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Parses the workload files in a folder of `examples/`, in the order of their names.
fn files_in(folder: &str) -> Vec<Definition> {
    let entries = std::fs::read_dir(format!("{}/../examples/{folder}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let files: BTreeSet<String> = entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    let parse = |name: &str| {
        Definition::parse(name, name, &read(&format!("../examples/{folder}/{name}.toml"))).unwrap()
    };
    files.iter().filter_map(|file| file.strip_suffix(".toml")).map(parse).collect()
}

/// Parses the files that imitate the built-in workloads.
pub fn copies_of_built_in() -> Vec<Definition> {
    files_in("workloads/built-in")
}

/// Parses the TOML blocks of the manual's page, and the other files that it links to.
fn examples() -> Vec<Definition> {
    let parse = |block: &str| {
        let (name, _) = block.trim_start_matches("# ").split_once(".toml").unwrap();
        Definition::parse(name, name, block.split_once("```").unwrap().0).unwrap()
    };
    let page = read("../docs/own/workloads-and-models.md");
    // `ci/samples` and `ci/examples/run` run the files that name programs.
    let has_no_program = |block: &&str| !block.split_once("```").unwrap().0.contains("python3");
    page.split("```toml\n").skip(1).filter(has_no_program).map(parse).chain(files_in("workloads")).collect()
}

fn example(name: &str) -> FileWorkload {
    examples().iter().find(|it| it.name() == name).unwrap().build()
}

/// Parses a workload that may send anything.
fn unchecked(text: &str) -> FileWorkload {
    Definition::parse("w", "w.toml", &format!("check.command = ['true']\n{text}")).unwrap().build()
}

/// Runs all phases. Without a store, `no` fails, `crash` is an `info`, and others answer their request.
fn run(workload: &FileWorkload, load: u64, store: Option<MemoryKv>) -> Trace {
    let load = workload.generator(&OPTIONS).limit(load).boxed();
    let all = [workload.setup_generator(&OPTIONS), Some(load), workload.final_generator(&OPTIONS)];
    let mut all = phases(all.into_iter().flatten().collect());
    Simulation::with_clients(OPTIONS.concurrency).run(&mut all, |call, _| {
        match (&store, call.op.f.as_str()) {
            (Some(store), _) => Response::new(Duration::from_millis(1), store.perform(call.op)),
            (_, "no") => Response::fail_after_ms(1),
            (_, "crash") => Response::info_after_ms(1),
            _ => Response::ok_after_ms(1),
        }
    })
}

fn verdicts(workload: &FileWorkload, trace: &Trace) -> Vec<Verdict> {
    let history = trace.history().unwrap();
    workload.checkers().iter().map(|checker| checker.check(&history, &Budget::default()).verdict).collect()
}

/// Checks each paragraph of a file, whose first line is a comment with the start of the expected result.
fn assert_cases(file: &str, result: impl Fn(&str) -> String) {
    let mut wrong = Vec::new();
    for case in read(&format!("tests/files/{file}")).split("\n\n") {
        let (expected, text) = case.trim_start_matches("# ").split_once('\n').unwrap();
        let found = result(text);
        if !found.starts_with(expected) {
            wrong.push(format!("{case}\nfound: {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

fn problem(text: &str) -> Result<(), String> {
    let workload = Definition::parse("w", "w", text).map_err(|error| error.to_string())?.build();
    workload.validate(OPTIONS.concurrency, false)?;
    workload.require(Capability::ALL, false).map_err(|error| error.to_string())
}

#[test]
fn steps_send_the_expected_operations_at_the_expected_times() {
    assert_cases("schedules.txt", |text| {
        run(&unchecked(text), 6, None).calls().join("; ").replace(" null", "") + "."
    });
}

#[test]
fn mistakes_are_refused_with_their_location() {
    assert_cases("mistakes.txt", |text| problem(text).err().unwrap_or_default());
}

#[test]
fn a_dry_run_accepts_unique_answers_and_disabled_operations() {
    for text in [
"extends = 'kafka'
         load = [{ inherit = true }, { f = 'poll', value = { key = 'other', from = 0 } }]",
        "extends = { workload = 'register', cas = false }\ncheck.model = 'per-key-register'",
        "check = { checker = 'set', ignore = 'generate' }
         load = { each = 'client', sequence = [{ f = 'generate', until = 'ok' }, { f = 'add', value = '$id' }] }
         final.f = 'read'
         values.id = { answer = 'generate', default = 0 }",
    ] {
        assert_eq!(problem(text), Ok(()));
    }
}

#[test]
fn workloads_of_other_tools_can_be_expressed() {
    for definition in Definition::parse_tables("others.toml", &read("tests/files/others.toml")).unwrap() {
        let workload = definition.build();
        assert_eq!(workload.validate(OPTIONS.concurrency, true), Ok(()));
        assert!(run(&workload, 200, None).invocations().count() >= 200, "{}", workload.name());
    }
}

#[test]
fn the_manual_s_examples_pass_a_correct_store_and_catch_a_lossy_one() {
    for definition in examples() {
        let name = definition.name();
        assert_eq!(definition.build().validate(OPTIONS.concurrency, false), Ok(()));
        // The store has no locks. The tests of the command line run this file on a server.
        if name == "fenced-writes" {
            continue;
        }
        for (loss, expected) in [(0.0, Verdict::Valid), (0.3, Verdict::Invalid)] {
            let faults = MemoryFaults { lost_writes: loss, lost_adds: loss, ..MemoryFaults::default() };
            let workload = definition.build();
            let found = verdicts(&workload, &run(&workload, 1000, Some(MemoryKv::with_faults(faults, 1))));
            assert!(
                found[0] == expected && found[1..].iter().all(|it| *it == Verdict::Valid),
                "{name}: {found:?}"
            );
        }
    }
}

#[test]
fn random_values_cover_their_domain_and_keep_their_constraints() {
    let workload = unchecked(
        "load = [{ f = 'a', value = ['$x', '$y', '$some'], weight = 9 }, { f = 'b', value = '$p' }]
         values.x = { range = [1, 3] }
         values.y = { range = [1, 3], except = '$x' }
         values.p = { pick = [1, 2, 3], weights = [0, 1, 0] }
         values.some = { list = '$x', length = [1, 3], distinct = true }",
    );
    let trace = run(&workload, 1000, None);
    let (a, b): (Vec<_>, Vec<_>) = trace.invocations().partition(|event| event.f == "a");
    assert!((70..130).contains(&b.len()) && b.iter().all(|event| event.value == Value::Int(2)));
    let triples = a.iter().map(|event| event.value.as_triple().unwrap());
    let (pairs, lists): (BTreeSet<_>, BTreeSet<_>) = triples.map(|(x, y, list)| ((x, y), list)).unzip();
    assert_eq!((pairs.len(), lists.len()), (6, 3 + 6 + 6));
}

#[test]
fn options_are_typed_and_select_checks() {
    let mut adds = example("adds");
    assert_eq!(adds.set("reads", "old").unwrap_err(), "reads=old: expected one of: fresh, stale");
    assert!(adds.set("pause", "5x").unwrap_err().contains("load[1].stagger: `5x` is not a duration"));
    adds.set("reads", "stale").unwrap();
    assert_eq!(adds.checkers()[0].name(), "set-full");
    assert_eq!(adds.option_values(), json!({"pause": "500ms", "reads": "stale"}));
    for cas in [false, true] {
        let mut extended = example("register-and-hot-key");
        extended.set("cas", &cas.to_string()).unwrap();
        assert_eq!(run(&extended, 100, None).invocations().any(|event| event.f == "cas"), cas);
    }
}

#[test]
fn own_operations_are_described_and_imply_no_capability() {
    let workload = unchecked(
        "read_only = 'peek'\nblocking = 'peek'\nidempotent = 'create'\nsetup.f = 'create'\nload = [{ f = 'peek' }, { f = 'add', value = 1 }]",
    );
    let operations = workload.operations();
    let found: Vec<_> = operations.iter().map(|it| (it.name(), it.read_only, it.idempotent)).collect();
    assert_eq!(found, [("create", false, true), ("peek", true, false), ("add", false, false)]);
    assert_eq!(Vec::from_iter(operations.iter().map(|it| it.blocking)), [false, true, false]);
    assert_eq!(workload.requires(), []);
}

#[test]
fn a_value_that_fails_late_and_a_program_that_did_not_run_are_unknown() {
    let workload =
        unchecked("load = { f = 'a', value = '$n' }\nvalues.n.sum = ['$unique', 9223372036854775700]");
    assert_eq!(verdicts(&workload, &run(&workload, 200, None)), [Verdict::Unknown; 2]);
}

#[test]
fn a_final_phase_that_is_cut_off_is_reported() {
    for (limit, is_cut_off) in [(5, true), (100, false)] {
        let workload = example("bursts");
        let mut reads = workload.final_generator(&OPTIONS).unwrap().limit(limit);
        _ = Simulation::with_clients(OPTIONS.concurrency).run(&mut reads, |_, _| Response::ok_after_ms(1));
        assert_eq!(workload.unfinished_final().is_some(), is_cut_off);
    }
}

#[test]
fn a_check_of_progress_needs_the_end_of_the_run_also_for_each_key() {
    let definition = Definition::parse("w", "w", "check = 'per-key-lock-progress'").unwrap();
    assert!(definition.build().checkers()[0].needs_the_end());
}

#[test]
fn a_stored_definition_generates_the_same_operations() {
    for definition in copies_of_built_in() {
        let stored = Definition::from_json("w", "plan.json", &definition.to_json()).unwrap();
        let calls = |it: &Definition| run(&it.build(), 50, Some(MemoryKv::new())).calls();
        assert_eq!(calls(&stored), calls(&definition));
    }
}

#[test]
fn oversized_files_are_refused() {
    let chain = |length: usize, link: &str| {
        let links =
            (0..length).map(|n| format!("values.v{n} = {}\n", link.replace('N', &format!("v{}", n + 1))));
        format!("load = {{ f = 'a', value = '$v0' }}\nvalues.v{length} = 1\n{}", links.collect::<String>())
    };
    for (text, expected) in [
        ("#".repeat(2 << 20), "larger than 1 MiB"),
        (format!("load = {}{}", "[".repeat(40), "]".repeat(40)), "32 levels"),
        (format!("load = {}", "[".repeat(50_000)), "w:1: "),
        ("[[load]]\nf = 'a'\n".repeat(501), "500 steps"),
        (chain(150, "'$N'"), "32 levels"),
        (chain(12, "['$N', '$N', '$N', '$N', '$N', '$N']"), "100000 parts"),
        (chain(25, "'${N}${N}${N}${N}'"), "100000 parts"),
    ] {
        let found = problem(&text).unwrap_err();
        assert!(found.contains(expected), "{found}");
    }
}

fn mutate(json: &mut Json, rng: &mut ChaCha8Rng) {
    let values = json!([
        0,
        1,
        -1,
        3,
        i64::MAX,
        i64::MIN,
        true,
        "",
        "$key",
        "$unique",
        "key",
        "1ms",
        "50%",
        "client",
        "ok",
        [],
        {},
        [0]
    ]);
    let keys =
        ["limit", "repeat", "clients", "each", "until", "for_each", "same", "delay", "except", "weight"];
    let value = values.as_array().unwrap().choose(rng).unwrap().clone();
    let (index, descends) = (rng.random_range(0..1000), rng.random_bool(0.8));
    match json {
        Json::Array(items) if descends && !items.is_empty() => {
            let index = index % items.len();
            mutate(&mut items[index], rng);
        }
        Json::Object(entries) if descends && !entries.is_empty() => {
            let index = index % entries.len();
            mutate(entries.values_mut().nth(index).unwrap(), rng);
        }
        Json::Object(entries) => drop(entries.insert(keys[index % keys.len()].to_owned(), value)),
        other => *other = value,
    }
}

#[test]
fn a_changed_example_runs_or_is_refused() {
    let all = [examples(), copies_of_built_in()].concat();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..300 {
        let mut json = all.choose(&mut rng).unwrap().to_json();
        mutate(&mut json, &mut rng);
        match Definition::from_json("w", "w.toml", &json).map(|definition| definition.build()) {
            Ok(workload) if workload.validate(OPTIONS.concurrency, true).is_ok() => {
                assert!(run(&workload, 20, Some(MemoryKv::new())).invocations().count() >= 20, "{json}");
            }
            Ok(_) => {}
            Err(error) => assert!(error.to_string().starts_with("w.toml: "), "{error}"),
        }
    }
}
