//! The reference stores as users meet them: as real processes, before a run of a workload file, and in `try`.
//!
//! `src/reference_table` has every workload and behavior, in simulation.

use crate::client_programs::{PROGRAMS, PYTHON};
use crate::program::{Ended, TestDir, finish, stormglass};

/// Each behavior with a workload that it concerns, and the anomaly or else the exit code.
const CASES: [(&str, &str, Result<i32, &str>); 20] = [
    ("correct", "lock --opt read-write=true --opt stalls=idle", Ok(0)),
    ("lagging-replica", "set --opt promise=durable --recovery-limit 60s", Ok(0)),
    ("late-requests", "counter --op-timeout 1s", Ok(0)),
    ("holds-messages", "queue --opt settle=0 --recovery-limit 60s", Ok(0)),
    ("long-holds", "lock --opt reentrant=true --opt stalls=idle", Ok(0)),
    ("repeats-and-deletes", "watch", Ok(0)),
    ("any-order", "monotonic", Ok(0)),
    ("forgets-writes", "convergence --opt settle=0", Err("lost")),
    ("loses-writes", "set --opt promise=acknowledged", Err("lost")),
    ("never-replicates", "set --opt promise=durable", Err("lost")),
    ("empty-node", "atomic-commit --opt settle=0", Err("lost")),
    ("stale-node", "monotonic", Err("lost")),
    ("applies-twice", "counter", Err("above-upper-bound")),
    ("applies-refused", "append", Err("G1a")),
    ("invents-values", "register", Err("unwritten-value")),
    ("reorders-log", "monotonic", Err("value-order")),
    ("no-isolation", "unique-ids", Err("duplicated")),
    ("grants-twice", "election", Err("two-leaders")),
    ("stops-answering", "register --op-timeout 1s", Ok(3)),
    ("never-finishes", "atomic-commit --opt settle=0 --op-timeout 1s", Err("stuck-transaction")),
];

fn anomaly(ended: &Ended) -> String {
    ended.json()["headline"]["anomaly"].as_str().unwrap_or_default().to_owned()
}

fn run(behavior: &str, workload: &str) -> Ended {
    let dir = TestDir::new();
    let limit = if workload.contains("--recovery-limit") { "" } else { "--recovery-limit 4s " };
    // The store departs from a correct one within these operations. Where they time out, each takes long.
    let (operations, timeout) =
        if workload.contains("--op-timeout") { (30, "") } else { (100, "--op-timeout 20s ") };
    let mut run = dir.run(&format!(
        "reference --opt behavior={behavior} -w {workload} {limit}{timeout}-f none -c 6 -r 200 -t 2s \
         --min-operations {operations} --seed 1 --json"
    ));
    run.args(["--client", &format!("{PYTHON} -S {PROGRAMS}/reference_client.py")]);
    finish(run)
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn real_processes_behind_a_client_program_get_the_same_verdicts() {
    std::thread::scope(|scope| {
        for cases in CASES.chunks(5) {
            scope.spawn(move || {
                for (behavior, workload, expected) in cases {
                    let ended = run(behavior, workload).with_code(expected.unwrap_or(1));
                    assert_eq!(anomaly(&ended), expected.err().unwrap_or_default(), "{behavior}");
                }
            });
        }
    });
}

/// Only a client program can send the deletes of a workload file.
#[test]
fn live_repeated_values_and_deletes_keep_read_your_writes() {
    let dir = TestDir::new();
    let file = dir.file(
        "deletes.toml",
        "extends = { workload = 'register', cas = false, promise = 'read-your-writes' }\n\
         load = [{ inherit = true }, { f = 'write', value = ['k', '$value'], weight = 2 },\n\
         { f = 'write', value = ['k', '$null'] }, { f = 'read', value = ['k', '$null'], weight = 3 }]\n\
         [values]\nvalue = { range = [1, 3] }\n",
    );
    run("correct", &file).with_code(0);
}

#[test]
fn the_correct_store_stays_correct_under_faults() {
    let dir = TestDir::new();
    for workload in ["register", "lock"] {
        let flags =
            format!("explore reference -w {workload} -f kill,partition,network -t 4s -r 50 --seeds 3 --out");
        finish(stormglass(flags.split(' ').chain([dir.path().to_str().unwrap()]))).with_code(0);
    }
}

fn run_file(text: &str, behavior: &str) -> Ended {
    let dir = TestDir::new();
    let file = dir.file("mine.toml", text);
    finish(dir.run(&format!(
        "reference --backend simulated --opt behavior={behavior} -w {file} -f none -t 300ms --seed 1"
    )))
}

const KEYS: &str = "[values]\nkey = { range = [0, 3], prefix = 'k' }\n";

fn registers(written: &str, read_key: &str) -> String {
    format!(
        "check = {{ model = 'per-key-register' }}\n\
         load = [{{ f = 'write', value = ['$key', {written}] }}, {{ f = 'read', value = ['{read_key}', '$null'] }}]\n"
    )
}

#[test]
fn a_workload_file_that_detects_nothing_is_refused_with_the_likely_cause() {
    let constant = "setup = [{ f = 'write', value = ['x', 1] }]\n".to_owned()
        + &registers("1", "x").replace("$key", "x");
    let lists = "check = 'list-append'\nload = [{ f = 'txn', value = [['append', '$key', '$unique'], ['r', 'key', '$null']] }]\n";
    let zeros = "check = 'per-key-counter'\n\
                 load = [{ f = 'increment', value = ['$key', 0] }, { f = 'read', value = ['$key', '$null'] }]\n";
    for (text, cause) in [
        (registers("'$unique'", "key") + KEYS, "a variable needs a `$`"),
        (lists.to_owned() + KEYS, "reads only others, such as \"key\""),
        (constant, "every change has the value 1"),
        (zeros.to_owned() + KEYS, "every change has the value 0"),
    ] {
        let said =
            run_file(&text, "correct").with_code(254).stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.contains("detects no broken store") && said.contains(cause), "{said}");
    }
}

#[test]
fn a_workload_file_whose_reads_rarely_meet_a_write_is_accepted() {
    run_file(&(registers("'$unique'", "$key") + KEYS), "correct").with_code(0);
    run_file(&(registers("'$unique'", "$key") + &KEYS.replace('3', "200000")), "correct").without_violation();
}

#[test]
fn a_workload_file_that_checks_only_the_progress_of_a_lock_is_accepted() {
    let load =
        "[[load]]\neach = 'process'\nsequence = [{ f = 'acquire', until = 'ok' }, { f = 'release' }]\n";
    run_file(&format!("check = 'lock-progress'\n{load}"), "correct").without_violation();
}

#[test]
fn a_bank_without_a_read_before_the_first_transfer_has_its_final_balances_checked() {
    let text = "check = { workload = 'bank' }\nsetup = [{ f = 'open', value = { a = 50, b = 50 } }]\n\
                load = [{ f = 'transfer', value = { from = 'a', to = 'b', amount = 1 } },\n\
                { f = 'transfer', value = { from = 'b', to = 'a', amount = 2 } }]\n\
                final = [{ f = 'read', value = { a = '$null', b = '$null' } }]\n";
    run_file(text, "correct").with_code(0);
    assert!(run_file(text, "forgets-writes").with_code(1).stdout.contains("Final balance"));
}

#[test]
fn try_lists_what_a_workload_detects() {
    let dir = TestDir::new();
    let out = dir.path().join("out");
    let flags = "try reference -w unique-ids --op-timeout 500ms --json --out".split(' ');
    let ended = finish(stormglass(flags.chain([out.to_str().unwrap()])));
    let section = &ended.json()["tests"][0];
    let has = |list: &str, name: &str| section[list].as_array().unwrap().iter().any(|it| it == name);
    assert!(has("detects", "forgets-writes") && has("misses", "reorders-log"), "{section}");
    assert!(ended.stderr.contains("detects these broken stores: forgets-writes"), "{}", ended.stderr);
}
