//! The cause of lasting damage is the operation that did it.

use serde_json::Value as Json;

use super::Project;

#[test]
fn the_cause_follows_the_damaging_update_across_a_timer_and_not_the_read() {
    let project = Project::new("python");
    project.write("damaging.py", include_str!("../clients/damaging.py"));
    let target = "workloads = ['bank', 'counter', 'register']\n[simulation]\ncommand = 'python3 damaging.py'\ncas = false";
    project.write("target.toml", target);
    for (flags, status) in
        [("bank --seed 1", "info"), ("counter --seed 1", "info"), ("register --opt keys=1 --seed 2", "fail")]
    {
        project
            .execute(&format!("stormglass run target.toml -n 2 -c 2 -r 30 -t 1s -f none -w {flags}"))
            .with_code(1);
        let results: Json = serde_json::from_str(&project.read("runs/latest/results.json")).unwrap();
        let explanation = &results["explanation"];
        let operations = explanation["operations"].as_array().unwrap();
        let damaging = operations.iter().filter(|it| it["did_damage"] == true);
        assert_eq!(Vec::from_iter(damaging.map(|it| &it["status"])), [status], "{explanation:#}");
        let cause = explanation["cause"].to_string();
        assert!(cause.contains("n2 → n1: gave-up") && !cause.contains("n1 → n2: read"), "{explanation:#}");
    }
}
