//! Runs `kubectl` against one context and namespace, with time limits.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use model::text::shorten;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::Value;

use crate::temporary;

/// The time limit of one call. `--request-timeout` would make kubectl ignore a pod's service account.
const CALL_LIMIT: Duration = Duration::from_secs(40);
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Returns a string field, which is empty if it is absent.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a list field, which is empty if it is absent.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// What the user has said about the cluster. kubectl's defaults apply to the rest.
#[derive(Clone, Debug, Default)]
pub struct ClusterChoice {
    /// The path of the kubeconfig.
    pub kubeconfig: Option<String>,
    /// The name of the context.
    pub context: Option<String>,
    /// The name of the namespace.
    pub namespace: Option<String>,
}

/// The connection to a cluster.
#[derive(Clone, Debug)]
pub struct Kubectl {
    flags: Vec<String>,
    /// The namespace of every call.
    pub namespace: String,
}

impl Kubectl {
    /// Reads the kubeconfig without contacting a server. Fixes the context and the namespace, because the
    /// user may switch them while the campaign runs.
    pub fn configure(options: &ClusterChoice) -> Result<Self, String> {
        if let Some(file) = options.kubeconfig.as_ref().filter(|file| !Path::new(file).is_file()) {
            return Err(format!("--kubeconfig {file} is not a regular file; correct the path"));
        }
        let flags = [("kubeconfig", &options.kubeconfig), ("context", &options.context)];
        let flags =
            flags.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?))).collect();
        let mut kubectl = Kubectl { flags, namespace: String::new() };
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

    /// Returns the command for a verb and its arguments.
    pub(super) fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.arg(args[0]).args(&self.flags).args(&args[1..]);
        // A user's preferences can change the output or make `delete` ask for confirmation.
        command.env("KUBERC", "off");
        // In its own process group, Ctrl-C does not stop it halfway through a request.
        command.process_group(0);
        command
    }

    /// Starts kubectl with a verb and its arguments.
    pub fn spawn(&self, args: &[&str], stdin: Stdio, stdout: Stdio) -> io::Result<Process> {
        let stderr = temporary::file()?;
        let child = self.command(args).stdin(stdin).stdout(stdout).stderr(stderr.try_clone()?).spawn();
        let child = child.map_err(|error| io::Error::other(format!("{error}; install kubectl in PATH")))?;
        Ok(Process { child, stderr })
    }

    /// Runs kubectl once and returns its output.
    pub fn call(&self, args: &[&str], input: &str) -> Result<String, String> {
        let start = || {
            let mut stdin = temporary::file()?;
            let stdout = temporary::file()?;
            stdin.write_all(input.as_bytes())?;
            stdin.rewind()?;
            io::Result::Ok((self.spawn(args, stdin.into(), stdout.try_clone()?.into())?, stdout))
        };
        let (process, stdout) = start().map_err(|error| format!("cannot run kubectl: {error}"))?;
        process.finish()?;
        contents(&stdout)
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

/// Parses what kubectl has printed. Nothing is null.
pub fn parse(output: &str) -> Result<Value, String> {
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
pub struct Process {
    /// The process.
    pub child: Child,
    stderr: File,
}

impl Process {
    /// Closes the input and waits for a successful exit.
    pub fn finish(mut self) -> Result<(), String> {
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
    pub fn message(&self) -> Option<String> {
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
