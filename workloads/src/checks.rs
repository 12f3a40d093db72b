//! Builds checkers from names and options, for `stormglass check` and for workload files.

mod decided;

use std::time::Duration;

use checkers::internal::GrowingBank;
use checkers::invariants::{Bank, LongFork, PerKeyChecker};
use checkers::registry::{self, CHECKERS, MODELS, OBJECT_CONSISTENCY};
use checkers::sequential::Scope;
use checkers::transactions::consistency::{Anomaly, ConsistencyModel};
use checkers::transactions::history::Holds;
use checkers::transactions::{ClosedPredicate, Guarantee, Isolation, Level, ListAppend, RwRegister};
use checkers::{Checker, Staleness};

pub(crate) use decided::Decided;

pub(crate) type Checkers = Vec<Box<dyn Checker>>;

pub(crate) const PER_KEY: &str = "per-key-";

/// The options of checkers, named after the flags of `stormglass check`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CheckerOptions {
    /// The consistency models or isolation levels. Empty selects the strongest.
    pub consistency: Vec<String>,
    /// Transaction anomalies to prohibit at any level.
    pub anomalies: Vec<String>,
    /// Whether to search for a proof of the isolation level.
    pub prove: bool,
    /// See [`RwRegister::wfr_keys`].
    pub wfr_keys: bool,
    /// See [`RwRegister::sequential_keys`].
    pub sequential_keys: bool,
    /// See [`RwRegister::linearizable_keys`].
    pub linearizable_keys: bool,
    /// See [`Bank::total`].
    pub total_amount: Option<i64>,
    /// See [`Bank::negative_balances`].
    pub negative_balances: bool,
    /// See [`LongFork::group_size`].
    pub group_size: Option<usize>,
    /// See [`Staleness::max_k`].
    pub max_k: Option<usize>,
    /// See [`Staleness::max_stale_ns`].
    pub max_stale: Option<Duration>,
}

/// Why checkers could not be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SelectionError {
    /// A name is not in the registry.
    #[error("unknown {what} `{given}`")]
    Unknown {
        /// The kind of name, such as `model`.
        what: &'static str,
        /// The name.
        given: String,
        /// The valid names.
        known: Vec<&'static str>,
    },
    /// The names do not fit together.
    #[error("{0}")]
    Bad(String),
}

fn unknown(what: &'static str, given: &str, known: &[&'static str]) -> SelectionError {
    SelectionError::Unknown { what, given: given.to_owned(), known: known.to_vec() }
}

/// Returns whether the registry has a checker of this name.
pub fn is_checker(name: &str) -> bool {
    registry::checker_by_name(name).is_some() || CHECKERS.iter().any(|listed| listed.name == name)
}

/// Builds checkers and records which options they use, so that the caller can reject the others.
#[derive(Debug)]
pub struct Selection {
    options: CheckerOptions,
    used: Vec<&'static str>,
}

impl Selection {
    /// Starts with no option used.
    pub fn new(options: CheckerOptions) -> Self {
        Selection { options, used: Vec::new() }
    }

    /// Returns the names of the [`CheckerOptions`] that apply to the checkers built so far.
    pub fn used(&self) -> &[&'static str] {
        &self.used
    }

    fn take(&mut self, names: &[&'static str]) -> CheckerOptions {
        self.used.extend(names);
        self.options.clone()
    }

    /// Builds the checkers for a model, defaulting to linearizability. Checker names are accepted too,
    /// because Elle and Knossos call them models.
    ///
    /// # Errors
    /// Fails if a name is unknown or the options do not suit it.
    pub fn of_model(&mut self, model: &str) -> Result<Checkers, SelectionError> {
        if registry::model_by_name(model).is_none() {
            let known: Vec<&str> = MODELS.iter().chain(CHECKERS).map(|listed| listed.name).collect();
            return if is_checker(model) {
                self.of_checker(model)
            } else {
                Err(unknown("model", model, &known))
            };
        }
        let options = self.take(&["consistency"]);
        let wanted: Vec<&str> = options.consistency.iter().map(String::as_str).collect();
        let wanted = if wanted.is_empty() { vec![OBJECT_CONSISTENCY[0].name] } else { wanted };
        let of_registers = ["register", "cas-register", "kv"].contains(&model.trim_start_matches(PER_KEY));
        let checker = |name: &str| {
            match name {
                "linearizable" => registry::linearizable_by_name(model),
                "sequential" => registry::sequential_by_name(model, Scope::Whole),
                "sequential-per-key" => registry::sequential_by_name(model, Scope::PerKey),
                "staleness" if of_registers => Some(self.staleness()),
                "staleness" => {
                    return Err(SelectionError::Bad(format!(
                        "-c staleness is for registers, not for the model `{model}`"
                    )));
                }
                _ => None,
            }
            .ok_or_else(|| {
                let known: Vec<&str> = OBJECT_CONSISTENCY.iter().map(|listed| listed.name).collect();
                unknown("single-object consistency model", name, &known)
            })
        };
        wanted.into_iter().map(checker).collect()
    }

    /// Builds the named checker. Isolation levels may need several.
    ///
    /// # Errors
    /// Fails if a name is unknown or the options do not suit it.
    pub fn of_checker(&mut self, name: &str) -> Result<Checkers, SelectionError> {
        if !is_checker(name) {
            let known: Vec<&str> = CHECKERS.iter().map(|listed| listed.name).collect();
            return Err(unknown("checker", name, &known));
        }
        if let Some(inner) = name.strip_prefix(PER_KEY) {
            let lifted = |checker| Box::new(PerKeyChecker::new(checker)) as Box<dyn Checker>;
            return Ok(self.of_checker(inner)?.into_iter().map(lifted).collect());
        }
        let checker: Box<dyn Checker> = match name {
            "list-append" => return self.transactions(Holds::Lists),
            "rw-register" => return self.transactions(Holds::Registers),
            "closed-predicate" => {
                let options = self.take(&["consistency", "anomalies"]);
                Box::new(ClosedPredicate { promise: guarantee(&options.consistency, &options)? })
            }
            "bank" | "growing-bank" => {
                let options = self.take(&["total_amount", "negative_balances"]);
                let bank = Bank {
                    total: options.total_amount,
                    negative_balances: options.negative_balances,
                    ..Bank::default()
                };
                if name == "bank" { Box::new(bank) } else { Box::new(GrowingBank(bank)) }
            }
            "long-fork" => Box::new(LongFork { group_size: self.take(&["group_size"]).group_size }),
            "staleness" => self.staleness(),
            _ => registry::checker_by_name(name).ok_or_else(|| {
                SelectionError::Bad(format!("`{name}` needs a model; write --model NAME -c {name}"))
            })?,
        };
        Ok(vec![checker])
    }

    fn staleness(&mut self) -> Box<dyn Checker> {
        let options = self.take(&["max_k", "max_stale"]);
        Box::new(Staleness {
            max_k: options.max_k,
            max_stale_ns: options.max_stale.map(|limit| u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX)),
        })
    }

    /// Builds the checkers for list or register transactions: one that infers the anomalies of all
    /// requested models, and one for each isolation level that can be decided.
    fn transactions(&mut self, holds: Holds) -> Result<Checkers, SelectionError> {
        let options = self.take(&["consistency", "anomalies"]);
        let decided =
            |name: &&String| Level::by_name(name).is_some_and(|level| level.is_polynomial() || options.prove);
        let mut levels: Vec<Level> =
            options.consistency.iter().filter(decided).filter_map(|name| Level::by_name(name)).collect();
        if options.consistency.is_empty() && options.prove {
            levels.push(Level::StrictSerializable);
        }
        if !levels.is_empty() {
            self.take(&["prove"]);
        }
        // Inference knows no anomalies for some levels, so those are only decided.
        let inferred: Vec<String> = options
            .consistency
            .iter()
            .filter(|name| match ConsistencyModel::by_name(name) {
                Some(model) => !model.proscribes().is_empty() || !decided(name),
                None => !decided(name),
            })
            .cloned()
            .collect();
        let mut checkers: Checkers = Vec::new();
        if !inferred.is_empty() || options.consistency.is_empty() || !options.anomalies.is_empty() {
            if holds == Holds::Registers {
                self.take(&["wfr_keys", "sequential_keys", "linearizable_keys"]);
            }
            let promise = guarantee(&inferred, &options)?;
            let inference: Box<dyn Checker> = match holds {
                Holds::Lists => Box::new(ListAppend { promise }),
                Holds::Registers => Box::new(RwRegister {
                    promise,
                    wfr_keys: options.wfr_keys,
                    sequential_keys: options.sequential_keys,
                    linearizable_keys: options.linearizable_keys,
                    ..RwRegister::default()
                }),
            };
            let mut required: Vec<Level> = inferred.iter().filter_map(|name| Level::by_name(name)).collect();
            if options.consistency.is_empty() && options.anomalies.is_empty() {
                required.push(Level::StrictSerializable);
            }
            required.retain(|level| !levels.contains(level));
            let levels = required.into_iter().map(|level| Isolation::new(level, holds)).collect();
            checkers.push(Box::new(Decided { inference, levels }));
        }
        for level in levels {
            checkers.push(Box::new(Isolation::new(level, holds)));
        }
        Ok(checkers)
    }
}

fn guarantee(consistency: &[String], options: &CheckerOptions) -> Result<Guarantee, SelectionError> {
    let anomaly = |name: &String| {
        Anomaly::by_name(name).ok_or_else(|| {
            let known: Vec<&str> = Anomaly::all().map(Anomaly::name).collect();
            unknown("anomaly", name, &known)
        })
    };
    let anomalies: Vec<Anomaly> = options.anomalies.iter().map(anomaly).collect::<Result<_, _>>()?;
    if consistency.is_empty() && anomalies.is_empty() {
        return Ok(Guarantee::default());
    }
    let model = |name: &String| {
        ConsistencyModel::by_name(name).ok_or_else(|| {
            let levels = Level::all().map(Level::name);
            let known: Vec<&str> = ConsistencyModel::names().chain(levels).collect();
            unknown("consistency model", name, &known)
        })
    };
    let models: Vec<ConsistencyModel> = consistency.iter().map(model).collect::<Result<_, _>>()?;
    // No history can violate such a model, so `valid` would be meaningless.
    if let Some(empty) = models.iter().find(|model| model.proscribes().is_empty()) {
        return Err(SelectionError::Bad(format!(
            "no known transaction anomaly violates `{}`; choose a model that can be refuted",
            empty.name()
        )));
    }
    Ok(Guarantee { models, anomalies })
}
