//! Parses the entries of `--faults` and draws faults from them.

mod error;
mod named;
mod shuffle;

use std::str::FromStr;

use ::network::Partition;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::class::FaultClass;
use super::fault::Fault;
use super::kinds::client::CLIENTS;
use super::kinds::network_fault::NetworkFault;
use super::kinds::variety::{Variety, current_name};
use super::kinds::{disk, network};
use super::selector::NodeSelector;
use super::shape::PartitionKind;
pub use error::FaultError;
pub(crate) use error::parse_selector;
pub(crate) use named::{NamedSpec, OLD_PRIMARY_RETURNS, Placement, duration};
pub(crate) use shuffle::counterpart;

/// One entry of `--faults`: a class with optional restrictions, a pattern, or one particular fault.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FaultSpec {
    /// Any shape of partition that the cluster's size allows.
    AnyPartition,
    /// Partitions of this shape.
    Partition(PartitionKind),
    /// Exactly this partition.
    Custom(Partition),
    /// A fault that affects selected nodes.
    OnNodes(NodeFaultSpec),
    /// A partition combined with a kill.
    Pattern(Pattern),
    /// A fault that occurs only when it is requested by name.
    Named(NamedSpec),
}

/// A request for a fault that affects selected nodes. Unspecified parts are drawn from the seed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NodeFaultSpec {
    /// The class to draw from.
    pub(crate) class: FaultClass,
    /// The variety, or the name of a failpoint.
    pub(crate) kind: Option<String>,
    /// The amount after `=`, in the variety's unit.
    pub(crate) amount: Option<f64>,
    /// The text in parentheses: a glob of the files to damage, or the nodes and clients of a `network`
    /// fault.
    pub(crate) files: Option<String>,
    /// The node selector after `@`.
    pub(crate) aim: Option<NodeSelector>,
}

/// A partition and a kill with coordinated timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// `isolate-leader-kill-rest`: isolates the primary and restarts all other servers, which must then
    /// elect a new primary from their persisted state alone.
    Coup,
    /// Isolates a node and restarts its server during the partition, which leaves the other nodes with
    /// half-open connections.
    HalfOpen,
}

impl Pattern {
    /// All patterns, in documentation order.
    pub const ALL: [Pattern; 2] = [Pattern::Coup, Pattern::HalfOpen];

    /// Returns the name used on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Pattern::Coup => "isolate-leader-kill-rest",
            Pattern::HalfOpen => "half-open",
        }
    }

    /// Returns a one-line description for `stormglass list faults`.
    pub const fn summary(self) -> &'static str {
        match self {
            Pattern::Coup => {
                "pattern: isolates the primary, kills all other servers and restarts them 0.1 s later"
            }
            Pattern::HalfOpen => {
                "pattern: isolates a node and restarts its server, leaving the others with half-open \
                 connections"
            }
        }
    }
}

/// The kind of a user-defined partition.
pub const CUSTOM: &str = "custom";

/// Parses `class[:variety[(glob)]][=amount][@selector]` for a standard class, or the name of a pattern.
/// [`NamedSpec::parse`] recognizes the other entries.
impl FromStr for FaultSpec {
    type Err = FaultError;

    fn from_str(text: &str) -> Result<Self, FaultError> {
        if let Some(pattern) = Pattern::ALL.into_iter().find(|pattern| pattern.name() == current_name(text)) {
            return Ok(FaultSpec::Pattern(pattern));
        }
        let (rest, files) = disk::split_files(text);
        let (rest, aim) = match rest.split_once('@') {
            Some((rest, aim)) => (rest, Some(parse_selector(aim)?)),
            None => (rest.as_str(), None),
        };
        let (rest, amount) = match rest.split_once('=') {
            Some((rest, amount)) => (rest, Some(amount)),
            None => (rest, None),
        };
        let (name, kind) = match rest.split_once(':') {
            Some((name, kind)) => (name, Some(kind)),
            None => (rest, None),
        };
        let class = FaultClass::standard().find(|class| class.name() == name).ok_or_else(|| {
            let classes = FaultClass::ALL.iter().map(|class| class.name());
            let patterns = Pattern::ALL.iter().map(|pattern| pattern.name());
            let known: Vec<&str> =
                classes.chain(patterns).chain([OLD_PRIMARY_RETURNS, "none", "all"]).collect();
            FaultError::unknown("fault", name, &known)
        })?;
        if class == FaultClass::Partition {
            return partition(text, kind, amount.is_some() || aim.is_some() || files.is_some());
        }
        let mut spec = NodeFaultSpec { aim, ..NodeFaultSpec::any(class) };
        if let Some(kind) = kind {
            spec.narrow(kind)?;
        }
        if let Some(amount) = amount {
            spec.amount = Some(spec.read_amount(text, amount)?);
        }
        if let Some(files) = files {
            let variety = spec.kind.as_deref().filter(|_| class == FaultClass::Disk);
            let error = match class {
                FaultClass::Network => network::ends_error(files, spec.aim.is_some()),
                _ => disk::files_error(variety, files),
            };
            if let Some(reason) = error {
                return Err(FaultError::Amount { given: text.to_owned(), reason });
            }
            spec.files = Some(files.to_owned());
        }
        Ok(FaultSpec::OnNodes(spec))
    }
}

fn partition(text: &str, kind: Option<&str>, more: bool) -> Result<FaultSpec, FaultError> {
    if more {
        let reason =
            "a partition takes a shape or a selector, as in `partition:halves` or `partition@primaries`"
                .to_owned();
        return Err(FaultError::Amount { given: text.to_owned(), reason });
    }
    let Some(kind) = kind else { return Ok(FaultSpec::AnyPartition) };
    let known: Vec<&str> = PartitionKind::ALL.iter().map(|kind| kind.name()).collect();
    let found = PartitionKind::named(kind);
    found.map(FaultSpec::Partition).ok_or_else(|| FaultError::unknown("partition shape", kind, &known))
}

/// Returns what `name` already means after the colon of a fault, if anything.
pub(crate) fn other_meaning(name: &str) -> Option<String> {
    let first = name.split('-').next();
    if NodeSelector::named(name).is_some() || first == Some(CLIENTS) {
        return Some("a selector".to_owned());
    }
    let class = FaultClass::ALL.into_iter().find(|class| class.varieties().iter().any(|it| it.name == name));
    let class = class.map(FaultClass::name).or(first.filter(|first| *first == FaultClass::Rolling.name()))?;
    Some(format!("a variety of the fault `{class}`"))
}

impl NodeFaultSpec {
    /// Returns a request for any fault of the class.
    pub(crate) const fn any(class: FaultClass) -> Self {
        NodeFaultSpec { class, kind: None, amount: None, files: None, aim: None }
    }

    /// Applies the word after the colon: a variety, a selector or the name of a failpoint.
    fn narrow(&mut self, word: &str) -> Result<(), FaultError> {
        if let Some(aim) = NodeSelector::named(word) {
            self.aim = Some(aim);
            return Ok(());
        }
        let varieties = self.class.varieties();
        // Failpoint names depend on the target, so the plan validates them.
        if self.class == FaultClass::Failpoint {
            self.kind = Some(word.to_owned());
            return Ok(());
        }
        if let Some(variety) = varieties.iter().find(|variety| variety.name == current_name(word)) {
            self.kind = Some(variety.name.to_owned());
            return Ok(());
        }
        let names = varieties.iter().map(|variety| variety.name);
        let known: Vec<&str> = names.chain(NodeSelector::ALL.iter().map(|aim| aim.name())).collect();
        let what = if varieties.is_empty() { "node selector" } else { "variety" };
        Err(FaultError::unknown(format!("{what} of {}", self.class), word, &known))
    }

    /// Like [`Fault::acts_on_connections`].
    pub(crate) fn acts_on_connections(&self) -> bool {
        let names_clients =
            |ends: &str| network::ends(ends).iter().any(|end| ::network::client_number(end).is_some());
        let has_variety =
            self.kind.as_deref().is_some_and(|kind| NetworkFault::named(kind).acts_on_connections());
        self.class == FaultClass::Network && (has_variety || self.files.as_deref().is_some_and(names_clients))
    }

    fn variety(&self) -> Option<&'static Variety> {
        let kind = self.kind.as_deref()?;
        self.class.varieties().iter().find(|variety| variety.name == kind)
    }

    fn read_amount(&self, given: &str, amount: &str) -> Result<f64, FaultError> {
        let bad = |reason: String| FaultError::Amount { given: given.to_owned(), reason };
        let unit = match self.variety() {
            Some(variety) => variety.amount,
            None => self.class.amount(),
        };
        let Some(unit) = unit else {
            let which: Vec<String> = self
                .class
                .varieties()
                .iter()
                .filter(|variety| variety.amount.is_some())
                .map(|variety| format!("`{}:{}=…`", self.class, variety.name))
                .collect();
            return Err(bad(match which.is_empty() {
                true => "this fault takes no amount".to_owned(),
                false => format!("this fault takes no amount; these do: {}", which.join(", ")),
            }));
        };
        let remedy = || format!("write the amount as {}, and a length as `/for=10s`", unit.example());
        let value = unit.parse(amount).ok_or_else(|| bad(remedy()))?;
        if !unit.allows(value) {
            return Err(bad(format!("`{amount}` is out of range")));
        }
        Ok(value)
    }

    /// Draws every part of the fault that can be chosen before the run. If no variety was named, it is
    /// one of `kinds`.
    fn draw(&self, nodes: &[String], kinds: &[&str], rng: &mut ChaCha8Rng) -> Fault {
        let kind = match &self.kind {
            Some(kind) => kind.clone(),
            None => kinds.choose(rng).copied().unwrap_or_default().to_owned(),
        };
        let fault = self.class.draw(kind, self.amount, self.files.as_deref(), self.aim, nodes, rng);
        // Partitions are normally requested through the other variants of `FaultSpec`.
        fault.unwrap_or_else(|| FaultSpec::AnyPartition.draw(nodes, 1, &[], rng))
    }
}

impl FaultSpec {
    /// Returns the classes of the standard faults that this spec produces.
    pub(crate) fn classes(&self) -> Vec<FaultClass> {
        match self {
            FaultSpec::AnyPartition | FaultSpec::Partition(_) | FaultSpec::Custom(_) => {
                vec![FaultClass::Partition]
            }
            FaultSpec::OnNodes(spec) => vec![spec.class],
            FaultSpec::Pattern(_) => vec![FaultClass::Partition, FaultClass::Kill],
            FaultSpec::Named(_) => Vec::new(),
        }
    }

    /// Returns whether a value after `=` can be an amount, such as a latency or a grace period.
    pub(super) fn takes_amount(&self) -> bool {
        let FaultSpec::OnNodes(spec) = self else { return false };
        let possible = spec.variety().map_or(spec.class.varieties(), std::slice::from_ref);
        spec.class.amount().is_some() || possible.iter().any(|variety| variety.amount.is_some())
    }

    /// Returns the partition that the fault needs, if it acts on an isolated primary.
    pub(crate) fn isolation(&self) -> Option<FaultSpec> {
        matches!(self, FaultSpec::Named(NamedSpec { placement: Placement::WithIsolation, .. }))
            .then_some(FaultSpec::Partition(PartitionKind::Primaries))
    }

    /// Returns the class and kind if the spec is restricted to one kind.
    pub(crate) fn narrowed(&self) -> Option<(FaultClass, String)> {
        match self {
            FaultSpec::Partition(kind) => Some((FaultClass::Partition, kind.name().to_owned())),
            FaultSpec::Custom(_) => Some((FaultClass::Partition, CUSTOM.to_owned())),
            FaultSpec::OnNodes(spec) => {
                let of_class = spec.class.varieties().is_empty() && spec.class != FaultClass::Failpoint;
                let kind = match of_class {
                    true => spec.aim.map(|aim| aim.name().to_owned()),
                    false => spec.kind.clone(),
                };
                kind.map(|kind| (spec.class, kind))
            }
            FaultSpec::Named(spec) => Some((spec.fault.class(), spec.fault.kind())),
            FaultSpec::AnyPartition | FaultSpec::Pattern(_) => None,
        }
    }

    /// Returns the smallest cluster size that the fault needs.
    pub(crate) fn min_nodes(&self) -> usize {
        match self {
            FaultSpec::AnyPartition | FaultSpec::Pattern(_) => PartitionKind::One.min_nodes(),
            FaultSpec::Partition(kind) => kind.min_nodes(),
            FaultSpec::OnNodes(spec) if spec.acts_on_connections() => 1,
            FaultSpec::OnNodes(NodeFaultSpec { class: FaultClass::Network, .. }) => 2,
            // Removing one of two members would leave a single node.
            FaultSpec::OnNodes(NodeFaultSpec { class: FaultClass::Membership, .. }) => 3,
            FaultSpec::Custom(_) | FaultSpec::OnNodes(_) | FaultSpec::Named(_) => 1,
        }
    }

    /// Draws every part of a fault that can be chosen before the run, given the number of clients and the
    /// failpoints to choose from. For a pattern, returns its first fault.
    pub(crate) fn draw(
        &self,
        nodes: &[String],
        clients: u32,
        failpoints: &[&str],
        rng: &mut ChaCha8Rng,
    ) -> Fault {
        match self {
            FaultSpec::AnyPartition => {
                // The primary holds the interesting state, so isolating it has double weight.
                let legal = |kind: &PartitionKind| kind.is_drawn() && nodes.len() >= kind.min_nodes();
                let mut kinds: Vec<_> = PartitionKind::ALL.into_iter().filter(legal).collect();
                kinds.push(PartitionKind::Primaries);
                let kind = kinds.choose(rng).copied().unwrap_or(PartitionKind::One);
                FaultSpec::Partition(kind).draw(nodes, 1, &[], rng)
            }
            FaultSpec::Partition(kind) => {
                Fault::Partition { kind: kind.name().to_owned(), grudge: kind.draw(nodes, clients, rng) }
            }
            FaultSpec::Custom(partition) => {
                Fault::Partition { kind: CUSTOM.to_owned(), grudge: Some(partition.clone()) }
            }
            FaultSpec::OnNodes(spec) if spec.class == FaultClass::Failpoint => {
                spec.draw(nodes, failpoints, rng)
            }
            FaultSpec::OnNodes(spec) => {
                let fair = spec.class.varieties().iter().filter(|variety| variety.fair);
                let kinds: Vec<&str> = fair.map(|variety| variety.name).collect();
                spec.draw(nodes, &kinds, rng)
            }
            FaultSpec::Pattern(Pattern::Coup) => {
                FaultSpec::Partition(PartitionKind::Primaries).draw(nodes, 1, &[], rng)
            }
            FaultSpec::Pattern(Pattern::HalfOpen) => {
                FaultSpec::Partition(PartitionKind::One).draw(nodes, 1, &[], rng)
            }
            FaultSpec::Named(spec) => spec.draw(nodes, rng),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::faults::kinds::disk::DiskFault;
    use ::disk::Damage;

    #[test]
    fn parses_class_variety_amount_and_selector() {
        let spec = |text: &str| match text.parse() {
            Ok(FaultSpec::OnNodes(spec)) => spec,
            other => panic!("{text}: {other:?}"),
        };
        let strobe = spec("clock:strobe=200ms@primaries");
        assert_eq!((strobe.kind.as_deref(), strobe.amount), (Some("strobe"), Some(200.0)));
        assert_eq!(strobe.aim, Some(NodeSelector::Primaries));
        assert_eq!(spec("kill:primaries"), spec("kill@primaries"));
        assert_eq!(spec("slow=10%").amount, Some(0.1));
        let flip = spec("disk:flip(**/*@1.log)=3@one");
        assert_eq!(
            (flip.files.as_deref(), flip.amount, flip.aim),
            (Some("**/*@1.log"), Some(3.0), Some(NodeSelector::One))
        );
        let drawn =
            FaultSpec::OnNodes(flip).draw(&["n1".to_owned()], 1, &[], &mut ChaCha8Rng::seed_from_u64(1));
        let flip = DiskFault::Damage(Damage::Flip { files: "**/*@1.log".to_owned(), bits: 3 });
        assert!(matches!(&drawn, Fault::Disk { disk, .. } if *disk == flip), "{drawn:?}");
        assert_eq!("disk:full".parse::<FaultSpec>().unwrap().narrowed().unwrap().1, "full");
        assert_eq!("half-open".parse(), Ok(FaultSpec::Pattern(Pattern::HalfOpen)));
    }

    #[test]
    fn accepts_former_names() {
        let parse = |text: &str| text.parse::<FaultSpec>().unwrap();
        assert_eq!(parse("coup"), parse("isolate-leader-kill-rest"));
        assert_eq!(parse("network:foul@one"), parse("network:mixed@one"));
        assert_eq!(parse("disk:restore(*.log)"), parse("disk:rollback(*.log)"));
        assert_eq!(parse("failpoint:restore").narrowed().unwrap().1, "restore");
    }

    #[test]
    fn explains_invalid_specs() {
        for (text, expected) in [
            ("clok", "unknown fault `clok` (did you mean `clock`?)"),
            ("clock:strobo", "unknown variety of clock `strobo` (did you mean `strobe`?)"),
            ("kill:prim", "unknown node selector of kill `prim`"),
            ("clock:strobe@everyone", "unknown node selector `everyone`"),
            ("clock:strobe=200", "write the amount as `200ms` or `5s`"),
            ("network:loss=120%", "`120%` is out of range"),
            ("disk:full=3", "takes no amount; these do: `disk:slow-fsync=…`"),
            ("disk:full(*.log)", "only `disk:flip`, `disk:truncate`, `disk:rollback` take a glob"),
            ("disk:flip(a**)", "invalid glob `a**`"),
            ("kill=3s", "this fault takes no amount"),
            ("partition:one@all", "a partition takes a shape or a selector"),
        ] {
            let error = text.parse::<FaultSpec>().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}\nshould contain\n{expected}");
        }
    }

    #[test]
    fn draws_the_named_variety_or_a_fair_one() {
        let nodes: Vec<String> = (1..=5).map(|i| format!("n{i}")).collect();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for class in FaultClass::standard().filter(|class| *class != FaultClass::Partition) {
            let any = FaultSpec::OnNodes(NodeFaultSpec::any(class));
            for _ in 0..200 {
                let fault = any.draw(&nodes, 1, &["here"], &mut rng);
                assert_eq!(fault.class(), class);
                let variety = class.varieties().iter().find(|variety| variety.name == fault.kind());
                assert!(variety.is_none_or(|variety| variety.fair), "{fault:?}");
                let json = serde_json::to_string(&fault).unwrap();
                assert_eq!(serde_json::from_str::<Fault>(&json).unwrap(), fault, "{json}");
            }
            for variety in class.varieties() {
                let named: FaultSpec = format!("{class}:{}", variety.name).parse().unwrap();
                assert_eq!(named.draw(&nodes, 1, &[], &mut rng).kind(), variety.name);
            }
        }
    }
}
