//! Rebuilds the command line of a run from its parsed arguments, for "run again".
//!
//! The names, syntax and defaults of the flags come from the clap definition.

use std::sync::LazyLock;

use clap::Arg;
use results::run_results::RunResults;

use super::args::{LoginArgs, RunArgs};
use super::defaults::default_nodes;
use super::options::RunOptions;
use super::shell::shell_words;
use super::syntax;
pub(crate) use super::syntax::parse;
use super::values::{FieldValues, field_values};
use crate::engine::backend::BackendKind;

// Both are computed once, because a suite plans up to 10,000 cases.
static DEFINITIONS: LazyLock<Vec<Arg>> =
    LazyLock::new(|| syntax::command().get_arguments().cloned().collect());
static DEFAULTS: LazyLock<FieldValues> = LazyLock::new(|| {
    let (args, options) = parse([""]).expect("`run` requires only a target");
    values(&args, &options)
});

/// Returns the arguments of `stormglass run` that parse to `args` and `options`. Omits default values and
/// the flags that only affect terminal output or monitoring.
pub(crate) fn arguments(args: &RunArgs, options: &RunOptions) -> Vec<String> {
    let mut changed = values(args, options);
    changed.retain(|field| !DEFAULTS.contains(field));

    let mut words = Vec::new();
    for arg in DEFINITIONS.iter() {
        let values = changed.iter().filter(|(id, _)| arg.get_id() == id).flat_map(|(_, values)| values);
        words.extend(values.flat_map(|value| spell(arg, value)));
    }
    words
}

/// Returns the name under which the program was invoked, so that the rerun command can be pasted.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.is_empty()).unwrap_or_else(|| "stormglass".to_owned())
}

/// Shortens the command of a run of version 0.1, which spelled out the defaults and gave times in ms.
pub(crate) fn modernize(results: &mut RunResults) {
    if results.plan["versions"]["stormglass"] == "0.1.0"
        && let Some(command) = results.rerun().and_then(shortened)
    {
        results.plan["rerun"] = command.into();
    }
}

fn shortened(command: &str) -> Option<String> {
    let words = shlex::split(command)?;
    let (start, rest) = words.split_at_checked(2).filter(|(start, _)| start[1] == "run")?;
    let (mut args, options) = parse(rest.iter().map(String::as_str)).ok()?;
    // The default size of a target file is unknown, because the file may have changed.
    if let Some(target) = targets::all().iter().find(|target| target.name() == args.target) {
        args.nodes.take_if(|nodes| *nodes == default_nodes(target.as_ref()));
    }
    Some(shell_words(&[start.to_vec(), arguments(&args, &options)].concat()))
}

fn values(args: &RunArgs, options: &RunOptions) -> FieldValues {
    let mut run = field_values!(args, RunArgs {
        target, workload, nodes, endpoint, concurrency, rate, time_limit, faults, profile, max_faults,
        require_faults, fault_interval, grudge, when, at_elections, schedule, seed, bug, opt, backend,
        hosts, allow_host_clock, image, pcap, mtu, op_timeout, recovery_limit, check_limit, out,
    } skip { login, json, verbose, quiet });
    for (_, value) in run.iter_mut().filter(|(id, _)| *id == "backend" && options.is_simulated) {
        *value = vec![BackendKind::Simulated.name().to_owned()];
    }
    let login =
        field_values!(&args.login, LoginArgs { identity, accept_new_hosts, sudo, agent_binary, remote_dir });
    [run, login, options.values(), options.resilience.values()].concat()
}

/// Returns the words that set `arg` to `value`.
fn spell(arg: &Arg, value: &str) -> Vec<String> {
    match arg.get_long() {
        None => vec![value.to_owned()],
        Some(flag) if !arg.get_action().takes_values() => vec![format!("--{flag}")],
        Some(flag) if arg.is_require_equals_set() || value.starts_with('-') => {
            vec![format!("--{flag}={value}")]
        }
        Some(flag) => vec![format!("--{flag}"), value.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rebuild(line: &str) -> String {
        let (args, options) = parse(line.split(' ')).unwrap();
        arguments(&args, &options).join(" ")
    }

    #[test]
    fn every_flag_round_trips() {
        let samples =
            ["1400", "-7", "3n", "1.5ms", "7m", "n1:n2,clients", "log:a b", "u@h:2222,peer=10.0.0.1"];
        for arg in DEFINITIONS.iter() {
            let Some(flag) = arg.get_long().filter(|flag| {
                !["json", "verbose", "quiet", "metrics-file", "junit", "stop-at"].contains(flag)
            }) else {
                continue;
            };
            let choices = arg.get_possible_values();
            let values = choices.iter().map(|choice| choice.get_name()).chain(samples);
            let mut accepted = 0;
            for word in values.map(|value| format!("--{flag}={value}")).chain([format!("--{flag}")]) {
                // Some flags require --node.
                let Ok(given) = parse(["t", &word]).or_else(|_| parse(["t", &word, "--node=u@h"])) else {
                    continue;
                };
                let words = arguments(&given.0, &given.1);
                let again = parse(words.iter().map(String::as_str)).unwrap();
                assert_eq!(format!("{again:?}"), format!("{given:?}"), "{word} became {words:?}");
                accepted += 1;
            }
            assert!(accepted > 0, "add a sample value for --{flag}");
        }
    }

    #[test]
    fn shortens_an_old_command_and_keeps_a_default_that_has_changed() {
        let old = "'a b' run raft-kv --nodes 5 --concurrency 2n --rate 1000 --time-limit 600000ms \
                   --fault-interval 5000ms --op-timeout 2000ms --recovery-limit 20000ms --seed 7";
        assert_eq!(
            shortened(old).unwrap(),
            "'a b' run raft-kv --time-limit 10m --fault-interval 5s --seed 7"
        );
        assert_eq!(shortened("s run a.toml --nodes 5").unwrap(), "s run a.toml --nodes 5");
        assert_eq!(shortened("s run raft-kv --unknown"), None);
    }

    #[test]
    fn omits_defaults_and_output_flags() {
        assert_eq!(rebuild("t -c 2n -t 30000ms --fault-interval auto --out runs --json -q"), "t");
    }

    #[test]
    fn uses_current_long_names_and_keeps_repetitions() {
        assert_eq!(
            rebuild("t --bug b --grudge n1:n2 -t 1m --bug a"),
            "t --time-limit 60s --partition n1:n2 --bug b --bug a"
        );
    }
}
