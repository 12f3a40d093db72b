//! Runs `kubectl` against one context and namespace, with time limits and retries.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use results::text::shorten;
use serde_json::Value;

use super::{note, signals};
use crate::drivers::flags::kubernetes::KubernetesOptions;

/// The time limit of one call. `--request-timeout` would make kubectl ignore a pod's service account.
const CALL_LIMIT: Duration = Duration::from_secs(40);
/// How long calls are retried after the user has asked to stop.
const OUTAGE_AFTER_SIGNAL: Duration = Duration::from_secs(10);
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Returns a string field, which is empty if it is absent.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a list field, which is empty if it is absent.
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The connection to a cluster.
pub(super) struct Kubectl {
    flags: Vec<String>,
    pub(super) namespace: String,
    outage: Duration,
}

impl Kubectl {
    /// Reads the kubeconfig without contacting a server. Fixes the context and the namespace, because the
    /// user may switch them while the campaign runs.
    pub(super) fn configure(options: &KubernetesOptions) -> Result<Self, String> {
        if let Some(file) = options.kubeconfig.as_ref().filter(|file| !Path::new(file).is_file()) {
            return Err(format!("--kubeconfig {file} is not a regular file; correct the path"));
        }
        let flags = [("kubeconfig", &options.kubeconfig), ("context", &options.context)];
        let flags =
            flags.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?))).collect();
        let mut kubectl = Kubectl { flags, namespace: String::new(), outage: options.start_timeout };
        let config = parse(&kubectl.call(&["config", "view", "--output=json"], "")?)?;
        let named = |kind: &str, name: &str| {
            let entry = list(&config[format!("{kind}s")]).iter().find(|entry| entry["name"] == name);
            entry.map(|entry| entry[kind].clone()).unwrap_or_default()
        };
        let name = options.context.as_deref().unwrap_or(text(&config["current-context"]));
        let context = named("context", name);
        // Without a server, kubectl would try localhost:8080.
        let namespace = if !text(&named("cluster", text(&context["cluster"]))["server"]).is_empty() {
            kubectl.flags.push(format!("--context={name}"));
            context["namespace"].as_str().unwrap_or("default").to_owned()
        } else if !name.is_empty() {
            return Err(format!(
                "the kubeconfig has no server for the context `{name}`; pass a --context from `kubectl config get-contexts`"
            ));
        } else {
            pod_namespace().filter(|_| kubectl.flags.is_empty() && list(&config["contexts"]).is_empty()).ok_or(
                "no kubeconfig with a current context was found; set KUBECONFIG, or pass --kubeconfig or --context",
            )?
        };
        kubectl.namespace = options.namespace.clone().unwrap_or(namespace);
        kubectl.flags.push(format!("--namespace={}", kubectl.namespace));
        Ok(kubectl)
    }

    /// Starts kubectl with a verb and its arguments.
    pub(super) fn spawn(&self, args: &[&str], stdin: Stdio, stdout: Stdio) -> io::Result<Process> {
        let stderr = tempfile::tempfile()?;
        let mut command = Command::new("kubectl");
        command.arg(args[0]).args(&self.flags).args(&args[1..]);
        // A user's preferences can change the output or make `delete` ask for confirmation.
        command.env("KUBERC", "off");
        // In its own process group, Ctrl-C does not stop it halfway through a request.
        let child = command.stdin(stdin).stdout(stdout).stderr(stderr.try_clone()?).process_group(0).spawn();
        let child = child.map_err(|error| {
            io::Error::other(format!("{error}; install kubectl in PATH, or pass --print to get the manifest"))
        })?;
        Ok(Process { child, stderr })
    }

    /// Runs kubectl once and returns its output.
    pub(super) fn call(&self, args: &[&str], input: &str) -> Result<String, String> {
        let start = || {
            let (mut stdin, stdout) = (tempfile::tempfile()?, tempfile::tempfile()?);
            stdin.write_all(input.as_bytes())?;
            stdin.rewind()?;
            io::Result::Ok((self.spawn(args, stdin.into(), stdout.try_clone()?.into())?, stdout))
        };
        let (process, stdout) = start().map_err(|error| format!("cannot run kubectl: {error}"))?;
        process.finish()?;
        contents(&stdout)
    }

    /// Repeats an idempotent call until it succeeds or the outage has lasted too long. Refusals are retried
    /// too, since an API server that has just started refuses valid requests.
    pub(super) fn retry(&self, args: &[&str], input: &str) -> Result<String, String> {
        let (began, mut warned) = (Instant::now(), false);
        loop {
            let error = match self.call(args, input) {
                // An earlier try may have succeeded without an answer.
                Err(error) if error.contains("(AlreadyExists)") && !error.contains("being deleted") => {
                    return Ok(String::new());
                }
                Err(error) => format!("kubectl {} failed: {error}", args[0]),
                done => return done,
            };
            let limit = match signals::count() {
                0 => self.outage,
                1 => self.outage.min(OUTAGE_AFTER_SIGNAL),
                _ => Duration::ZERO,
            };
            if began.elapsed() >= limit {
                return Err(error);
            }
            if !std::mem::replace(&mut warned, true) {
                note(&format!("warning: {error}; retrying for {} s", limit.as_secs()));
            }
            signals::pause(Duration::from_secs(2));
        }
    }

    /// Returns the object of that name, or the list for that selector. An absent one is null.
    pub(super) fn get(&self, kinds: &str, which: &str) -> Result<Value, String> {
        // For a list, the flag would also hide a failed request.
        let ignore = format!("--ignore-not-found={}", !which.starts_with('-'));
        parse(&self.retry(&["get", kinds, which, &ignore, "--output=json"], "")?)
    }

    /// Creates an object unless it exists.
    pub(super) fn create(&self, object: &Value) -> Result<(), String> {
        self.retry(&["create", "--validate=false", "-f", "-"], &object.to_string()).map(drop)
    }

    /// Starts the deletion of an object and of its pods.
    pub(super) fn delete(&self, object: &Value) -> Result<(), String> {
        self.retry(&["delete", "--ignore-not-found", "--wait=false", "-f", "-"], &object.to_string())
            .map(drop)
    }
}

/// Returns the namespace of this pod, if kubectl would use its service account.
fn pod_namespace() -> Option<String> {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let dir = Path::new(SERVICE_ACCOUNT);
    let in_pod =
        is_set("KUBERNETES_SERVICE_HOST") && is_set("KUBERNETES_SERVICE_PORT") && dir.join("token").is_file();
    // A KUBECONFIG that names an absent file was meant for another cluster.
    (in_pod && !is_set("KUBECONFIG")).then(|| std::fs::read_to_string(dir.join("namespace")).ok())?
}

pub(super) fn parse(output: &str) -> Result<Value, String> {
    if output.trim().is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(output).map_err(|error| format!("kubectl did not print JSON: {error}"))
}

fn contents(mut file: &File) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = file.rewind().and_then(|()| file.read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read the output of kubectl: {error}"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// A running kubectl. Dropping it kills it and its credential plugins.
pub(super) struct Process {
    pub(super) child: Child,
    stderr: File,
}

impl Process {
    /// Closes the input and waits for a successful exit.
    pub(super) fn finish(mut self) -> Result<(), String> {
        self.child.stdin = None;
        let began = Instant::now();
        while began.elapsed() < CALL_LIMIT {
            match self.child.try_wait().map_err(|error| error.to_string())? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(self.message().unwrap_or_else(|| status.to_string())),
                None => std::thread::sleep(Duration::from_millis(10)),
            }
        }
        Err(format!("no answer within {} s", CALL_LIMIT.as_secs()))
    }

    /// Returns the error output without warnings and log lines, which repeat it.
    pub(super) fn message(&self) -> Option<String> {
        let output = contents(&self.stderr).ok()?;
        let is_log = |line: &str| {
            line.starts_with("Warning:") || line.get(1..5).is_some_and(|day| day.parse::<u16>().is_ok())
        };
        let mut lines: Vec<_> = output
            .lines()
            .filter(|line| !is_log(line))
            .map(|line| line.trim_start_matches("error: "))
            .collect();
        lines.dedup();
        (!lines.is_empty())
            .then(|| shorten(&lines.join(" ").replace("error when creating \"STDIN\": ", ""), 1_000))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = killpg(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGKILL);
            let _ = self.child.wait();
        }
    }
}
