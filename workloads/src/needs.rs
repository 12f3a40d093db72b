//! How large a run must be to show the anomalies of a workload.

/// The smallest load that can show the anomalies of a workload. A search sizes its short runs by it.
#[derive(Clone, Copy, Debug)]
pub struct Needs {
    /// The setting for the number of keys in use at once, if the workload has one of this name.
    pub setting: &'static str,
    /// The number of keys.
    pub keys: u32,
    /// The number of operations.
    pub operations: u32,
}

impl Needs {
    /// The anomalies are between a few operations on one object.
    pub(crate) const ONE_OBJECT: Needs = Needs { setting: "keys", keys: 1, operations: 40 };
    /// A cycle can span three keys, and many transactions abort or touch only one key.
    pub(crate) const TRANSACTIONS: Needs = Needs { setting: "keys", keys: 3, operations: 60 };
}
