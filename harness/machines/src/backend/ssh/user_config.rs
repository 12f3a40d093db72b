//! Applies `~/.ssh/config` to a host.
//!
//! OpenSSH evaluates the file (`ssh -G`), so that `Include`, `Match` and patterns mean exactly what they
//! mean to `ssh`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::error::SshError;
use super::host::{SSH_PORT, SshHost};
use crate::output;

/// The timeout for `ssh -G`, which runs the commands of `Match exec`.
const LIMIT: Duration = Duration::from_secs(20);

/// A file that is shared with macOS or a newer OpenSSH has keywords that this `ssh` rejects.
const IGNORE_UNKNOWN: &str = "-oIgnoreUnknown=*";

/// The environment variable that names the default ssh-agent.
const AGENT_SOCKET: &str = "SSH_AUTH_SOCK";

/// The settings for one host.
#[derive(Debug)]
pub(super) struct HostConfig {
    /// The host after `HostName`, `User` and `Port`.
    pub(super) host: SshHost,
    /// The host to look up in `known_hosts`, which `HostKeyAlias` changes.
    pub(super) known_as: SshHost,
    pub(super) identities: Vec<PathBuf>,
    pub(super) identities_only: bool,
    pub(super) certificates: Vec<PathBuf>,
    /// The socket of ssh-agent, from `IdentityAgent` or the environment.
    pub(super) agent: Option<PathBuf>,
    pub(super) known_hosts: Option<PathBuf>,
    pub(super) accept_new: bool,
    /// The command whose standard input and output carry the connection. Empty for a direct connection.
    pub(super) proxy: Vec<String>,
}

impl HostConfig {
    /// Reads the settings for `host`. A user or port in `host` overrides the file.
    pub(super) async fn read(host: &SshHost, home: Option<&Path>) -> Result<Self, SshError> {
        let home = home.unwrap_or(Path::new("/"));
        let file = home.join(".ssh/config");
        let mut settings = Vec::new();
        if file.exists() && !targets::target::is_installed("ssh") {
            output::err(format_args!(
                "warning: {} is ignored for {host}; install openssh-client",
                file.display()
            ));
        } else if file.exists() {
            let failed = |reason| SshError::Config { file: file.display().to_string(), reason };
            let defaults = evaluate(host, Path::new("/dev/null")).await.map_err(failed)?;
            let all = evaluate(host, &file).await.map_err(failed)?;
            // Stormglass has its own defaults for what the file does not set.
            let is_set = |name: &str| values(&all, name).ne(values(&defaults, name));
            settings.extend(all.iter().filter(|(name, _)| is_set(name)).cloned());
        }
        Ok(Self::apply(host, &settings, home, &file))
    }

    fn apply(given: &SshHost, settings: &[Setting], home: &Path, file: &Path) -> Self {
        let get = |name| values(settings, name).next();
        let host = SshHost {
            user: get("user").map(str::to_owned).or_else(|| given.user.clone()),
            host: get("hostname").unwrap_or(&given.host).to_owned(),
            port: get("port").and_then(|port| port.parse().ok()).unwrap_or(given.port),
            peer: given.peer,
        };
        let tokens = [
            ('d', home.display().to_string()),
            ('h', host.host.clone()),
            ('n', given.host.clone()),
            ('p', host.port.to_string()),
            ('r', host.login()),
            ('u', SshHost { user: None, ..given.clone() }.login()),
            ('%', "%".to_owned()),
        ];
        let path = |text: &str| {
            let text = expand(text, &tokens);
            text.strip_prefix("~/").map_or_else(|| PathBuf::from(&text), |rest| home.join(rest))
        };
        let proxy = match (get("proxyjump"), get("proxycommand")) {
            (Some(hops), _) => jump_command(hops, &host, file),
            (None, Some(command)) => {
                let quoted = tokens
                    .clone()
                    .map(|(token, value)| (token, shlex::try_quote(&value).unwrap_or_default().into_owned()));
                vec!["sh".to_owned(), "-c".to_owned(), format!("exec {}", expand(command, &quoted))]
            }
            (None, None) => Vec::new(),
        };
        let alias =
            get("hostkeyalias").map(|name| SshHost { host: name.to_owned(), port: SSH_PORT, ..host.clone() });
        let known_hosts = get("userknownhostsfile").and_then(|files| files.split(' ').next());
        let agent = match get("identityagent") {
            Some("none") => None,
            None | Some(AGENT_SOCKET) => socket_in(AGENT_SOCKET),
            Some(socket) => socket.strip_prefix('$').map_or_else(|| Some(path(socket)), socket_in),
        };
        // A shared configuration can name an agent that this machine lacks, such as in a container.
        let agent = agent.map(|named| socket_in(AGENT_SOCKET).filter(|_| !named.exists()).unwrap_or(named));
        HostConfig {
            known_as: alias.unwrap_or_else(|| host.clone()),
            identities: values(settings, "identityfile").map(path).collect(),
            identities_only: get("identitiesonly") == Some("yes"),
            certificates: values(settings, "certificatefile").map(path).collect(),
            agent,
            known_hosts: known_hosts.map(|file| path(if file == "none" { "/dev/null" } else { file })),
            accept_new: matches!(get("stricthostkeychecking"), Some("accept-new" | "false")),
            proxy,
            host,
        }
    }
}

fn socket_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|socket| !socket.is_empty()).map(PathBuf::from)
}

/// A lowercase keyword and its value.
type Setting = (String, String);

fn values<'a>(settings: &'a [Setting], name: &str) -> impl Iterator<Item = &'a str> {
    settings.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
}

async fn evaluate(host: &SshHost, file: &Path) -> Result<Vec<Setting>, String> {
    let mut ssh = Command::new("ssh");
    ssh.args(["-G", "-T", IGNORE_UNKNOWN, "-F"])
        .arg(file)
        .args(host.user.iter().flat_map(|user| ["-l", user]));
    if host.port != SSH_PORT {
        ssh.args(["-p", &host.port.to_string()]);
    }
    ssh.args(["--", &host.host]).stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(LIMIT, ssh.output()).await.map_err(|_| "`ssh -G` timed out")?;
    let output = output.map_err(|error| format!("cannot run `ssh`: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).lines().collect::<Vec<_>>().join("; "));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let settings = text.lines().filter_map(|line| line.split_once(' '));
    Ok(settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// Replaces tokens such as `%h`, which `ssh -G` leaves in some values.
fn expand(text: &str, tokens: &[(char, String)]) -> String {
    let (mut expanded, mut characters) = (String::new(), text.chars().peekable());
    while let Some(character) = characters.next() {
        match tokens.iter().find(|(token, _)| character == '%' && characters.next_if_eq(token).is_some()) {
            Some((_, value)) => expanded.push_str(value),
            None => expanded.push(character),
        }
    }
    expanded
}

/// Returns the command that connects to `host` through the comma-separated `hops`.
fn jump_command(hops: &str, host: &SshHost, file: &Path) -> Vec<String> {
    let (earlier, last) = hops.rsplit_once(',').map_or((None, hops), |(earlier, last)| (Some(earlier), last));
    // As a control master, one host's proxy would carry the other hosts' connections or outlive the run.
    let mut command =
        ["ssh", "-oBatchMode=yes", "-oControlMaster=no", IGNORE_UNKNOWN].map(str::to_owned).to_vec();
    command.push(format!("-F{}", file.display()));
    command.extend(earlier.map(|hops| format!("-J{hops}")));
    command.extend([format!("-W[{}]:{}", host.host, host.port), format!("ssh://{last}")]);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(config: &str, host: &str) -> Result<HostConfig, SshError> {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".ssh")).unwrap();
        std::fs::write(home.path().join(".ssh/config"), config).unwrap();
        HostConfig::read(&host.parse().unwrap(), Some(home.path())).await
    }

    #[tokio::test]
    async fn command_line_overrides_the_file() {
        let config = "Host db? !db9\r\n\tHostName=%h.example.org\r\n  port 2222\r\nMatch host db1.*\n User ops\n UseKeychain yes\n";
        for (given, expected) in
            [("db1", "ops@db1.example.org:2222"), ("me@db1:23", "me@db1.example.org:23"), ("db9", "db9")]
        {
            assert_eq!(read(config, given).await.unwrap().host.to_string(), expected);
        }
    }

    #[tokio::test]
    async fn reads_keys_and_trust_settings() {
        let config = "Host vm\n IdentityFile \"~/my keys/%h-100%%\"\n IdentityFile ~/.ssh/id_rsa\n IdentitiesOnly yes\n \
                      UserKnownHostsFile /dev/null\n StrictHostKeyChecking no\n HostKeyAlias compute.7\n Port 2200\n";
        let vm = read(config, "vm").await.unwrap();
        assert!(vm.identities[0].ends_with("my keys/vm-100%") && vm.identities[1].is_absolute(), "{vm:?}");
        assert!(vm.identities_only && vm.accept_new);
        assert_eq!(
            (vm.known_hosts, vm.known_as.known_name()),
            (Some("/dev/null".into()), "compute.7".into())
        );
        let other = read(config, "other").await.unwrap();
        assert!(other.identities.is_empty() && other.known_hosts.is_none() && !other.accept_new, "{other:?}");
    }

    #[tokio::test]
    async fn invalid_file_names_the_line() {
        let error = read("Host a\n  Port b\n", "a").await.unwrap_err().to_string();
        assert!(error.contains(".ssh/config") && error.contains("line 2"), "{error}");
    }
}
