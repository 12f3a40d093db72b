//! A fault that a hunt or a first round can choose, and the choices that an entry of `hunt.survives` stands for.

use results::internal::NO_FAULTS;

use crate::faults::entry::{Entry, Settings};
use crate::faults::kinds::network::{HOLDS_LINKS, HOLDS_MESSAGES};
use crate::faults::place::PlacedEntry;
use crate::faults::spec::{FaultError, NamedSpec, OLD_PRIMARY_RETURNS, Placement};
use crate::faults::{Fault, FaultClass, FaultSpec, NodeFaultSpec, NodeSelector, PartitionKind};

pub(crate) const POWER_FAILURE: &str = "lose-unsynced";

/// The length of a fault whose run decides how long it lasts.
pub(crate) const ANY_LENGTH: u64 = u64::MAX;
/// The length of a fault that a run takes as its entry spells it.
pub(crate) const OWN_LENGTH: u64 = 0;

/// What the word `default` stands for. Clocks, disk errors and limits are left out, because many correct systems
/// assume leases or stop on purpose.
const DEFAULT: &str = "partition,kill,pause,network,slow,terminate,crash-loop,disk:lose-unsynced,disk:torn,\
                       disk:slow-fsync,failpoint,membership,crash";

/// What `default` also stands for if the user's code uses a client library, whose reconnects are under test too.
pub(crate) const FOR_CLIENT_LIBRARIES: &str = "network:reset,network:half-open,network:late";

/// And what it stands for if that code is a client program.
pub(crate) const FOR_CLIENT_PROGRAMS: &str = "partition:one-client,partition:no-clients";

#[derive(Clone, Debug)]
pub(crate) struct Choice {
    /// How `--faults` spells it.
    pub(crate) entry: String,
    pub(crate) spec: FaultSpec,
    /// What follows the `@`, if the entry names a role or a node.
    pub(crate) place: Option<String>,
    pub(crate) settings: Settings,
    pub(crate) is_promised: bool,
}

/// Which varieties a class stands for.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Varieties {
    /// Those that a correct system survives.
    Fair,
    All,
}

/// Returns the request for a class that affects nodes, or for one of its varieties.
pub(crate) fn on_nodes(class: FaultClass, kind: Option<&str>, aim: Option<NodeSelector>) -> FaultSpec {
    FaultSpec::OnNodes(NodeFaultSpec { kind: kind.map(str::to_owned), aim, ..NodeFaultSpec::any(class) })
}

/// Returns `class:variety`, or the class if it has no varieties.
pub(crate) fn variety(class: &str, kind: Option<&str>) -> String {
    let has_varieties = |class: FaultClass| {
        use FaultClass::*;
        matches!(class, Partition | Command | Drill | Rolling) || !class.varieties().is_empty()
    };
    match kind.filter(|_| FaultClass::named(class).is_some_and(has_varieties)) {
        Some(kind) => format!("{class}:{kind}"),
        None => class.to_owned(),
    }
}

impl Choice {
    /// Parses one entry of `--faults` as a promised fault.
    pub(crate) fn parse(entry: &str) -> Result<Self, FaultError> {
        let Entry { fault, settings } = Entry::parse(entry)?;
        Ok(Choice { entry: entry.to_owned(), settings, ..Choice::without_settings(&fault)? })
    }

    fn without_settings(entry: &str) -> Result<Self, FaultError> {
        if let Some(placed) = PlacedEntry::parse(entry) {
            let place = entry.rsplit_once('@').map(|(_, place)| place.to_owned());
            return Ok(Choice { entry: entry.to_owned(), place, ..Choice::parse(placed.fault)? });
        }
        let spec = match (NamedSpec::parse(entry)?, entry.parse()) {
            (Some(named), _) => FaultSpec::Named(named),
            (None, Ok(standard)) => standard,
            (None, Err(error)) => FaultSpec::Named(NamedSpec::parse_process(entry)?.ok_or(error)?),
        };
        Ok(Choice {
            entry: entry.to_owned(),
            spec,
            place: None,
            settings: Settings::default(),
            is_promised: true,
        })
    }

    /// Returns a choice for each variety that an entry of `hunt.survives` includes.
    pub(crate) fn expand(entries: &str) -> Result<Vec<Self>, FaultError> {
        let mut all = Vec::new();
        for entry in entries.split(',').map(str::trim) {
            match entry {
                "default" => all.extend(Choice::expand(DEFAULT)?),
                "all" => all.extend(Choice::standard(Varieties::Fair)),
                NO_FAULTS => {}
                _ => all.extend(Choice::parse(entry)?.varieties(Varieties::Fair)),
            }
        }
        Ok(all)
    }

    /// Returns the varieties of all classes that need no definition.
    pub(crate) fn standard(which: Varieties) -> Vec<Self> {
        let classes = FaultClass::standard().filter_map(|class| Choice::parse(class.name()).ok());
        classes.flat_map(|class| class.varieties(which)).collect()
    }

    /// Splits a whole class into its varieties. Any other choice stays as it is.
    fn varieties(self, which: Varieties) -> Vec<Self> {
        let kinds: Vec<&str> = match &self.spec {
            FaultSpec::AnyPartition if self.place.is_none() => {
                PartitionKind::ALL.iter().filter(|kind| kind.is_drawn()).map(|kind| kind.name()).collect()
            }
            FaultSpec::OnNodes(NodeFaultSpec { class, kind: None, amount: None, files: None, .. }) => {
                // Holds are as harmless as delays. `--faults network` omits them only so that its seeds keep their
                // schedules.
                let is_hold = |name| {
                    *class == FaultClass::Network
                        && (HOLDS_LINKS.contains(&name) || HOLDS_MESSAGES.contains(&name))
                };
                let all = class.varieties().iter();
                all.filter(|it| it.fair || which == Varieties::All || is_hold(it.name))
                    .map(|it| it.name)
                    .collect()
            }
            _ => Vec::new(),
        };
        if kinds.is_empty() {
            return vec![self];
        }
        let narrowed = kinds
            .iter()
            .filter_map(|kind| Choice::parse(&format!("{}:{kind}{}", self.name(), self.settings)).ok());
        let target = self.place.as_deref().or(self.aim().map(|aim| aim.name()));
        narrowed.map(|choice| target.and_then(|target| choice.on(target)).unwrap_or(choice)).collect()
    }

    /// Returns the same fault on these nodes, unless it has a selector already.
    pub(crate) fn at(&self, aim: NodeSelector) -> Option<Self> {
        self.on(aim.name())
    }

    /// The same for anything that may follow the `@`.
    pub(crate) fn on(&self, place: &str) -> Option<Self> {
        if self.place.is_some() || self.entry.contains('@') {
            return None;
        }
        let aimed = Choice::parse(&format!("{}@{place}", self.entry)).ok()?;
        Some(Choice { is_promised: self.is_promised, ..aimed })
    }

    /// Returns `None` for a pattern, which consists of several faults.
    pub(crate) fn class(&self) -> Option<FaultClass> {
        match &self.spec {
            FaultSpec::Pattern(_) => None,
            FaultSpec::Named(named) if named.placement == Placement::BeforeTheOthers => None,
            FaultSpec::Named(named) => Some(named.fault.class()),
            FaultSpec::OnNodes(spec) => Some(spec.class),
            FaultSpec::AnyPartition | FaultSpec::Partition(_) | FaultSpec::Custom(_) => {
                Some(FaultClass::Partition)
            }
        }
    }

    /// Returns the name of the class or of the pattern.
    pub(crate) fn name(&self) -> &'static str {
        match (self.class(), &self.spec) {
            (Some(class), _) => class.name(),
            (None, FaultSpec::Pattern(pattern)) => pattern.name(),
            (None, _) => OLD_PRIMARY_RETURNS,
        }
    }

    /// Returns whether it is one of these varieties of a class that affects nodes.
    pub(crate) fn is_any_of(&self, class: FaultClass, kinds: &[&str]) -> bool {
        let FaultSpec::OnNodes(spec) = &self.spec else { return false };
        spec.class == class && spec.kind.as_deref().is_some_and(|kind| kinds.contains(&kind))
    }

    /// Returns whether it is one fault that needs no definition.
    pub(crate) fn is_standard(&self) -> bool {
        !matches!(self.spec, FaultSpec::Pattern(_) | FaultSpec::Named(_))
    }

    pub(crate) fn acts_on_connections(&self) -> bool {
        matches!(&self.spec, FaultSpec::OnNodes(spec) if spec.acts_on_connections())
    }

    pub(crate) fn aim(&self) -> Option<NodeSelector> {
        match &self.spec {
            FaultSpec::OnNodes(spec) => spec.aim,
            _ => None,
        }
    }

    /// Returns whether the target promises to survive it for this long.
    pub(crate) fn is_promised_for(&self, length_ms: u64) -> bool {
        self.is_promised && self.settings.length_ms.is_none_or(|promised| length_ms <= promised)
    }

    /// Returns whether it includes the selected nodes of a role with `size` nodes. A target without roles has no name.
    pub(crate) fn includes(&self, role: &str, size: usize, aim: NodeSelector) -> bool {
        let selector = match &self.spec {
            FaultSpec::Named(named) if self.entry.contains('@') => named.fault.selector(),
            _ => self.aim(),
        };
        let is_minority = aim == NodeSelector::One && size > 2;
        match &self.place {
            Some(place) => *place == format!("{role}.{aim}") || place == role && aim == NodeSelector::One,
            None => selector
                .is_none_or(|promised| promised == aim || promised == NodeSelector::Minority && is_minority),
        }
    }

    /// Returns whether the choice may leave its nodes open.
    pub(crate) fn takes_aim(&self) -> bool {
        match &self.spec {
            _ if self.place.is_some() => false,
            FaultSpec::OnNodes(spec) => spec.aim.is_none(),
            FaultSpec::Named(named) => matches!(named.fault, Fault::Process(_)),
            _ => false,
        }
    }

    /// Returns its row in the table of a hunt. A pattern has none.
    pub(crate) fn row(&self) -> Option<String> {
        // The row of its role counts it.
        if self.place.is_some() && self.spec == FaultSpec::AnyPartition {
            return None;
        }
        let kind = self.spec.narrowed().map(|(_, kind)| kind);
        Some(variety(self.class()?.name(), kind.as_deref()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_stands_for_the_fair_varieties_of_its_class() {
        let entries = |text| Vec::from_iter(Choice::expand(text).unwrap().into_iter().map(|it| it.entry));
        assert_eq!(entries("kill@minority, none,disk:torn"), ["kill@minority", "disk:torn"]);
        assert_eq!(entries("clock:primaries"), entries("clock@primaries"));
        assert!(entries("network@one").contains(&"network:hold@one".to_owned()));
        assert!(!entries("all").contains(&"disk:flip".to_owned()));
        assert!(entries("default").contains(&"membership:remove".to_owned()));
    }

    #[test]
    fn names_in_an_entry_do_not_change_what_it_is() {
        for (entry, name, row) in [
            ("disk:flip(partition:a@b)=3", "disk", Some("disk:flip")),
            ("command:network-error", "command", Some("command:network-error")),
            ("kill:worker@one", "kill", Some("kill")),
            ("rolling", "rolling", Some("rolling:restart")),
            ("old-primary-returns=4s", "old-primary-returns", None),
            ("half-open", "half-open", None),
        ] {
            let choice = Choice::parse(entry).unwrap();
            assert_eq!((choice.name(), choice.row().as_deref()), (name, row));
        }
    }

    #[test]
    fn a_promise_for_some_nodes_is_not_widened() {
        let widened = |entry| Choice::parse(entry).unwrap().at(NodeSelector::All).map(|it| it.entry);
        assert_eq!(widened("kill:worker").as_deref(), Some("kill:worker@all"));
        assert_eq!(widened("kill:worker@one"), None);
        assert_eq!(widened("kill@minority"), None);
    }
}
