//! Checks what a run needs to do in a namespace, before it changes anything. It never changes a permission.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde_json::json;

use super::Pods;
use super::ephemeral::{Effect, Ephemeral};
use crate::backend::attached::{AttachError, Options};
use crate::backend::kubectl::Kubectl;

/// The verbs on one resource.
#[derive(Clone, Copy)]
struct Rule {
    resource: &'static str,
    verbs: &'static [&'static str],
}

const TO_WATCH: [Rule; 2] = [
    Rule { resource: "pods", verbs: &["get", "list", "watch"] },
    Rule { resource: "pods/log", verbs: &["get"] },
];
const FOR_SIDECARS: [Rule; 2] = [
    Rule { resource: "pods/ephemeralcontainers", verbs: &["update"] },
    Rule { resource: "pods/exec", verbs: &["create"] },
];
const TO_REPLACE: Rule = Rule { resource: "pods", verbs: &["delete"] };

impl Pods {
    /// Returns whether the run can have sidecars. Fails if its faults need what the user may not do.
    pub(in crate::backend::attached) fn check(&self, options: &Options) -> Result<bool, AttachError> {
        let needs_sidecars = options.needs.links || options.needs.processes;
        let mut needed = TO_WATCH.to_vec();
        needed.extend(options.needs.replacements.then_some(TO_REPLACE));
        needed.extend(FOR_SIDECARS.into_iter().filter(|_| needs_sidecars));
        let denied = self.denied(&needed)?;
        if !denied.is_empty() {
            let namespace = &self.kubectl.namespace;
            let other_way = if needs_sidecars { "; `--faults replace` needs no sidecars" } else { "" };
            return Err(AttachError::Refused(format!(
                "you may not {} in the namespace {namespace}{other_way}. The smallest Role for this run is:\n\n{}",
                denied.join(", "),
                role(namespace, &needed)
            )));
        }
        let Some((image, pod)) = options.agent_image.as_ref().zip(self.first.values().next()) else {
            return Ok(false);
        };
        if !needs_sidecars && !self.denied(&FOR_SIDECARS)?.is_empty() {
            return Ok(false);
        }
        let sidecar = Ephemeral::new(image, pod);
        match sidecar.add(&self.kubectl, pod.clone(), Effect::DryRun) {
            // The selection of a hunt can be older than the pod, so only a refusal says something about the policy.
            Err(reason) if is_gone(&reason) => Ok(true),
            Err(reason) if needs_sidecars => Err(AttachError::Refused(format!(
                "the cluster refuses a sidecar with NET_ADMIN and SYS_PTRACE: {reason}. Use a namespace that allows \
                 them, or `--faults replace`, which needs no sidecars"
            ))),
            added => Ok(added.is_ok()),
        }
    }

    /// Returns what the user may not do, as in `delete pods`.
    fn denied(&self, rules: &[Rule]) -> Result<Vec<String>, AttachError> {
        let questions = rules.iter().flat_map(|rule| rule.verbs.iter().map(|verb| (rule.resource, *verb)));
        let review = |(resource, verb): (&str, &str)| {
            let (resource, part) = resource.split_once('/').unwrap_or((resource, ""));
            let namespace = &self.kubectl.namespace;
            let action =
                json!({"namespace": namespace, "verb": verb, "resource": resource, "subresource": part});
            json!({
                "apiVersion": "authorization.k8s.io/v1",
                "kind": "SelfSubjectAccessReview",
                "spec": {"resourceAttributes": action},
            })
        };
        // `kubectl auth can-i` sends the same review, but needs a process for each. The cluster stores none.
        let items = Vec::from_iter(questions.clone().map(review));
        let reviews = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
        let args = ["create", "--validate=false", "--filename=-", "--output=jsonpath={.status.allowed} "];
        let answers = self.kubectl.call(&args, &reviews).map_err(|reason| {
            AttachError::Failed(format!("cannot ask the cluster for your permissions: {reason}"))
        })?;
        let denied = questions.zip(answers.split_whitespace()).filter(|(_, allowed)| *allowed != "true");
        Ok(denied.map(|((resource, verb), _)| format!("{verb} {resource}")).collect())
    }
}

fn is_gone(reason: &str) -> bool {
    reason.contains("(NotFound)") || reason.contains("(Conflict)")
}

/// Adds the remedy to a failure to list pods.
pub(super) fn explain(kubectl: &Kubectl, reason: &str) -> AttachError {
    let mut message = format!("cannot list the pods: {reason}");
    if reason.contains("Forbidden") {
        let all = [TO_WATCH.as_slice(), &FOR_SIDECARS, &[TO_REPLACE]].concat();
        let _ = write!(message, ". This Role allows every fault:\n\n{}", role(&kubectl.namespace, &all));
    }
    AttachError::Refused(message)
}

fn role(namespace: &str, rules: &[Rule]) -> String {
    let mut text = format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata:\n  name: stormglass\n  namespace: {namespace}\nrules:"
    );
    let mut verbs_of = BTreeMap::<&str, Vec<&str>>::new();
    for rule in rules {
        verbs_of.entry(rule.resource).or_default().extend(rule.verbs);
    }
    for (resource, verbs) in verbs_of {
        let _ = write!(
            text,
            "\n  - apiGroups: [\"\"]\n    resources: [{resource}]\n    verbs: [{}]",
            verbs.join(", ")
        );
    }
    text
}
