//! Suggests our flag for one of another tool. Similar spelling would suggest an unrelated one.
//!
//! The tools are Jepsen, `redis-cli`, `etcdctl`, nextest, pytest, k6 and `go test`.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

/// Their flags, and what to use in their place. The first row whose flag the command has is taken.
const FLAGS: &[(&str, &str)] = &[
    ("--nemesis --nemeses", "--faults"),
    ("--nemesis-interval --interval", "--fault-interval"),
    ("--duration --time -d", "--time-limit"),
    ("--clients --threads --vus", "--concurrency"),
    ("--rps --qps", "--rate"),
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
    ("--env -e", "--opt NAME=VALUE for an option of the target or the workload"),
    ("--consistency-models --expected-consistency-model", "--consistency"),
    (JUNIT, "--junit FILE"),
    ("--message-format --summary-export --json-report", "--json"),
    (HTML, "--report FILE"),
    ("--output --output-dir --outputdir --out-dir --results-dir --directory -o", "--out DIR"),
    (FILTER, "--only PATTERN"),
    (FILTER, "--workload NAME"),
    (COUNT, "--runs N"),
    (PARALLEL, "--jobs N"),
    ("--partition --splits", "--shard I/N"),
    ("--shuffle --random-seed --randomly-seed", "--seed N"),
    (LIST, "--list"),
    (RETRIES, "--retry-harness N; a run that found a violation is never retried"),
    (FAIL_FAST, "--first to stop at the first finding"),
    ("--no-fail-fast", "--keep-going"),
    (VERBOSE, "--verbose"),
    ("--silent", "--quiet"),
    ("--leave-db-running --keep-data", "--keep always to keep the files of every run"),
];

const JUNIT: &str = "--junit --junitxml --junit-xml --junitfile --junit-path";
const HTML: &str = "--html --report --reporter";
const TIMEOUT: &str = "--timeout --test-timeout --slow-timeout --global-timeout --max-duration";
const FILTER: &str = "--filter --filterset --filter-expr --grep --run --test -k -E";
const COUNT: &str = "--test-count --count --iterations --stress-count --runs --repeat";
const PARALLEL: &str = "--parallel --test-threads --threads --numprocesses --workers --jobs -j -n -p";
const LIST: &str = "--dry-run --collect-only --co --no-run --list";
const RETRIES: &str = "--retries --retry --reruns";
const FAIL_FAST: &str = "--fail-fast --failfast --exitfirst --maxfail --max-fail --bail -x";
const VERBOSE: &str = "--verbose -v --debug --log-level --nocapture --no-capture --capture";

/// Their flags that no single flag of Stormglass replaces: the flags, the commands, and the advice.
const ADVICE: &[(&str, &str, &str)] = &[
    (TIMEOUT, "run", "use --time-limit for the length of the load, or --op-timeout for one operation"),
    (
        TIMEOUT,
        "hunt",
        "use --budget for the whole hunt, --time-limit for one run, or --op-timeout for one operation",
    ),
    (TIMEOUT, "suite", SUITE_TIME),
    ("--time-limit --duration --time -t -d", "suite", SUITE_TIME),
    (TIMEOUT, "check", "use --check-limit"),
    (TIMEOUT, "shrink explore", "use --budget for the whole search"),
    (TIMEOUT, "confirm", "the case sets the length of each run; use a lower --confidence for fewer runs"),
    ("--time-limit --duration --time -t", "check", "use --check-limit"),
    ("--duration --time -d", "hunt", "use --budget for the whole hunt, or --time-limit for one run"),
    (JUNIT, "suite merge", "a suite always writes junit.xml into its directory below --out"),
    (
        JUNIT,
        "confirm shrink try",
        "this command writes no JUnit file; `stormglass run` and `stormglass suite` do",
    ),
    (HTML, "suite hunt", "this command always writes index.html into its directory below --out"),
    (HTML, "run", "a run always writes report.html into its directory below --out"),
    (COUNT, "run", "`stormglass hunt` and `stormglass suite` perform many runs"),
    ("--parallel --test-threads --numprocesses --workers --jobs -j", "run", RUN_PARALLEL),
    (
        "--collect-only --co --no-run --list",
        "run hunt check",
        "`stormglass list` shows the targets, workloads, faults and models",
    ),
    ("--dry-run", "check", "`check` only reads a history, and contacts no server"),
    (FAIL_FAST, "run", "a run already ends when a violation is proven, unless it has --keep-going"),
    (FAIL_FAST, "suite", NO_FAIL_FAST),
    ("--no-fail-fast --keep-going", "suite", NO_FAIL_FAST),
    ("--no-fail-fast", "hunt", "a hunt already continues after a finding, unless it has --first"),
    (
        "--retry --reruns",
        "run hunt",
        "a run is never retried; --retries makes the clients retry their operations",
    ),
    (
        VERBOSE,
        "suite hunt",
        "each stored run has its log in stormglass.log; `stormglass run --verbose` prints that log",
    ),
    (VERBOSE, "check", "use --json or --report FILE for all details"),
    (
        "--quiet --silent -q",
        "suite check",
        "this command has no quiet form; use --json for output that a program reads",
    ),
    (
        "--lf --last-failed --rerun",
        "suite",
        "use --only PATTERN for some cases, or --resume after an interruption",
    ),
    (
        "--color --no-color",
        "run suite hunt check",
        "only a terminal gets colors; set NO_COLOR=1 to turn them off",
    ),
    (
        "--config --config-file",
        "run hunt",
        "give a target file in place of the target's name, or use --opt-file FILE",
    ),
    (
        "--leave-db-running",
        "run hunt",
        "the servers end with their run; use `stormglass run --endpoint` for servers that keep running",
    ),
];

const SUITE_TIME: &str = "use --budget for the whole suite, or --time-limit in the `run` of a case";
const RUN_PARALLEL: &str =
    "use --concurrency for more clients; `hunt` and `suite` have --jobs for parallel runs";
const NO_FAIL_FAST: &str = "a suite always runs all cases; use --only or --budget to run fewer";

/// The flags of `go test`, which have one dash. Clap reads `-timeout` as `-t imeout`.
const GO_FLAGS: &str = "-timeout -run -count -parallel -failfast -json -list -shuffle -outputdir";
/// The commands whose flags are most easily confused.
const RELATED: [&str; 4] = ["run", "hunt", "suite", "check"];

/// `words` is the command line.
pub(super) fn with_our_flag(mut error: clap::Error, program: &Command, words: &[OsString]) -> clap::Error {
    let named = |parent: &'_ Command, at: usize| parent.find_subcommand(words.get(at)?).cloned();
    let Some(command) = named(program, 1).filter(|_| error.use_stderr()) else { return error };
    let command = named(&command, 2).unwrap_or(command);
    let given = match (go_flag(words), error.get(ContextKind::InvalidArg)) {
        (Some(flag), _) => {
            error = clap::Error::new(ErrorKind::UnknownArgument).with_cmd(&command);
            error.insert(ContextKind::InvalidArg, ContextValue::String(flag.to_owned()));
            format!("-{flag}")
        }
        (None, Some(given)) if error.kind() == ErrorKind::UnknownArgument => given.to_string(),
        _ => return error,
    };
    // Clap advises `-- --flag`, which would pass the flag as a file or a target.
    if !command.has_subcommands() {
        error.remove(ContextKind::Suggested);
    }
    if let Some(tip) = tip(&given, &command, program) {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::Usage);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn go_flag(words: &[OsString]) -> Option<&str> {
    let words = words.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    words.filter_map(|word| word.split('=').next()).find(|flag| lists(GO_FLAGS, flag))
}

fn tip(given: &str, command: &Command, program: &Command) -> Option<String> {
    let name = command.get_name();
    let advice = ADVICE.iter().find(|(theirs, commands, _)| lists(theirs, given) && lists(commands, name));
    if let Some((.., advice)) = advice {
        return Some((*advice).to_owned());
    }
    if let Some(suggested) = replacement(given, command) {
        return Some(format!("use {suggested}"));
    }
    if lists(VERBOSE, given) {
        // Clap would suggest --version.
        return Some("only `stormglass run` has --verbose".to_owned());
    }
    if !RELATED.contains(&name) {
        return None;
    }
    RELATED.into_iter().find_map(|other| {
        let suggested = replacement(given, program.find_subcommand(other)?)?;
        Some(match (name, other) {
            ("suite", "run") => format!("write {suggested} in the `run` of a case in the suite file"),
            _ => format!("`stormglass {name}` has no such flag; `stormglass {other}` has {suggested}"),
        })
    })
}

/// Returns how `command` spells the flag `given`.
fn replacement(given: &str, command: &Command) -> Option<String> {
    if let Some(long) = find_flag(command, given).and_then(Arg::get_long) {
        return Some(format!("--{long}"));
    }
    let has_flag =
        |suggested: &str| suggested.split(' ').next().is_some_and(|flag| find_flag(command, flag).is_some());
    let (_, suggested) =
        FLAGS.iter().find(|(theirs, suggested)| lists(theirs, given) && has_flag(suggested))?;
    Some((*suggested).to_owned())
}

/// A hunt hides the flags of `run` that it refuses.
fn find_flag<'c>(command: &'c Command, name: &str) -> Option<&'c Arg> {
    command.get_arguments().filter(|flag| !flag.is_hide_set()).find(|flag| match name.strip_prefix("--") {
        Some(long) => flag.get_long() == Some(long),
        None => flag.get_short().is_some_and(|short| name.chars().eq(['-', short])),
    })
}

fn lists(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}
