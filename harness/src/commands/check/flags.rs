//! The checker-specific flags of `check`. A flag that no selected checker uses is refused if it states a guarantee,
//! and gets a warning otherwise.

use crate::commands::cli::CheckArgs;

/// A set of flags that apply to the same checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    Consistency,
    Anomalies,
    Prove,
    KeyOrder,
    Bank,
    LongFork,
    Staleness,
    Workload,
    /// Always accepted, or validated elsewhere.
    General,
}

impl Group {
    /// Returns whether a check without these flags could pass what they forbid.
    pub(super) fn states_guarantee(self) -> bool {
        matches!(self, Group::Consistency | Group::Anomalies | Group::Staleness | Group::Workload)
    }

    /// Describes what the flags apply to, for messages.
    pub(super) fn purpose(self) -> &'static str {
        match self {
            Group::Consistency => "models and transactions (list-append, rw-register, closed-predicate)",
            Group::Anomalies => "transactions (list-append, rw-register, closed-predicate)",
            Group::Prove => {
                "list-append and rw-register at a level that can be decided (see `stormglass list consistency`)"
            }
            Group::KeyOrder => "rw-register at a level whose anomalies are inferred, such as serializable",
            Group::Bank => "the checker `bank`",
            Group::LongFork => "the checker `long-fork`",
            Group::Staleness => "the checker `staleness`, or a register with `-c staleness`",
            Group::Workload => "workloads (see `stormglass list workloads`)",
            Group::General => "every checker",
        }
    }
}

/// A flag given on the command line.
pub(super) struct Flag {
    pub(super) name: &'static str,
    pub(super) group: Group,
    pub(super) value: String,
}

impl Flag {
    /// Formats the flag as a command-line argument.
    pub(super) fn to_arg(&self) -> String {
        if self.value.is_empty() { self.name.to_owned() } else { format!("{}={}", self.name, self.value) }
    }
}

/// Returns the given flags that affect what is checked.
pub(super) fn given(args: &CheckArgs) -> Vec<Flag> {
    fn texts<T: ToString>(values: impl IntoIterator<Item = T>) -> Vec<String> {
        values.into_iter().map(|value| value.to_string()).collect()
    }
    let switch = |on: bool| texts(on.then_some(""));
    let all = [
        ("--model", Group::General, texts(&args.model)),
        ("--workload", Group::General, texts(&args.workload)),
        ("--checker", Group::General, texts(&args.checker)),
        ("--initial", Group::General, texts(&args.initial)),
        ("--opt", Group::Workload, texts(&args.opt)),
        ("--consistency", Group::Consistency, texts(&args.consistency)),
        ("--anomalies", Group::Anomalies, texts(&args.anomalies)),
        ("--prove", Group::Prove, switch(args.prove)),
        ("--wfr-keys", Group::KeyOrder, switch(args.wfr_keys)),
        ("--sequential-keys", Group::KeyOrder, switch(args.sequential_keys)),
        ("--linearizable-keys", Group::KeyOrder, switch(args.linearizable_keys)),
        ("--total-amount", Group::Bank, texts(args.total_amount)),
        ("--negative-balances", Group::Bank, switch(args.negative_balances)),
        ("--group-size", Group::LongFork, texts(args.group_size)),
        ("--max-k", Group::Staleness, texts(args.max_k)),
        (
            "--max-stale",
            Group::Staleness,
            texts(args.max_stale.map(|time| format!("{}s", time.as_secs_f64()))),
        ),
    ];
    let each = all
        .into_iter()
        .flat_map(|(name, group, values)| values.into_iter().map(move |value| Flag { name, group, value }));
    each.collect()
}
