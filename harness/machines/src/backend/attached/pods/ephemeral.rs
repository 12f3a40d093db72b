//! Adds the ephemeral container of an agent to a pod.

use std::ops::Range;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::sync::watch::Receiver;
use tokio::time::timeout;

use super::read::uid;
use super::security;
use crate::agent::sidecar_args::SidecarArgs;
use crate::backend::attached::AttachError;
use crate::backend::attached::platform::Profiles;
use crate::backend::docker::container::CAPABILITIES;
use crate::backend::kubectl::{Kubectl, list, parse, text};

/// The command that runs Stormglass in the agent's image.
pub(super) const PROGRAM: &str = "stormglass";
/// How long a sidecar may take to start. The node may have to pull its image.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Another user may add containers at the same time.
const MAX_UPDATES: usize = 4;
/// The API server says this about an update that lacks a container which the pod has.
const OUTDATED: &str = "may not be removed";
const IMAGE_FAILURES: [&str; 4] =
    ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
/// The kubelet repeats such a start for ever.
const CREATION_FAILURES: [&str; 3] =
    ["CreateContainerConfigError", "CreateContainerError", "RunContainerError"];

/// The runtime says this about an image that lacks the program, or has one for another processor.
const NO_PROGRAM: [&str; 2] = ["executable file not found", "exec format error"];
/// The exit codes of a program that a signal or the runtime has ended.
const FOREIGN_EXITS: Range<i64> = 128..254;

/// Whether a request changes the pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Real,
    DryRun,
}

/// An ephemeral container for an agent.
#[derive(Clone)]
pub(super) struct Ephemeral {
    pub(super) pod: String,
    pub(super) name: String,
    definition: Json,
}

pub(super) fn all_of(pod: &Json) -> &[Json] {
    list(&pod["spec"]["ephemeralContainers"])
}

impl Ephemeral {
    /// Returns a sidecar that shares only the network of the pod.
    pub(super) fn new(image: &str, pod: &Json) -> Self {
        // Kubernetes keeps the record of an ended container, so no name can be used again.
        let name = format!("stormglass-{:08x}", rand::random::<u32>());
        let waiting = SidecarArgs { wait: true, ..SidecarArgs::default() };
        let definition = json!({
            "name": name,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "command": [PROGRAM],
            "args": waiting.words(),
            "securityContext": {"runAsUser": 0, "runAsNonRoot": false, "capabilities": {"add": CAPABILITIES}},
        });
        Ephemeral { pod: text(&pod["metadata"]["name"]).to_owned(), name, definition }
    }

    /// Makes it share the processes of a container.
    pub(super) fn join(&mut self, container: &Json) {
        self.definition["targetContainerName"] = container["name"].clone();
    }

    /// Gives it the security settings of its pod, and of the container that it joins.
    pub(super) fn confine(&mut self, pod: &Json, container: Option<&Json>, profiles: Profiles) {
        for (name, setting) in security::of_sidecar(pod, container.unwrap_or(&Json::Null), profiles) {
            self.definition["securityContext"][name] = setting;
        }
    }

    /// Returns `pod` with this container. Older versions of `kubectl patch` do not know the subresource, so the whole
    /// pod is sent.
    pub(super) fn add(&self, kubectl: &Kubectl, mut pod: Json, effect: Effect) -> Result<Json, String> {
        let path = format!("{}/{}", super::path_of_pods(kubectl), self.pod);
        let query = if effect == Effect::DryRun { "?dryRun=All" } else { "" };
        let subresource = format!("{path}/ephemeralcontainers{query}");
        let mut updates = 0;
        loop {
            pod["spec"]["ephemeralContainers"] =
                all_of(&pod).iter().chain([&self.definition]).cloned().collect();
            // With a version, each report of the kubelet would cause a conflict. The uid still protects a successor.
            pod["metadata"]["resourceVersion"] = Json::Null;
            updates += 1;
            match kubectl.call(&["replace", "--raw", &subresource, "--filename=-"], &pod.to_string()) {
                Err(reason) if reason.contains(OUTDATED) && updates < MAX_UPDATES => {}
                updated => return parse(&updated?),
            }
            let latest = parse(&kubectl.call(&["get", "--raw", &path], "")?)?;
            if uid(&latest) != uid(&pod) {
                return Err("the pod was replaced".to_owned());
            }
            pod = latest;
        }
    }

    fn state(&self, pod: &Json) -> Json {
        let statuses = list(&pod["status"]["ephemeralContainerStatuses"]);
        let own = statuses.iter().find(|status| status["name"] == self.name.as_str());
        own.map(|status| status["state"].clone()).unwrap_or_default()
    }

    /// Waits until the container runs.
    pub(super) async fn await_start(&self, mut pods: Receiver<Json>) -> Result<(), AttachError> {
        let waits_for = |state: &Json, reasons: &[&str]| reasons.contains(&text(&state["waiting"]["reason"]));
        let is_decided = |state: &Json| {
            let has_started = !state["running"].is_null() || !state["terminated"].is_null();
            has_started || waits_for(state, &IMAGE_FAILURES) || waits_for(state, &CREATION_FAILURES)
        };
        let _ = timeout(START_LIMIT, pods.wait_for(|pod| is_decided(&self.state(pod)))).await.map(drop);
        let state = self.state(&pods.borrow());
        if !state["running"].is_null() {
            return Ok(());
        }
        let pod = &self.pod;
        if !is_decided(&state) {
            let seconds = START_LIMIT.as_secs();
            return Err(AttachError::Failed(format!(
                "the sidecar of {pod} did not start within {seconds} s; see `kubectl describe pod {pod}`"
            )));
        }
        Err(self.explain(&state))
    }

    /// Says why the container does not run. Only a refusal is about the image.
    fn explain(&self, state: &Json) -> AttachError {
        let pod = &self.pod;
        let detail = if state["waiting"].is_null() { &state["terminated"] } else { &state["waiting"] };
        let said = text(&detail["message"]);
        let reason = format!("{} {said}", text(&detail["reason"]));
        let failure = format!("the sidecar of {pod} did not start ({})", reason.trim_end());
        let has_failed_itself =
            detail["exitCode"].as_i64().is_some_and(|it| it != 0 && !FOREIGN_EXITS.contains(&it));
        // Beside a container, the cause can also be its profiles or its end.
        let has_target = !self.definition["targetContainerName"].is_null();
        let is_due_to_image = IMAGE_FAILURES.contains(&text(&detail["reason"]))
            || NO_PROGRAM.iter().any(|words| said.contains(words))
            || has_failed_itself && !has_target;
        if !is_due_to_image {
            return AttachError::Failed(format!("{failure}; see `kubectl describe pod {pod}`"));
        }
        AttachError::Refused(format!(
            "{failure}; --agent-image must name an image that the cluster can pull, with this version of \
             `stormglass` in PATH and a writable /tmp"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_is_blamed_only_for_its_own_failures() {
        let ended = |reason, code, message| json!({"terminated": {"reason": reason, "exitCode": code, "message": message}});
        let waiting = |reason| json!({"waiting": {"reason": reason, "message": "context deadline exceeded"}});
        let cases = [
            (waiting("ErrImagePull"), true),
            (ended("StartError", 128, r#"exec: "stormglass": executable file not found in $PATH"#), true),
            (ended("Error", 255, ""), true),
            (ended("Error", 2, ""), true),
            (waiting("CreateContainerError"), false),
            (ended("StartError", 128, "context deadline exceeded"), false),
            (ended("OOMKilled", 137, ""), false),
            // It has waited for its agent in vain.
            (ended("Completed", 0, ""), false),
        ];
        let sidecar = Ephemeral::new("agent", &json!({"metadata": {"name": "db-0"}}));
        for (state, is_blamed) in cases {
            let error = sidecar.explain(&state);
            assert_eq!(error.to_string().contains("--agent-image"), is_blamed, "{error}");
            assert_eq!(matches!(error, AttachError::Refused(_)), is_blamed, "{error}");
        }
    }
}
