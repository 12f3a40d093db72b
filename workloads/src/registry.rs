//! Looks up workloads by name.

use crate::append::Append;
use crate::convergence::Convergence;
use crate::counter::Counter;
use crate::election::Election;
use crate::lock::Lock;
use crate::locks::Locks;
use crate::queue::ConfigurableQueue;
use crate::register::Register;
use crate::set::Set;
use crate::watch::WatchWorkload;
use crate::workload::Workload;

/// A registered workload.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The name for `--workload`.
    pub name: &'static str,
    /// Creates an instance with default options, for one run.
    pub build: fn() -> Box<dyn Workload>,
}

static ALL: [Entry; 10] = [
    Entry { name: "append", build: || Box::new(Append::default()) },
    Entry { name: "convergence", build: || Box::new(Convergence::default()) },
    Entry { name: "counter", build: || Box::new(Counter) },
    Entry { name: "election", build: || Box::new(Election) },
    Entry { name: "lock", build: || Box::new(Lock::default()) },
    Entry { name: "locks", build: || Box::new(Locks::default()) },
    Entry { name: "queue", build: || Box::new(ConfigurableQueue::default()) },
    Entry { name: "register", build: || Box::new(Register::default()) },
    Entry { name: "set", build: || Box::new(Set::default()) },
    Entry { name: "watch", build: || Box::new(WatchWorkload::default()) },
];

/// Returns all workloads, sorted by name.
pub fn all() -> &'static [Entry] {
    &ALL
}

/// Returns the workload with this name.
pub fn by_name(name: &str) -> Option<&'static Entry> {
    ALL.iter().find(|entry| entry.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_workloads_and_in_order() {
        for entry in all() {
            assert_eq!((entry.build)().name(), entry.name);
            assert!(by_name(entry.name).is_some());
        }
        assert!(all().is_sorted_by_key(|entry| entry.name));
        assert!(by_name("regster").is_none());
    }
}
