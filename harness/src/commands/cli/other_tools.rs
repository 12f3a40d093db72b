//! Suggests our flag for one of Jepsen, `redis-cli` or `etcdctl`. Similar spelling would suggest an unrelated one.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Their flags, and what to use in their place.
const FLAGS: [(&str, &str); 18] = [
    ("--nemesis --nemeses", "--faults"),
    ("--nemesis-interval --interval", "--fault-interval"),
    ("--duration --time", "--time-limit"),
    ("--clients --threads", "--concurrency"),
    ("--node-count", "--nodes"),
    ("--nodes-file", "--node HOST, once for each host"),
    ("--ssh-private-key", "--identity"),
    ("--url --uri -u --endpoints", "--endpoint URL"),
    ("--host --hostname --port -p --address --cluster", "--endpoint HOST:PORT"),
    ("--socket -s", "--endpoint unix:PATH"),
    ("--password --pass -a --askpass", "--opt password=env:NAME"),
    ("--user --username", "--opt user=NAME"),
    ("--tls", "--opt tls=true"),
    ("--cacert", "--opt tls-ca=FILE"),
    ("--cert", "--opt tls-cert=FILE"),
    ("--key", "--opt tls-key=FILE"),
    ("--sni", "--opt tls-name=NAME"),
    ("--insecure --insecure-skip-tls-verify", "--opt tls-ca=FILE with the server's own certificate"),
];

/// `words` is the command line.
pub(super) fn with_our_flag(
    mut error: clap::Error,
    program: &clap::Command,
    words: &[OsString],
) -> clap::Error {
    let given = error.get(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument);
    let command = words.get(1).and_then(|name| program.find_subcommand(name));
    if let Some(tip) = given.zip(command).and_then(|(given, command)| tip(&given.to_string(), command)) {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::Usage);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn tip(given: &str, command: &clap::Command) -> Option<String> {
    if given == "--test-count" {
        return Some("`stormglass hunt` and `stormglass suite` perform many runs".to_owned());
    }
    let (_, ours) = FLAGS.iter().find(|(theirs, _)| theirs.split(' ').any(|flag| flag == given))?;
    let long = ours.trim_start_matches('-').split(' ').next();
    command.get_arguments().any(|flag| flag.get_long() == long).then(|| format!("use {ours}"))
}
