//! The entry of `--faults` for a shuffle, and the entries that its moves correspond to.

use serving::internal::shuffle::{Deed, Shuffle};

use super::error::FaultError;
use crate::faults::class::FaultClass;

/// The failover time without `=`.
const DEFAULT_FAILOVER_MS: u64 = 300;

/// Parses the deeds between `:` and `=`. Without any, the plan allows those that the target can survive.
pub(super) fn parse(deeds: Option<&str>, failover_ms: Option<u64>) -> Result<Shuffle, FaultError> {
    let named = |name: &str| {
        let known = Deed::NAMED.iter().find(|(known, _)| *known == name.trim());
        let unknown = || FaultError::unknown("move of a shuffle", name, &Deed::NAMED.map(|(name, _)| name));
        known.map(|(_, deed)| *deed).ok_or_else(unknown)
    };
    Ok(Shuffle {
        failover_ms: failover_ms.unwrap_or(DEFAULT_FAILOVER_MS),
        may: deeds.into_iter().flat_map(|deeds| deeds.split('+')).map(named).collect::<Result<_, _>>()?,
        draws: true,
        themes: true,
        quorums: true,
        ..Shuffle::default()
    })
}

/// Returns the class and the variety of the fault that asks as much of a system as a deed does.
pub(crate) fn counterpart(deed: Deed) -> (FaultClass, Option<&'static str>) {
    match deed {
        Deed::Hold => (FaultClass::Network, Some("stall")),
        Deed::Reorder => (FaultClass::Network, Some("hold-message")),
        Deed::Lose => (FaultClass::Network, Some("loss")),
        Deed::Repeat => (FaultClass::Network, Some("replay")),
        Deed::Cut => (FaultClass::Partition, None),
        Deed::Pause => (FaultClass::Pause, None),
        Deed::Kill => (FaultClass::Kill, None),
        Deed::LoseUnsynced | Deed::Torn | Deed::SlowFsync => (FaultClass::Disk, Some(deed.name())),
    }
}
