//! Parses the entries of `--faults` and draws faults from them.

use std::str::FromStr;

use network::Partition;
use rand_chacha::ChaCha8Rng;

use super::class::FaultClass;
use super::fault::Fault;
pub use crate::faults::spec::{CUSTOM, FaultError, Pattern};
use crate::faults::{self, NodeSelector, PartitionKind};

#[doc(hidden)]
#[deprecated(note = "use `NodeFaultSpec`")]
pub type Strike = NodeFaultSpec;

/// One entry of `--faults`: a class with optional restrictions, or a pattern.
#[derive(Clone, Debug, PartialEq)]
pub enum FaultSpec {
    /// Any shape of partition that the cluster's size allows.
    AnyPartition,
    /// Partitions of this shape.
    Partition(PartitionKind),
    /// Exactly this partition.
    Custom(Partition),
    /// A fault that affects selected nodes.
    Strike(NodeFaultSpec),
    /// A partition combined with a kill.
    Pattern(Pattern),
}

/// A request for a fault that affects selected nodes. Unspecified parts are drawn from the seed.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeFaultSpec {
    /// The class to draw from.
    pub class: FaultClass,
    /// The variety, or the name of a failpoint.
    pub kind: Option<String>,
    /// The amount after `=`, in the variety's unit.
    pub amount: Option<f64>,
    /// The text in parentheses: a glob of the files to damage, or the nodes and clients of a `network`
    /// fault.
    pub files: Option<String>,
    /// The node selector after `@`.
    pub aim: Option<NodeSelector>,
}

impl NodeFaultSpec {
    /// Returns a request for any fault of the class.
    pub const fn any(class: FaultClass) -> Self {
        NodeFaultSpec { class, kind: None, amount: None, files: None, aim: None }
    }
}

/// Parses `class[:variety[(glob)]][=amount][@selector]` or the name of a pattern.
impl FromStr for FaultSpec {
    type Err = FaultError;

    fn from_str(text: &str) -> Result<Self, FaultError> {
        let known = FaultClass::ALL.map(FaultClass::name);
        FaultSpec::of(text.parse()?).ok_or_else(|| FaultError::unknown("fault", text, &known))
    }
}

impl FaultSpec {
    /// Returns the program's spec.
    pub(crate) fn current(&self) -> faults::FaultSpec {
        match self.clone() {
            FaultSpec::AnyPartition => faults::FaultSpec::AnyPartition,
            FaultSpec::Partition(kind) => faults::FaultSpec::Partition(kind),
            FaultSpec::Custom(partition) => faults::FaultSpec::Custom(partition),
            FaultSpec::Strike(NodeFaultSpec { class, kind, amount, files, aim }) => {
                faults::FaultSpec::OnNodes(faults::NodeFaultSpec {
                    class: class.current(),
                    kind,
                    amount,
                    files,
                    aim,
                })
            }
            FaultSpec::Pattern(pattern) => faults::FaultSpec::Pattern(pattern),
        }
    }

    /// Converts the program's spec, unless this type cannot express it.
    pub(crate) fn of(spec: faults::FaultSpec) -> Option<Self> {
        Some(match spec {
            faults::FaultSpec::AnyPartition => FaultSpec::AnyPartition,
            faults::FaultSpec::Partition(kind) => FaultSpec::Partition(kind),
            faults::FaultSpec::Custom(partition) => FaultSpec::Custom(partition),
            faults::FaultSpec::OnNodes(faults::NodeFaultSpec { class, kind, amount, files, aim }) => {
                FaultSpec::Strike(NodeFaultSpec { class: FaultClass::of(class)?, kind, amount, files, aim })
            }
            faults::FaultSpec::Pattern(pattern) => FaultSpec::Pattern(pattern),
            faults::FaultSpec::Named(_) => return None,
        })
    }

    /// Returns the classes of the faults that this spec produces.
    pub fn classes(&self) -> Vec<FaultClass> {
        self.current().classes().into_iter().filter_map(FaultClass::of).collect()
    }

    /// Returns the class and kind if the spec is restricted to one kind.
    pub fn narrowed(&self) -> Option<(FaultClass, String)> {
        let (class, kind) = self.current().narrowed()?;
        Some((FaultClass::of(class)?, kind))
    }

    /// Returns the smallest cluster size that the fault needs.
    pub fn min_nodes(&self) -> usize {
        self.current().min_nodes()
    }

    /// Draws every part of a fault that can be chosen before the run. For a pattern, returns its first
    /// fault.
    pub fn draw(&self, nodes: &[String], rng: &mut ChaCha8Rng) -> Fault {
        self.draw_from(nodes, 1, &[], rng)
    }

    /// Like [`FaultSpec::draw`], with the number of clients and the failpoints to choose from.
    pub fn draw_from(
        &self,
        nodes: &[String],
        clients: u32,
        failpoints: &[&str],
        rng: &mut ChaCha8Rng,
    ) -> Fault {
        let fault = self.current().draw(nodes, clients, failpoints, rng);
        Fault::of(fault).expect("a released class draws a released fault")
    }

    #[doc(hidden)]
    #[deprecated(note = "use `min_nodes`")]
    pub fn least_nodes(&self) -> usize {
        self.min_nodes()
    }
}
