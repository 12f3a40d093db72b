use std::path::Path;

use super::*;
use crate::adapter::service::{RestartPolicy, Service, StartStep};
use workloads::internal::Field;

const SHOP: &str = r#"
options.fsync = "always"
[node]
command = "shop"
restart = "on-failure"
env = { QUEUE = "{{ roles.queue.url }}", SENTINELS = "{{ roles.queue.sentinel.addresses | join(',') }}" }
[role.worker]
after = ["migrate"]
count = 2
[role.queue]
target = "redis"
count = 3
options = { appendfsync = "{{ opt.fsync }}" }
[role.migrate]
once = true
after = "queue"
[role.api]
port = 8000
restart = "no"
[client]
role = "api"
protocol = "http"
add = { path = "/orders/{{ element }}" }
elements = { path = "/charges", value = "json" }
"#;

fn read(text: &str) -> Result<ServiceTarget, String> {
    let top = Field::from_toml(Path::new("shop.toml"), text).map_err(|error| error.to_string())?;
    ServiceTarget::read(&top, text, Path::new("/shop"), crate::internal::built_in_target)
        .map_err(|it| it.to_string())
}

fn options(typed: &[(&str, &str)]) -> TargetOptions {
    let options = typed.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    TargetOptions { nodes: 6, options, ..TargetOptions::default() }
}

#[test]
fn the_role_that_serves_clients_has_the_first_nodes() {
    let names: Vec<_> =
        read(SHOP).unwrap().placeholder_cluster().iter().map(|it| it.name.to_string()).collect();
    assert_eq!(names, ["api-1", "worker-1", "worker-2", "queue-1", "queue-2", "queue-3"]);
}

#[test]
fn roles_start_in_the_order_of_the_file_and_after_their_dependencies() {
    let shop = read(SHOP).unwrap();
    let steps = shop.start_order(&shop.placeholder_cluster(), &options(&[])).unwrap();
    let names = steps.into_iter().map(|step| match step {
        StartStep::Servers(servers) => servers.role.name,
        StartStep::Once(name) => format!("once {name}"),
    });
    assert_eq!(Vec::from_iter(names), ["queue", "once migrate", "worker", "api"]);
}

#[test]
fn templates_know_the_addresses_of_the_other_roles() {
    let shop = read(SHOP).unwrap();
    let mut cluster = shop.placeholder_cluster();
    cluster.iter_mut().for_each(|node| node.log = Some("server.log".into()));
    let process = shop.process(&cluster[1], &cluster, Path::new("data"), &options(&[])).unwrap();
    let values: Vec<_> = process.env.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(values, ["redis://10.0.1.4:6379/0", "10.0.1.4:26379,10.0.1.5:26379,10.0.1.6:26379"]);
}

#[test]
fn a_typed_option_of_a_role_wins_over_its_template() {
    let shop = read(SHOP).unwrap();
    let fsync = |typed| {
        shop.options_of(&shop.parts[1], &options(typed)).unwrap().get("appendfsync").map(str::to_owned)
    };
    assert_eq!(fsync(&[("fsync", "no")]).unwrap(), "no");
    assert_eq!(fsync(&[("fsync", "no"), ("queue.appendfsync", "off")]).unwrap(), "off");
    let error = shop.validate(&options(&[("fsync", "never")])).unwrap_err().reason;
    assert!(error.starts_with("shop.toml:10: role.queue: --opt appendfsync=never"), "{error}");
}

#[test]
fn only_roles_with_a_command_inherit_the_restart_policy() {
    let shop: Arc<dyn Adapter> = Arc::new(read(SHOP).unwrap());
    let on_failure = RestartPolicy { after_success: false, delay: None };
    assert_eq!(shop.restart_policies("worker-2"), [("server".to_owned(), on_failure)]);
    assert_eq!(shop.restart_policies("api-1"), []);
    assert_eq!(shop.restart_policies("queue-1"), []);
}

#[test]
fn mistakes_name_the_role_and_the_line() {
    let cases = [
        ("after = \"queue\"", "after = \"queu\"", "shop.toml:16: role.migrate.after: unknown role `queu`"),
        (
            "after = \"queue\"",
            "after = \"worker\"",
            "wait for each other (worker after migrate after worker)",
        ),
        ("role = \"api\"", "role = \"web\"", "shop.toml:21: client.role: unknown role `web`"),
        ("role = \"api\"", "role = \"migrate\"", "runs only once"),
        (
            "target = \"redis\"",
            "target = \"rediss\"",
            "shop.toml:11: role.queue.target: unknown target `rediss`",
        ),
        ("target = \"redis\"", "target = \"postgres\"", "role.queue.count: expected an integer from 1 to 1"),
        ("appendfsync =", "apendfsync =", "redis has no such option"),
        ("count = 2", "count = 64", "more than 64 nodes"),
        ("command = \"shop\"", "", "role.worker: `command` is missing"),
        ("port = 8000", "", "client: `address` is missing"),
        ("[role.worker]", "[role.Worker]", "invalid role name"),
        ("[role.worker]", "[role.api-1]", "the name of a node of `api`"),
    ];
    for (right, wrong, expected) in cases {
        let error = read(&SHOP.replace(right, wrong)).err().unwrap_or_default();
        assert!(error.contains(expected), "{wrong}: {error}");
    }
}

#[test]
fn a_template_that_names_no_role_lists_the_roles() {
    let shop = read(&SHOP.replace("roles.queue.url", "roles.db.url")).unwrap();
    let error = shop.validate(&options(&[])).unwrap_err().reason;
    assert!(error.contains("shop.toml:6") && error.contains("api, queue, worker"), "{error}");
}
