//! The SQL targets with `--opt sql`.

use std::fs;

use crate::fixtures::binary;
use crate::program::{Ended, TestDir, finish, is_installed};

const FORMS: [&str; 11] = [
    "primary-key",
    "secondary-index",
    "predicate",
    "join",
    "upsert",
    "update",
    "delete-insert",
    "text-key",
    "number-key",
    "uuid-key",
    "old-rows",
];

fn run(dir: &TestDir, target: &str, flags: &str) -> Ended {
    finish(
        dir.run(&format!("{target} -r 0 -c 6 -t 3s --recovery-limit 3s --op-timeout 20s --seed 1 {flags}")),
    )
}

#[test]
fn an_unknown_form_is_refused_with_the_known_ones() {
    let ended = run(&TestDir::new(), "postgres", "--opt sql=join+merge").with_code(254);
    assert!(
        ended.stderr.contains("`merge` is no form") && ended.stderr.contains("delete-insert"),
        "{}",
        ended.stderr
    );
}

#[test]
fn live_an_anomaly_shows_its_statements_and_the_schema_can_change() {
    let dir = TestDir::new();
    let weak =
        "-w append --opt sql=varied --opt isolation=read-committed -f drill:schema --fault-interval 200ms";
    run(&dir, "postgres", weak).without_violation();
    assert!(dir.history().iter().any(|event| is_installed(event, "drill")));
    run(&dir, "postgres", &format!("{weak} --opt promise=serializable")).with_code(1);
    let report = fs::read_to_string(dir.latest().join("report.html")).unwrap();
    assert!(report.contains("FROM stormglass_by_"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn no_form_accuses_a_serializable_database() {
    let Some(mysql) = binary("mysql-8", "mysqld") else { return };
    let mysql = format!("mysql --opt bin={}", mysql.trim_end_matches("/mysqld"));
    for target in ["postgres", "mariadb", &mysql] {
        for (form, workload) in FORMS.iter().zip(["append", "bank", "rw-register"].iter().cycle()) {
            let flags =
                format!("-w {workload} --opt sql={form} --opt isolation=serializable -f drill:schema");
            run(&TestDir::new(), target, &format!("{flags} --fault-interval 500ms")).without_violation();
        }
    }
}
