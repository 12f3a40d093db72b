//! Models: sequential specifications of objects.
//!
//! A model defines how one operation changes the state and which results it may return. The checker
//! handles concurrency and unknown outcomes.
//!
//! To write a model, implement [`Spec`]. Implement [`Model`] directly only if the object is
//! nondeterministic or the search needs hints.

pub(crate) mod footprint;
pub(crate) mod observation;
mod spec;

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Arc;

use crate::basics::budget::Budget;
use crate::checking::contradiction::SpecialResult;
use crate::record::encoding::ValueRef;
use crate::record::event::Process;
use crate::record::history::{History, OpStatus, Operation};
use crate::record::value::Value;

pub use crate::basics::call::Call;
pub use footprint::{Footprint, Item};
pub use spec::Spec;

#[doc(hidden)]
pub use crate::compat::models::model::*;

/// The full interface between a sequential specification and the checkers. [`Spec`] is a simpler way to
/// implement it.
///
/// `initial` and `step` define the behaviour, and `decode` reads operations from a history. `name`,
/// `describe`, `describe_state`, `object` and `requirement` supply the wording of results.
///
/// The other methods are *search hints*, and their defaults are always safe. The search trusts an
/// overridden hint, so one that breaks its contract can cause a wrong verdict.
///
/// ```
/// use checkers::model::Model;
///
/// /// Returns increasing IDs and may skip one, which is nondeterministic.
/// struct Ids;
///
/// impl Model for Ids {
///     type State = u64;
///     type Input = ();
///     type Output = u64;
///     type Next = Vec<u64>;
///
///     fn initial(&self) -> u64 {
///         0
///     }
///
///     fn step(&self, last: &u64, _: &(), output: Option<&u64>) -> Vec<u64> {
///         (last + 1..=last + 2).filter(|id| output.is_none_or(|output| output == id)).collect()
///     }
/// }
/// ```
pub trait Model: Send + Sync {
    /// The state of one object.
    type State: Clone + Eq + Hash + Debug + Send + Sync;
    /// An operation with its arguments.
    type Input: Clone + Eq + Hash + Debug + Send + Sync;
    /// The result of an operation.
    type Output: Clone + Eq + Hash + Debug + Send + Sync;
    /// The successors of a state: `Option` for a deterministic model, `Vec` for a nondeterministic one.
    type Next: IntoIterator<Item = Self::State>;

    /// Returns the name used in results and error messages.
    fn name(&self) -> &str {
        "custom"
    }

    /// Returns the state before the first operation.
    fn initial(&self) -> Self::State;

    /// Returns the possible states after `input` takes effect in `state` and returns `output`. Returns
    /// no states if that result is impossible.
    ///
    /// If `output` is `None`, the result is unknown. Return the states in which the operation *took
    /// effect*. The checker itself considers the case in which it did not.
    fn step(&self, state: &Self::State, input: &Self::Input, output: Option<&Self::Output>) -> Self::Next;

    /// Converts a recorded operation to its typed form. Returns `None` for operations that can be
    /// ignored, such as failures and indeterminate reads.
    ///
    /// # Errors
    /// Fails if the function is unsupported or a value has the wrong shape. The default always fails,
    /// which is enough for [`check_operations`](crate::linearizability::check_operations).
    fn decode(&self, operation: &Recorded<'_>) -> Result<Option<Decoded<Self>>, DecodeError> {
        Err(operation.bad_call("this model cannot read histories; implement `Model::decode`"))
    }

    /// Formats an operation without its process, such as `read 7`. The default uses `Debug`.
    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        output.map_or_else(|| format!("{input:?}"), |output| format!("{input:?} -> {output:?}"))
    }

    /// Formats a state, such as `7`. The default uses `Debug`.
    fn describe_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }

    /// Returns a noun phrase for the object, such as `the register`.
    fn object(&self) -> &str {
        "the state"
    }

    /// Describes the operation's precondition, such as `reading 7 needs the register to be 7`. Returns
    /// `None` if it has none or to use generic wording.
    fn requirement(&self, _input: &Self::Input, _output: Option<&Self::Output>) -> Option<String> {
        None
    }

    /// Returns whether the operation leaves the state unchanged whenever it is possible.
    ///
    /// This must hold for *all* states: writing 3 is not read-only just because the register
    /// holds 3 already.
    fn is_read_only(&self, _input: &Self::Input, _output: Option<&Self::Output>) -> bool {
        false
    }

    /// Returns whether [`step`](Self::step) yields any state. Override it if that is cheaper than
    /// computing the state.
    fn accepts(&self, state: &Self::State, input: &Self::Input, output: Option<&Self::Output>) -> bool {
        self.step(state, input, output).into_iter().next().is_some()
    }

    /// Simplifies the calls on one object without changing the verdict.
    ///
    /// It may only remove an optional call that no execution needs, or set or lower a `ret` to a bound
    /// that every execution respects.
    fn settle(&self, _calls: &mut Vec<Call<Self::Input, Self::Output>>) {}

    /// Returns states that cannot recur, each with the last invocation position of a non-optional call
    /// that needs it.
    ///
    /// The search abandons executions that leave such a state earlier. Any state may be omitted.
    fn last_needs(&self, _calls: &[Call<Self::Input, Self::Output>]) -> Vec<(Self::State, usize)> {
        Vec::new()
    }

    /// Classifies each of `calls`, or returns an empty vector.
    ///
    /// A *blind* call is possible in every state and always produces the same state. An *idle* call is
    /// possible in every state, and only blind or idle calls can follow it. The search linearizes
    /// in-flight idle calls just before a blind or idle call, where they cannot be observed.
    fn blind_and_idle(&self, _calls: &[Call<Self::Input, Self::Output>]) -> Vec<StateDependence> {
        Vec::new()
    }

    /// Declares that the model is equivalent to a built-in register, which enables fast decoding and the
    /// [zones test](crate::fast_linearizability::register).
    fn register_family(&self) -> Option<RegisterFamily> {
        None
    }

    /// Returns whether any result among the `calls` on one object depends on its state.
    ///
    /// If no object was observed, any order would pass, so the checker reports `unknown` instead of
    /// `valid`. A violation is reported regardless of this method.
    ///
    /// The default looks for a call with a [`requirement`](Self::requirement). Failing that, it tries
    /// each result in a sample of the states that the calls produce.
    fn observes(&self, calls: &[Call<Self::Input, Self::Output>]) -> bool {
        let has_requirement = |call: &Call<Self::Input, Self::Output>| {
            call.output.is_some() && self.requirement(&call.input, call.output.as_ref()).is_some()
        };
        calls.iter().any(has_requirement) || observation::depends_on_state(self, calls)
    }

    /// Runs a [specialized checker](crate::fast_linearizability) on one object's calls. Returns its name and result,
    /// or `None` if none applies.
    ///
    /// This is called before [`settle`](Self::settle). Use `history` to look up the process of a call.
    fn special(
        &self,
        _calls: &[Call<Self::Input, Self::Output>],
        _history: &History,
    ) -> Option<(&'static str, SpecialResult)> {
        None
    }

    /// Like [`special`](Self::special), for a checker that searches and therefore needs a budget.
    fn special_within(
        &self,
        calls: &[Call<Self::Input, Self::Output>],
        history: &History,
        _budget: &Budget<'_>,
    ) -> Option<(&'static str, SpecialResult)> {
        self.special(calls, history)
    }

    /// Returns the values that the operation observes and writes. Implement it only for objects that
    /// start empty and return only values that were written.
    fn footprint(&self, _input: &Self::Input, _output: Option<&Self::Output>) -> Option<Footprint> {
        None
    }

    /// Returns the index of a completed call that observed a value before any call could have written
    /// it. This is called only if the search turns out to be hard.
    fn unwritten(&self, calls: &[Call<Self::Input, Self::Output>]) -> Option<usize> {
        footprint::first_unwritten(self, calls)
    }

    /// Returns, for each of `calls`, the only state in which it can take effect in a complete execution,
    /// if known. That state must be unable to recur. The vector may be empty.
    ///
    /// The search tries the call only in that state, and tries no other call there.
    fn only_from(&self, _calls: &[Call<Self::Input, Self::Output>]) -> Vec<Option<Self::State>> {
        Vec::new()
    }

    /// Returns all lookahead hints at once. The default combines [`last_needs`](Self::last_needs),
    /// [`blind_and_idle`](Self::blind_and_idle) and [`only_from`](Self::only_from).
    fn foresight(&self, calls: &[Call<Self::Input, Self::Output>]) -> SearchHints<Self::State> {
        SearchHints {
            last_needs: self.last_needs(calls),
            blindness: self.blind_and_idle(calls),
            only_from: self.only_from(calls),
            hopeless: None,
        }
    }

    /// Returns how the operation changes the state. See [`any_other`](Self::any_other).
    fn effect(&self, _input: &Self::Input, _output: Option<&Self::Output>) -> Effect<Self::State> {
        Effect::Depends
    }

    /// Appends the states that the operation distinguishes from all others, such as the value that a
    /// read returned. Not used if its [effect](Self::effect) is [`Effect::Depends`].
    fn tells_of(&self, _input: &Self::Input, _output: Option<&Self::Output>, _states: &mut Vec<Self::State>) {
    }

    /// Returns a placeholder state that no operation writes or [distinguishes](Self::tells_of). It
    /// represents all states that the operations in a window cannot tell apart.
    ///
    /// Implement it, with `effect` and `tells_of`, if operations replace the state. The checker can then
    /// split a long history into parts and search them in parallel.
    fn any_other(&self) -> Option<Self::State> {
        None
    }

    /// Estimates the heap memory that a state does not share with its predecessor. The search counts it
    /// against [`Budget::max_bytes`].
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }
}

/// The variant of the built-in register that a model is equivalent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterFamily {
    /// Whether there is one register per key, with values `[key, value]`.
    pub keyed: bool,
    /// The meaning of a failed `cas`, or `None` if `cas` is unsupported.
    pub cas: Option<FailedCas>,
}

/// The meaning of a cas that completed with `fail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailedCas {
    /// The cas did not take effect, for any reason. This is Jepsen's interpretation.
    #[default]
    SaysNothing,
    /// The cas observed a value other than `from`. This is Porcupine's interpretation. Use it only if
    /// clients report no other errors as `fail`.
    SawOtherValue,
}

/// Facts about every complete execution that let the search prune. Any field may be empty.
#[derive(Clone, Debug)]
pub struct SearchHints<S> {
    /// See [`Model::last_needs`].
    pub last_needs: Vec<(S, usize)>,
    /// See [`Model::blind_and_idle`].
    pub blindness: Vec<StateDependence>,
    /// See [`Model::only_from`].
    pub only_from: Vec<Option<S>>,
    /// States that no complete execution passes through.
    pub hopeless: Option<DeadStates<S>>,
}

/// A predicate for states that no complete execution passes through. Returning false is always safe.
#[derive(Clone)]
pub struct DeadStates<S>(Arc<dyn Fn(&S) -> bool + Send + Sync>);

impl<S> DeadStates<S> {
    /// Wraps a predicate that returns true for dead states.
    pub fn new(is_dead: impl Fn(&S) -> bool + Send + Sync + 'static) -> Self {
        DeadStates(Arc::new(is_dead))
    }

    /// Returns whether `state` is known to be a dead end.
    pub fn contains(&self, state: &S) -> bool {
        (self.0)(state)
    }
}

impl<S> Debug for DeadStates<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DeadStates(..)")
    }
}

/// Rejects a history that may increment a wide number. A model sees text in its place, and would take the
/// increment for a violation.
pub(crate) fn reject_wide_sums(history: &History) -> Result<(), DecodeError> {
    if !history.names().any(|name| name.starts_with("increment")) {
        return Ok(());
    }
    let mut events = history.events().enumerate().filter(|(_, event)| !event.process.is_nemesis());
    events.try_for_each(|(position, event)| {
        let wide = event.value.as_pair().map_or(event.value, |(_, value)| value).wide_number();
        wide.map_or(Ok(()), |number| {
            Err(DecodeError { position, problem: crate::basics::text::too_wide(number) })
        })
    })
}

/// How an operation changes the state. See [`Model::effect`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect<S> {
    /// The state is unchanged.
    Nothing,
    /// The state is replaced with this one.
    Replaces(S),
    /// The new state depends on the old one.
    Depends,
}

/// How a call interacts with the state. See [`Model::blind_and_idle`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateDependence {
    /// The call's result or effect depends on the state.
    Sees,
    /// The call overwrites any state, and its effect may be observed.
    Blind,
    /// The call is possible in any state, and its effect is never observed.
    Idle,
}

/// An operation from a history, as passed to [`Model::decode`].
#[derive(Clone, Copy, Debug)]
pub struct Recorded<'h> {
    /// Position of the invocation.
    pub call: usize,
    /// Position of the `ok`, `fail` or `info`.
    pub completion: Option<usize>,
    /// The process that invoked the operation.
    pub process: Process,
    /// The function name, such as `read`.
    pub f: &'h str,
    /// Value of the invocation.
    pub argument: ValueRef<'h>,
    /// Value of the completion, if it is an `ok`.
    pub result: Option<ValueRef<'h>>,
    /// The operation's status.
    pub fate: OpStatus,
    /// The key that [`PerKey`](crate::models::PerKey) removed from the argument and result.
    pub key: Option<ValueRef<'h>>,
}

impl<'h> Recorded<'h> {
    /// The `call` of an operation whose answer is checked before it is recorded.
    pub(crate) const UNRECORDED: usize = usize::MAX;

    /// Wraps an operation without removing a key.
    pub fn new(operation: &Operation<'h>) -> Self {
        let status = operation.status();
        Recorded {
            call: operation.call,
            completion: operation.completion.map(|(at, _)| at),
            process: operation.process(),
            f: operation.invocation.f,
            argument: operation.invocation.value,
            result: operation.completion_event().filter(|_| status == OpStatus::Ok).map(|event| event.value),
            fate: status,
            key: None,
        }
    }

    /// Creates an error that points to the invocation.
    pub fn bad_call(&self, problem: impl Into<String>) -> DecodeError {
        DecodeError { position: self.call, problem: problem.into() }
    }

    /// Creates an error that points to the completion.
    pub fn bad_completion(&self, problem: impl Into<String>) -> DecodeError {
        DecodeError { position: self.completion.unwrap_or(self.call), problem: problem.into() }
    }

    /// Returns these words of an error, unless there is no history yet to which they could refer.
    #[cfg(feature = "linearizability")]
    pub(crate) fn if_recorded<'t>(&self, words: &'t str) -> &'t str {
        if self.call == Self::UNRECORDED { "" } else { words }
    }

    /// Creates the error for a result that does not fit its request.
    #[cfg(feature = "linearizability")]
    pub(crate) fn bad_result(&self, problem: String) -> DecodeError {
        self.bad_completion(problem + self.if_recorded("; correct the history"))
    }
}

/// The typed form of a [`Recorded`] operation.
#[derive(Debug)]
pub struct Decoded<M: Model + ?Sized> {
    /// The object's key, or `None` if there is a single object.
    pub key: Option<Value>,
    /// The operation and its arguments.
    pub input: M::Input,
    /// The result, or `None` if it is unknown.
    pub output: Option<M::Output>,
}

/// An event that a model or checker does not support. This is an input error, not a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodeError {
    /// The zero-based position of the event.
    pub position: usize,
    /// The cause and, where possible, a remedy.
    pub problem: String,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "event {}: {}", self.position, self.problem)
    }
}
impl std::error::Error for DecodeError {}

/// A list of calls with the input and output types of model `M`.
pub type Calls<M> = Vec<Call<<M as Model>::Input, <M as Model>::Output>>;
