//! `stormglass list`: prints the available targets, workloads, faults and checkers.

mod entry;

use checkers::registry::{
    ANOMALIES, CHECKERS, FORMATS, Listed, MODELS, OBJECT_CONSISTENCY, TRANSACTION_CONSISTENCY,
    anomaly_aliases, anomaly_summary,
};
use checkers::transactions::consistency::{Anomaly, ConsistencyModel};
use machines::exit::Exit;
use machines::output::{self, print_error, print_json};
use results::text::visible;
use serde_json::{Map, Value as Json};
use targets::TargetOptions;
use targets::adapter::Adapter;
use workloads::Workload;
use workloads::nearest::did_you_mean;

use crate::commands::cli::{ListArgs, Listing};
pub use crate::compat::cli::functions::{list, list_with};
use crate::engine::doctor::kinds_on_endpoints;
use crate::engine::flags::defaults::default_nodes;
use crate::engine::lookup::{PlanError, is_file_name, target_by_name};
use crate::engine::workload_file::Custom;
use crate::faults::kinds::process::ProcessClass;
use crate::faults::kinds::variety::former_name;
use crate::faults::{FaultClass, NodeSelector, PartitionKind, Pattern};
use entry::Entry;

const FIRST_NAMES: usize = 4;
/// All topics, in the order in which they are printed.
const ALL: [Listing; 9] = [
    Listing::Targets,
    Listing::Workloads,
    Listing::Faults,
    Listing::Bugs,
    Listing::Models,
    Listing::Checkers,
    Listing::Anomalies,
    Listing::Consistency,
    Listing::Formats,
];

/// Prints the entries of all topics or of one, or the details of one entry.
pub(crate) fn command(args: &ListArgs) -> Exit {
    let lists = match (args.what, &args.name) {
        (Some(topic), Some(name)) => match named(topic, name) {
            Ok(entries) => vec![(topic, entries)],
            Err(error) => return print_error(Exit::BadInput, &error),
        },
        (Some(topic), None) => vec![(topic, entries(topic))],
        (None, _) => ALL.iter().map(|&topic| (topic, entries(topic))).collect(),
    };
    if args.json {
        let json = |(topic, entries): &(Listing, Vec<Entry>)| {
            (title(*topic).to_owned(), entries.iter().map(Entry::to_json).collect::<Json>())
        };
        return print_json(&lists.iter().map(json).collect::<Map<String, Json>>());
    }
    if args.what.is_none() {
        lists.iter().for_each(|(topic, entries)| output::out(overview(*topic, entries).trim_end()));
        output::note("`stormglass list TOPIC` describes them, as in `stormglass list faults`");
        return Exit::Valid;
    }
    for (topic, entries) in &lists {
        if args.name.is_none() && matches!(topic, Listing::Targets | Listing::Bugs) {
            output::out(entry::table(entries));
            if matches!(topic, Listing::Bugs) {
                output::note("each line has a bug, its target and its anomalies");
            }
            output::note(&format!("`stormglass list {} NAME` shows the details", title(*topic)));
        } else {
            entries.iter().for_each(|entry| output::out(entry.details().trim_end()));
        }
    }
    Exit::Valid
}

/// Names all that a run chooses from, and the first few of the other topics.
fn overview(topic: Listing, entries: &[Entry]) -> String {
    let is_main = matches!(topic, Listing::Targets | Listing::Workloads | Listing::Faults);
    let mut names = Vec::from_iter(entries.iter().map(|entry| entry.name.as_str()));
    if !is_main && names.len() > FIRST_NAMES {
        names.splice(FIRST_NAMES.., ["…"]);
    }
    format!(
        "{} ({})\n{}",
        title(topic).to_uppercase(),
        entries.len(),
        output::wrap("    ", 4, &names.join(", "))
    )
}

/// Returns the entry that has this name, or the contents of the file or target that has it.
fn named(topic: Listing, name: &str) -> Result<Vec<Entry>, PlanError> {
    if topic == Listing::Targets {
        let found = target_by_name(name)?;
        return Ok(vec![with_endpoint_options(target(found.as_ref()), found.as_ref())]);
    }
    let mut all = entries(topic);
    if let Some(place) = all.iter().position(|entry| entry.name == name) {
        return Ok(vec![all.swap_remove(place)]);
    }
    if topic == Listing::Workloads
        && (is_file_name(name) || targets::internal::built_in_target(name).is_some())
    {
        let defined = Custom::all_in(name)?;
        if defined.is_empty() {
            return Err(PlanError::Bad(format!("{name} has no [workload.NAME] table")));
        }
        return Ok(defined.iter().map(|it| workload(it.workload.name(), &it.workload)).collect());
    }
    let known: Vec<&str> = all.iter().map(|entry| entry.name.as_str()).collect();
    let hint = did_you_mean(name, &known);
    Err(PlanError::Bad(format!("unknown name `{name}`{hint}; see `stormglass list {}`", title(topic))))
}

fn target(target: &dyn Adapter) -> Entry {
    let mut entry = Entry::new(&visible(target.name()), &visible(target.about().summary))
        .with("workloads", visible(&target.about().workloads.join(", ")))
        .with("processes", visible(&target.process_names("n1").join(", ")));
    let options = TargetOptions { nodes: default_nodes(target), ..TargetOptions::default() };
    entry.missing = target.missing(&options);
    if entry.missing.is_some() {
        let package = target.capabilities().installation.and_then(|it| it.missing_package(&options));
        entry.brief = format!("[needs {}] {}", package.as_deref().unwrap_or("a program"), entry.brief);
    }
    target.options().iter().fold(entry, |entry, option| {
        entry.with("option", visible(&format!("{}: {}", option.name, option.summary)))
    })
}

fn with_endpoint_options(entry: Entry, target: &dyn Adapter) -> Entry {
    let own = target.options();
    let all = target.about().endpoint_kind.into_iter().flat_map(targets::internal::endpoint_options);
    let further = all.filter(|option| own.iter().all(|it| it.name != option.name));
    further.fold(entry, |entry, it| entry.with("endpoints", format!("--opt {}: {}", it.name, it.summary)))
}

fn workload(name: &str, workload: &dyn Workload) -> Entry {
    workload.settings().iter().fold(Entry::new(name, &visible(workload.summary())), |entry, setting| {
        entry.with("option", visible(&format!("{}: {}", setting.name, setting.summary)))
    })
}

fn title(listing: Listing) -> &'static str {
    match listing {
        Listing::Targets => "targets",
        Listing::Workloads => "workloads",
        Listing::Faults => "faults",
        Listing::Bugs => "bugs",
        Listing::Models => "models",
        Listing::Checkers => "checkers",
        Listing::Anomalies => "anomalies",
        Listing::Consistency => "consistency",
        Listing::Formats => "formats",
    }
}

fn entries(listing: Listing) -> Vec<Entry> {
    match listing {
        Listing::Targets => {
            targets::internal::built_in_targets().iter().map(|it| target(it.as_ref())).collect()
        }
        Listing::Workloads => {
            let built_in =
                workloads::all().iter().map(|entry| workload(entry.name, (entry.build)().as_ref()));
            let own = targets::internal::built_in_targets()
                .into_iter()
                .flat_map(|it| Custom::of_target(it.as_ref(), it.name()));
            built_in.chain(own.map(|it| workload(&it.source, &it.workload))).collect()
        }
        Listing::Faults => faults(),
        Listing::Bugs => targets::internal::built_in_targets()
            .iter()
            .flat_map(|target| target.bugs().into_iter().map(|bug| (target.name(), bug)))
            .map(|(target, bug)| {
                // Each of the anomalies reveals the bug. A detail may follow them after a colon.
                let anomalies = bug.anomaly.split(':').next().unwrap_or_default().replace('|', ", ");
                Entry { brief: format!("{target}: {anomalies}"), ..Entry::new(bug.name, bug.summary) }
                    .with("precedent", bug.precedent)
                    .with("workload", bug.workload)
                    .with("faults", bug.faults)
                    .with("anomaly", bug.anomaly)
                    .with("run", format!("stormglass run {target} --bug {} {}", bug.name, bug.run))
            })
            .collect(),
        Listing::Models => listed(MODELS).collect(),
        Listing::Checkers => listed(CHECKERS).collect(),
        Listing::Anomalies => anomalies(),
        Listing::Consistency => consistency(),
        Listing::Formats => listed(FORMATS).collect(),
    }
}

/// Lists the fault classes with their varieties, then the patterns.
fn faults() -> Vec<Entry> {
    let selectors: Vec<&str> = NodeSelector::ALL.iter().map(|aim| aim.name()).collect();
    let class = |class: FaultClass| {
        let entry = Entry::new(class.name(), class.summary());
        if class == FaultClass::Partition {
            let shapes: Vec<&str> = PartitionKind::ALL.iter().map(|kind| kind.name()).collect();
            return entry.with("shapes", shapes.join(", "));
        }
        let entry = class.varieties().iter().fold(entry, |entry, variety| {
            let amount = variety.amount.map(|unit| format!("=… ({})", unit.example())).unwrap_or_default();
            let named = if variety.fair { "" } else { "; only when named" };
            let alias = former_name(variety.name).map(|name| format!("; alias: {name}")).unwrap_or_default();
            entry.with(
                "variety",
                format!("{}:{}{amount}: {}{named}{alias}", class.name(), variety.name, variety.summary),
            )
        });
        let entry = match class.amount() {
            Some(unit) => entry.with("amount", format!("{}=… ({})", class.name(), unit.example())),
            None => entry,
        };
        let entry = entry.with("aims", format!("{}@…: {}", class.name(), selectors.join(", ")));
        let process = ProcessClass::named(class.name())
            .map(|_| format!("{class}:NAME@…: only `server`, or only [node.process.NAME] of a target file"));
        let entry = entry.with("process", process.unwrap_or_default());
        if !matches!(class, FaultClass::Kill | FaultClass::Pause) {
            return entry;
        }
        entry.with("clients", format!("{class}@clients: one client program; {class}:OPERATION@clients: one that is inside that operation"))
    };
    let patterns = Pattern::ALL.iter().map(|pattern| {
        Entry::new(pattern.name(), pattern.summary())
            .with("aliases", former_name(pattern.name()).unwrap_or_default())
    });
    let class = |one| class(one).with("endpoints", kinds_on_endpoints(one).join(", "));
    FaultClass::standard().map(class).chain(named_faults()).chain(patterns).collect()
}

/// Lists the faults that no profile includes.
fn named_faults() -> impl Iterator<Item = Entry> {
    let entry = |class: FaultClass| Entry::new(class.name(), class.summary());
    let command = entry(FaultClass::Command)
        .with(
            "variety",
            "command:NAME: the table [fault.NAME] of the target file, suite file or --fault-file",
        )
        .with("amount", "command:NAME=… (the time until `end` runs, such as `5s`)");
    let mut drills = entry(FaultClass::Drill);
    for target in targets::internal::built_in_targets() {
        for drill in target.drills(&TargetOptions::default()) {
            let aim = if drill.takes_nodes { "@…" } else { "" };
            drills = drills
                .with("variety", format!("drill:{}{aim} ({}): {}", drill.name, target.name(), drill.summary));
        }
    }
    let rolling = entry(FaultClass::Rolling)
        .with("variety", "rolling:restart: with the same program")
        .with("variety", "rolling:upgrade: with the second program of --opt binary=OLD,NEW");
    let on_nodes = FaultClass::named_on_nodes()
        .map(move |class| entry(class).with("aims", format!("{class}@…: any selector (default: one)")));
    let returns = Entry::new(
        crate::faults::spec::OLD_PRIMARY_RETURNS,
        "pattern: kills the primary's server, and all others just before it restarts; only when named",
    );
    let moves = serving::internal::shuffle::Deed::NAMED.map(|(name, _)| name).join(", ");
    let shuffle = entry(FaultClass::Shuffle)
        .with("moves", format!("shuffle:MOVE+MOVE allows only some of {moves}"))
        .with("amount", "shuffle=… (the time of a failover; default: `300ms`)");
    [command, drills, rolling].into_iter().chain(on_nodes).chain([shuffle, returns])
}

/// Lists all anomalies, with transaction anomalies last.
fn anomalies() -> Vec<Entry> {
    let of_transactions = Anomaly::all()
        .filter(|anomaly| ANOMALIES.iter().all(|listed| listed.name != anomaly.name()))
        .filter_map(|anomaly| Some(Entry::new(anomaly.name(), anomaly_summary(anomaly.name())?)));
    let others = ANOMALIES.iter().map(|listed| {
        Entry::new(listed.name, listed.summary).with("aliases", anomaly_aliases(listed.name).join(", "))
    });
    others.chain(of_transactions).collect()
}

fn listed(all: &'static [Listed]) -> impl Iterator<Item = Entry> {
    all.iter().map(|listed| Entry::new(listed.name, listed.summary))
}

/// Lists the consistency models: for objects, for transactions with a decision procedure, and for
/// transactions checked only by anomalies.
fn consistency() -> Vec<Entry> {
    let of = |all, what: &'static str| listed(all).map(move |entry| entry.with("of", what));
    let decided =
        |model: &ConsistencyModel| TRANSACTION_CONSISTENCY.iter().any(|level| level.name == model.name());
    let by_anomalies =
        ConsistencyModel::all().filter(|model| !decided(model) && !model.proscribes().is_empty());
    let by_anomalies = by_anomalies.map(|model| {
        let anomalies: Vec<&str> = model.proscribes().iter().map(Anomaly::name).collect();
        Entry::new(model.name(), "valid if none of these anomalies is found")
            .with("of", "transactions, by anomalies")
            .with("anomalies", anomalies.join(", "))
    });
    of(OBJECT_CONSISTENCY, "objects, with --model")
        .chain(of(TRANSACTION_CONSISTENCY, "transactions"))
        .chain(by_anomalies)
        .collect()
}
