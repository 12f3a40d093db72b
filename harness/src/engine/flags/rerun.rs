//! Parses the command line of a run, and rebuilds it from the parsed arguments, for "run again".
//!
//! The names, syntax and defaults of the flags come from the clap definition.

use std::sync::LazyLock;

use clap::{Arg, Args, Command, FromArgMatches};
use results::internal::StoredPlan;
use results::run_results::RunResults;

use super::args::RunArgs;
use super::defaults::default_nodes;
use super::shell::shell_words;
use super::values::{self, FieldValues};
use crate::engine::backend::BackendKind;
use crate::engine::lookup::target_by_name;

const RUN: &str = "run";
/// The running program, even if its file has been replaced.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";

// Both are computed once, because a suite plans up to 10,000 cases.
static DEFINITIONS: LazyLock<Vec<Arg>> = LazyLock::new(|| definition().get_arguments().cloned().collect());
static DEFAULTS: LazyLock<FieldValues> = LazyLock::new(|| {
    let args = parse([""]).expect("`run` requires only a target");
    [values::of_run(&args), values::of_invocation(&args)].concat()
});

fn definition() -> Command {
    RunArgs::augment_args(Command::new(RUN))
}

/// Parses the arguments that follow `stormglass run`.
pub(crate) fn parse<'a>(words: impl IntoIterator<Item = &'a str>) -> Result<RunArgs, clap::Error> {
    let program = Command::new("stormglass").version(env!("CARGO_PKG_VERSION")).propagate_version(true);
    let matches = program
        .subcommand(definition())
        .try_get_matches_from(["stormglass", RUN].into_iter().chain(words))?;
    RunArgs::from_arg_matches(matches.subcommand_matches(RUN).expect("the subcommand is `run`"))
}

/// Returns the arguments of `stormglass run` that parse to `args`. Omits default values and the flags that
/// only affect terminal output or monitoring.
pub(crate) fn arguments(args: &RunArgs) -> Vec<String> {
    let fields = values::of_run(args);
    let mut words = spell_all(&fields);
    for (id, values) in fields.iter().filter(|field| DEFAULTS.contains(field)) {
        if differs_from_its_absence(id, args) {
            words.extend(values.iter().flat_map(|value| spell(definition_of(id), value)));
        }
    }
    // Scenarios have another default.
    let flag = "--op-timeout".to_owned();
    if args.given.op_timeout && !words.contains(&flag) && has_scenarios(&args.target) {
        words.extend([flag, format!("{}s", args.op_timeout.as_secs())]);
    }
    words
}

/// Returns whether the flag was given with its default value, and the run would be another without it.
fn differs_from_its_absence(id: &str, args: &RunArgs) -> bool {
    let matters = match id {
        "concurrency" => args.given.concurrency && !args.has_schedule(),
        "time_limit" => {
            let may_have_round = args.has_default_faults() || args.schedule.is_some();
            args.given.time_limit && may_have_round && args.endpoint.is_empty()
        }
        "recovery_limit" => args.given.recovery_limit,
        _ => false,
    };
    let is_simulated = args.backend == Some(BackendKind::Simulated);
    matters && !is_simulated
}

fn definition_of(id: &str) -> &'static Arg {
    DEFINITIONS.iter().find(|arg| arg.get_id() == id).expect("each field is an argument")
}

fn has_scenarios(target: &str) -> bool {
    let Ok(target) = target_by_name(target) else { return false };
    target.capabilities().own_requests.is_some_and(|requests| !requests.outline().scenarios.is_empty())
}

/// Like [`arguments`], but omits only default values.
pub(crate) fn all_arguments(args: &RunArgs) -> Vec<String> {
    [arguments(args), spell_all(&values::of_invocation(args))].concat()
}

fn spell_all(fields: &FieldValues) -> Vec<String> {
    let mut words = Vec::new();
    for (id, values) in fields.iter().filter(|field| !DEFAULTS.contains(field)) {
        words.extend(values.iter().flat_map(|value| spell(definition_of(id), value)));
    }
    words
}

/// Returns the name under which the program was invoked, so that the rerun command can be pasted.
pub(crate) fn program() -> String {
    std::env::args().next().filter(|name| !name.is_empty()).unwrap_or_else(|| "stormglass".to_owned())
}

/// Shortens the command of a run of version 0.1, which spelled out the defaults and gave times in ms.
pub(crate) fn modernize(results: &mut RunResults) {
    StoredPlan::edit(&mut results.plan, |plan| {
        if plan.versions.get("stormglass").is_some_and(|version| version == "0.1.0")
            && let Some(command) = shortened(&plan.rerun)
        {
            plan.rerun = command;
        }
    });
}

fn shortened(command: &str) -> Option<String> {
    let words = shlex::split(command)?;
    let (start, rest) = words.split_at_checked(2).filter(|(start, _)| start[1] == "run")?;
    let mut args = parse(rest.iter().map(String::as_str)).ok()?;
    args.given.concurrency = false;
    args.given.time_limit = false;
    args.given.recovery_limit = false;
    // The default size of a target file is unknown, because the file may have changed.
    if let Some(target) =
        targets::internal::built_in_targets().iter().find(|target| target.name() == args.target)
    {
        args.nodes.take_if(|nodes| *nodes == default_nodes(target.as_ref()));
    }
    Some(shell_words(&[start.to_vec(), arguments(&args)].concat()))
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
        let args = parse(line.split(' ')).unwrap();
        arguments(&args).join(" ")
    }

    #[test]
    fn every_flag_round_trips() {
        let samples = [
            "1400",
            "-7",
            "3n",
            "1.5ms",
            "7m",
            "n1:n2,clients",
            "log:a b",
            "p99.9=1.5ms",
            "0.5%",
            "u@h:2222,peer=10.0.0.1",
        ];
        for arg in DEFINITIONS.iter() {
            let Some(flag) = arg.get_long() else { continue };
            let choices = arg.get_possible_values();
            let values = choices.iter().map(|choice| choice.get_name()).chain(samples);
            let mut accepted = 0;
            for word in values.map(|value| format!("--{flag}={value}")).chain([format!("--{flag}")]) {
                // Some flags require --node.
                let Ok(given) = parse(["t", &word]).or_else(|_| parse(["t", &word, "--node=u@h"])) else {
                    continue;
                };
                let words = all_arguments(&given);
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
        assert_eq!(rebuild("t -r 1000 --fault-interval auto --out runs --json -q"), "t");
    }

    #[test]
    fn keeps_a_default_value_only_where_its_absence_means_something_else() {
        assert_eq!(rebuild("t -c 2n -t 30000ms"), "t --concurrency 2n --time-limit 30s");
        assert_eq!(rebuild("t -t 30s -f kill"), "t --faults kill");
        assert_eq!(rebuild("t -c 2n -t 30s --backend simulated"), "t --backend simulated");
    }

    #[test]
    fn keeps_the_order_of_released_versions() {
        let line = "t --rate 5 --seed 1 --opt a=b --backend simulated --sudo --op-timeout 3s --out o --pcap p \
                    --client c --fresh --retries 2 --keep-going";
        assert_eq!(rebuild(line), line);
    }

    #[test]
    fn uses_current_long_names_and_keeps_repetitions() {
        assert_eq!(
            rebuild("t --bug b --grudge n1:n2 -t 1m --bug a"),
            "t --time-limit 60s --partition n1:n2 --bug b --bug a"
        );
    }
}
