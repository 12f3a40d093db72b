//! Holds a private copy against the project that Compose itself starts, for every field of its schema.

use std::collections::BTreeSet;
use std::fs;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use super::assert_has;
use super::engine::{Engine, compose_dir};
use crate::program::{LIMIT, is_ok};

/// The dollar signs, empty values and units are those that a second reading of the resolved file could change.
const PROJECT: &str = r#"
name: mine
include: [more.yaml]
x-note: "costs $$5"
services:
  db:
    extends: { file: base.yaml, service: base }
    annotations: { team: "a$$b" }
    attach: false
    build: .
    cap_add: [NET_BIND_SERVICE]
    cap_drop: [MKNOD]
    cgroup: private
    command: [sh, -c, 'echo "$$HOME ${WORD}" >/tmp/said; exec redis-server', ""]
    configs:
      - { source: inline, target: /etc/inline, mode: 0440, uid: "7" }
      - { source: variable, target: /etc/variable }
      - { source: file, target: /etc/file }
    container_name: the-db
    cpu_shares: 73
    cpus: 1.5
    cpuset: "0"
    depends_on:
      other: { condition: service_started, restart: true }
      idle: { condition: service_started, required: false }
    develop: { watch: [{ path: ./conf, action: restart }] }
    dns_opt: [ndots:2]
    dns_search: [example.invalid]
    domainname: shop.invalid
    entrypoint: []
    env_file: [service.env, { path: absent.env, required: false }]
    environment: { EMPTY: "", UNSET: , WORD: , LITERAL: "$${WORD}", NUMBER: 1.10, HERE: "${PWD}" }
    expose: [7000-7001, 53/udp]
    extra_hosts: ["near:192.0.2.1", "near6=2001:db8::1"]
    group_add: ["44"]
    healthcheck: { test: 'test -n "$$HOME"', interval: 1s500ms, timeout: 1m, retries: 50, start_period: 2s }
    hostname: db-host
    init: true
    label_file: labels.env
    labels: { route: "on" }
    links: ["other:alias"]
    logging: { driver: local }
    mem_limit: 300m
    mem_reservation: 10.5m
    memswap_limit: -1
    networks: { front: { aliases: [store], priority: 5 }, back: }
    oom_score_adj: 100
    pids_limit: 200
    ports: ["127.0.0.1:6390:6379"]
    post_start: [{ command: [sh, -c, 'echo "$$HOSTNAME" >/tmp/hook'] }]
    pre_stop: [{ command: ["true"] }]
    profiles: [main]
    pull_policy: never
    restart: on-failure:3
    secrets: [word, { source: stored, target: renamed }]
    security_opt: ["no-new-privileges:true"]
    shm_size: 32mb
    stdin_open: true
    stop_grace_period: 1m1s
    stop_signal: SIGKILL
    sysctls: { net.core.somaxconn: 512 }
    tmpfs: ["/cache:size=1m,mode=755"]
    tty: true
    ulimits: { nofile: { soft: 512, hard: 1024 }, core: 0 }
    volumes:
      - data:/data
      - ./conf:/conf
      - ./service.env:/service.env:ro
      - { type: tmpfs, target: /scratch, tmpfs: { size: 1m, mode: 01777 } }
    working_dir: /data
  other:
    image: redis:7
    command: ""
    entrypoint: sleep 1d
    cpu_period: 50000
    cpu_quota: 40000
    deploy: { resources: { limits: { memory: 64m, pids: 50 } }, restart_policy: { condition: any } }
    healthcheck: { disable: true }
    ipc: shareable
    mac_address: 02:42:ac:11:00:77
    platform: linux
    read_only: true
    scale: 1
    stop_signal: SIGKILL
    user: "1234:44"
    volumes: [/anonymous]
  idle: { image: absent, profiles: [never] }
networks: { front: { driver_opts: { com.docker.network.driver.mtu: 1400 } }, back: { internal: true } }
volumes: { data: }
configs: { inline: { content: "${WORD} $$x" }, variable: { environment: WORD }, file: { file: conf/a } }
secrets: { word: { environment: WORD }, stored: { file: conf/a } }
"#;
const MORE: &str = "services: { part: { image: 'redis:7', entrypoint: sleep 1d, stop_signal: SIGKILL } }";
const OVERRIDE: &str = "
services:
  db: { environment: { FROM_OVERRIDE: 'yes' } }
  part: { network_mode: 'service:other', volumes_from: ['other:ro'], pid: 'service:other' }
";
const TARGET: &str = "compose = '.'\nworkloads = ['set']\n\
    [client]\nservice = 'db'\nprotocol = 'redis'\naddress = '{{ node.client_ip }}:6379'";

/// The fields that a copy refuses, and those that other tests cover.
const TESTED_ELSEWHERE: &str =
    "devices dns external_links models privileged provider use_api_socket userns_mode uts";
/// A copy passes these on. They need other hardware, another kernel or the newest Compose.
const NOT_STARTABLE: &str = "blkio_config cgroup_parent cpu_count cpu_percent cpu_rt_period cpu_rt_runtime \
    credential_spec device_cgroup_rules gpus isolation mem_swappiness oom_kill_disable pre_start pull_refresh_after \
    runtime storage_opt";
/// What `docker inspect` shows of the differences that `--dry-run` lists, and of the names of other containers.
const DIFFERENT: &str =
    "Binds Dns ExposedPorts Labels Links LogConfig Mounts NetworkMode PidMode PortBindings VolumesFrom";

/// Returns the fields of a service in the schema that the Compose program contains.
fn schema_fields(program: &[u8]) -> BTreeSet<String> {
    let marker = br#""$id": "compose_spec.json""#;
    let inside = program.windows(marker.len()).position(|bytes| bytes == marker).expect("the schema");
    let start = program[..inside].iter().rposition(|byte| *byte == b'{').unwrap();
    let schema: Json =
        serde_json::Deserializer::from_slice(&program[start..]).into_iter().next().unwrap().unwrap();
    let definitions = schema.get("$defs").unwrap_or(&schema["definitions"]);
    definitions["service"]["properties"].as_object().unwrap().keys().cloned().collect()
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_field_of_the_schema_is_accounted_for() {
    let Some(compose) = compose_dir() else { return };
    let mut fields = schema_fields(&fs::read(compose.join("docker-compose")).unwrap());
    assert!(fields.len() > 80, "{fields:?}");
    let mut listed = TESTED_ELSEWHERE.split_whitespace().chain(NOT_STARTABLE.split_whitespace());
    listed.by_ref().for_each(|field| _ = fields.remove(field));
    fields.retain(|field| {
        !PROJECT.contains(&format!("\n    {field}:")) && !OVERRIDE.contains(&format!("{field}:"))
    });
    assert!(fields.is_empty(), "decide what a copy does with {fields:?}");
}

/// Returns the settings of a container, without those that must differ.
fn settings(engine: &Engine, container: &str) -> BTreeSet<String> {
    let found: Json = serde_json::from_str(&engine.docker(&format!("inspect {container}"))).unwrap();
    let found = &found[0];
    let short_id = &found["Id"].as_str().unwrap()[..12];
    let mut lines = BTreeSet::new();
    for (key, value) in ["Config", "HostConfig"].iter().flat_map(|part| found[part].as_object().unwrap()) {
        let is_default_name = key == "Hostname" && (value == short_id || container.contains("part"));
        if DIFFERENT.split(' ').any(|known| known == key)
            || is_default_name
            || key == "Annotations" && value.get("team").is_none()
        {
            continue;
        }
        match value {
            // Compose keeps these in maps.
            Json::Array(items) if ["Env", "Ulimits", "ExtraHosts"].contains(&key.as_str()) => {
                lines.extend(items.iter().map(|item| format!("{key} {item}")));
            }
            _ if key == "Annotations" => _ = lines.insert(format!("{key} {}", value["team"])),
            _ => _ = lines.insert(format!("{key} {value}")),
        }
    }
    let mounts = found["Mounts"].as_array().unwrap().iter();
    lines.extend(
        mounts.map(|mount| format!("mount {} {} {}", mount["Destination"], mount["Type"], mount["RW"])),
    );
    lines
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_copy_has_the_settings_and_files_that_compose_gives_the_project() {
    let Some(engine) = Engine::start() else { return };
    fs::create_dir(engine.dir.path().join("conf")).unwrap();
    let files = [
        ("compose.yaml", PROJECT),
        ("compose.override.yaml", OVERRIDE),
        ("more.yaml", MORE),
        ("base.yaml", "services: { base: { image: 'redis:7', environment: { FROM_BASE: 'yes' } } }"),
        (".env", "COMPOSE_PROFILES=main\nWORD='two $lines\nof text'"),
        ("service.env", "FROM_FILE='$HOME'"),
        ("labels.env", "from=file"),
        ("conf/a", "a $file"),
        ("target.toml", TARGET),
    ];
    for (name, content) in files {
        engine.dir.file(name, content);
    }
    engine.output("sh", "-c 'docker compose up --detach --no-build'");
    let preview = engine.execute("run target.toml --dry-run").with_code(0).stdout;
    for field in "build container_name develop labels logging ports profiles pull_policy".split(' ') {
        assert_has(&preview, &format!("no `{field}` in `db`"));
    }

    let run = engine.run_until("target.toml -t 1h -r 5 -f none", "runs", is_ok);
    let copy_of = |service: &str| {
        let filter = format!("--filter name=stormglass --filter label=com.docker.compose.service={service}");
        engine.docker(&format!("ps {filter} --format {{{{.Names}}}}"))
    };
    for (service, original) in [("db", "the-db"), ("other", "mine-other-1"), ("part", "mine-part-1")] {
        let expected = settings(&engine, original);
        let found = settings(&engine, &copy_of(service));
        let differences = Vec::from_iter(expected.symmetric_difference(&found));
        assert!(differences.is_empty(), "{service}: {differences:#?}");
    }
    let script = "for file in /etc/inline /etc/variable /etc/file /run/secrets/* /conf/a /tmp/said /tmp/hook; do \
                  stat -c \"%n %a %u\" $file; cat $file; done; cat /sys/class/net/eth*/mtu | sort";
    let seen_in = |container: &str| engine.docker(&format!("exec {container} sh -c '{script}'"));
    assert_has(&seen_in("the-db"), "/run/secrets/word 444 0 two $lines of text");
    assert_eq!(seen_in(&copy_of("db")), seen_in("the-db"));
    run.signal(Signal::SIGINT);
    run.end_within(LIMIT).with_code(130);
}
