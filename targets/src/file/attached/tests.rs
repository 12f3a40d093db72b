mod logins;
mod systems;

use super::products::Ports;
use super::*;
use crate::adapter::attachment::Activity;

fn service(name: &str, image: &str, command: &str) -> ServiceOutline {
    ServiceOutline {
        name: name.to_owned(),
        role: name.to_owned(),
        nodes: vec![format!("{name}-1")],
        image: image.to_owned(),
        command: shlex::split(command).unwrap(),
        ..ServiceOutline::default()
    }
}

/// `variables` has words of the form `NAME=value`.
fn with_variables(variables: &str, service: ServiceOutline) -> ServiceOutline {
    let pairs = variables.split_whitespace().filter_map(|word| word.split_once('='));
    ServiceOutline {
        environment: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        ..service
    }
}

fn with_file(path: &str, text: &str, mut service: ServiceOutline) -> ServiceOutline {
    service.files.insert(path.to_owned(), text.to_owned());
    service
}

fn after(needed: &str, service: ServiceOutline) -> ServiceOutline {
    ServiceOutline { needs: vec![needed.to_owned()], ..service }
}

fn attached(target: &str, services: &[ServiceOutline], named: &[&str]) -> Result<Attached, OptionError> {
    let named: Vec<NamedService> = named.iter().map(|name| name.parse().unwrap()).collect();
    let deployment = Deployment {
        services,
        named: &named,
        is_shared: false,
        is_for_tests: false,
        place: "compose.yaml",
        seed: 1,
    };
    attach(crate::internal::built_in_target(target).unwrap().as_ref(), None, &deployment)
}

#[test]
fn a_built_in_client_gets_its_servers_and_what_they_need_but_no_tools() {
    let services = [
        service("sentinel", "redis:7", "redis-sentinel /s.conf"),
        ServiceOutline {
            needs: vec!["dns".to_owned()],
            ..service("cache", "example.org/redis@sha256:1", "")
        },
        service("dns", "coredns", ""),
        service("redis-ui", "rediscommander/redis-commander", ""),
        ServiceOutline { is_built: true, ..service("redis-app", "", "") },
    ];
    let Attached { target, services, .. } = attached("redis", &services, &[]).unwrap();
    assert_eq!(services, ["sentinel", "cache", "dns"]);
    assert_eq!(Vec::from_iter(target.roles().iter().map(|role| &role.name)), ["cache", "sentinel", "dns"]);
    assert_eq!(target.serving_nodes(3), 1);
}

#[test]
fn among_unknown_images_the_one_that_waits_for_all_others_is_no_server() {
    let needs = vec!["n1".to_owned(), "n2".to_owned()];
    let control = ServiceOutline { needs, ..service("control", "own-control", "") };
    let services = [control, service("n1", "own-db", ""), service("n2", "own-db", "")];
    assert_eq!(attached("etcd", &services, &[]).unwrap().services, ["n1", "n2"]);
}

#[test]
fn a_setup_step_of_the_servers_runs_and_gets_no_fault() {
    let services = [
        service("db", "redis:7", ""),
        service("app", "own", ""),
        after("db", service("cluster_initiator", "own", "")),
        after("db", service("cli", "redis:7", "redis-cli --cluster create db:6379")),
        after("app", service("seed", "own", "")),
    ];
    let target = attached("redis", &services, &[]).unwrap().target;
    let roles = Vec::from_iter(target.roles().iter().map(|role| (role.name.as_str(), role.is_spared)));
    assert_eq!(roles, [("db", false), ("cluster_initiator", true), ("cli", true)]);
}

#[test]
fn named_services_replace_the_guess_and_must_exist() {
    let services = [service("a", "etcd", ""), service("b", "own", "")];
    assert_eq!(attached("etcd", &services, &["b:12379"]).unwrap().services, ["b"]);
    let error = attached("etcd", &services, &["c"]).err().unwrap();
    assert!(error.reason.starts_with("unknown service `c`"), "{error}");
    assert!("a:0".parse::<NamedService>().is_err() && ":1".parse::<NamedService>().is_err());
}

#[test]
fn the_clients_of_every_built_in_file_take_only_their_own_options() {
    for built_in in crate::file::built_in() {
        let name = built_in.about().name;
        let target = attached(name, &[service("db", "own", "")], &[]).unwrap().target;
        let options = crate::TargetOptions { nodes: 1, ..Default::default() };
        assert_eq!(target.validate(&options), Ok(()), "{name}");
        assert!(target.options().iter().all(|option| option.name != "bin"), "{name}");
    }
}

#[test]
fn ports_follow_the_programs_that_a_container_runs() {
    let ports = |listening: &[u16], commands: &[&str]| {
        let commands = commands.iter().map(|command| (*command).to_owned()).collect();
        let activity = Activity { listening: listening.to_vec(), commands, ..Activity::default() };
        let Ports { server, sentinel } = Product::of("redis").unwrap().ports_in(&activity, &[]);
        (server, sentinel)
    };
    assert_eq!(ports(&[7001, 17001], &["redis-server *:7001 [cluster]"]), (Some(7001), None));
    assert_eq!(ports(&[5000], &["/bin/redis-server *:5000 [sentinel]"]), (None, Some(5000)));
    assert_eq!(ports(&[6379, 9121, 26379], &["redis-server *:6379"]), (Some(6379), Some(26379)));
    assert_eq!(ports(&[8080], &["python3 app.py redis-server"]), (None, None));
}
