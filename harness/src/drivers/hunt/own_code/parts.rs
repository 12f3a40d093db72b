//! The parts of a system, and the faults that the target promises to survive on each.

use network::{CLIENTS, Partition};
use rand_chacha::ChaCha8Rng;

use crate::drivers::hunt::menu::Menu;
use crate::faults::choice::{ANY_LENGTH, Choice};
use crate::faults::place::Place;
use crate::faults::spec::CUSTOM;
use crate::faults::{Fault, FaultClass, FaultSpec, NodeFaultSpec, NodeSelector, PartitionKind, Step};

/// A role, or all servers of a target without roles.
pub(crate) struct Part {
    /// Empty without roles.
    pub(crate) name: String,
    pub(crate) nodes: Vec<String>,
    pub(crate) is_own: bool,
    pub(super) has_primary: bool,
}

impl Part {
    /// Returns the parts that may get faults. Those of the user come first.
    pub(in crate::drivers::hunt) fn all(menu: &Menu) -> Vec<Self> {
        let plan = menu.plan();
        let mut parts = Vec::new();
        if menu.roles.is_empty() && !menu.has_parts() {
            let has_primary = menu.has_primary() && plan.nodes.len() > 1;
            parts.push(Part { name: String::new(), nodes: plan.nodes.clone(), is_own: false, has_primary });
        }
        let (own, others): (Vec<_>, Vec<_>) = menu.roles.iter().partition(|role| role.is_own);
        for role in own.into_iter().chain(others) {
            parts.push(Part {
                name: role.name.clone(),
                nodes: role.nodes.clone(),
                is_own: role.is_own,
                has_primary: role.elects_primary && role.nodes.len() > 1,
            });
        }
        for part in &mut parts {
            part.nodes.retain(|node| !plan.fault_definitions.spared.contains(node));
        }
        parts.retain(|part| !part.nodes.is_empty());
        parts
    }

    fn step(&self, fault: Fault) -> Step {
        let name = Some(self.name.clone()).filter(|name| !name.is_empty());
        Step { among: Some(Place::new(name, self.nodes.clone())), ..Step::new(0, 0, 1, fault) }
    }

    /// Returns the nodes whose loss its callers notice.
    pub(super) fn serving(&self) -> NodeSelector {
        match self.nodes.len() {
            _ if self.has_primary => NodeSelector::Primaries,
            2.. if !self.is_own => NodeSelector::All,
            _ => NodeSelector::One,
        }
    }

    /// Returns a step with a fault on its nodes, if the target promises to survive that.
    pub(in crate::drivers::hunt) fn fault(
        &self,
        menu: &Menu,
        (class, variety): (FaultClass, Option<&str>),
        aim: NodeSelector,
        random: &mut ChaCha8Rng,
    ) -> Option<Step> {
        let is_kind = |choice: &&Choice| match &choice.spec {
            FaultSpec::OnNodes(spec) => spec.class == class && spec.kind.as_deref() == variety,
            FaultSpec::Named(named) => named.fault.class() == class && named.fault.is_on_nodes(),
            _ => false,
        };
        let is_promised =
            |it: &&Choice| it.is_promised_for(ANY_LENGTH) && it.includes(&self.name, self.nodes.len(), aim);
        let choice = menu.faults.iter().filter(is_kind).find(is_promised)?;
        let has_policy = self.nodes.iter().all(|node| !menu.plan().target.restart_policies(node).is_empty());
        let nodes = aim.draw(&self.nodes, random);
        let fault = match (&choice.spec, class) {
            (FaultSpec::OnNodes(spec), _) => {
                FaultSpec::OnNodes(NodeFaultSpec { aim: Some(aim), ..spec.clone() }).draw(
                    &self.nodes,
                    0,
                    &[],
                    random,
                )
            }
            (_, FaultClass::Crash) if has_policy => Fault::Crash { aim, nodes },
            (_, FaultClass::Replace) => Fault::Replace { aim, nodes },
            _ => return None,
        };
        Some(self.step(fault))
    }

    /// Returns a step that cuts the part off from its callers, if the target promises to survive partitions.
    pub(super) fn isolation(&self, menu: &Menu) -> Option<Step> {
        let is_promised = |shape| menu.promised(&FaultSpec::Partition(shape)).is_some();
        let others = menu.plan().nodes.iter().filter(|node| !self.nodes.contains(node)).map(String::as_str);
        let shape = if self.nodes.len() == 1 { PartitionKind::One } else { PartitionKind::Majority };
        let mut callers = Vec::from_iter(others.filter(|_| is_promised(shape)));
        let kind = if self.name.is_empty() { PartitionKind::NoClients.name() } else { CUSTOM };
        callers.extend(is_promised(PartitionKind::NoClients).then_some(CLIENTS));
        let nodes = Vec::from_iter(self.nodes.iter().map(String::as_str));
        let grudge = Some(Partition::between(&nodes, &callers));
        (!callers.is_empty()).then(|| self.step(Fault::Partition { kind: kind.to_owned(), grudge }))
    }
}
