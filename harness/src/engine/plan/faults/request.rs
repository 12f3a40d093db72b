//! Reads which faults the flags ask for.

use super::places::Places;
use super::{ClusterInfo, PlanError, connections, processes};
use crate::engine::flags::RunArgs;
use crate::faults::entry::{Entry, Settings};
use crate::faults::kinds::network::LATE;
use crate::faults::kinds::rolling::Roll;
use crate::faults::place::{PlacedEntry, Request};
use crate::faults::profile::{Profile, standard_specs};
use crate::faults::spec::{FaultError, NamedSpec};
use crate::faults::{FaultClass, FaultSpec};

pub(super) struct FaultRequest {
    pub(super) requests: Vec<Request>,
    pub(super) strictness: Strictness,
    /// Whether the faults come from a profile or `all`.
    pub(super) is_profile: bool,
}

/// How strictly the requested faults are required.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strictness {
    /// Each fault must fit in the schedule and take effect.
    Required,
    /// The faults come from a profile. One that is unavailable is reported as missing.
    Profile,
    /// Unavailable faults are dropped.
    Optional,
}

impl FaultRequest {
    /// Returns the faults from `--faults` and `--partition`, defaulting to the profile's.
    pub(super) fn read(
        args: &RunArgs,
        cluster: &ClusterInfo<'_>,
        places: &Places<'_>,
    ) -> Result<Self, PlanError> {
        let list = args.faults.as_deref().map(str::trim);
        let adds_upgrade = !cluster.sequences.is_empty() && list.is_none_or(|list| list == "all");
        let replaces_default = !args.grudge.is_empty() || adds_upgrade;
        let is_profile = list.map_or(args.profile.is_some() || !replaces_default, |list| list == "all");
        let possible = |specs: Vec<FaultSpec>| -> Vec<Request> {
            let is_possible = |spec: &FaultSpec| match cluster.backend().has_proxy() {
                true => connections::uses_proxy(spec, cluster),
                false => cluster.nodes.len() >= spec.min_nodes(),
            };
            specs.into_iter().filter(is_possible).map(Request::from).collect()
        };
        let (mut requests, strictness) = match (list, args.profile) {
            (None, None) if replaces_default => (Vec::new(), Strictness::Required),
            (None, Some(profile @ (Profile::Clock | Profile::Disk)))
                if !cluster.backend().manages_servers() =>
            {
                return Err(PlanError::Bad(format!(
                    "--profile {} needs servers that Stormglass starts; with --endpoint, use gentle, default or brutal",
                    profile.name()
                )));
            }
            (None, profile) => {
                let profile = profile.unwrap_or(Profile::Default);
                let strictness = match profile {
                    // Every class of the default profile must take effect.
                    Profile::Default => Strictness::Required,
                    Profile::Gentle | Profile::Clock | Profile::Disk => Strictness::Profile,
                    Profile::Brutal => Strictness::Optional,
                };
                (possible(profile.specs()), strictness)
            }
            (Some("all"), _) => (possible(standard_specs()), Strictness::Optional),
            (Some("none"), _) => (Vec::new(), Strictness::Required),
            (Some(list), _) => (listed(list, args, cluster, places)?, Strictness::Required),
        };
        for partition in &args.grudge {
            let partition = places.expanded(partition);
            partition.validate(cluster.nodes)?;
            requests.push(FaultSpec::Custom(partition).into());
        }
        if adds_upgrade {
            requests.push(FaultSpec::Named(NamedSpec::rolling(Roll::Upgrade)).into());
        }
        // Stored plans list the faults in this order.
        requests.sort_by_key(|request| matches!(request.spec, FaultSpec::Named(_)));
        Ok(FaultRequest { requests, strictness, is_profile })
    }
}

/// Parses the value of `--faults`.
fn listed(
    list: &str,
    args: &RunArgs,
    cluster: &ClusterInfo<'_>,
    places: &Places<'_>,
) -> Result<Vec<Request>, PlanError> {
    let entries: Vec<&str> = list.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
    if entries.is_empty() {
        return Err(PlanError::Bad(
            "--faults: the list is empty; write `none` to run without faults".to_owned(),
        ));
    }
    if let Some(alone) = entries.iter().find(|entry| ["none", "all"].contains(entry)) {
        return Err(PlanError::Bad(format!(
            "--faults {list}: `{alone}` cannot be combined with other faults"
        )));
    }
    let processes = processes::names(cluster);
    let parse = |entry: &str| -> Result<FaultSpec, PlanError> {
        let may_name_process = !processes.is_empty() || processes::names_the_server(entry);
        match NamedSpec::parse(entry)? {
            Some(spec) => Ok(FaultSpec::Named(spec)),
            None if may_name_process && let Some(spec) = NamedSpec::parse_process(entry)? => {
                Ok(FaultSpec::Named(spec))
            }
            None => entry.parse().map_err(|error| processes::explain(error, entry, &processes)),
        }
    };
    let request = |entry: &str| {
        let Entry { mut fault, settings } = Entry::parse(entry)?;
        if args.is_driven {
            fault = places.toward_the_test(&fault).unwrap_or(fault);
        }
        let request = match PlacedEntry::parse(&fault) {
            Some(placed) => places.request(entry, &placed, parse)?,
            None => parse(&fault)?.into(),
        };
        Ok(with_settings(entry, request, settings)?)
    };
    entries.into_iter().map(request).collect()
}

fn with_settings(entry: &str, mut request: Request, mut settings: Settings) -> Result<Request, FaultError> {
    let bad = |reason: &str| Err(FaultError::Amount { given: entry.to_owned(), reason: reason.to_owned() });
    if settings.share.is_some() && request.spec.narrowed() != Some((FaultClass::Network, LATE.to_owned())) {
        return bad(
            "only `network:late` takes `/share`; other faults have it after `=`, as in `network:reset=10%`",
        );
    }
    if let FaultSpec::Named(named) = &mut request.spec {
        if named.for_ms.and(settings.length_ms).is_some() {
            return bad("it has two lengths; remove one");
        }
        named.for_ms = named.for_ms.or(settings.length_ms);
        settings.length_ms = named.for_ms;
    }
    Ok(Request { settings, ..request })
}
