//! Builds the checkers that the flags of `check` select.

use checkers::history::Operation;
use checkers::internal::{Facts, Keys};
use checkers::model::DecodeError;
use checkers::registry::checker_by_name;
use checkers::{Checker, History};
use results::internal::{DEFAULT_LEVEL, StoredPlan};
use results::nemesis::NemesisLog;
use serde_json::{Value as Json, json};
use workloads::Workload;
use workloads::checks::{CheckerOptions, Selection, SelectionError, is_checker};
use workloads::internal::left_out;

use super::custom;
use super::flags::{self, Group};
use crate::commands::cli::CheckArgs;
use crate::engine::check::key_groups::has_wrapped_values;
use crate::engine::lookup::{PlanError, workload_by_name};
use crate::engine::plan::{client, workload_option};
use crate::engine::workload_file::{Launch, ModelProgram};

pub(super) type Checkers = Vec<Box<dyn Checker>>;

const ISOLATION: &str = "isolation";

/// The selected checkers.
pub(super) struct Chosen {
    /// A description for messages, such as "model `register`".
    pub(super) name: String,
    pub(super) checkers: Checkers,
    /// Whether the chosen model has keys.
    keyed: bool,
    /// Whether they are a workload's, rather than a model's or a single checker.
    pub(super) is_workload: bool,
    /// The checks of the workload that this history does not get.
    pub(super) left_out: Vec<String>,
    /// A warning for each flag that none of the checkers uses.
    pub(super) ignored: Vec<String>,
    /// The isolation level that applies without `--consistency`, if it is known.
    pub(super) level: Option<String>,
}

impl Chosen {
    /// Lets the workload `counter` judge another tool's history of a single counter, which has no keys.
    pub(super) fn fit_single_counter(&mut self, history: &History) {
        if history.operations().any(|operation| operation.invocation.value.as_pair().is_some()) {
            return;
        }
        for checker in &mut self.checkers {
            let inner = checker.name().strip_prefix("per-key-").filter(|name| name.ends_with("counter"));
            if let Some(single) = inner.and_then(checker_by_name) {
                *checker = single;
            }
        }
    }

    /// Verifies that every checker can decode the history. A failure is bad input, not an `unknown`
    /// verdict.
    pub(super) fn understands(&self, history: &History) -> Result<(), PlanError> {
        // The check takes the key groups apart first.
        if has_wrapped_values(&NemesisLog::of(history)) {
            return Ok(());
        }
        self.checkers.iter().try_for_each(|checker| {
            let mut understood = checker.understands(history);
            if self.keyed && checker.name() == "staleness" {
                understood = missing_key(history, understood.is_ok()).map_or(understood, Err);
            }
            understood.map_err(|error| {
                let line =
                    history.line(error.position).map(|line| format!("line {line}, ")).unwrap_or_default();
                // `staleness` supports fewer operations than the selected model.
                let name = if checker.name() == "staleness" {
                    "checker `staleness` (reads and writes only)"
                } else {
                    &self.name
                };
                PlanError::Bad(format!("the {name} does not understand this history: {line}{error}"))
            })
        })
    }
}

/// Finds an operation that lacks a required key.
///
/// If any operation has no key, `staleness` treats the history as a single register. That is correct
/// only if no operation has a key and the history was `understood` that way.
fn missing_key(history: &History, understood: bool) -> Option<DecodeError> {
    let has_key = |operation: &Operation<'_>| operation.invocation.value.as_pair().is_some();
    let without = history.operations().find(|operation| !has_key(operation))?;
    (!understood || history.operations().any(|operation| has_key(&operation))).then(|| DecodeError {
        position: without.call,
        problem: "this operation has no key; write its value as [key, value], or [key, null] for a read"
            .to_owned(),
    })
}

/// Builds the checkers that the flags select, defaulting to the workload in the `stored` plan. `is_exported` says
/// that the history is a file that a run recorded.
pub(super) fn choose(args: &CheckArgs, stored: &Json, is_exported: bool) -> Result<Chosen, PlanError> {
    let mut choice = Choice {
        args,
        taken: vec![Group::General],
        translated: Vec::new(),
        selection: Selection::new(checker_options(args)),
        left_out: Vec::new(),
        level: None,
    };
    let plan = &StoredPlan::read(stored);
    let of_run = Some(plan.workload.as_str()).filter(|name| !name.is_empty());
    let (name, checkers) = match (
        custom::select(args, plan)?,
        &args.model,
        &args.checker,
        args.workload.as_deref().or(of_run),
    ) {
        (Some(custom), ..) => {
            choice.taken.push(Group::Workload);
            let name = format!("workload `{}`", custom.workload.name());
            let (checkers, left_out) = custom::checkers(custom, &args.opt, stored, is_exported)?;
            choice.left_out = left_out;
            (name, checkers)
        }
        (_, Some(model), ..) => (format!("model `{model}`"), choice.of_model(model)?),
        (_, _, Some(checker), _) => (format!("checker `{checker}`"), choice.of_checker(checker)?),
        (.., Some(workload)) => {
            let workload = workloads::by_name(workload).map_or(workload, |entry| entry.name);
            let own_plan = (of_run == Some(workload)).then_some(plan);
            let is_recorded = own_plan.is_some() || is_exported;
            (format!("workload `{workload}`"), choice.of_workload(workload, own_plan, is_recorded)?)
        }
        (.., None) => {
            return Err(PlanError::Bad(
                "specify what to check: --workload NAME, --model NAME or --checker NAME (see \
                 `stormglass list workloads`, `list models` and `list checkers`)"
                    .to_owned(),
            ));
        }
    };
    let mut ignored = Vec::new();
    for flag in flags::given(args).iter().filter(|flag| !choice.uses(flag)) {
        let purpose = flag.group.purpose();
        let text = format!("{} does not apply to this check of the {name}; it is for {purpose}", flag.name);
        if flag.group.states_guarantee() {
            return Err(PlanError::Bad(text));
        }
        ignored.push(text);
    }
    ignored.dedup();
    for (flag, value) in [("--max-k", args.max_k), ("--group-size", args.group_size)] {
        if value == Some(0) {
            return Err(PlanError::Bad(format!("{flag} 0: the minimum is 1")));
        }
    }
    let keyed = args.model.as_ref().is_some_and(|model| Facts::of_model(model).keys == Keys::Pairs);
    let is_workload = choice.taken.contains(&Group::Workload);
    let level = choice.level.filter(|_| args.consistency.is_empty() && args.anomalies.is_empty());
    Ok(Chosen { name, checkers, keyed, is_workload, left_out: choice.left_out, ignored, level })
}

/// Returns the checkers of a workload, and the checks that they leave out. Only a history that a run of
/// this workload recorded is known to have its final phase.
pub(super) fn for_origin(workload: &dyn Workload, is_recorded: bool) -> (Checkers, Vec<String>) {
    if is_recorded {
        (workload.checkers(), Vec::new())
    } else {
        (workload.checkers_of_others(), left_out(workload))
    }
}

/// Returns whether the value of `--model` is a command. No built-in name has these characters.
pub(super) fn is_program(model: &str) -> bool {
    model.contains(['.', '/', ' '])
}

/// Builds checkers and records which flags they use.
struct Choice<'a> {
    args: &'a CheckArgs,
    taken: Vec<Group>,
    /// The flags that were turned into options of the workload.
    translated: Vec<&'static str>,
    selection: Selection,
    left_out: Vec<String>,
    level: Option<String>,
}

impl Choice<'_> {
    fn uses(&self, flag: &flags::Flag) -> bool {
        let option = flag.name.trim_start_matches('-').replace('-', "_");
        self.taken.contains(&flag.group)
            || self.translated.contains(&flag.name)
            || self.selection.used().contains(&option.as_str())
    }

    fn of_model(&mut self, model: &str) -> Result<Checkers, PlanError> {
        if !is_program(model) {
            return self.selection.of_model(model).map_err(plan_error);
        }
        if let Some(other) = self.args.consistency.iter().find(|name| *name != "linearizable") {
            let reason =
                format!("--consistency {other}: a model program is checked only for linearizability");
            return Err(PlanError::Bad(reason));
        }
        self.translated.push("--consistency");
        let command = client::command("model", model)?;
        let launch = Launch { command, dir: ".".into(), timeout: None, greeting: json!({"protocol": 1}) };
        let program = ModelProgram::new(launch);
        program.require([]).map_err(|problem| PlanError::Bad(format!("--model: {problem}")))?;
        Ok(vec![Box::new(program)])
    }

    fn of_checker(&mut self, name: &str) -> Result<Checkers, PlanError> {
        if ["list-append", "rw-register"].contains(&name) {
            self.level.get_or_insert_with(|| DEFAULT_LEVEL.to_owned());
        }
        self.selection.of_checker(name).map_err(plan_error)
    }

    /// Builds the checkers of a workload. `plan` is that of a run of it, whose options may select the
    /// guarantee.
    fn of_workload(
        &mut self,
        name: &str,
        plan: Option<&StoredPlan>,
        is_recorded: bool,
    ) -> Result<Checkers, PlanError> {
        let mut workload = match workload_by_name(name) {
            Err(_) if is_checker(name) => return self.of_checker(name),
            workload => workload?,
        };
        let given = flags::given(self.args);
        let has = |groups: &[Group]| given.iter().any(|flag| groups.contains(&flag.group));
        // For another tool's history, the flags of a checker select it over the workload of the same name.
        let is_checker_meant = match name {
            "rw-register" => has(&[Group::Consistency]),
            "bank" => has(&[Group::Bank]) && !has(&[Group::Consistency]),
            "long-fork" => has(&[Group::LongFork]) && !has(&[Group::Consistency]),
            _ => false,
        };
        if is_checker_meant && !is_recorded && !has(&[Group::Workload]) {
            return self.of_checker(name);
        }
        self.taken.push(Group::Workload);
        let isolation = self.configure(workload.as_mut(), plan)?;
        if workload.settings().iter().any(|setting| setting.name == ISOLATION) {
            self.level = Some(isolation.clone().unwrap_or_else(|| DEFAULT_LEVEL.to_owned()));
        }
        let searched = has(&[Group::Anomalies, Group::Prove]);
        let checker = match name {
            "append" if searched => Some("list-append"),
            "rw-register" if searched || has(&[Group::KeyOrder]) => Some(name),
            _ => None,
        };
        if let Some(checker) = checker {
            let mut options = checker_options(self.args);
            if options.consistency.is_empty() {
                options.consistency.extend(isolation.iter().flat_map(|it| it.split('+')).map(str::to_owned));
            }
            self.selection = Selection::new(options);
            return self.of_checker(checker);
        }
        self.translate(workload.as_mut(), &given)?;
        if name == "register" && has(&[Group::Consistency]) && !self.translated.contains(&"--consistency") {
            return self.of_model("per-key-cas-register");
        }
        let (checkers, left_out) = for_origin(workload.as_ref(), is_recorded);
        self.left_out = left_out;
        Ok(checkers)
    }

    /// Applies the run's options and then those of `--opt`. Returns the isolation level, if they name one.
    fn configure(
        &self,
        workload: &mut dyn Workload,
        plan: Option<&StoredPlan>,
    ) -> Result<Option<String>, PlanError> {
        let recorded = plan.into_iter().flat_map(|plan| &plan.workload_options);
        let recorded = recorded.map(|text| ("plan.json", text.as_str()));
        let mut isolation = None;
        for (origin, text) in recorded.chain(self.args.opt.iter().map(|text| ("--opt", text.as_str()))) {
            let bad = |reason| PlanError::Bad(format!("{origin}: {reason}"));
            let (name, value) =
                text.split_once('=').ok_or_else(|| bad(format!("write name=value, not `{text}`")))?;
            let name = workload_option(workload, name);
            workload.set(name, value).map_err(bad)?;
            if name == ISOLATION {
                isolation = Some(value.to_owned());
            }
        }
        Ok(isolation)
    }

    /// Applies the flags that mean the same as an option of the workload.
    fn translate(&mut self, workload: &mut dyn Workload, given: &[flags::Flag]) -> Result<(), PlanError> {
        for flag in given {
            let (option, value) = match flag.name {
                "--consistency" => (workload_option(workload, "promise"), self.args.consistency.join("+")),
                "--total-amount" => ("total", flag.value.clone()),
                "--negative-balances" => ("negative-balances", true.to_string()),
                "--group-size" => ("group-size", flag.value.clone()),
                _ => continue,
            };
            if !workload.settings().iter().any(|setting| setting.name == option) {
                continue;
            }
            match workload.set(option, &value) {
                Ok(()) => self.translated.push(flag.name),
                // Most consistency models are no promise of a workload.
                Err(_) if option == "promise" => {}
                Err(reason) => return Err(PlanError::Bad(format!("{}: {reason}", flag.name))),
            }
        }
        Ok(())
    }
}

fn checker_options(args: &CheckArgs) -> CheckerOptions {
    let mut options = CheckerOptions::default();
    options.consistency.clone_from(&args.consistency);
    options.anomalies.clone_from(&args.anomalies);
    options.prove = args.prove;
    options.wfr_keys = args.wfr_keys;
    options.sequential_keys = args.sequential_keys;
    options.linearizable_keys = args.linearizable_keys;
    options.total_amount = args.total_amount;
    options.negative_balances = args.negative_balances;
    options.group_size = args.group_size;
    options.max_k = args.max_k;
    options.max_stale = args.max_stale;
    options
}

fn plan_error(error: SelectionError) -> PlanError {
    match error {
        SelectionError::Unknown { what, given, known } => PlanError::unknown(what, &given, &known),
        other => PlanError::Bad(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use checkers::registry::{CHECKERS, MODELS};

    use super::*;
    use crate::commands::cli::{self, Command};

    const WITH_ISOLATION: &str = "append bank long-fork monotonic rw-register write-skew";
    /// Each flag and the checkers that use it.
    const FLAGS: [(&str, &str); 12] = [
        ("--consistency=serializable", "list-append rw-register closed-predicate"),
        ("--anomalies=G0", "list-append rw-register closed-predicate"),
        ("--prove", "list-append rw-register"),
        ("--wfr-keys", "rw-register"),
        ("--sequential-keys", "rw-register"),
        ("--linearizable-keys", "rw-register"),
        ("--total-amount=1", "bank growing-bank"),
        ("--negative-balances", "bank growing-bank"),
        ("--group-size=2", "long-fork"),
        ("--max-k=2", "staleness"),
        ("--max-stale=1s", "staleness"),
        ("--opt=isolation=serializable", WITH_ISOLATION),
    ];

    /// Returns the checkers, or `None` if a flag is refused or ignored.
    fn chosen(words: &str) -> Option<Chosen> {
        let line = cli::parse(format!("stormglass check file {words}").split(' ')).unwrap();
        let Command::Check(args) = &line else { unreachable!() };
        choose(args, &Json::Null, false).ok().filter(|chosen| chosen.ignored.is_empty())
    }

    #[test]
    fn each_flag_is_used_only_by_its_checkers() {
        let checkers = CHECKERS
            .iter()
            .flat_map(|listed| [("--checker=", listed.name), ("--checker=per-key-", listed.name)]);
        let models = MODELS.iter().map(|listed| ("--model=", listed.name));
        let workloads = workloads::all().iter().map(|entry| ("--workload=", entry.name));
        for (kind, name) in checkers.chain(models).chain(workloads) {
            for (flag, takers) in FLAGS {
                let words = format!("{kind}{name} {flag}");
                let takes = |takers: &str, name| takers.split(' ').any(|taker| taker == name);
                let expected = match (kind == "--workload=", flag) {
                    (true, "--consistency=serializable") => takes(WITH_ISOLATION, name),
                    (true, _) => takes(takers, name) || name == "append" && takes(takers, "list-append"),
                    (false, _) => takes(takers, name) && !flag.starts_with("--opt"),
                };
                assert_eq!(chosen(&words).is_some(), expected, "{words}");
            }
        }
    }

    #[test]
    fn no_flag_is_missing_from_the_table() {
        let general =
            "model workload checker format check-limit report counterexample json junit initial save out";
        let program = cli::definition();
        for name in program.find_subcommand("check").unwrap().get_arguments().filter_map(clap::Arg::get_long)
        {
            let listed = FLAGS.iter().any(|(flag, _)| flag[2..].split('=').next() == Some(name));
            assert!(listed || general.split(' ').any(|flag| flag == name), "--{name}");
        }
    }

    #[test]
    fn the_consistency_level_decides_which_flags_apply() {
        assert!(chosen("--model=register -c sequential --max-k=2").is_none());
        assert!(chosen("--model=register -c sequential,staleness --max-k=2").is_some());
        assert!(chosen("-w rw-register -c repeatable-read --prove").is_none());
        assert!(chosen("-w rw-register -c causal-memory --wfr-keys").is_none());
        assert_eq!(chosen("-w rw-register -c causal-memory --anomalies=G0").unwrap().checkers.len(), 2);
    }
}
