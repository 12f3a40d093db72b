//! The entries of `--faults` for commands, drills, rolling restarts, wipes, named processes and clients.

use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serving::simulator::Stream;
use targets::target::Launch;

use super::error::{FaultError, parse_selector};
use super::shuffle;
use crate::faults::class::FaultClass;
use crate::faults::fault::Fault;
use crate::faults::kinds::client::{CLIENTS, ClientFault};
use crate::faults::kinds::named::NamedFault;
use crate::faults::kinds::process::{ProcessClass, ProcessFault};
use crate::faults::kinds::rolling::{Roll, RollingFault};
use crate::faults::kinds::variety::Unit;
use crate::faults::selector::NodeSelector;

/// The name of the pattern [`Placement::BeforeTheOthers`].
pub(crate) const OLD_PRIMARY_RETURNS: &str = "old-primary-returns";

/// How the steps of a fault relate to other steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    Alone,
    /// One step covers the whole load.
    Throughout,
    /// Each step begins with an isolation of the primaries.
    WithIsolation,
    /// The same fault hits all other nodes shortly before it is healed. A primary that was replaced then returns with
    /// old data, while a failover agent is still running and has no other candidate.
    BeforeTheOthers,
}

/// A request for one particular fault, which no profile includes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NamedSpec {
    /// The fault without the parts that the seed determines.
    pub(crate) fault: Fault,
    /// The duration after `=`.
    pub(crate) for_ms: Option<u64>,
    pub(crate) placement: Placement,
}

impl NamedSpec {
    /// Parses `class[:name][=duration][@selector]`. Returns `None` if the entry is for another class.
    pub(crate) fn parse(text: &str) -> Result<Option<Self>, FaultError> {
        let bad = |reason: &str| FaultError::Amount { given: text.to_owned(), reason: reason.to_owned() };
        let (rest, aim) = split(text, '@');
        let (rest, amount) = split(rest, '=');
        let (class, name, aim) = match split(rest, ':') {
            // Like any selector, it can follow the colon.
            (class @ ("pause" | "kill"), Some(CLIENTS)) if aim.is_none() => (class, None, Some(CLIENTS)),
            (class, name) => (class, name.filter(|name| !name.is_empty()), aim),
        };
        let for_ms = || amount.map(|amount| duration(text, amount)).transpose();
        if class == OLD_PRIMARY_RETURNS {
            if name.or(aim).is_some() {
                return Err(bad("this pattern chooses its nodes itself, and takes only a duration"));
            }
            let fault = Fault::Process(ProcessFault {
                class: ProcessClass::Kill,
                process: Launch::SERVER.to_owned(),
                aim: NodeSelector::Primaries,
                nodes: None,
                grace_ms: None,
            });
            return Ok(Some(NamedSpec { fault, for_ms: for_ms()?, placement: Placement::BeforeTheOthers }));
        }
        let client = || ClientFault { during: name.map(str::to_owned), ..ClientFault::default() };
        let named = || -> Result<NamedFault, FaultError> {
            let name =
                name.ok_or_else(|| bad(&format!("write `{class}:NAME`; see `stormglass list faults`")))?;
            Ok(NamedFault {
                name: name.to_owned(),
                aim: aim.map(parse_selector).transpose()?,
                nodes: None,
                choice: 0,
            })
        };
        let fault = match (FaultClass::named(class), aim) {
            (Some(FaultClass::Pause), Some(CLIENTS)) => Fault::PauseClient(client()),
            (Some(FaultClass::Kill), Some(CLIENTS)) => Fault::KillClient(client()),
            (_, Some(CLIENTS)) => {
                return Err(bad("only `pause` and `kill`, `partition` and `network` can select `clients`"));
            }
            (Some(FaultClass::Command), _) => Fault::Command(named()?),
            (Some(FaultClass::Drill), _) => Fault::Drill(named()?),
            (Some(class), _) if let Some(aimed) = class.aimed() => {
                let after_colon = name.map(parse_selector).transpose()?;
                let aim = aim.map(parse_selector).transpose()?;
                aimed(aim.or(after_colon).unwrap_or(NodeSelector::One))
            }
            (Some(FaultClass::Shuffle), Some(_)) => {
                return Err(bad("a shuffle affects every node; remove the selector"));
            }
            (Some(FaultClass::Shuffle), None) => {
                let fault = Fault::Shuffle(shuffle::parse(name, for_ms()?)?);
                return Ok(Some(NamedSpec { fault, for_ms: None, placement: Placement::Throughout }));
            }
            (Some(FaultClass::Rolling), Some(_)) => {
                return Err(bad("this fault restarts every node; remove the selector"));
            }
            (Some(FaultClass::Rolling), None) => {
                let name = name.unwrap_or(Roll::Restart.name());
                let kind = Roll::ALL.into_iter().find(|kind| kind.name() == name);
                let unknown = || FaultError::unknown("variety of rolling", name, &Roll::ALL.map(Roll::name));
                Self::rolling(kind.ok_or_else(unknown)?).fault
            }
            _ => return Ok(None),
        };
        Ok(Some(NamedSpec { fault, for_ms: for_ms()?, placement: Placement::Alone }))
    }

    /// Parses `class:process[=duration][@selector]`. Returns `None` if the entry names no process.
    pub(crate) fn parse_process(text: &str) -> Result<Option<Self>, FaultError> {
        let (rest, aim) = split(text, '@');
        let (rest, amount) = split(rest, '=');
        let (class, name) = split(rest, ':');
        let name = name.filter(|name| NodeSelector::named(name).is_none());
        let (Some(class), Some(name)) = (ProcessClass::named(class), name) else { return Ok(None) };
        let aim = aim.map_or(Ok(NodeSelector::One), parse_selector)?;
        let mut for_ms = amount.map(|amount| duration(text, amount)).transpose()?;
        // The amount means the same as without a name.
        let grace_ms = for_ms.take_if(|_| class == ProcessClass::Terminate);
        let fault = ProcessFault { class, process: name.to_owned(), aim, nodes: None, grace_ms };
        Ok(Some(NamedSpec { fault: Fault::Process(fault), for_ms, placement: Placement::Alone }))
    }

    pub(crate) fn rolling(kind: Roll) -> Self {
        NamedSpec {
            fault: Fault::Rolling(RollingFault::new(kind, 0)),
            for_ms: None,
            placement: Placement::Alone,
        }
    }

    /// Draws every part of the fault that can be chosen before the run.
    pub(crate) fn draw(&self, nodes: &[String], rng: &mut ChaCha8Rng) -> Fault {
        let mut fault = self.fault.clone();
        if fault.is_on_nodes()
            && let Some(selected) = fault.selector().and_then(|aim| aim.draw(nodes, rng))
        {
            return fault.on(selected);
        }
        match &mut fault {
            Fault::Command(fault) | Fault::Drill(fault) => {
                fault.nodes = fault.aim.and_then(|aim| aim.draw(nodes, rng));
                fault.choice = rng.random();
            }
            Fault::Rolling(fault) => {
                fault.nodes = nodes.to_vec();
                fault.nodes.shuffle(rng);
            }
            Fault::PauseClient(fault) | Fault::KillClient(fault) => fault.choice = rng.random(),
            Fault::Shuffle(settings) => settings.draw_usual(&mut Stream::new(rng.random(), ())),
            Fault::Process(fault) => {
                let mut candidates = fault.nodes.take().unwrap_or_else(|| nodes.to_vec());
                candidates.retain(|node| nodes.contains(node));
                fault.nodes = fault.aim.draw(&candidates, rng)
            }
            _ => {}
        }
        fault
    }
}

pub(crate) fn duration(entry: &str, amount: &str) -> Result<u64, FaultError> {
    let ms = Unit::Time.parse(amount).filter(|ms| *ms >= 1.0 && Unit::Time.allows(*ms));
    ms.map(|ms| ms as u64).ok_or_else(|| FaultError::Amount {
        given: entry.to_owned(),
        reason: format!("write the duration as {}", Unit::Time.example()),
    })
}

fn split(text: &str, separator: char) -> (&str, Option<&str>) {
    text.split_once(separator).map_or((text, None), |(before, after)| (before, Some(after)))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn parses_names_durations_and_selectors() {
        for (text, label, for_ms) in [
            ("command:restart=2s@primaries", "command:restart", Some(2000)),
            ("drill:failover", "drill:failover", None),
            ("rolling", "rolling:restart", None),
            ("wipe=1s", "wipe:one", Some(1000)),
            ("wipe:primaries", "wipe:primaries", None),
            ("old-primary-returns=4s", "kill:server", Some(4000)),
            ("kill:clients", "kill:clients", None),
            ("pause:release=700ms@clients", "pause:clients-in-release", Some(700)),
        ] {
            let spec = NamedSpec::parse(text).unwrap().unwrap();
            assert_eq!((spec.fault.label().as_str(), spec.for_ms), (label, for_ms));
        }
        for other in ["pause@one", "partition:clients", "partition:rolling"] {
            assert_eq!(NamedSpec::parse(other), Ok(None));
        }
    }

    #[test]
    fn a_class_on_nodes_is_parsed_and_drawn_from_its_description() {
        let nodes = ["n1", "n2", "n3"].map(String::from);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        assert!(FaultClass::named_on_nodes().any(|class| class == FaultClass::Wipe));
        for class in FaultClass::named_on_nodes() {
            for (aim, count) in
                [("", Some(1)), ("@all", Some(3)), (":majority", Some(2)), ("@primaries", None)]
            {
                let spec = NamedSpec::parse(&format!("{class}{aim}")).unwrap().unwrap();
                let fault = spec.draw(&nodes, &mut rng);
                assert_eq!((fault.class(), fault.nodes().map(<[_]>::len)), (class, count), "{aim}");
                assert!(fault.is_on_nodes() && !fault.is_standard());
            }
        }
    }

    #[test]
    fn explains_invalid_entries() {
        for (text, expected) in [
            ("drill", "write `drill:NAME`"),
            ("clock@clients", "only `pause` and `kill`"),
            ("rolling:upgrad", "did you mean `upgrade`"),
            ("rolling@one", "remove the selector"),
            ("command:a=-1s", "write the duration"),
            ("command:a@leader", "unknown node selector"),
        ] {
            let error = NamedSpec::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn any_accepted_entry_draws_a_fault_that_survives_storage() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let parts = [":", "=", "@", ":é", ":upgrade", "=5s", "@clients", "@one", "@primaries", "\"", "", ""];
        for _ in 0..5000 {
            let mut text =
                (*["command", "drill", "rolling", "pause", "kill", "terminate"].choose(&mut rng).unwrap())
                    .to_owned();
            text.extend(parts.choose_multiple(&mut rng, 3).copied());
            let parsed = NamedSpec::parse(&text).transpose().or(NamedSpec::parse_process(&text).transpose());
            let Some(Ok(spec)) = parsed else { continue };
            let fault = spec.draw(&["n1".to_owned(), "n2".to_owned()], &mut rng);
            let json = serde_json::to_string(&fault).unwrap();
            assert_eq!(serde_json::from_str::<Fault>(&json).unwrap(), fault, "{text}");
        }
    }
}
