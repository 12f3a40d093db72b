//! The security settings of a container, as the sidecar of its processes takes them. Those of the pod apply to both.

use serde_json::{Map, Value as Json, json};

use crate::backend::attached::platform::Profiles;

const APPARMOR: &str = "appArmorProfile";
const SETTINGS: [&str; 3] = ["seccompProfile", APPARMOR, "seLinuxOptions"];

/// A profile of this type is a file on the node.
fn is_custom(setting: &Json) -> bool {
    setting["localhostProfile"].is_string()
}

pub(super) fn has_custom_profile(container: &Json) -> bool {
    SETTINGS.iter().any(|name| is_custom(&container["securityContext"][name]))
}

/// Returns the fields for the security context of a container's sidecar. It never becomes privileged.
pub(super) fn of_sidecar(container: &Json, profiles: Profiles) -> Map<String, Json> {
    let own = &container["securityContext"];
    // The runtime gives a privileged container no default profile.
    let mut taken = Map::new();
    if own["privileged"] == true {
        taken.insert(APPARMOR.to_owned(), json!({"type": "Unconfined"}));
    }
    for name in SETTINGS {
        let setting = &own[name];
        if !setting.is_null() && (profiles == Profiles::All || !is_custom(setting)) {
            taken.insert(name.to_owned(), setting.clone());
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
        assert!(has_custom_profile(&container));
        assert_eq!(json!(of_sidecar(&container, Profiles::All)), all);
        assert_eq!(json!(of_sidecar(&container, Profiles::Standard)), standard);

        let privileged = json!({"securityContext": {"privileged": true}});
        assert_eq!(json!(of_sidecar(&privileged, Profiles::All)), json!({APPARMOR: {"type": "Unconfined"}}));
    }
}
