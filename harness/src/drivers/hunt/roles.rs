//! Aims the faults of a hunt at the roles of a service.

use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use targets::internal::Role;

use super::menu::Menu;
use crate::faults::choice::{Choice, OWN_LENGTH, on_nodes};
use crate::faults::{FaultClass, FaultSpec, PartitionKind};

/// The share of faults that get a role. The others select among all nodes, and so hit several roles at once.
const SHARE_WITH_ROLE: f64 = 0.75;

/// Returns a kill of each role. Those that clients do not talk to come first, because no answer shows their mistakes,
/// and the user's own code comes before the systems that it uses.
pub(super) fn kills(menu: &Menu) -> Vec<Choice> {
    let Some(kill) = menu.promised_for(&on_nodes(FaultClass::Kill, None, None), OWN_LENGTH) else {
        return Vec::new();
    };
    let serving = menu.plan().target.roles().first().map(|role| &role.name);
    let mut roles = Vec::from_iter(&menu.roles);
    roles.sort_by_key(|role| (!role.is_own, Some(&role.name) == serving));
    roles.into_iter().filter_map(|role| kill.on(&role.name)).collect()
}

/// Returns the fault on a random role, or `None` to leave it as it is.
pub(super) fn aimed(choice: &Choice, roles: &[Role], random: &mut ChaCha8Rng) -> Option<Choice> {
    let class = choice.class()?;
    let suitable = Vec::from_iter(roles.iter().filter(|role| role.has_data || class != FaultClass::Disk));
    // Without roles, no random number is drawn, so that such a hunt keeps its runs.
    let role = *suitable.choose(random)?;
    if !random.random_bool(SHARE_WITH_ROLE) {
        return None;
    }
    match &choice.spec {
        FaultSpec::Partition(shape) => partition(choice, *shape, role, roles, random),
        _ if !choice.takes_aim() => None,
        _ if role.elects_primary && random.random() => choice.on(&format!("{}.primaries", role.name)),
        _ if role.nodes.len() > 1 && random.random_ratio(1, 3) => choice.on(&format!("{}.all", role.name)),
        _ => choice.on(&role.name),
    }
}

/// A shape divides the replicas of one system. Any other role is cut off from one role, or from all.
fn partition(
    choice: &Choice,
    shape: PartitionKind,
    role: &Role,
    roles: &[Role],
    random: &mut ChaCha8Rng,
) -> Option<Choice> {
    if !role.is_own && role.nodes.len() >= shape.min_nodes() {
        return choice.on(&role.name);
    }
    let other = roles.choose(random).filter(|other| other.name != role.name && (role.is_own || other.is_own));
    let place = other.map_or_else(|| role.name.clone(), |other| format!("{}+{}", role.name, other.name));
    let whole = Choice::parse(&format!("{}@{place}{}", FaultClass::Partition, choice.settings)).ok()?;
    Some(Choice { is_promised: choice.is_promised, ..whole })
}
