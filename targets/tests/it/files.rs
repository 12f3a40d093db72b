//! Errors in target files name the line, the field and the remedy.

use std::fs;

use targets::endpoints::{Endpoints, Kind};
use targets::file::load;
use targets::{NodeAddress, Target, TargetOptions};

use crate::cluster::examples;

/// A valid file. The expected errors refer to its line numbers.
const VALID: &str = r#"name = "my-store"
max_nodes = 5
[ports]
client = 7000
[options.mode]
default = "fast"
values = ["fast", "safe"]
[peers]
each = "{{ peer.name }}={{ peer.ip }}:7001"
[node]
command = "./my-store"
args = ["--peers={{ peers }}", "--mode={{ opt.mode }}"]
ready = { tcp = "{{ node.client_ip }}:{{ ports.client }}" }
[node.files]
"conf/my.conf" = """
id = {{ node.index }}
dir = {{ node.data }}
"""
[client]
protocol = "redis"
address = "{{ node.client_ip }}:{{ ports.client }}"
"#;

/// Validates a file for three nodes. Returns the error message, or `"nothing"`.
fn error_of(text: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my-store.toml");
    fs::write(&path, text).unwrap();
    let options = TargetOptions { nodes: 3, ..TargetOptions::default() };
    let message = match load(&path) {
        Err(error) => error.to_string(),
        Ok(target) => match target.validate(&options) {
            Err(error) => error.to_string(),
            Ok(()) => "nothing".to_owned(),
        },
    };
    message.replace(&format!("{}/", dir.path().display()), "")
}

#[test]
fn accepts_valid_file() {
    assert_eq!(error_of(VALID), "nothing");
}

#[test]
fn errors_name_the_line_and_the_remedy() {
    for (right, wrong, expected) in [
        (
            "max_nodes = 5",
            "max_nods = 5",
            "my-store.toml:2: max_nods: unknown field `max_nods` (did you mean `max_nodes`?); expected one of: name, summary, workloads, workload, scenario, api_operations, \
             workload_defaults, changed_settings, min_nodes, max_nodes, default_nodes, independent_servers, redelivers_within, ports, options, peers, node, nodes, role, cluster, client, \
             primary, membership, packages, fault, version, hunt, availability",
        ),
        (
            "command = \"./",
            "comand = \"./",
            "my-store.toml:11: node.comand: unknown field `comand` (did you mean `command`?); expected one of: command, args, env, files, \
             logs, ready, stop, init, path, inherit_env, non_root, process, restart, restart_delay",
        ),
        (
            "= 7000",
            "= \"http\"",
            "my-store.toml:4: ports.client: expected an integer from 1 to 65535, not \"http\"",
        ),
        (
            "= 7000",
            "= 70000",
            "my-store.toml:4: ports.client: expected an integer from 1 to 65535, not 70000",
        ),
        (
            "{{ node.data }}",
            "{{ node.dir }}",
            "my-store.toml:17: node.files.conf/my.conf: `node.dir` is undefined; expected one of: \
             announced_ip, client_ip, data, index, ip, joins, name",
        ),
        (
            "{{ opt.mode }}",
            "{{ opt.mod }}",
            "my-store.toml:12: node.args[1]: `opt.mod` is undefined; expected one of: mode",
        ),
        (
            "{{ opt.mode }}",
            "{{ opt.mode }",
            "my-store.toml:12: node.args[1]: invalid template: unexpected `}`, expected end of variable block",
        ),
        (
            "[peers]\neach = \"{{ peer.name }}={{ peer.ip }}:7001\"",
            "",
            "my-store.toml:11: node.args[0]: `peers` is undefined; define its format, for example [peers] \
             each = \"{{ peer.ip }}:7000\"",
        ),
        (
            "address = \"{{ node.client_ip }}",
            "address = \"127.0.0.1",
            "my-store.toml:21: client.address: n1 and n2 have the same address `127.0.0.1:7000`; use {{ \
             node.client_ip }} in it",
        ),
        (
            "max_nodes = 5",
            "max_nodes = 1",
            "my-store.toml:2: max_nodes: this target supports 1 node, not 3; use --nodes 1",
        ),
        (
            "\"conf/my.conf\"",
            "\"../my.conf\"",
            "my-store.toml:15: node.files.../my.conf: `../my.conf` is not a path inside the node's \
             directory",
        ),
        (
            "{ tcp",
            "{ udp",
            "my-store.toml:13: node.ready.udp: unknown field `udp`; expected one of: tcp, http, contains, \
             log, command, within, timeout",
        ),
        (
            "default = \"fast\"",
            "default = \"slow\"",
            "my-store.toml:6: options.mode.default: the default `slow` is not listed in `values`",
        ),
        (
            "name = \"my-store\"",
            "name = \"My store\"",
            "my-store.toml:1: name: `My store` is not a valid target name; use up to 40 lowercase \
             letters, digits, - and _",
        ),
        (
            "command = \"./my-store\"\n",
            "",
            "my-store.toml:10: node: `command` is missing; set it to the server program",
        ),
        (
            "[peers]",
            "[nodes.first]\nstop = \"SIGINT\"\n[peers]",
            "my-store.toml:8: nodes.first: invalid node name; expected n1, n2, and so on",
        ),
        (
            "[client]",
            "[membership]\npeer = \"http://{{ node.ip }}:1\"\n[client]",
            "my-store.toml:19: membership: `list` is missing; set it to a command, as a list, that prints the members \
             that the node `via` knows",
        ),
        (
            "protocol = \"redis\"",
            "protocol = \"http\"\nread = { path = \"/\" }\nwrite = { path = \"/\", absent = [404] }",
            "my-store.toml:22: client.write.absent: `absent` is only allowed for `read` and `elements`; \
             if this status means that the write was rejected, list it in `fail`",
        ),
        ("[ports]", "[ports", "my-store.toml:3: unclosed table, expected `]`"),
    ] {
        assert!(VALID.contains(right), "{right}");
        assert_eq!(error_of(&VALID.replacen(right, wrong, 1)), expected);
    }
}

#[test]
fn every_table_reads_durations_alike() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my-store.toml");
    let template = "redelivers_within = T\nfault.a = { begin = 'true', timeout = T, seen_within = T }\n\
        node = { command = 'db', init = { command = 'true', within = T }, ready = { log = 'up', within = T, timeout = T } }\n\
        client = { protocol = 'redis', address = '{{ node.ip }}:1' }\nprimary = { command = ['true'], within = T }\n\
        cluster = { barrier = { command = ['true'], within = T, timeout = T }, keep.within = T }\n\
        workload.w = { check = 'set', load = { f = 'add', value = '$unique', delay = T }, final.f = 'read' }";
    for (written, ms) in
        [("6", 6000), ("'6'", 6000), ("1.5", 1500), ("'1.5s'", 1500), ("'0.1m'", 6000), ("'50ms'", 50)]
    {
        fs::write(&path, template.replace('T', written)).unwrap();
        let target = load(&path).unwrap();
        let about = targets::adapter::Adapter::about(&target);
        let fault = targets::file::load_faults(&path).unwrap().remove(0);
        let read = [about.ready_within, about.redelivers_within, fault.timeout, fault.seen_within];
        assert_eq!(read.map(|time| time.as_millis()), [ms; 4], "{written}");
    }
}

#[test]
fn validates_peer_urls_and_joining_arguments() {
    let etcd = VALID.replace("\"redis\"", "\"etcd\"");
    let with = |peer: &str| error_of(&format!("{etcd}[membership]\npeer = \"{peer}\"\n"));
    assert_eq!(with("http://{{ node.ip }}:1"), "nothing");
    let shared = "my-store.toml:23: membership.peer: n1 and n2 have the same address `http://a:1`; use {{ \
         node.ip }} in it";
    assert_eq!(with("http://a:1"), shared);
    let joining = "{% if node.joins %}{{ node.nonsense }}{% endif %}";
    let etcd = etcd.replace("--mode=", &format!("{joining}--mode="));
    let rejected = error_of(&format!("{etcd}[membership]\npeer = \"http://{{{{ node.ip }}}}:1\"\n"));
    assert!(
        rejected.starts_with("my-store.toml:12: node.args[1]: `node.nonsense` is undefined"),
        "{rejected}"
    );
}

#[test]
fn rejects_log_probe_without_a_readable_log() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my-store.toml");
    fs::write(
        &path,
        VALID.replace("{ tcp = \"{{ node.client_ip }}:{{ ports.client }}\" }", "{ log = \"up\" }"),
    )
    .unwrap();
    let target = load(&path).unwrap();
    let local = std::net::Ipv4Addr::LOCALHOST.into();
    let node = NodeAddress { name: "n1".into(), peer: local, client: local, log: None };
    let process = |node: &NodeAddress| {
        target.process(node, std::slice::from_ref(node), "data".as_ref(), &TargetOptions::default())
    };
    let rejected = process(&node).unwrap_err().reason;
    assert!(
        rejected.contains("my-store.toml:13: node.ready.log: the logs of nodes in containers"),
        "{rejected}"
    );
    assert!(process(&NodeAddress { log: Some(dir.path().join("server.log")), ..node }).is_ok());
}

#[test]
fn docs_have_valid_examples_and_cover_every_field() {
    let page = |name| fs::read_to_string(examples().join("../../docs").join(name)).unwrap();
    let docs = page("own/target-files.md") + &page("reference/membership.md");
    let blocks: Vec<&str> =
        docs.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let block = |start: &str| *blocks.iter().find(|block| block.starts_with(start)).expect(start);
    let inline = |start: &str| docs.split('`').find(|span| span.starts_with(start)).expect(start);
    assert_eq!(error_of(block("# mystore.toml")), "nothing");
    // The other blocks are fragments.
    let http = "protocol = \"http\"\nwrite = { path = \"/\" }";
    let http = VALID.replace("protocol = \"redis\"", http);
    let settings = format!("[changed_settings]\n{}\n", inline("sync-mode ="));
    assert_eq!(
        error_of(&[http.as_str(), &settings, block("[cluster]"), block("[client.read]")].concat()),
        "nothing"
    );
    let with_option = format!(
        "options.isolation = 'serializable'\nnode.command = 'db'\nclient = {{ protocol = 'mysql', address = '{{{{ node.ip }}}}:1' }}\n{}",
        block("[workload_defaults]")
    );
    assert_eq!(error_of(&with_option), "nothing");
    // Every field that an "unknown field" error lists must be documented.
    let http = format!("{http}[client.read]\npath = \"/\"\n");
    let http = format!("{http}[membership]\npeer = \"\"\n");
    for table in ["", "[peers]\n", "[node]\n", "[client]\n", "[client.read]\n", "[membership]\n"] {
        let message = error_of(&http.replacen(table, &format!("{table}nonsense = 1\n"), 1));
        let fields = message.split("expected one of: ").nth(1).unwrap_or_else(|| panic!("{message}"));
        for field in fields.split(';').next().unwrap().split(", ") {
            let explained = docs.contains(&format!("`{field}")) || docs.contains(&format!("`[{field}"));
            assert!(explained, "{field}: {message}");
        }
    }
}

#[test]
fn rejects_missing_file_and_unknown_option_value() {
    let missing = load("no/such.toml".as_ref()).map(|_| ()).unwrap_err().to_string();
    assert!(missing.starts_with("no/such.toml: cannot read the file: "), "{missing}");
    let redis = load(&examples().join("redis.toml")).unwrap();
    let options = vec![("appendfsync".to_owned(), "maybe".to_owned())];
    let rejected =
        redis.validate(&TargetOptions { options, nodes: 1, ..TargetOptions::default() }).unwrap_err();
    assert_eq!(rejected.to_string(), "--opt appendfsync=maybe: expected one of: always, everysec, no");
}

#[test]
fn servers_that_may_replicate_are_not_independent() {
    const PROGRAM: &str = "protocol = 'json-lines'\ncommand = ['client']";
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("store.toml");
    for (top, argument, client, is_independent) in [
        ("", "{{ node.client_ip }}", PROGRAM, true),
        ("", "--join=db1,db2", "protocol = 'etcd'", false),
        ("", "--id={{ node.index }}", PROGRAM, false),
        ("nodes.n1.args = ['--bootstrap']", "--join=db1", PROGRAM, false),
        ("independent_servers = false", "--join=db1", PROGRAM, false),
        ("independent_servers = true", "{{ node.ip }}", PROGRAM, true),
    ] {
        let text = format!(
            "{top}\n[node]\ncommand = 'store'\nargs = ['{argument}']\n\
             [client]\naddress = '{{{{ node.client_ip }}}}:7000'\n{client}"
        );
        fs::write(&path, &text).unwrap();
        assert_eq!(load(&path).unwrap().has_independent_servers(), is_independent, "{text}");
    }
}

#[test]
fn unknown_protocol_error_lists_the_known_ones() {
    let error = error_of(&VALID.replace("\"redis\"", "\"reddis\""));
    let (cause, known) = error.split_once("; expected one of: ").unwrap();
    assert_eq!(cause, "my-store.toml:20: client.protocol: unknown choice `reddis` (did you mean `redis`?)");
    assert!(known.starts_with("redis, etcd, postgres, zookeeper, "), "{known}");
    assert!(known.ends_with(", http, json-lines"), "{known}");
}

#[test]
fn targets_keep_their_workloads_and_defaults() {
    const RELEASED: &str = "append convergence counter election lock locks queue register set watch";
    const ETCD: &str = "register set counter append watch lock locks election";
    let check = |target: &dyn Target, expected: &str| {
        let mut names = target.workloads().to_vec();
        assert_eq!(expected.split(' ').next(), Some(names[0]));
        names.retain(|name| RELEASED.split(' ').any(|released| released == *name));
        assert_eq!(names.join(" "), expected, "{}", target.name());
    };
    let all = targets::all();
    for (name, expected) in [
        ("etcd", ETCD),
        ("postgres", "register set counter lock locks append"),
        ("primary-backup", "register set election"),
        ("quorum-kv", "register set convergence"),
        ("raft-kv", "register set lock locks election"),
        ("redis", "set register counter queue append convergence election lock locks"),
        ("redis-lock", "lock"),
        ("zookeeper", "register set counter lock locks election convergence"),
    ] {
        check(all.iter().find(|target| target.name() == name).unwrap().as_ref(), expected);
    }
    check(&Endpoints::new(Kind::Etcd, &[], 1).unwrap(), ETCD);
    check(&Endpoints::new(Kind::Redis, &[], 1).unwrap(), "register set counter queue append lock locks");
    check(&load(&examples().join("redis.toml")).unwrap(), "register set counter queue append convergence");
    check(&load(&examples().join("etcd-v2.toml")).unwrap(), "register set");
}

#[test]
fn the_example_systems_are_valid() {
    let systems = fs::read_dir(examples().join("../../examples/systems")).unwrap();
    let files: Vec<_> =
        systems.map(|it| it.unwrap().path().join("target.toml")).filter(|it| it.exists()).collect();
    assert_eq!(files.len(), 6);
    for file in files {
        assert_eq!(
            load(&file).unwrap().validate(&TargetOptions { nodes: 3, ..TargetOptions::default() }),
            Ok(())
        );
    }
}

#[test]
fn the_documented_file_for_a_database_without_a_package_is_valid() {
    let page = include_str!("../../../docs/systems/databases.md");
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cockroach.toml");
    fs::write(&path, page.split("```toml").nth(1).unwrap().split("```").next().unwrap()).unwrap();
    let (target, options) = (load(&path).unwrap(), TargetOptions { nodes: 3, ..TargetOptions::default() });
    assert_eq!(target.validate(&options), Ok(()));
    assert_eq!(target.workload_defaults("bank", &options), [("isolation".into(), "serializable".into())]);
}

#[test]
fn mistakes_in_defaults_and_client_fields_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db.toml");
    for (top, client, expected) in [
        ("workload_defaults.sets.promise = 'durable'", "", "1: workload_defaults.sets: unknown workload"),
        ("workload_defaults.set.isolation = 'x'", "", "unknown field `isolation`; expected one of: promise"),
        ("workload_defaults.transactions.isolation = 'x'", "", "transactions.isolation: isolation=x: "),
        ("max_nodes = 3\ndefault_nodes = 4", "", "expected an integer from 1 to 3"),
        (
            "",
            "isolation = 'serializable; DROP'",
            "client.isolation: `serializable; DROP` is not a valid value",
        ),
        ("```toml", "", "1: this is a Markdown fence"),
    ] {
        let rest = "node.command = 'db'\n[client]\nprotocol = 'mysql'\naddress = '{{ node.ip }}:3306'";
        fs::write(&path, format!("{top}\n{rest}\n{client}")).unwrap();
        let options = TargetOptions { nodes: 1, ..TargetOptions::default() };
        let error =
            load(&path).map_or_else(|it| it.to_string(), |it| it.validate(&options).unwrap_err().reason);
        assert!(error.contains(expected), "{error}");
    }
}
