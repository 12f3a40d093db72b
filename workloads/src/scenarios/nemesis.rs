//! What scenarios ask of the fault runner. The defaults are those of a run without one.

/// A fault that waits for the workload to name a point inside a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wish {
    /// Tells it from the other faults of the run.
    pub fault: String,
    /// The roles that it can hit.
    pub roles: Vec<String>,
    /// Whether it acts only on the connection of one call.
    pub needs_call: bool,
}

/// The state of the faults, as the workload polls it.
pub trait Nemesis: Send + Sync {
    /// Returns whether no fault is in force.
    fn is_calm(&self) -> bool {
        true
    }

    /// Returns the fault that waits for a point now.
    fn wish(&self) -> Option<Wish> {
        None
    }

    /// Says that this fault has had all its points.
    fn decline(&self) {}

    /// Returns whether the first request of a race has reached the call at which it is held.
    fn is_holding(&self) -> bool {
        false
    }

    /// Ends the load before its time limit.
    fn end_load(&self) {}
}
