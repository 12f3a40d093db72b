//! The `isolation` option of the transactional workloads.

use checkers::transactions::consistency::{Anomaly, ConsistencyModel};
use checkers::transactions::history::Holds;
use checkers::transactions::{self, Guarantee, Level};
use checkers::violations::DETAIL;
use checkers::{CheckResult, Checker, Evidence, Value, Verdict};

use crate::workload::Setting;

pub(crate) const SETTING: Setting = Setting {
    name: "isolation",
    summary: "isolation level to check: strict-serializable (default), serializable, snapshot-isolation, \
         …; combine levels with `+`; also named `promise`",
};

fn shows(evidence: &Evidence, anomaly: &str) -> bool {
    matches!(evidence, Evidence::Finding(finding) if finding.problem == anomaly)
}

/// The isolation levels that a system must keep.
#[derive(Clone, Debug, Default)]
pub(crate) struct Isolation {
    /// The levels that are defined by the anomalies that they forbid.
    inferred: Guarantee,
    /// The other levels, such as `causal`, which only a decision procedure can refute.
    decided: Vec<Level>,
}

fn refutable(name: &str) -> Option<ConsistencyModel> {
    ConsistencyModel::by_name(name).filter(|model| !model.proscribes().is_empty())
}

impl Isolation {
    pub(crate) fn parse(value: &str) -> Result<Self, String> {
        let (mut names, mut decided) = (Vec::new(), Vec::new());
        for name in value.split('+') {
            // Elle writes `PRAM`.
            let name = if name == "PRAM" { "pram" } else { name };
            match Level::by_name(name).filter(|_| refutable(name).is_none()) {
                Some(level) => decided.push(level),
                None => names.push(name),
            }
        }
        let inferred = Guarantee::models(&names).map_err(|error| format!("isolation={value}: {error}"))?;
        match inferred.uncheckable_models().first() {
            Some(model) => Err(format!(
                "isolation={value}: `{}` cannot be checked; choose a level of `stormglass list consistency`",
                model.name()
            )),
            None => Ok(Isolation { inferred, decided }),
        }
    }

    /// Returns the checkers for transactions: the one that `inference` builds, if a level forbids
    /// anomalies, and one for each other level.
    pub(crate) fn checkers(
        &self,
        holds: Holds,
        inference: impl FnOnce(Guarantee) -> Box<dyn Checker>,
    ) -> Vec<Box<dyn Checker>> {
        let inference = (!self.inferred.models.is_empty()).then(|| inference(self.inferred.clone()));
        let decision = |level: &Level| Box::new(transactions::Isolation::new(*level, holds)) as _;
        inference.into_iter().chain(self.decided.iter().map(decision)).collect()
    }

    /// Returns the inferred levels, and those that the decided ones imply.
    fn models(&self) -> impl Iterator<Item = ConsistencyModel> {
        let weaker = self.decided.iter().flat_map(|level| level.all_weaker());
        self.inferred.models.iter().copied().chain(weaker.filter_map(|level| refutable(level.name())))
    }

    pub(crate) fn forbids(&self, anomaly: &str) -> bool {
        let anomaly = Anomaly::by_name(anomaly).expect("callers name known anomalies");
        self.models().any(|model| model.proscribes().contains(anomaly))
    }

    pub(crate) fn implies(&self, level: &str) -> bool {
        let level = ConsistencyModel::by_name(level).expect("callers name known levels");
        self.models().any(|model| model == level || model.implies().contains(level))
    }

    /// Returns whether a transaction must see all that ended before it began.
    pub(crate) fn has_fresh_reads(&self) -> bool {
        self.forbids("G-single-item-realtime")
    }

    /// Removes from an invariant's result the anomalies that these levels allow.
    pub(crate) fn allow(&self, allowed: &[&str], mut result: CheckResult) -> CheckResult {
        let is_found = |name: &&str| result.evidence.iter().any(|evidence| shows(evidence, name));
        let found: Vec<&str> = allowed.iter().copied().filter(is_found).collect();
        if result.verdict != Verdict::Invalid || found.is_empty() {
            return result;
        }
        result.evidence.retain(|evidence| !found.iter().any(|name| shows(evidence, name)));
        if let Some(Value::Map(totals)) = result.details.get_mut(DETAIL) {
            *totals = totals.iter().filter(|(name, _)| found.iter().all(|it| name != it)).cloned().collect();
        }
        if let Some(first) = result.evidence.first() {
            result.reason = first.sentence().to_owned();
        } else {
            let inferred = self.inferred.models.iter().map(|model| model.name());
            let levels: Vec<_> = inferred.chain(self.decided.iter().map(|level| level.name())).collect();
            result.verdict = Verdict::Valid;
            result.reason = format!("found {}, which {} allows", found.join(", "), levels.join("+"));
            result.details.remove(DETAIL);
        }
        result.with("allowed-anomaly-types", found)
    }
}
