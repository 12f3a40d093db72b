//! Near-linear linearizability checkers for special cases. Each is sound and complete on the input that
//! it accepts, and leaves other input to the [general search](crate::linearizability).
//!
//! They take flat arrays of operations with integer IDs for values. They do not search, so invalid
//! histories cost the same as valid ones. Their evidence is a step-by-step proof about two to a dozen
//! operations.
//!
//! | file | object | accepted | cost |
//! |---|---|---|---|
//! | `register.rs` | register with read, write, cas | each value written once | n log n |
//! | `register_clusters.rs` | register: operations, clusters and blocks | | n |
//! | `register_order.rs` | register: placement of failed cas | | n log n |
//! | `register_proof.rs` | register: evidence | | n |
//! | `fifo_queue.rs`, `bag.rs` | FIFO and unordered queues | unique elements | n |
//! | `mutex.rs`, `fenced_lock.rs` | locks | processes release what they acquired | n log n |
//! | `set.rs` | set with add, remove, contains | each element added, removed once | n |
//! | `grow_only_set.rs` | set with add and whole-set reads | each element added once | size |
//! | `counter.rs` | counter with inc and read | increments all of the same size | n log n |
//! | `fetch_and_add.rs` | counter whose increments return a value | equal increments | n log n |

mod bag;
pub mod counter;
pub mod fenced_lock;
pub mod fetch_and_add;
pub mod fifo_queue;
pub mod grow_only_set;
mod id_table;
pub mod mutex;
pub mod register;
mod register_clusters;
mod register_order;
mod register_proof;
pub mod set;

pub use bag::check as check_bag;

#[doc(hidden)]
pub use crate::compat::models::special::*;

/// The return position of an indeterminate operation, which may take effect at any time or never.
pub const NEVER: u32 = u32::MAX;

/// An operation's interval, as positions in the history. `call` is unique and identifies the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Position of the invocation.
    pub call: u32,
    /// Position of the completion, or [`NEVER`].
    pub ret: u32,
}

impl Span {
    /// Returns whether the operation completed.
    pub fn answered(self) -> bool {
        self.ret != NEVER
    }

    /// Returns whether this operation completed before `other` was invoked.
    pub fn precedes(self, other: Span) -> bool {
        self.ret < other.call
    }
}

/// The result of a specialized checker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpecialResult {
    /// The operations are linearizable.
    Valid,
    /// The operations are not linearizable.
    Invalid(Contradiction),
    /// The checker does not apply, for the given reason.
    NotMine(&'static str),
}

/// A proof that operations are not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contradiction {
    /// A summary of the violation.
    pub finding: Sentence,
    /// The reasoning, one sentence per step.
    pub steps: Vec<Sentence>,
    /// The sorted invocation positions of all operations in the proof.
    pub operations: Vec<u32>,
}

impl Contradiction {
    /// Collects `operations` from the sentences.
    pub(crate) fn new(finding: Sentence, steps: Vec<Sentence>) -> Self {
        let sentences = std::iter::once(&finding).chain(&steps);
        let mut operations: Vec<u32> = sentences.flat_map(Sentence::operations).collect();
        operations.sort_unstable();
        operations.dedup();
        Contradiction { finding, steps, operations }
    }
}

/// A sentence with placeholders for operations, which are filled in later from the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sentence(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Operation(u32),
}

impl Sentence {
    /// Binds each `{}` in `template` to the next of `operations`.
    pub(crate) fn new(template: &str, operations: &[u32]) -> Self {
        let mut parts = Vec::new();
        let mut next = operations.iter();
        for (index, text) in template.split("{}").enumerate() {
            if index > 0
                && let Some(&operation) = next.next()
            {
                parts.push(Part::Operation(operation));
            }
            if !text.is_empty() {
                parts.push(Part::Text(text.to_owned()));
            }
        }
        Sentence(parts)
    }

    /// Appends a list of operations, eliding the middle if there are more than `most`.
    pub(super) fn list(mut self, operations: &[u32], most: usize) -> Self {
        let omitted = operations.len().saturating_sub(most);
        let half = most.div_ceil(2);
        for (index, &operation) in operations.iter().enumerate() {
            if omitted > 0 && (half..half + omitted).contains(&index) {
                if index == half {
                    self.0.push(Part::Text(format!(", ({omitted} others)")));
                }
                continue;
            }
            if index > 0 {
                self.0.push(Part::Text(", ".to_owned()));
            }
            self.0.push(Part::Operation(operation));
        }
        self
    }

    /// Appends another template.
    pub(super) fn and(mut self, template: &str, operations: &[u32]) -> Self {
        self.0.extend(Sentence::new(template, operations).0);
        self
    }

    /// Returns the invocation positions of the operations mentioned.
    pub fn operations(&self) -> impl Iterator<Item = u32> {
        self.0.iter().filter_map(|part| match part {
            Part::Operation(operation) => Some(*operation),
            Part::Text(_) => None,
        })
    }

    /// Renders the sentence, using `name` to format each operation.
    pub fn write(&self, name: impl Fn(u32) -> String) -> String {
        let words = self.0.iter().map(|part| match part {
            Part::Text(text) => text.clone(),
            Part::Operation(operation) => name(*operation),
        });
        words.collect()
    }
}

/// Checks an order against real time by tracking the latest invocation so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Latest {
    call: u32,
}

impl Latest {
    /// Appends an operation. If it returned before an earlier entry was invoked, fails with that entry's
    /// position.
    pub(super) fn append(&mut self, span: Span) -> Result<(), u32> {
        if span.ret < self.call {
            return Err(self.call);
        }
        self.call = self.call.max(span.call);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentences_name_operations() {
        let sentence = Sentence::new("{} came before {}: ", &[3, 9]).list(&[1, 2, 3, 4, 5], 2).and(".", &[]);
        assert_eq!(sentence.write(|at| format!("#{at}")), "#3 came before #9: #1, (3 others), #5.");
        assert_eq!(sentence.operations().collect::<Vec<_>>(), [3, 9, 1, 5]);
    }
}
