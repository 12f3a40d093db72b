//! Builds the objects of a campaign: a volume claim, a ConfigMap with the suite, and the Jobs.

use std::time::Duration;

use data_encoding::{BASE64, HEXLOWER};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::files::{Bundle, File};
use super::yaml;
use crate::drivers::flags::kubernetes::KubernetesOptions;

/// The component label of the Job that runs the shards.
pub(super) const SHARDS: &str = "shards";
/// The component label and container of the Job through which the results are downloaded.
pub(super) const COLLECT: &str = "collect";
/// The container of a shard.
pub(super) const SUITE: &str = "suite";
/// The annotation that tells whether an existing Job does the same work.
pub(super) const DIGEST: &str = "stormglass/digest";
/// The time that a stopped shard gets to check and record its current runs.
pub(super) const GRACE: Duration = Duration::from_secs(120);
/// The time limit for downloading the results.
pub(super) const COLLECT_LIMIT: Duration = Duration::from_secs(2 * 3600);
/// The exit codes that a retry would repeat. The shell gives 126 and 127 if it cannot start `stormglass`.
const FINAL_CODES: [u8; 7] = [1, 2, 3, 126, 127, 254, 255];
/// How often a shard is retried after its pod was killed without a disruption.
const RETRIES: u8 = 2;
/// The exit code with which the merging shard asks for a later pod; `EX_TEMPFAIL` of `sysexits.h`.
const TRY_LATER: u8 = 75;
/// How long a finished Job stays if it is not deleted, in seconds.
const TIME_TO_LIVE: u64 = 7 * 24 * 3600;
const RESULTS: &str = "/stormglass/results";
const FILES: &str = "/stormglass/files";
const WORK: &str = "/stormglass/work";

// User text reaches these scripts only through variables and arguments.
const NAME_CAMPAIGN: &str = r#"# The UID keeps a new Job from resuming an old one of the same name.
SUITE_CAMPAIGN=$SUITE_JOB-${SUITE_UID%%-*}
"#;
const COPY_FILES: &str = r#"cp -RL "$SUITE_FILES/." "$SUITE_WORK" || exit 255
"#;
const PREPARE: &str = r#"shard=$((JOB_COMPLETION_INDEX + 1))
dir=$SUITE_RESULTS/$SUITE_CAMPAIGN
trap 'exit 143' TERM
mkdir -p "$dir/shard-$shard/pod-$SUITE_POD" || exit 255
set -- --campaign="$SUITE_CAMPAIGN" --shard="$shard/$SUITE_SHARDS" --resume --out="$dir/shard-$shard" "$@"
"#;
/// Pods always resume, so they must not take the results of another image or submission for their own.
const CHECK_ORIGIN: &str = r#"same() { ln -s "$2" "$dir/$1" 2>/dev/null || [ "$(readlink "$dir/$1")" = "$2" ]; }
refuse() { echo "error: the volume has this campaign $1" >&2; exit 254; }
same inputs "$SUITE_INPUTS" || refuse "with another image or other files; choose another --campaign"
same job "$SUITE_UID" || [ "$SUITE_RESUME" = true ] || refuse "already; pass --resume or another --campaign"
"#;
const RUN: &str = r#"exec stormglass suite "$@"
"#;
/// A CronJob starts only one Job, so one of its pods must merge. That is a fixed shard, not the one that
/// ends last, so that the Job cannot complete without a merge.
const RUN_AND_MERGE: &str = r#"ended=$dir/ended-$SUITE_UID latest=$SUITE_RESULTS/latest stopped=
# The pod after the last retry only records that its shard has ended.
if [ "$SUITE_FAILURES" -gt RETRIES ]; then
  { echo "shard $shard was killed too often; see its earlier pods"; exit 255; } &
else
  stormglass suite --previous="$latest" "$@" &
fi
trap 'stopped=143; kill $! 2>/dev/null' TERM
wait $!
code=$?
if [ "$stopped" ]; then wait; code=143; fi
case $code in
  0 | FINAL_CODES) mkdir -p "$ended/$shard" || exit 255 ;;
  *) stopped=$code ;;
esac
[ "$shard" = "$SUITE_SHARDS" ] || exit "$code"

# The last shard waits for the others and gives the verdict.
until [ "$stopped" ] || [ "$(ls "$ended" | wc -l)" -ge "$SUITE_SHARDS" ]; do
  # If no shard is writing, the others may be waiting for this pod's resources.
  if [ "$(find "$dir" -mmin -1 -print -quit)" ]; then sleep 3; else stopped=TRY_LATER; fi
done
stormglass merge --campaign="$SUITE_CAMPAIGN" --previous="$latest" --out="$dir/merged" "$dir"/shard-*
verdict=$?
if [ "$stopped" ]; then exit "$stopped"; fi
ln -sfn "./$SUITE_CAMPAIGN/merged" "$latest"
exit $((verdict ? verdict : code))
"#;

const HEADER: &str = "\
# Written by `stormglass suite --on kubernetes --print`. Submit it with `kubectl apply --server-side -f FILE`.
# Needs Kubernetes 1.31 or later, and a namespace that allows privileged pods.
# The last shard merges the results, so a Job is Complete only if its campaign passed.
# To change the number of shards, print the manifest again with another --shards.";

/// Everything that determines the objects.
pub(super) struct Manifest {
    pub(super) options: KubernetesOptions,
    /// The name of the Job and of the temporary claim.
    pub(super) name: String,
    /// The directory on the volume for the campaigns of this suite.
    pub(super) suite_dir: String,
    /// The campaign, or `None` if each Job names its own.
    pub(super) campaign: Option<String>,
    /// The arguments of `stormglass suite` that all shards share.
    pub(super) arguments: Vec<String>,
    pub(super) bundle: Bundle,
    /// Whether the campaign may continue from an earlier Job.
    pub(super) resume: bool,
}

/// Returns a short part of an object's name. Different texts give different parts.
pub(super) fn slug(text: &str) -> String {
    slug_of_length(text, 32)
}

/// Like [`slug`], for a CronJob. Its Jobs add 9 characters to the name and their pods up to 5 for the
/// index, and all that must fit into 63.
pub(super) fn cron_slug(text: &str) -> String {
    Some(slug(text)).filter(|slug| slug.len() <= 38).unwrap_or_else(|| slug_of_length(text, 29))
}

fn slug_of_length(text: &str, length: usize) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    let short: String = text.chars().take(length).map(plain).collect();
    match short.trim_matches('-') {
        "" => digest(text),
        short if short == text => text.to_owned(),
        short => format!("{short}-{}", digest(text)),
    }
}

fn digest(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text)[..4])
}

/// Protects `text` from the kubelet, which expands `$(VAR)` and reduces `$$` to `$`.
fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for c in text.chars() {
        if matches!(c, '(' | '$') && escaped.ends_with('$') {
            escaped.push('$');
        }
        escaped.push(c);
    }
    escaped
}

/// Removes the fields that are null or an empty list.
fn prune(value: &mut Value) {
    match value {
        Value::Object(map) => {
            map.retain(|_, value| !value.is_null() && !value.as_array().is_some_and(Vec::is_empty));
            map.values_mut().for_each(prune);
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        _ => {}
    }
}

fn each(texts: &[String], build: fn(&str) -> Value) -> Value {
    texts.iter().map(|text| build(text)).collect()
}

fn file_key(file: &File) -> String {
    slug(&file.path)
}

impl Manifest {
    /// Returns the text of `--print`.
    pub(super) fn print(&self) -> String {
        let mut job = self.job();
        if let Some(schedule) = &self.options.schedule {
            let spec = json!({
                "schedule": schedule,
                "timeZone": "Etc/UTC",
                "concurrencyPolicy": "Forbid",
                "failedJobsHistoryLimit": 7,
                "jobTemplate": {"metadata": {"labels": self.labels(SHARDS)}, "spec": job["spec"]},
            });
            job = self.object("CronJob", &self.name, SHARDS, spec);
        }
        let objects = [self.claim(), self.config_map(), Some(job)];
        let documents: Vec<_> = objects.iter().flatten().map(yaml::document).collect();
        format!("{HEADER}\n{}", documents.join("\n---\n"))
    }

    /// Returns the flag of `kubectl` that selects the objects of a component.
    pub(super) fn selector(&self, component: &str) -> String {
        format!("--selector=app.kubernetes.io/instance={},app.kubernetes.io/component={component}", self.name)
    }

    fn labels(&self, component: &str) -> Value {
        json!({
            "app.kubernetes.io/name": "stormglass",
            "app.kubernetes.io/instance": self.name,
            "app.kubernetes.io/component": component,
        })
    }

    pub(super) fn object(&self, kind: &str, name: &str, component: &str, spec: Value) -> Value {
        let mut object = json!({
            "apiVersion": if kind.ends_with("Job") { "batch/v1" } else { "v1" },
            "kind": kind,
            "metadata": {"name": name, "namespace": self.options.namespace, "labels": self.labels(component)},
            "spec": spec,
        });
        prune(&mut object);
        object
    }

    pub(super) fn claim_name(&self) -> &str {
        self.options.volume_claim.as_ref().unwrap_or(&self.name)
    }

    /// Returns the directory in a pod that has one subdirectory for each campaign.
    pub(super) fn results_dir(&self) -> String {
        format!("{RESULTS}/{}", self.suite_dir)
    }

    /// Returns the temporary claim, unless the user has one.
    pub(super) fn claim(&self) -> Option<Value> {
        let spec = json!({
            "accessModes": [if self.options.single_node { "ReadWriteOnce" } else { "ReadWriteMany" }],
            "storageClassName": self.options.storage_class,
            "resources": {"requests": {"storage": self.options.volume_size}},
        });
        self.options
            .volume_claim
            .is_none()
            .then(|| self.object("PersistentVolumeClaim", &self.name, "results", spec))
    }

    /// Returns the files, under a name that depends on them, so that they never change for a running Job.
    pub(super) fn config_map(&self) -> Option<Value> {
        let mut map = self.object("ConfigMap", &self.name, "files", Value::Null);
        for file in &self.bundle.files {
            match std::str::from_utf8(&file.bytes) {
                // Server-side apply reads kubectl's JSON as YAML, which refuses or changes control characters.
                Ok(text) if text.chars().all(|c| yaml::is_printable(c) || "\n\r\t".contains(c)) => {
                    map["data"][file_key(file)] = text.into()
                }
                _ => map["binaryData"][file_key(file)] = BASE64.encode(&file.bytes).into(),
            }
        }
        map["metadata"]["name"] = format!("{}-{}", self.name, digest(&map.to_string())).into();
        (!self.bundle.files.is_empty()).then_some(map)
    }

    /// Returns the Job that runs the shards.
    pub(super) fn job(&self) -> Value {
        let options = &self.options;
        let on_exit = |action: &str, codes: &[u8]| {
            let codes = json!({"containerName": SUITE, "operator": "In", "values": codes});
            json!({"action": action, "onExitCodes": codes})
        };
        // The first matching rule applies, so a verdict stands even if its pod was also disrupted.
        let mut rules = vec![
            on_exit("FailIndex", &FINAL_CODES),
            json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}),
        ];
        rules.extend(options.print.then(|| on_exit("Ignore", &[TRY_LATER])));
        let spec = json!({
            "completionMode": "Indexed",
            "completions": options.shards,
            "parallelism": options.parallelism.unwrap_or(options.shards).min(options.shards),
            "activeDeadlineSeconds": options.deadline.as_secs().max(1),
            "ttlSecondsAfterFinished": TIME_TO_LIVE,
            "backoffLimitPerIndex": RETRIES + u8::from(options.print),
            "podFailurePolicy": {"rules": rules},
            "template": self.shard_pod(),
        });
        let mut job = self.object("Job", &self.name, SHARDS, spec);
        let work = json!([options.shards, self.arguments, self.claim_name(), self.inputs()]);
        job["metadata"]["annotations"][DIGEST] = digest(&work.to_string()).into();
        job
    }

    /// Returns a digest of the image and the files, which determine the system under test.
    fn inputs(&self) -> String {
        let files = self.config_map().unwrap_or_default();
        let inputs = json!([self.options.image, self.options.workdir, files["data"], files["binaryData"]]);
        digest(&inputs.to_string())
    }

    fn shard_pod(&self) -> Value {
        let options = &self.options;
        let variable = |name: &str, value: &str| json!({"name": name, "value": literal(value)});
        let from_pod = |name: &str, map: &str, key: &str| {
            let path = format!("metadata.{map}['batch.kubernetes.io/{key}']");
            json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}})
        };
        let mut env = vec![
            variable("SUITE_SHARDS", &options.shards.to_string()),
            variable("SUITE_RESULTS", &self.results_dir()),
            from_pod("SUITE_UID", "labels", "controller-uid"),
            json!({"name": "SUITE_POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}),
        ];
        let (mut script, mut volumes) = (String::new(), Vec::new());
        if let Some(campaign) = &self.campaign {
            env.push(variable("SUITE_CAMPAIGN", campaign));
            env.push(variable("SUITE_INPUTS", &self.inputs()));
            env.push(variable("SUITE_RESUME", &self.resume.to_string()));
            script.extend([PREPARE, CHECK_ORIGIN]);
        } else {
            env.push(from_pod("SUITE_JOB", "labels", "job-name"));
            script.extend([NAME_CAMPAIGN, PREPARE]);
        }
        if let Some(map) = self.config_map() {
            // A mounted ConfigMap is read-only and consists of symlinks, so the shard works in a copy.
            let item = |file: &File| {
                let mode = file.is_executable.then_some(0o755);
                json!({"key": file_key(file), "path": format!("tree/{}", file.path), "mode": mode})
            };
            let items: Value = self.bundle.files.iter().map(item).collect();
            volumes.push((
                FILES,
                json!({"name": "files", "configMap": {"name": map["metadata"]["name"], "items": items}}),
            ));
            volumes.push((WORK, json!({"name": "work", "emptyDir": {}})));
            env.extend([variable("SUITE_FILES", &format!("{FILES}/tree")), variable("SUITE_WORK", WORK)]);
            script += COPY_FILES;
        }
        if options.print {
            env.push(from_pod("SUITE_FAILURES", "annotations", "job-index-failure-count"));
            script += &RUN_AND_MERGE
                .replace("FINAL_CODES", &FINAL_CODES.map(|code| code.to_string()).join(" | "))
                .replace("RETRIES", &RETRIES.to_string())
                .replace("TRY_LATER", &TRY_LATER.to_string());
        } else {
            script += RUN;
        }
        let container = json!({
            "name": SUITE,
            "command": ["sh", "-c", literal(&script), "sh"],
            "args": each(&self.arguments, |word| literal(word).into()),
            "workingDir": options.workdir.clone().unwrap_or_else(|| format!("{WORK}/{}", self.bundle.current_dir)),
            "env": env,
            "envFrom": each(&options.env_secret, |name| json!({"secretRef": {"name": name}})),
            "securityContext": {"privileged": true},
        });
        self.pod(SHARDS, container, volumes, GRACE)
    }

    /// Returns the Job whose pod only mounts the results.
    pub(super) fn collector(&self) -> Value {
        let seconds = (COLLECT_LIMIT + self.options.start_timeout).as_secs();
        let container = json!({"name": COLLECT, "command": ["sleep", seconds.to_string()]});
        let spec = json!({
            "activeDeadlineSeconds": seconds,
            "ttlSecondsAfterFinished": 60,
            "backoffLimit": 1,
            "template": self.pod(COLLECT, container, Vec::new(), Duration::from_secs(1)),
        });
        self.object("Job", &format!("{}-{COLLECT}", self.name), COLLECT, spec)
    }

    fn pod(
        &self,
        component: &str,
        mut container: Value,
        mut volumes: Vec<(&str, Value)>,
        grace: Duration,
    ) -> Value {
        let options = &self.options;
        volumes.push((
            RESULTS,
            json!({"name": "results", "persistentVolumeClaim": {"claimName": self.claim_name()}}),
        ));
        let resources = json!({"cpu": options.cpu, "memory": options.memory});
        container["image"] = json!(options.image);
        container["resources"] = json!({"requests": resources, "limits": resources});
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        container["volumeMounts"] =
            volumes.iter().map(|(path, volume)| json!({"name": volume["name"], "mountPath": path})).collect();
        let mut spec = json!({
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": grace.as_secs(),
            "automountServiceAccountToken": false,
            // A Service named `etcd` would otherwise set variables that configure the etcd under test.
            "enableServiceLinks": false,
            "securityContext": {"runAsUser": 0},
            "imagePullSecrets": each(&options.image_pull_secret, |name| json!({"name": name})),
            "tolerations": each(&options.toleration, |key| json!({"key": key, "operator": "Exists"})),
            "containers": [container],
            "volumes": volumes.into_iter().map(|(_, volume)| volume).collect::<Value>(),
        });
        for (key, value) in &options.node_selector {
            spec["nodeSelector"][key] = json!(value);
        }
        let mut labels = self.labels(component);
        if options.single_node {
            spec["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
                json!([{"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}]);
        }
        // The proxy of a service mesh would keep the pod running after its shard has ended.
        labels["sidecar.istio.io/inject"] = "false".into();
        json!({"metadata": {"labels": labels, "annotations": {"linkerd.io/inject": "disabled"}}, "spec": spec})
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn any_text_survives_expansion_and_gives_a_valid_name() {
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for length in (0..50).cycle().take(2_000) {
            let text: String = (0..length)
                .map(|_| ['$', '$', '(', ')', 'A', 'b', '-', 'é'][random.random_range(0..8)])
                .collect();
            let escaped = literal(&text);
            assert!(escaped.split("$$").all(|part| !part.contains("$(")), "{text}");
            assert_eq!(escaped.replace("$$", "$"), text);
            let name = format!("stormglass-{}", slug(&text));
            let last_index = crate::drivers::flags::shard::MAX_SHARDS - 1;
            assert!(format!("stormglass-{}-29999999-{last_index}", cron_slug(&text)).len() <= 63, "{text}");
            assert!(name.len() <= 52 && !name.ends_with('-'), "{name}");
            assert!(name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-')), "{name}");
        }
    }
}
