//! Divides the values of `--opt` between the target and the workload.

use targets::TargetOptions;
use targets::adapter::{Adapter, Basis};
use workloads::Workload;

use super::workload::Chosen;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::{PlanError, is_file_name};
use crate::engine::secrets;

const ISOLATION: &str = "isolation";

/// The values of `--opt`, split between the target and the workload.
#[derive(Default)]
pub(super) struct SplitOptions {
    /// The target's options, as names and values.
    pub(super) options: Vec<(String, String)>,
    /// The workload's options, as `name=value`: first the target's defaults, then the user's.
    pub(super) settings: Vec<String>,
}

/// Returns the name of the workload's option that `typed` means. `promise` is also a name of `isolation`,
/// because a database's own isolation level takes that name.
pub(crate) fn workload_option<'a>(workload: &dyn Workload, typed: &'a str) -> &'a str {
    let has = |name| workload.settings().iter().any(|setting| setting.name == name);
    if typed == "promise" && !has(typed) && has(ISOLATION) { ISOLATION } else { typed }
}

/// Returns all values of `--opt`, before they are validated.
pub(crate) fn typed_options(args: &RunArgs) -> TargetOptions {
    let typed = args.opt.iter().filter_map(|text| text.split_once('='));
    let options = typed.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    TargetOptions { options, ..TargetOptions::default() }
}

/// Splits the values of `--opt` and applies the workload's options to `workload`. `has_client` says whether
/// `--client` replaces the target's clients.
pub(super) fn split_options(
    target: &dyn Adapter,
    workload: &mut Chosen,
    args: &RunArgs,
    nodes: usize,
    has_client: bool,
) -> Result<SplitOptions, PlanError> {
    let (is_custom, base) = (matches!(workload, Chosen::Custom(_)), workload.base());
    let typed = TargetOptions { nodes, ..typed_options(args) };
    target.guarantees().validate_workload(base, &typed).map_err(|error| PlanError::Bad(error.to_string()))?;
    let mut target_options = target.options();
    // Such a target's `isolation` is a level of the database, from which the level to check follows.
    let mut maps_isolation = target_options.iter().any(|option| option.name == ISOLATION)
        && target
            .workload_defaults("append", &TargetOptions::default(), Basis::Configuration)
            .iter()
            .any(|it| it.0 == ISOLATION);
    let mut computed = target.workload_defaults(base, &typed, Basis::Configuration);
    if maps_isolation && has_client && !target.about().has_client_program {
        // The program chooses the database's level.
        target_options.retain(|option| option.name != ISOLATION);
        computed.retain(|(name, _)| name != ISOLATION);
        maps_isolation = false;
    }
    let settings = workload.workload().settings().iter().map(|setting| setting.name);
    let settings = settings.map(|name| if maps_isolation && name == ISOLATION { "promise" } else { name });
    let known: Vec<&str> = target_options.iter().map(|option| option.name).chain(settings).collect();

    let of_design = target.workload_defaults(base, &typed, Basis::Design);
    let of_own_clients = target.workload_defaults(base, &typed, Basis::OwnClients);
    let for_client: Vec<_> = match has_client || target.about().has_client_program {
        true => workload.workload().program_settings().to_vec(),
        false => borrowed(&of_own_clients).collect(),
    };
    let defaults = borrowed(&of_design).chain(for_client).chain(borrowed(&computed));
    let mut defaults: Vec<_> = defaults.filter(|(name, _)| workload.inherits(name)).collect();
    let workload = workload.workload();
    // A file's own option of this name gets the level that the database claims for the typed one.
    let claim = target
        .workload_defaults("append", &typed, Basis::Configuration)
        .into_iter()
        .find(|(name, _)| name == ISOLATION);
    if let Some((_, level)) = claim.as_ref().filter(|_| maps_isolation)
        && typed.options.iter().any(|(name, _)| name == ISOLATION)
        && workload.settings().iter().any(|setting| setting.name == ISOLATION)
        && defaults.iter().all(|(name, _)| *name != ISOLATION)
    {
        defaults.push((ISOLATION, level));
    }
    for (name, value) in &defaults {
        workload.set(name, value).map_err(PlanError::Bad)?;
    }
    let mut chosen = SplitOptions::default();
    for text in &args.opt {
        let Some((name, value)) = text.split_once('=').filter(|(name, _)| !name.contains("://")) else {
            return Err(PlanError::Bad(format!(
                "--opt {}: write name=value; the names are: {}",
                secrets::mask_urls(text),
                known.join(", ")
            )));
        };
        let of_target = target_options.iter().find(|option| option.name == name);
        if of_target.is_some() {
            chosen.options.push((name.to_owned(), value.to_owned()));
        }
        let is_shared = is_custom && !(maps_isolation && name == ISOLATION);
        let setting = if of_target.is_some() { name } else { workload_option(workload, name) };
        if (is_shared || of_target.is_none()) && workload.settings().iter().any(|it| it.name == setting) {
            if of_target.is_some_and(|option| option.secret) {
                let problem = "a run stores the options of its workload, but this one is secret; rename it there, or give the option secret = false";
                return Err(PlanError::Bad(format!("--opt {name}: {problem}")));
            }
            let bad = |reason: String| PlanError::Bad(format!("--opt {}", reason.replacen(setting, name, 1)));
            workload.set(setting, value).map_err(bad)?;
            defaults.retain(|(name, _)| *name != setting);
            chosen.settings.push(format!("{setting}={value}"));
        } else if of_target.is_none() {
            let error = PlanError::unknown("option for this target", name, &known);
            return Err(match known.contains(&"settings") && !is_file_name(&args.target) {
                true => PlanError::Bad(format!(
                    "{error}\nFor a setting of the server, write settings={name}=VALUE"
                )),
                false => error,
            });
        }
    }
    // The requests of some sets and counters look alike.
    if target.name() == "reference" && base.ends_with("-counter") {
        chosen.options.insert(0, ("workload".to_owned(), base.to_owned()));
    }
    chosen.settings.splice(..0, defaults.iter().map(|(name, value)| format!("{name}={value}")));
    Ok(chosen)
}

fn borrowed(settings: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    settings.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::flags::rerun;
    use crate::engine::lookup::target_by_name;
    use crate::engine::workload_file::Custom;

    /// Returns the options of the target and of the workload, or the error.
    fn split(line: &str) -> String {
        let args = rerun::parse(line.split(' ')).unwrap();
        let (target, has_client) = (target_by_name(&args.target).unwrap(), args.client.is_some());
        let mut workload = match Custom::of_run(&args, target.as_ref()).unwrap() {
            Some(custom) => Chosen::Custom(Box::new(custom)),
            None => Chosen::built_in(&args, target.as_ref(), has_client).unwrap(),
        };
        match split_options(target.as_ref(), &mut workload, &args, 3, has_client) {
            Ok(split) => {
                let options = split.options.iter().map(|(name, value)| format!("{name}={value}"));
                format!("{} | {}", options.collect::<Vec<_>>().join(" "), split.settings.join(" "))
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn isolation_is_the_level_of_a_database_and_promise_the_level_to_check() {
        let dir = tempfile::tempdir().unwrap();
        let own = |name: &str, text: &str| {
            std::fs::write(dir.path().join(name), text).unwrap();
            format!("postgres -w {} --opt isolation=repeatable-read", dir.path().join(name).display())
        };
        let inherited = own("a.toml", "extends = 'append'");
        let declared = own(
            "b.toml",
            "options.isolation = 'serializable'\nextends = { workload = 'append', isolation = '$isolation' }",
        );
        for (line, expected) in [
            ("postgres -w append", " | isolation=read-committed"),
            (
                "postgres -w bank --opt isolation=read-uncommitted",
                "isolation=read-uncommitted | isolation=read-committed",
            ),
            (&inherited, "isolation=repeatable-read | isolation=snapshot-isolation"),
            (&declared, "isolation=repeatable-read | isolation=snapshot-isolation"),
            ("mysql", " | isolation=repeatable-read"),
            ("galera --opt isolation=SERIALIZABLE", "isolation=SERIALIZABLE | isolation=snapshot-isolation"),
            (
                "mysql --opt promise=read-committed --opt isolation=serializable",
                "isolation=serializable | isolation=read-committed",
            ),
            ("postgres -w set --opt promise=durable", " | promise=durable"),
            ("postgres -w append --client x", " | "),
            (
                "postgres -w append --client x --opt isolation=snapshot-isolation",
                " | isolation=snapshot-isolation",
            ),
            ("etcd -w append --opt isolation=repeatable-read", " | isolation=repeatable-read"),
            ("mongodb -w append --opt isolation=serializable", " | isolation=serializable"),
            ("rabbitmq --opt promise=exactly-once", " | redelivers=true promise=exactly-once"),
        ] {
            assert_eq!(split(line), expected, "{line}");
        }
        assert!(split("mysql --opt promise=nonsense").starts_with("--opt promise=nonsense: "));
    }
}
