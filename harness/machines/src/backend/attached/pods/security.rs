//! The security settings of a container, as the sidecar of its processes takes them. Those of the pod apply to every
//! sidecar that has none of its own.

use serde_json::{Map, Value as Json, json};

use crate::backend::attached::platform::Profiles;

const APPARMOR: &str = "appArmorProfile";
const SECCOMP: &str = "seccompProfile";
const SETTINGS: [&str; 3] = [SECCOMP, APPARMOR, "seLinuxOptions"];

/// A profile of this type is a file on the node.
fn is_custom(setting: &Json) -> bool {
    setting["localhostProfile"].is_string()
}

pub(super) fn has_custom_profile(pod: &Json, container: &Json) -> bool {
    let contexts = [&pod["spec"]["securityContext"], &container["securityContext"]];
    contexts.into_iter().any(|context| SETTINGS.into_iter().any(|name| is_custom(&context[name])))
}

/// Returns the fields for the security context of a sidecar, which never becomes privileged. `container` is null for
/// the sidecar of the network.
pub(super) fn of_sidecar(pod: &Json, container: &Json, profiles: Profiles) -> Map<String, Json> {
    let own = &container["securityContext"];
    // The runtime gives a privileged container no default profile.
    let mut taken = Map::new();
    if own["privileged"] == true {
        taken.insert(APPARMOR.to_owned(), json!({"type": "Unconfined"}));
    }
    for name in SETTINGS {
        let setting = &own[name];
        let is_left_out = |setting: &Json| profiles == Profiles::Standard && is_custom(setting);
        // Tracing does not need the same seccomp profile.
        let is_needless = name == SECCOMP && setting["type"] == "Unconfined";
        if !setting.is_null() && !is_needless && !is_left_out(setting) {
            taken.insert(name.to_owned(), setting.clone());
        } else if is_left_out(&pod["spec"]["securityContext"][name]) && !taken.contains_key(name) {
            taken.insert(name.to_owned(), json!({"type": "RuntimeDefault"}));
        }
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sidecar_takes_the_profiles_but_not_the_user() {
        let standard =
            json!({"seccompProfile": {"type": "RuntimeDefault"}, "seLinuxOptions": {"level": "s0:c1"}});
        let mut all = standard.clone();
        all[APPARMOR] = json!({"type": "Localhost", "localhostProfile": "db"});
        let mut container = json!({"securityContext": all});
        container["securityContext"]["runAsUser"] = json!(1001);
        assert!(has_custom_profile(&Json::Null, &container));
        assert_eq!(json!(of_sidecar(&Json::Null, &container, Profiles::All)), all);
        assert_eq!(json!(of_sidecar(&Json::Null, &container, Profiles::Standard)), standard);

        let privileged = json!({"securityContext": {"privileged": true}});
        assert_eq!(
            json!(of_sidecar(&Json::Null, &privileged, Profiles::All)),
            json!({APPARMOR: {"type": "Unconfined"}})
        );
    }

    #[test]
    fn a_custom_profile_of_the_pod_can_be_left_out() {
        let context = json!({SECCOMP: {"type": "Localhost", "localhostProfile": "db"}});
        let pod = json!({"spec": {"securityContext": context}});
        for container in [json!({"name": "db"}), json!({"securityContext": context}), Json::Null] {
            assert!(has_custom_profile(&pod, &container));
            let taken = of_sidecar(&pod, &container, Profiles::Standard);
            assert_eq!(json!(taken), json!({SECCOMP: {"type": "RuntimeDefault"}}));
        }
        assert!(of_sidecar(&pod, &json!({"name": "db"}), Profiles::All).is_empty());
    }

    #[test]
    fn a_sidecar_does_not_take_the_lack_of_a_seccomp_profile() {
        let container = json!({"securityContext": {SECCOMP: {"type": "Unconfined"}}});
        assert!(of_sidecar(&Json::Null, &container, Profiles::All).is_empty());
    }
}
