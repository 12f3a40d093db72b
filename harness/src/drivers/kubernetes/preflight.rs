//! Finds the reasons why a campaign cannot run, before any object is created.

use serde_json::{Value, json};

use super::kubectl::{Kubectl, list, parse, text};
use super::manifest::{DIGEST, Manifest, SHARDS};
use super::obstacle::remedy;

/// The first version with a stable pod failure policy.
const OLDEST: (u32, u32) = (1, 31);

/// What an earlier command has left of the campaign.
pub(super) struct Existing {
    pub(super) job: bool,
    pub(super) claim: bool,
}

/// Returns the server's version, such as `v1.33.1-eks-5`.
pub(super) fn reach(kubectl: &Kubectl) -> Result<String, String> {
    let version = kubectl.call(&["get", "--raw=/version"], "").and_then(|output| parse(&output));
    let version = version.map_err(|error| {
        format!(
            "cannot reach the Kubernetes API server ({error}); check the network, your login and --context"
        )
    })?;
    Ok(text(&version["gitVersion"]).to_owned())
}

fn is_supported(version: &str) -> bool {
    let mut numbers = version.trim_start_matches('v').split('.').map_while(|part| part.parse::<u32>().ok());
    numbers.next().zip(numbers.next()) >= Some(OLDEST)
}

/// Checks the version, permissions, volume and admission rules, and adapts the pods to an existing claim.
pub(super) fn check(kubectl: &Kubectl, version: &str, manifest: &mut Manifest) -> Result<Existing, String> {
    if !is_supported(version) {
        let (major, minor) = OLDEST;
        return Err(format!(
            "Kubernetes {version} is too old to retry shards safely; use a cluster with {major}.{minor} or later"
        ));
    }
    check_permissions(kubectl, manifest)?;
    let claim = kubectl.get("persistentvolumeclaims", manifest.claim_name())?;
    let allows = |mode: &str| list(&claim["spec"]["accessModes"]).iter().any(|allowed| allowed == mode);
    let problem = if claim.is_null() {
        manifest.options.volume_claim.is_some().then_some("does not exist; create it, or omit --volume-claim")
    } else if !claim["metadata"]["deletionTimestamp"].is_null() {
        Some("is being deleted; try again when it is gone")
    } else {
        manifest.options.single_node |= !allows("ReadWriteMany");
        (!allows("ReadWriteMany") && !allows("ReadWriteOnce"))
            .then_some("cannot be written by several pods; pass a --volume-claim with ReadWriteMany")
    };
    if let Some(problem) = problem {
        return Err(format!(
            "the volume claim {} in namespace {} {problem}",
            manifest.claim_name(),
            kubectl.namespace
        ));
    }
    let (name, job) = (&manifest.name, manifest.job());
    let earlier = kubectl.get("jobs.batch", name)?;
    let existing = Existing { job: !earlier.is_null(), claim: !claim.is_null() };
    if !existing.job {
        check_admission(kubectl, manifest, &job, &existing)?;
    } else if earlier["metadata"]["annotations"][DIGEST] != job["metadata"]["annotations"][DIGEST] {
        return Err(format!(
            "the Job {name} exists with other files, flags or image; restore them, or choose another --campaign"
        ));
    } else if !manifest.resume {
        return Err(format!(
            "the Job {name} exists; pass --resume to wait for it, or choose another --campaign"
        ));
    }
    Ok(existing)
}

/// Includes the permissions for collection and clean-up, which are otherwise missed only hours later.
fn check_permissions(kubectl: &Kubectl, manifest: &Manifest) -> Result<(), String> {
    let needs = [
        ("jobs", "create get list delete"),
        ("pods", "get list"),
        ("pods/exec", "create"),
        ("events", "list"),
        ("configmaps", if manifest.bundle.files.is_empty() { "" } else { "create delete" }),
        ("persistentvolumeclaims", if manifest.claim().is_some() { "create get delete" } else { "get" }),
    ];
    let (mut names, mut reviews) = (Vec::new(), String::new());
    for (name, verbs) in needs {
        let (resource, subresource) = name.split_once('/').unwrap_or((name, ""));
        let group = if resource == "jobs" { "batch" } else { "" };
        for verb in verbs.split_whitespace() {
            names.push(format!("{verb} {name}"));
            let review = json!({
                "apiVersion": "authorization.k8s.io/v1",
                "kind": "SelfSubjectAccessReview",
                "spec": {"resourceAttributes": {
                    "namespace": kubectl.namespace, "verb": verb,
                    "group": group, "resource": resource, "subresource": subresource,
                }},
            });
            reviews += &review.to_string();
        }
    }
    let answers = kubectl
        .call(&["create", "--validate=false", "--output=jsonpath={.status.allowed},", "-f", "-"], &reviews);
    let answers =
        answers.map_err(|error| format!("cannot check your permissions ({error}); log in to the cluster"))?;
    let mut answers = answers.split(',');
    names.retain(|_| answers.next() != Some("true"));
    if names.is_empty() {
        return Ok(());
    }
    Err(format!(
        "you lack permission to {} in namespace {}; ask for a RoleBinding to the role `edit`, or pass another --namespace",
        names.join(", "),
        kubectl.namespace
    ))
}

fn check_admission(
    kubectl: &Kubectl,
    manifest: &Manifest,
    job: &Value,
    existing: &Existing,
) -> Result<(), String> {
    // Kubernetes accepts a Job whose pods it will refuse, so try a pod as well.
    let pod = manifest.object("Pod", &manifest.name, SHARDS, job["spec"]["template"]["spec"].clone());
    let objects =
        [Some(job.clone()), Some(pod), manifest.claim().filter(|_| !existing.claim), manifest.config_map()];
    for object in objects.iter().flatten() {
        let tried =
            kubectl.call(&["create", "--dry-run=server", "--validate=false", "-f", "-"], &object.to_string());
        // Only the Job controller must be able to create pods, and it waits for a new namespace's account.
        let harmless = ["(AlreadyExists)", "cannot create resource \"pods\"", "service account"];
        if let Err(error) = tried
            && !harmless.iter().any(|words| error.contains(words))
        {
            return Err(format!(
                "the cluster refuses the {}: {error}; {}",
                text(&object["kind"]),
                remedy(&error, &kubectl.namespace)
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_may_have_a_vendor_suffix() {
        assert!(
            ["v1.31.0", "v1.33.1-eks-1a2b", "v1.32.2-gke.100", "v1.34.1+k3s1", "v2.0.0"]
                .into_iter()
                .all(super::is_supported)
        );
        assert!(!["v1.30.14", "v1.9.0", ""].into_iter().any(super::is_supported));
    }
}
