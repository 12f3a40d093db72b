//! Reads the variables and files that a pod gets from its ConfigMaps and Secrets. None of it may be stored.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;
use targets::internal::secret_in_setting;

use super::read;
use crate::backend::kubectl::{Kubectl, list, parse, text};

const SECRET: &str = "secret";
const CONFIG_MAP: &str = "configmap";
/// Secrets also hold names and public certificates, under keys with one of these.
const PUBLIC_KEYS: [&str; 8] = ["user", "name", "host", "port", "database", ".crt", ".conf", ".y"];

type Data = BTreeMap<String, String>;

/// Adds the settings of a pod to its outline. Without the right to read an object, an agent may still see its values.
pub(super) fn complete(outline: ServiceOutline, pod: &Json, kubectl: &Kubectl) -> ServiceOutline {
    let get = |kind: &str, name: &str| {
        let object =
            kubectl.call(&["get", kind, "--output=json", "--", name], "").and_then(|output| parse(&output));
        object.unwrap_or_default()
    };
    with_objects(outline, pod, get)
}

fn with_objects(mut outline: ServiceOutline, pod: &Json, get: impl Fn(&str, &str) -> Json) -> ServiceOutline {
    let mut objects: BTreeMap<(&str, String), Data> = BTreeMap::new();
    let mut data_of = |kind: &'static str, name: &Json| match name.as_str() {
        Some(name) => {
            objects.entry((kind, name.to_owned())).or_insert_with(|| data(kind, &get(kind, name))).clone()
        }
        None => Data::new(),
    };
    // The variables of the server replace those of its sidecars.
    for container in read::containers(pod).chain([read::main_container(pod, &[])]) {
        for source in list(&container["envFrom"]) {
            let all = [
                data_of(CONFIG_MAP, &source["configMapRef"]["name"]),
                data_of(SECRET, &source["secretRef"]["name"]),
            ];
            let prefixed = |(name, value)| (format!("{}{name}", text(&source["prefix"])), value);
            outline.environment.extend(all.into_iter().flatten().map(prefixed));
        }
        for variable in list(&container["env"]) {
            let mut referred = |kind, field: &str| {
                let reference = &variable["valueFrom"][field];
                data_of(kind, &reference["name"]).remove(text(&reference["key"]))
            };
            let value = variable["value"].as_str().map(str::to_owned);
            let value = value
                .or_else(|| referred(SECRET, "secretKeyRef"))
                .or_else(|| referred(CONFIG_MAP, "configMapKeyRef"));
            outline.environment.extend(value.map(|value| (text(&variable["name"]).to_owned(), value)));
        }
        for mount in list(&container["volumeMounts"]) {
            let volumes = list(&pod["spec"]["volumes"]).iter();
            for volume in volumes.filter(|volume| volume["name"] == mount["name"]) {
                let of_secret = data_of(SECRET, &volume["secret"]["secretName"]);
                outline.files.extend(mounted(of_secret, &volume["secret"], mount));
                let of_map = data_of(CONFIG_MAP, &volume["configMap"]["name"]);
                outline.files.extend(mounted(of_map, &volume["configMap"], mount));
                for source in list(&volume["projected"]["sources"]) {
                    for (kind, field) in [(SECRET, "secret"), (CONFIG_MAP, "configMap")] {
                        let projected = data_of(kind, &source[field]["name"]);
                        outline.files.extend(mounted(projected, &source[field], mount));
                    }
                }
            }
        }
    }
    let entries = objects.into_iter().filter(|((kind, _), _)| *kind == SECRET).flat_map(|(_, data)| data);
    outline.secrets.extend(entries.filter_map(|(key, value)| secret_part(&key, &value).map(str::to_owned)));
    outline
}

/// Returns what must be masked of an entry of a Secret.
fn secret_part<'v>(key: &str, value: &'v str) -> Option<&'v str> {
    let key = key.to_lowercase();
    if key.contains("pass") || !PUBLIC_KEYS.iter().any(|part| key.contains(part)) {
        return Some(value);
    }
    // The `://` and the `@` of a configuration belong to no single URL, so only its key counts.
    if value.trim().contains('\n') {
        return secret_in_setting(&key, value).filter(|secret| secret.trim() == value.trim());
    }
    secret_in_setting(&key, value)
}

fn data(kind: &str, object: &Json) -> Data {
    let decoded = |value: &Json| match kind {
        SECRET => String::from_utf8(BASE64.decode(text(value).as_bytes()).ok()?).ok(),
        _ => Some(text(value).to_owned()),
    };
    let entries = object["data"].as_object().into_iter().flatten();
    entries.filter_map(|(key, value)| Some((key.clone(), decoded(value)?))).collect()
}

/// Returns the entries of an object by their paths in the container.
fn mounted(data: Data, source: &Json, mount: &Json) -> Data {
    let items = list(&source["items"]);
    let dir = text(&mount["mountPath"]).trim_end_matches('/');
    let path = |key: &str| {
        let item = items.iter().find(|item| item["key"] == key).map(|item| text(&item["path"]));
        let name = if items.is_empty() { key } else { item? };
        match mount["subPath"].as_str() {
            Some(only) => (only == name).then(|| dir.to_owned()),
            None => Some(format!("{dir}/{name}")),
        }
    };
    data.into_iter().filter_map(|(key, value)| Some((path(&key)?, value))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_has_the_values_of_the_objects_that_it_refers_to() {
        let pod = json!({"spec": {
            "containers": [{
                "envFrom": [{"configMapRef": {"name": "plain"}}],
                "env": [
                    {"name": "POSTGRES_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}},
                    {"name": "HIDDEN", "valueFrom": {"secretKeyRef": {"name": "forbidden", "key": "password"}}},
                ],
                "volumeMounts": [{"name": "files", "mountPath": "/secrets/"}],
            }],
            "volumes": [{"name": "files", "secret": {"secretName": "login", "items": [{"key": "password", "path": "pw"}]}}],
        }});
        let get = |_: &str, name: &str| match name {
            "plain" => json!({"data": {"POSTGRES_USER": "shop"}}),
            "login" => {
                json!({"data": {"password": BASE64.encode(b"made-up-1"), "username": BASE64.encode(b"shop")}})
            }
            _ => Json::Null,
        };
        let outline = with_objects(ServiceOutline::default(), &pod, get);
        assert_eq!(
            json!(outline.environment),
            json!({"POSTGRES_PASSWORD": "made-up-1", "POSTGRES_USER": "shop"})
        );
        assert_eq!(json!(outline.files), json!({"/secrets/pw": "made-up-1"}));
        assert_eq!(outline.secrets, ["made-up-1"]);
    }

    #[test]
    fn a_projected_secret_and_a_token_of_a_user_are_secret() {
        let pod = json!({"spec": {
            "containers": [{"volumeMounts": [{"name": "all", "mountPath": "/all"}]}],
            "volumes": [{"name": "all", "projected": {"sources": [{"secret": {"name": "login"}}]}}],
        }});
        let get = |_: &str, _: &str| json!({"data": {"user-token": BASE64.encode(b"made-up-1"), "user": BASE64.encode(b"shop")}});
        let outline = with_objects(ServiceOutline::default(), &pod, get);
        assert_eq!(outline.files["/all/user-token"], "made-up-1");
        assert_eq!(outline.secrets, ["made-up-1"]);
    }

    #[test]
    fn a_pod_of_a_stateful_set_has_its_name_in_the_headless_service() {
        let pod =
            json!({"metadata": {"namespace": "shop"}, "spec": {"hostname": "db-0", "subdomain": "peers"}});
        let names = read::dns_names(&pod, &["db".to_owned(), "10.0.0.1".to_owned()]);
        for name in ["db.shop.svc", "db-0.peers", "db-0.peers.shop.svc.cluster.local"] {
            assert!(names.iter().any(|own| own == name), "{name} is not in {names:?}");
        }
    }
}
