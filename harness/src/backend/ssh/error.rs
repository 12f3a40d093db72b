//! Why hosts cannot be had, each with what a person can do about it.

use thiserror::Error;

use crate::agent::AgentError;
use crate::backend::{LinkError, TeardownError};

/// What kept hosts from being nodes. Unless it says otherwise nothing of ours runs there.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SshError {
    /// Nobody answers there, or nobody who speaks SSH.
    #[error("{host} cannot be reached: {reason}")]
    Unreachable {
        /// The host as it was typed.
        host: String,
        /// Why.
        reason: String,
    },
    /// It may be the right host; nobody has said so yet.
    #[error(
        "{host} is unknown: its host key is {fingerprint}; compare that with `ssh-keygen -lf \
         /etc/ssh/ssh_host_*_key.pub` there, and remember it with `ssh-keyscan -p {port} {name} >> {file}`, \
         or take the risk with --accept-new-hosts"
    )]
    UnknownHost {
        /// The host as it was typed.
        host: String,
        /// Its name or address alone.
        name: String,
        /// The port of its SSH server.
        port: u16,
        /// Kind and hash of the key that it showed.
        fingerprint: String,
        /// Where known hosts are remembered.
        file: String,
    },
    /// Another host, or one that was installed anew.
    #[error(
        "{host} is not who it was: its host key is now {fingerprint}, and line {line} of {file} has another \
         one; somebody may be in between. If it was installed anew, `ssh-keygen -f {file} -R '{name}'` forgets \
         the old key"
    )]
    ChangedKey {
        /// The host as it was typed.
        host: String,
        /// As `known_hosts` names it.
        name: String,
        /// Kind and hash of the key that it showed.
        fingerprint: String,
        /// Where the other key is remembered.
        file: String,
        /// On which line.
        line: usize,
    },
    /// A key that somebody has declared stolen.
    #[error("{host} shows a host key that {file} has revoked ({fingerprint}); do not log in there")]
    RevokedKey {
        /// The host as it was typed.
        host: String,
        /// Kind and hash of the key that it showed.
        fingerprint: String,
        /// Where it is revoked.
        file: String,
    },
    /// What is remembered of it cannot be read, so nobody can say who it should be.
    #[error("{host} may be anybody: {place} cannot be read ({reason}); mend or remove that first")]
    KnownHosts {
        /// The host as it was typed.
        host: String,
        /// The file, and the line if it is one.
        place: String,
        /// Why.
        reason: String,
    },
    /// It lets nobody in that we could be.
    #[error(
        "{host} does not let `{user}` in: tried {tried}; it takes {accepted}. Name a key with --identity, add \
         one to ssh-agent, or set STORMGLASS_SSH_PASSWORD"
    )]
    Refused {
        /// The host as it was typed.
        host: String,
        /// Who wanted to log in.
        user: String,
        /// With what.
        tried: String,
        /// Ways that the server would take.
        accepted: String,
    },
    /// A key of ours cannot be used.
    #[error("the key {file} cannot be used: {reason}")]
    Key {
        /// The file.
        file: String,
        /// Why, and what would help.
        reason: String,
    },
    /// The user there may not do as root does.
    #[error(
        "on {host}, `sudo -n` is refused ({said}); let the user run it without a password, log in as root, or go \
         without --sudo and without faults of the network"
    )]
    NoSudo {
        /// The host as it was typed.
        host: String,
        /// What sudo said.
        said: String,
    },
    /// Another processor, or another system.
    #[error(
        "{host} is {theirs}, and this program is for {ours}; name one that was built for it with --agent-binary"
    )]
    Machine {
        /// The host as it was typed.
        host: String,
        /// What the host is.
        theirs: String,
        /// What our program is for.
        ours: String,
    },
    /// There is no room for the program.
    #[error(
        "{host} has {free_mb} MB left in {folder}, and the program needs {needed_mb}; make room, or name another folder with --remote-dir"
    )]
    NoRoom {
        /// The host as it was typed.
        host: String,
        /// Where there is no room.
        folder: String,
        /// What is free.
        free_mb: u64,
        /// What is needed.
        needed_mb: u64,
    },
    /// The program did not get there.
    #[error(
        "installing on {host} failed: {reason}; nothing runs there, and half a copy, if there is one, is {copy}"
    )]
    Install {
        /// The host as it was typed.
        host: String,
        /// What happened.
        reason: String,
        /// Where half a copy would be.
        copy: String,
    },
    /// The program is there and does not live.
    #[error(
        "no agent came up on {host}: {source}{}{said}; `{clean}` removes what it may have left",
        if .said.is_empty() { "" } else { "; on its standard error: " }
    )]
    Agent {
        /// The host as it was typed.
        host: String,
        /// What happened.
        source: Box<AgentError>,
        /// The end of its standard error, and how it ended.
        said: String,
        /// The command that cleans up after it.
        clean: String,
    },
    /// The nodes do not hear each other.
    #[error("the hosts are no cluster: {}", .0.reason())]
    Links(LinkError),
    /// Something is still on hosts that were well.
    #[error(transparent)]
    LeftBehind(TeardownError),
    /// Our own program cannot be read.
    #[error("cannot read the program that is to be installed, {file}: {source}")]
    Program {
        /// The file.
        file: String,
        /// The operating system's word.
        source: std::io::Error,
    },
    /// Several hosts, each for its own reason.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Several(Vec<SshError>),
}
