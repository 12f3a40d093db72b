//! The security options of a container, as its sidecar takes them.

use bollard::models::HostConfig;

use crate::backend::attached::platform::Profiles;

const UNCONFINED: &str = "unconfined";
/// The names that engines have for their own profiles.
const STANDARD: [&str; 3] = [UNCONFINED, "builtin", "docker-default"];
/// Podman appends its version.
const STANDARD_OF_PODMAN: &str = "containers-default";

/// Returns the seccomp, AppArmor and SELinux options, each as its kind and its value.
fn options(host: &HostConfig) -> impl Iterator<Item = (&str, &str)> {
    // Compose files often have the older separator.
    let all = host.security_opt.iter().flatten().filter_map(|option| option.split_once(['=', ':']));
    all.filter(|(kind, _)| matches!(*kind, "seccomp" | "apparmor" | "label"))
}

fn is_custom((kind, value): (&str, &str)) -> bool {
    kind != "label" && !STANDARD.contains(&value) && !value.starts_with(STANDARD_OF_PODMAN)
}

pub(super) fn has_custom_profile(host: &HostConfig) -> bool {
    options(host).any(is_custom)
}

/// Returns the options for the sidecar of a container. It never becomes privileged.
pub(super) fn of_sidecar(host: &HostConfig, profiles: Profiles) -> Vec<String> {
    let mut taken = Vec::from_iter(options(host).filter(|it| profiles == Profiles::All || !is_custom(*it)));
    // Tracing does not need the same seccomp profile, so the sidecar keeps the engine's.
    taken.retain(|option| *option != ("seccomp", UNCONFINED));
    // A privileged container has no AppArmor profile, unless it names one.
    if host.privileged == Some(true) && !options(host).any(|(kind, _)| kind == "apparmor") {
        taken.push(("apparmor", UNCONFINED));
    }
    taken.into_iter().map(|(kind, value)| format!("{kind}={value}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(options: &[&str]) -> HostConfig {
        let security_opt = Some(options.iter().map(|option| (*option).to_owned()).collect());
        HostConfig { security_opt, ..HostConfig::default() }
    }

    #[test]
    fn a_sidecar_is_confined_like_its_container() {
        let unconfined = host(&["apparmor:unconfined", "label=type:db_t", "no-new-privileges:true"]);
        assert_eq!(of_sidecar(&unconfined, Profiles::Standard), ["apparmor=unconfined", "label=type:db_t"]);
        assert!(!has_custom_profile(&unconfined));
        let privileged = HostConfig { privileged: Some(true), ..host(&[]) };
        assert_eq!(of_sidecar(&privileged, Profiles::All), ["apparmor=unconfined"]);
        assert!(of_sidecar(&host(&[]), Profiles::All).is_empty());
    }

    #[test]
    fn custom_profiles_can_be_left_out() {
        let options = [r#"seccomp={"defaultAction":"SCMP_ACT_ALLOW"}"#, "apparmor=db", "label=disable"];
        assert!(has_custom_profile(&host(&options)));
        assert_eq!(of_sidecar(&host(&options), Profiles::All), options);
        assert_eq!(of_sidecar(&host(&options), Profiles::Standard), ["label=disable"]);
    }

    #[test]
    fn a_sidecar_does_not_take_the_lack_of_a_seccomp_profile() {
        for option in ["seccomp=unconfined", "seccomp:unconfined"] {
            assert!(of_sidecar(&host(&[option]), Profiles::All).is_empty(), "{option}");
        }
    }
}
