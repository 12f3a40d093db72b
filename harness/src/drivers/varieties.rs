//! Names the faults of a run as hunts and `[[known]]` tables do.

use std::collections::BTreeSet;

use results::internal::NO_FAULTS;
use results::nemesis::{NemesisLog, Outcome};

use crate::faults::choice::variety;
use crate::faults::{FaultClass, PartitionKind};

/// Returns the varieties that may have taken effect by `time`.
pub(crate) fn varieties_until(log: &NemesisLog, time: u64) -> Vec<String> {
    let earlier = log.attempts.iter().filter(|it| it.outcome != Outcome::Skipped && it.time <= time);
    let names: BTreeSet<String> = earlier.map(|it| variety(&it.class, it.kind.as_deref())).collect();
    names.into_iter().collect()
}

pub(crate) fn is_variety_or_class(name: &str) -> bool {
    if name.starts_with('@') {
        return true;
    }
    let Some((class, kind)) = name.split_once(':') else {
        return name == NO_FAULTS || FaultClass::named(name).is_some_and(|class| class.name() == name);
    };
    match FaultClass::named(class) {
        Some(FaultClass::Command | FaultClass::Drill | FaultClass::Rolling) => true,
        Some(FaultClass::Partition) => PartitionKind::ALL.iter().any(|it| it.name() == kind),
        Some(class) => class.varieties().iter().any(|it| it.name == kind),
        None => false,
    }
}
