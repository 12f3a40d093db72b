use std::path::Path;

use serde_json::json;

use super::files::Files;
use super::*;
use crate::backend::attached::{Needs, Source};
use crate::backend::docker::owner::Owner;

fn options(resolved: Json) -> (Arc<Project>, Options) {
    allowing(resolved, &[])
}

fn allowing(resolved: Json, allowed: &[Allowance]) -> (Arc<Project>, Options) {
    let allowed = BTreeSet::from_iter(allowed.iter().copied());
    let read = Project { resolved, ..Project::default() };
    let settings = CopySettings { allowed: &allowed, left_out: &[], data: Data::Empty };
    let project = Arc::new(read.for_copy(&settings).unwrap());
    let options = Options {
        source: Source::Compose(Arc::clone(&project)),
        services: project.services.iter().map(|service| service.name.clone()).collect(),
        ports: Vec::new(),
        allowed,
        agent_image: None,
        needs: Needs::default(),
        seed: 1,
    };
    (project, options)
}

/// Uses networks and volumes outside itself in every way.
fn outward() -> Json {
    let volume = |source: &str| json!({"type": "volume", "source": source, "target": format!("/{source}")});
    json!({
        "name": "shop",
        "services": {
            "db": {
                "container_name": "database", "hostname": "pg.example", "networks": {"outer": {"aliases": ["sql"]}},
                "volumes": [volume("data"), volume("bound")],
            },
            "api": {"network_mode": "shared", "links": ["db:store"], "environment": {"HOST": "DataBase"}},
            "backup": {"network_mode": "bridge", "hostname": "tape", "volumes": [volume("same")]},
            "router": {"networks": {"lan": {"ipv4_address": "192.168.1.9"}}},
        },
        "networks": {
            "outer": {"name": "shared", "external": true},
            "lan": {"name": "shop_lan", "driver": "macvlan", "ipam": {"config": [{"subnet": "192.168.1.0/24"}]}},
        },
        "volumes": {
            "data": {"name": "precious", "external": true},
            "same": {"name": "precious", "external": true},
            "bound": {"name": "shop_bound", "driver_opts": {"o": "bind", "device": "/srv"}},
        },
    })
}

#[test]
fn what_exists_outside_a_project_is_replaced_and_what_was_shared_stays_shared() {
    let (project, options) = options(outward());
    project.check_isolation(&options).unwrap();
    let owner = Owner::new().unwrap();
    let copy = project.private_copy(&options, &owner);
    for (key, network) in entries(&copy["networks"]) {
        let name = format!("stormglass-{}_{key}", owner.run);
        assert_eq!(*network, json!({"name": name, "labels": owner.labels(), "internal": true}));
    }
    for (key, volume) in entries(&copy["volumes"]) {
        let name = format!("stormglass-{}_{key}", owner.run);
        assert_eq!(*volume, json!({"name": name, "labels": owner.labels()}));
    }
    let services = &copy["services"];
    assert!(entries(services).all(|(_, service)| service["network_mode"].is_null()), "{services}");
    assert_eq!(services["api"]["networks"], json!({"outer": {"aliases": ["shop-api-1"]}}));
    assert_eq!(services["router"]["networks"], json!({"lan": {"aliases": ["shop-router-1"]}}));
    assert_eq!(services["backup"]["volumes"][0]["source"], "data");
    assert_eq!(services["db"]["hostname"], "pg.example");
    assert!(!project.has_fixed_subnets());
    assert_eq!(project.joined(&options).count(), 0);
    assert_eq!(
        Vec::from_iter(options.differences()),
        [
            "the copy has a private network in place of `bridge`",
            "the copy has a private network in place of `shared`",
            "the copy has a private network in place of `shop_lan`",
            "the copy has an empty volume in place of `precious`",
            "the copy has an empty volume in place of `shop_bound`",
            "the copy of `router` does not have its fixed address in `shop_lan`",
        ]
    );
}

#[test]
fn a_real_network_gets_no_name_or_address_of_the_project() {
    let (project, mut options) =
        allowing(outward(), &[Allowance::ExternalNetworks, Allowance::ExternalVolumes]);
    let refusal = project.check_isolation(&options).unwrap_err().to_string();
    assert!(refusal.contains("`router` has a fixed address in the network `shop_lan`"), "{refusal}");
    options.services.retain(|service| service != "router");
    project.check_isolation(&options).unwrap();

    let owner = Owner::new().unwrap();
    let copy = project.private_copy(&options, &owner);
    assert_eq!(copy["volumes"]["data"], json!({"name": "precious", "external": true}));
    assert!(entries(&copy["networks"]).all(|(_, network)| network["internal"] == true));
    assert_eq!(copy["services"]["db"]["hostname"], format!("pg-{}", owner.run));
    assert_eq!(
        copy["services"]["db"]["networks"]["outer"]["aliases"],
        json!(["sql", "database", "pg.example"])
    );
    assert_eq!(copy["services"]["backup"]["hostname"], "tape");
    let hidden = project.spellings("api");
    for name in ["db", "DB", "sql", "database", "DataBase", "pg.example", "store", "shop-db-1", "router"] {
        assert!(hidden.contains(name), "{name}");
    }
}

#[test]
fn a_copy_shares_no_port_name_network_or_volume() {
    let (project, options) = options(json!({
        "name": "shop",
        "services": {"db": {
            "build": {"context": "."}, "container_name": "database", "ports": [{"target": 5432, "published": "5432"}],
            "labels": {"traefik.enable": "true"}, "networks": {"back": null},
            "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
        }},
        "networks": {"back": {"name": "production"}},
        "volumes": {"data": {"name": "precious"}},
    }));
    let owner = Owner::new().unwrap();
    let copy = project.private_copy(&options, &owner);
    let service = &copy["services"]["db"];
    assert!(
        ["ports", "container_name", "build"].iter().all(|field| service.get(field).is_none()),
        "{service}"
    );
    assert_eq!(service["image"], "shop-db");
    assert_eq!(service["labels"], json!(owner.labels()));
    assert_eq!(service["networks"]["back"]["aliases"], json!(["database"]));
    assert_eq!(copy["networks"]["back"]["name"], format!("stormglass-{}_back", owner.run));
    assert_eq!(copy["networks"]["back"]["internal"], true);
    assert_eq!(copy["volumes"]["data"]["name"], format!("stormglass-{}_data", owner.run));
}

#[test]
fn each_way_out_of_a_copy_needs_its_own_allowance() {
    let bind = |source: &str| json!({"volumes": [{"type": "bind", "source": source, "target": "/x", "read_only": true}]});
    let cases = [
        (json!({"network_mode": "host"}), Allowance::HostNamespaces),
        (json!({"pid": "container:other"}), Allowance::HostNamespaces),
        (json!({"privileged": true}), Allowance::Privileged),
        (json!({"devices": [{"source": "/dev/sda"}]}), Allowance::Privileged),
        (bind("/dev/null"), Allowance::Privileged),
        (bind("/var/run/docker.sock"), Allowance::EngineSocket),
        (bind("/"), Allowance::EngineSocket),
        (json!({"external_links": ["db"]}), Allowance::ExternalNetworks),
        (json!({"extra_hosts": ["db=host-gateway"]}), Allowance::Internet),
    ];
    for (service, allowance) in cases {
        let (project, mut options) = options(json!({"services": {"app": service}}));
        let error = project.check_isolation(&options).unwrap_err().to_string();
        let (safe, risk) = error.split_once(&format!("Or add --allow {}, but ", allowance.name())).unwrap();
        assert!(safe.contains("`--without app`") && !risk.is_empty(), "{service}: {error}");
        options.allowed.insert(allowance);
        assert!(project.check_isolation(&options).is_ok(), "{service}");
    }
}

#[test]
fn services_that_share_a_directory_share_its_copy() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("conf")).unwrap();
    std::fs::write(dir.path().join("conf/a"), "text").unwrap();
    let bind = |path: &str, read_only| json!({"type": "bind", "source": dir.path().join(path), "read_only": read_only});
    let mut project = json!({"services": {
        "writer": {"volumes": [bind("conf", false), bind("missing", false)]},
        "reader": {"volumes": [bind("conf/a", true), bind("other", true)]},
    }});
    let files = Files::redirect(&mut project, Path::new("/run-files"), &[], &Owner::default());
    let source = |service: &str, at: usize| project["services"][service]["volumes"][at]["source"].clone();
    assert_eq!([source("writer", 0), source("reader", 0)], ["/run-files/copies/0", "/run-files/copies/0/a"]);
    assert_eq!(source("reader", 1), json!(dir.path().join("other")));
    let archive = files.archive(&data::Sieve::default()).unwrap();
    let mut archive = tar::Archive::new(&archive[..]);
    let paths =
        Vec::from_iter(archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().into_owned()));
    assert_eq!(paths, ["copies/0", "copies/0/a", "copies/1"].map(PathBuf::from));
}

#[test]
fn steps_get_no_node_and_reserved_names_get_another() {
    let services = outline::services(&json!({"services": {
        "client": {"deploy": {"replicas": 2}, "depends_on": {"set.up": {"condition": "service_completed_successfully"}}},
        "set.up": {"restart": "on-failure:3"},
    }}));
    assert_eq!(services[0].nodes, ["client-service-1", "client-service-2"]);
    assert_eq!((services[1].role.as_str(), services[1].nodes.len()), ("set-up", 0));
    assert_eq!(services[1].restart.map(|policy| policy.after_success), Some(false));
}

#[test]
fn a_linked_directory_gets_a_copy_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["project", "real"] {
        std::fs::create_dir(dir.path().join(name)).unwrap();
    }
    std::os::unix::fs::symlink(dir.path().join("real"), dir.path().join("project/data")).unwrap();
    let bind = |path: &str| json!({"type": "bind", "source": dir.path().join(path)});
    let mut project = json!({"services": {"db": {"volumes": [bind("project"), bind("project/data/new")]}}});
    Files::redirect(&mut project, Path::new("/run-files"), &[], &Owner::default());
    assert_eq!(project["services"]["db"]["volumes"][1]["source"], "/run-files/copies/1");
}

#[test]
fn a_disk_has_all_volumes_of_its_service_or_the_service_has_no_disk() {
    let volume = |name: &str| json!({"type": "volume", "source": name});
    let after_step = json!({"step": {"condition": "service_completed_successfully"}});
    let mut project = json!({
        "services": {
            "db": {"volumes": [volume("data"), volume("memory")], "tmpfs": ["/cache:size=1m"], "depends_on": after_step},
            "one": {"volumes": [volume("logs"), volume("shared")]},
            "other": {"volumes": [volume("shared")]},
            "step": {"volumes": [volume("data")]},
        },
        "volumes": {"data": {}, "memory": {"driver_opts": {"type": "tmpfs"}}},
    });
    let with_disk = outline::services(&project).into_iter().filter(|service| service.takes_disk);
    assert_eq!(Vec::from_iter(with_disk.map(|service| service.name)), ["db"]);

    let image_volumes = vec!["/cache".to_owned()];
    let user = files::DiskUser { service: "db".to_owned(), node: "db-1".to_owned(), image_volumes };
    Files::redirect(&mut project, Path::new("/run-files"), &[user], &Owner::default());
    assert_eq!(project["services"]["db"]["volumes"], json!([volume("data"), volume("memory")]));
    assert_eq!(project["volumes"]["data"]["driver_opts"]["device"], "/run-files/disks/db-1/disk-0");
    assert_eq!(project["volumes"]["memory"]["driver_opts"]["type"], "tmpfs");
}
