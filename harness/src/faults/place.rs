//! Narrows a fault to some nodes: a role, one node, or those that are not spared.

use std::collections::BTreeSet;
use std::path::Path;

use network::Partition;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::class::FaultClass;
use super::entry::{Entry, Settings};
use super::fault::Fault;
use super::kinds::client::CLIENTS;
use super::selector::NodeSelector;
use super::shape::PartitionKind;
use super::spec::{CUSTOM, FaultSpec};

/// The nodes among which a fault selects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Place {
    /// What the user has named after `@`, such as `worker` or `api+db`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    pub(crate) nodes: Vec<String>,
    /// If a `network` fault affects only the links between two places, the nodes of the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) side: Vec<String>,
    /// Those of the nodes that a partition cuts off from all others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) isolated: Option<NodeSelector>,
    /// The spared peers of the nodes. A partition keeps them on its larger side, since they would otherwise link both.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) spared: Vec<String>,
}

impl Place {
    pub(crate) fn new(name: Option<String>, nodes: Vec<String>) -> Self {
        Place { name, nodes, ..Place::default() }
    }

    /// Returns whether a `network` fault on this place may affect the link.
    pub(crate) fn has_link(&self, from: &String, to: &String) -> bool {
        let is_within = self.nodes.contains(from) && self.nodes.contains(to);
        self.side.is_empty() || is_within && self.side.contains(from) != self.side.contains(to)
    }
}

/// Separates the `selected` nodes from the rest of `all`.
pub(super) fn cut_off(selected: &[String], all: &[String]) -> Partition {
    let (inside, outside): (Vec<&str>, Vec<&str>) =
        all.iter().map(String::as_str).partition(|node| selected.iter().any(|it| it == node));
    Partition::between(&inside, &outside)
}

/// An entry of `--faults` that names a role or a node, as in `kill@worker` or `kill@queue.primaries`.
pub(crate) struct PlacedEntry<'a> {
    /// The entry up to the `@`.
    pub(crate) fault: &'a str,
    pub(crate) name: &'a str,
    /// The selector after the dot.
    pub(crate) selector: Option<&'a str>,
}

impl<'a> PlacedEntry<'a> {
    /// Returns `None` if the entry has no `@`, or a selector that the fault itself reads.
    pub(crate) fn parse(entry: &'a str) -> Option<Self> {
        let (fault, place) = entry.rsplit_once('@')?;
        let is_in_glob = place.contains(')');
        let is_program = place == CLIENTS && !fault.starts_with(FaultClass::Network.name());
        let is_selector = NodeSelector::named(place).is_some() && fault != FaultClass::Partition.name();
        if is_in_glob || is_program || is_selector {
            return None;
        }
        let (name, selector) = place.split_once('.').map_or((place, None), |(name, it)| (name, Some(it)));
        Some(PlacedEntry { fault, name, selector })
    }

    /// Returns the entry as it would be written for a cluster of only these nodes.
    pub(crate) fn without_place(&self) -> String {
        self.selector.map_or_else(|| self.fault.to_owned(), |selector| format!("{}@{selector}", self.fault))
    }
}

/// Returns the roles and nodes that a value of `--faults` and a file of `--schedule` name. Planning reports their errors.
pub(crate) fn named_places(faults: Option<&str>, schedule: Option<&Path>) -> BTreeSet<String> {
    #[derive(Default, Deserialize)]
    struct Stored {
        steps: Vec<StoredStep>,
    }
    #[derive(Deserialize)]
    struct StoredStep {
        among: Option<Place>,
    }
    let entries = faults.unwrap_or_default().split(',').flat_map(|entry| Entry::parse(entry.trim()));
    let place_of = |entry: Entry| Some(PlacedEntry::parse(&entry.fault)?.name.to_owned());
    let mut names = Vec::from_iter(entries.filter_map(place_of));
    let stored = schedule.and_then(|path| serde_json::from_slice::<Stored>(&std::fs::read(path).ok()?).ok());
    names.extend(stored.unwrap_or_default().steps.into_iter().filter_map(|step| step.among?.name));
    names.iter().flat_map(|name| name.split('+')).map(str::to_owned).collect()
}

/// A fault to draw, with the nodes that it may affect.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Request {
    pub(crate) spec: FaultSpec,
    /// `None` stands for all nodes.
    pub(crate) place: Option<Place>,
    pub(crate) settings: Settings,
}

impl From<FaultSpec> for Request {
    fn from(spec: FaultSpec) -> Self {
        Request { spec, place: None, settings: Settings::default() }
    }
}

impl Request {
    /// Returns those of `all` nodes that the fault selects from.
    pub(crate) fn nodes<'a>(&'a self, all: &'a [String]) -> &'a [String] {
        self.place.as_ref().map_or(all, |place| &place.nodes)
    }

    /// For `partition@ROLE`, returns which nodes of the role are cut off from all other nodes.
    pub(crate) fn isolated(&self) -> Option<NodeSelector> {
        self.place.as_ref()?.isolated
    }

    pub(crate) fn place_name(&self) -> Option<&str> {
        self.place.as_ref()?.name.as_deref()
    }

    /// Returns what must take effect besides the class, as `class:kind`, `class@place` or `class:kind@place`.
    pub(crate) fn required_name(&self) -> Option<String> {
        let narrowed = self.spec.narrowed();
        let Some(place) = self.place_name() else {
            return narrowed.map(|(class, kind)| format!("{class}:{kind}"));
        };
        Some(match narrowed {
            Some((class, kind)) if kind == CUSTOM || NodeSelector::named(&kind).is_some() => {
                format!("{class}@{place}")
            }
            Some((class, kind)) => format!("{class}:{kind}@{place}"),
            None => format!("{}@{place}", self.spec.classes().first()?),
        })
    }

    /// Like [`FaultSpec::draw`], in a cluster of `all` nodes.
    pub(super) fn draw(
        &self,
        all: &[String],
        clients: u32,
        failpoints: &[&str],
        rng: &mut ChaCha8Rng,
    ) -> Fault {
        let nodes = self.nodes(all);
        if let Some(selector) = self.isolated() {
            let grudge = selector.draw(nodes, rng).map(|selected| cut_off(&selected, all));
            return Fault::Partition { kind: CUSTOM.to_owned(), grudge };
        }
        let mut fault = self.spec.draw(nodes, clients, failpoints, rng);
        if let Some(place) = self.place.as_ref().filter(|place| !place.spared.is_empty())
            && let Fault::Partition { kind, grudge } = &mut fault
            && let Some(shape) = PartitionKind::named(kind).filter(|shape| shape.is_drawn())
        {
            *grudge = shape.draw_beside(nodes, &place.spared, clients, rng);
        }
        fault
    }
}
