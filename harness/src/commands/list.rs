//! `stormglass list`: prints the available targets, workloads, faults and checkers.

use checkers::registry::{
    ANOMALIES, CHECKERS, FORMATS, Listed, MODELS, OBJECT_CONSISTENCY, TRANSACTION_CONSISTENCY,
    anomaly_aliases, anomaly_summary,
};
use checkers::transactions::consistency::{Anomaly, ConsistencyModel};
use machines::exit::Exit;
use machines::output::{self, print_error, print_json};
use results::text::visible;
use serde_json::{Map, Value as Json, json};
use workloads::Workload;

use crate::commands::cli::args::{ListArgs, Listing};
use crate::commands::cli::options::ListOptions;
use crate::engine::doctor::kinds_on_endpoints;
use crate::engine::workload_file::Custom;
use crate::faults::kinds::network::ONLY_ON_ENDPOINTS;
use crate::faults::kinds::process::ProcessClass;
use crate::faults::kinds::variety::former_name;
use crate::faults::{FaultClass, NodeSelector, PartitionKind, Pattern};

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

/// One item of a list. `more` holds details as (label, text).
struct Entry {
    name: String,
    summary: String,
    more: Vec<(&'static str, String)>,
}

impl Entry {
    fn new(name: &str, summary: &str) -> Self {
        Entry { name: name.to_owned(), summary: summary.to_owned(), more: Vec::new() }
    }
    fn render(&self) -> String {
        let mut lines = format!("{}\n{}", self.name, output::wrap("    ", 4, &self.summary));
        for (key, text) in &self.more {
            // The keys are part of the JSON output and cannot change.
            lines += &match *key {
                "run" => output::wrap_command("    run: ", 8, text),
                "aims" => output::wrap("    nodes: ", 8, text),
                "endpoints" => output::wrap("    with --endpoint: ", 8, text),
                "of" => output::wrap("    applies to: ", 8, text),
                "option" => output::wrap("    --opt ", 8, text),
                "variety" => output::wrap("    - ", 8, text),
                key => output::wrap(&format!("    {key}: "), 8, text),
            };
        }
        lines
    }

    fn with(mut self, label: &'static str, text: impl Into<String>) -> Self {
        let text = text.into();
        if !text.is_empty() {
            self.more.push((label, text));
        }
        self
    }
}

/// Prints the names and descriptions for one topic or for all.
pub fn list(args: &ListArgs) -> Exit {
    print(args, entries)
}

/// Like [`list`], with the additional arguments.
pub fn list_with(args: &ListArgs, options: &ListOptions) -> Exit {
    let Some(place) = &options.file else { return list(args) };
    if args.what != Some(Listing::Workloads) {
        return print_error(Exit::BadInput, &"only `list workloads` takes a file");
    }
    match Custom::all_in(place) {
        Ok(all) if all.is_empty() => {
            print_error(Exit::BadInput, &format!("{place} has no [workload.NAME] table"))
        }
        Ok(all) => print(args, |_| all.iter().map(|it| workload(it.workload.name(), &it.workload)).collect()),
        Err(error) => print_error(Exit::BadInput, &error),
    }
}

fn workload(name: &str, workload: &dyn Workload) -> Entry {
    workload.settings().iter().fold(Entry::new(name, &visible(workload.summary())), |entry, setting| {
        entry.with("option", visible(&format!("{}: {}", setting.name, setting.summary)))
    })
}

fn print(args: &ListArgs, entries: impl Fn(Listing) -> Vec<Entry>) -> Exit {
    let what = args.what.map_or_else(|| ALL.to_vec(), |one| vec![one]);
    if args.json {
        let listings = what.iter().map(|listing| (title(*listing).to_owned(), as_json(&entries(*listing))));
        return print_json(&listings.collect::<Map<String, Json>>());
    }
    for (i, listing) in what.iter().enumerate() {
        if what.len() > 1 {
            output::out(format_args!("{}{}", if i > 0 { "\n" } else { "" }, title(*listing).to_uppercase()));
        }
        for entry in entries(*listing) {
            output::out(entry.render().trim_end());
        }
    }
    Exit::Valid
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
        Listing::Targets => targets::all()
            .iter()
            .map(|target| {
                let entry = Entry::new(target.name(), target.summary())
                    .with("workloads", target.workloads().join(", "))
                    .with("processes", target.process_names("n1").join(", "));
                target.options().iter().fold(entry, |entry, option| {
                    entry.with("option", format!("{}: {}", option.name, option.summary))
                })
            })
            .collect(),
        Listing::Workloads => {
            let built_in =
                workloads::all().iter().map(|entry| workload(entry.name, (entry.build)().as_ref()));
            let own = targets::all().into_iter().flat_map(|it| Custom::of_target(it.as_ref(), it.name()));
            built_in.chain(own.map(|it| workload(&it.source, &it.workload))).collect()
        }
        Listing::Faults => faults(),
        Listing::Bugs => targets::all()
            .iter()
            .flat_map(|target| target.bugs().into_iter().map(|bug| (target.name(), bug)))
            .map(|(target, bug)| {
                Entry::new(bug.name, bug.summary)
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
            let named = match variety.fair {
                true => "",
                false if class == FaultClass::Network && ONLY_ON_ENDPOINTS.contains(&variety.name) => {
                    "; only with --endpoint"
                }
                false => "; only when named",
            };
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

/// Lists the classes that no profile includes.
fn named_faults() -> [Entry; 3] {
    let entry = |class: FaultClass| Entry::new(class.name(), class.summary());
    let command = entry(FaultClass::Command)
        .with(
            "variety",
            "command:NAME: the table [fault.NAME] of the target file, suite file or --fault-file",
        )
        .with("amount", "command:NAME=… (the time until `end` runs, such as `5s`)");
    let mut drills = entry(FaultClass::Drill);
    for target in targets::all() {
        for drill in target.drills(&targets::TargetOptions::default()) {
            let aim = if drill.takes_nodes { "@…" } else { "" };
            drills = drills
                .with("variety", format!("drill:{}{aim} ({}): {}", drill.name, target.name(), drill.summary));
        }
    }
    let rolling = entry(FaultClass::Rolling)
        .with("variety", "rolling:restart: with the same program")
        .with("variety", "rolling:upgrade: with the second program of --opt binary=OLD,NEW");
    [command, drills, rolling]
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

fn as_json(entries: &[Entry]) -> Json {
    let one = |entry: &Entry| {
        let more: Vec<Json> = entry.more.iter().map(|(label, text)| json!({*label: text})).collect();
        json!({"name": entry.name, "summary": entry.summary, "more": more})
    };
    entries.iter().map(one).collect()
}
