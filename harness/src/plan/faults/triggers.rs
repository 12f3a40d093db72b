//! Moments and victims that never come: refused before a run waits for them in vain.

use targets::Target;

use crate::cli::args::RunArgs;
use crate::nemesis::{Aim, FaultClass, FaultSpec, Strike, Trigger};
use crate::plan::PlanError;

/// What faults wait for, if they do.
pub(super) fn trigger(args: &RunArgs) -> Option<Trigger> {
    args.when.clone().or(args.at_elections.then_some(Trigger::NewPrimary))
}

/// Complains about faults that could never find their moment or their victim.
///
/// # Errors
/// What nobody would see, and what to ask for instead.
pub(super) fn validate(specs: &[FaultSpec], args: &RunArgs, target: &dyn Target) -> Result<(), PlanError> {
    let bad = |message: String| Err(PlanError::Bad(message));
    let trigger = trigger(args);
    if !target.elects_primary() {
        let name = target.name();
        if trigger == Some(Trigger::NewPrimary) {
            return bad(format!("--when election: {name} has no primary, so none is ever elected"));
        }
        if specs.iter().any(selects_primaries) {
            return bad(format!("--faults: {name} has no primary to aim at; take `one` or `minority`"));
        }
    }
    if trigger.is_some() && specs.iter().any(|spec| matches!(spec, FaultSpec::Pattern(_))) {
        return bad("--when: a pattern such as `coup` chooses its moments itself; leave one of the two out"
            .to_owned());
    }
    let has_restarts = specs.iter().any(|spec| restarts_servers(spec) && !selects_recovering(spec));
    if specs.iter().any(selects_recovering) && !has_restarts {
        return bad(
            "--faults: nobody would ever be `recovering`; add a fault that brings servers down, such \
                    as `kill`, or take `crash-loop`, which strikes while they recover"
                .to_owned(),
        );
    }
    if trigger == Some(Trigger::Recovery)
        && !(has_restarts && specs.iter().any(|spec| !restarts_servers(spec)))
    {
        return bad(
            "--when recovery: name a fault that brings servers down, such as `kill`, and another one \
                    that strikes when they come back"
                .to_owned(),
        );
    }
    Ok(())
}

fn selects_primaries(spec: &FaultSpec) -> bool {
    match spec {
        FaultSpec::Partition(kind) => kind.depends_on_primaries(),
        FaultSpec::Strike(Strike { aim, .. }) => aim.is_some_and(Aim::asks_for_primaries),
        FaultSpec::Pattern(pattern) => *pattern == crate::nemesis::Pattern::Coup,
        FaultSpec::AnyPartition | FaultSpec::Custom(_) => false,
    }
}

fn selects_recovering(spec: &FaultSpec) -> bool {
    matches!(spec, FaultSpec::Strike(Strike { aim: Some(Aim::Recovering), .. }))
}

/// Whether servers are started again after it.
fn restarts_servers(spec: &FaultSpec) -> bool {
    let FaultSpec::Strike(Strike { class, kind, .. }) = spec else { return false };
    match class {
        FaultClass::Kill
        | FaultClass::Terminate
        | FaultClass::CrashLoop
        | FaultClass::Failpoint
        | FaultClass::Membership => true,
        // Of any disk fault some are power failures.
        FaultClass::Disk => {
            kind.as_deref().is_none_or(|kind| ["lose-unsynced", "torn", "reordered"].contains(&kind))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::args::{Cli, Command};

    fn rejection(words: &str) -> Option<String> {
        let words = format!("stormglass run {words}");
        let Command::Run(args) = Cli::parse_from(words.split_whitespace()).command else { unreachable!() };
        let faults = args.faults.as_deref().unwrap_or_default().split(',');
        let specs: Vec<FaultSpec> = faults.map(|fault| fault.parse().expect("a fault")).collect();
        let target = crate::plan::target_by_name(&args.target).expect("a target");
        validate(&specs, &args, target.as_ref()).err().map(|error| error.to_string())
    }

    #[test]
    fn what_nobody_would_live_to_see_is_refused() {
        for (words, why) in [
            ("raft-kv --faults kill@recovering", "nobody would ever be `recovering`"),
            ("raft-kv --faults kill --when recovery", "name a fault that brings servers down"),
            ("raft-kv --faults pause --when recovery", "name a fault that brings servers down"),
            ("raft-kv --faults coup --when election", "chooses its moments itself"),
        ] {
            let rejection = rejection(words).unwrap_or_default();
            assert!(rejection.contains(why), "{words}: {rejection}");
        }
        for words in [
            "raft-kv --faults kill,pause@recovering",
            "raft-kv --faults kill,pause --when recovery",
            "raft-kv --faults kill:primaries --when election",
            "raft-kv --faults coup",
        ] {
            assert_eq!(rejection(words), None, "{words}");
        }
    }
}
