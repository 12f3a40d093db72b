//! The [`Workload`] trait and its options.

use checkers::Checker;

pub use crate::capability::Capability;
use crate::capability::operations_of;
use crate::generator::{Generator, Thread};
use crate::needs::Needs;
use crate::operation::Operation;

/// The properties of a run that a workload adapts to.
#[derive(Clone, Debug)]
pub struct WorkloadOptions {
    /// The number of client threads.
    pub concurrency: u32,
    /// The number of nodes. The home node of client thread `t` is `t % nodes`.
    pub nodes: u32,
    /// Whether the system supports compare-and-set.
    pub compare_and_set: bool,
}

impl WorkloadOptions {
    /// Returns a predicate that selects the first client thread of each node.
    pub fn one_thread_per_node(&self) -> impl Fn(Thread) -> bool + Send + 'static {
        let nodes = self.nodes.max(1);
        move |thread| matches!(thread, Thread::Client(number) if number < nodes)
    }
}

/// A workload setting that `--opt` can change.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name before the `=`.
    pub name: &'static str,
    /// The help text, including the allowed values and the default.
    pub summary: &'static str,
}

/// A generator of operations, together with the checkers for the guarantee under test.
///
/// # Writing a workload
///
/// ```
/// use checkers::{Checker, Value, registry};
/// use workloads::generator::{Generator, GeneratorExt, from_fn, mix, repeat};
/// use workloads::{Capability, Op, Workload, WorkloadOptions};
///
/// /// Reads and writes a single register.
/// #[derive(Debug, Default)]
/// pub struct HotKey;
///
/// impl Workload for HotKey {
///     fn name(&self) -> &'static str {
///         "hot-key"
///     }
///
///     fn summary(&self) -> &'static str {
///         "reads and writes one register; checks linearizability"
///     }
///
///     fn requires(&self) -> &'static [Capability] {
///         &[Capability::Registers]
///     }
///
///     fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
///         let read = || repeat(Op::new("read", Value::pair("r0", Value::Nil)));
///         let mut value = 0;
///         let writes = from_fn(move |_| {
///             value += 1;
///             Op::new("write", Value::pair("r0", value))
///         });
///         // Read first, to observe the initial state.
///         read().once().then(mix(vec![(3, read().boxed()), (1, writes.boxed())])).boxed()
///     }
///
///     fn checkers(&self) -> Vec<Box<dyn Checker>> {
///         registry::linearizable_by_name("per-key-cas-register").into_iter().collect()
///     }
/// }
/// ```
///
/// A generator receives the time, the free threads and the random numbers as arguments, so the seed determines
/// its choices. Build it from the combinators of [`generator`](crate::generator). To test it without a
/// cluster, run it in virtual time against [`MemoryKv`](crate::memory_kv::MemoryKv), as the example of this
/// crate does. `checkers/GUIDE.md` lists the values that each checker expects.
///
/// - Write unique values. A read then identifies the write that it saw, so registers can be checked in
///   near-linear time and the report can name the anomaly.
/// - Bound the size of reads. Reading a whole set after every add makes the history grow quadratically.
///
/// A workload that uses existing operations needs no change to any target, and a client program receives a
/// new operation unchanged if its target file lists the workload. For a built-in client, a new operation
/// needs a [`Capability`] that its protocol lists and performs. `capability.rs` names the files.
pub trait Workload: Send + Sync {
    /// Returns the name for `--workload`, such as `register`.
    fn name(&self) -> &'static str;

    /// Returns a one-line description for `stormglass list workloads`.
    fn summary(&self) -> &'static str;

    /// Returns the capabilities that this workload needs. Every target that has them all offers it.
    ///
    /// With the empty default, only target files that list the workload by name offer it.
    fn requires(&self) -> &'static [Capability] {
        &[]
    }

    /// Describes the operations that clients receive, each name once and those of the set-up first.
    fn operations(&self) -> Vec<Operation> {
        operations_of(self.requires())
    }

    /// Returns whether the operations store data. If not, a late failover cannot lose anything, and
    /// failpoints on the write path are never reached.
    fn stores_data(&self) -> bool {
        true
    }

    /// Returns the settings that [`set`](Workload::set) accepts.
    fn settings(&self) -> &'static [Setting] {
        &[]
    }

    /// Changes one of the [`settings`](Workload::settings).
    ///
    /// # Errors
    /// Fails if the name is unknown or the value is invalid.
    fn set(&mut self, name: &str, _value: &str) -> Result<(), String> {
        Err(format!("the workload `{}` has no option `{name}`", self.name()))
    }

    /// Returns default settings, as names and values, for a run whose clients are programs.
    fn program_settings(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Checks that the settings suit a run with this number and kind of clients.
    ///
    /// # Errors
    /// The error starts with the offending setting.
    fn validate(&self, _concurrency: u32, _has_programs: bool) -> Result<(), String> {
        Ok(())
    }

    /// Returns the operations to run once before the load and the faults, or `None` if there are none.
    /// The generator must be finite.
    ///
    /// The runner performs one operation at a time and repeats it until it succeeds, so the generator
    /// sees only `ok` completions. After an `info`, the run ends without a verdict unless
    /// [`operations`](Workload::operations) marks the operation as read-only or idempotent.
    fn setup_generator(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns an endless generator for the main phase. The runner limits its rate and duration.
    fn generator(&self, options: &WorkloadOptions) -> Box<dyn Generator>;

    /// Returns the operations to run after healing and recovery, such as final reads, or `None` if there
    /// are none. The generator must be finite.
    fn final_generator(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns the reads of the keys that [`final_generator`](Self::final_generator) leaves out. A simulation omits
    /// them, so that its stored runs repeat.
    #[doc(hidden)]
    fn remaining_reads(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        None
    }

    /// Returns whether clients block each other. If so, recovery requires only one successful client per
    /// node.
    fn takes_turns(&self) -> bool {
        false
    }

    /// Returns how many keys and operations its anomalies need.
    #[doc(hidden)]
    fn needs(&self) -> Needs {
        Needs::ONE_OBJECT
    }

    /// Returns a warning for each setting that has had no effect in the load, given what the clients answered.
    #[doc(hidden)]
    fn idle_settings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Tells the load's generator that only the recovery follows, so that it holds nothing for longer than needed.
    #[doc(hidden)]
    fn end_load(&self) {}

    /// Returns the checkers for a history that this workload generated.
    fn checkers(&self) -> Vec<Box<dyn Checker>>;

    /// Returns the checkers for a history of unknown origin, which may lack this workload's final phase.
    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        self.checkers()
    }
}
