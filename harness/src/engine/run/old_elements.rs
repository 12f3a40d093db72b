//! Keeps the elements that an application had before the test out of the history of the workload `set`.
//!
//! They come from a copy of the user's data, from a migration, or from an earlier run on the same containers. The
//! first read finds them. An element of the test that equals one of them is stored under another number, because its
//! loss would otherwise go unnoticed.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use checkers::{Process, Value};
use workloads::internal::{Outcome, Perform};
use workloads::{Client, Op};

use crate::engine::load::OpenClient;
use crate::engine::plan::Plan;

pub(super) const READ: &str = "read";
const ADD: &str = "add";
/// No phase of a run adds this many elements, and the last digits stay those of the history.
const SUBSTITUTE_STEP: i64 = 10_000_000;

#[derive(Default)]
struct Known {
    /// `None` until the first read has ended.
    old: Option<HashSet<Value>>,
    /// The element of the history for each substitute.
    originals: HashMap<Value, Value>,
}

/// What all clients of a run know of the old elements.
#[derive(Clone, Default)]
pub(super) struct OldElements(Arc<Mutex<Known>>);

impl OldElements {
    /// Returns `None` if the system starts empty, or the user has stated its elements.
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        let is_application = plan.backend.kind().capabilities().is_attached()
            && plan.target.roles().iter().any(|role| role.is_own);
        let is_set = plan.workload.name() == "set" && plan.custom.is_none();
        (is_application && is_set && plan.initial.is_empty()).then(OldElements::default)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn hide_from(&self, clients: Arc<dyn OpenClient>) -> Arc<dyn OpenClient> {
        Arc::new(Hiding { inner: clients, elements: self.clone() })
    }

    /// Ends the wait for the first read. Returns the number of old elements, if that read has succeeded.
    pub(super) fn close(&self) -> Option<usize> {
        let mut known = self.known();
        let count = known.old.as_ref().map(HashSet::len);
        known.old.get_or_insert_default();
        count
    }

    /// Returns what the system gets in place of an element.
    fn substitute(&self, element: &Value) -> Value {
        let Known { old, originals } = &mut *self.known();
        let is_old = |value: &Value| old.as_ref().is_some_and(|old| old.contains(value));
        let Some(number) = element.as_int().filter(|_| is_old(element)) else { return element.clone() };
        let mut candidates =
            (1..=i64::from(u32::MAX)).map(|step| Value::Int(number + step * SUBSTITUTE_STEP));
        let substitute = candidates.find(|value| !is_old(value)).unwrap_or_default();
        originals.insert(substitute.clone(), element.clone());
        substitute
    }

    fn without_old(&self, read: &[Value]) -> Value {
        let Known { old, originals } = &mut *self.known();
        let old = old.get_or_insert_with(|| read.iter().cloned().collect());
        let new = read.iter().filter(|element| !old.contains(element));
        Value::list(new.map(|element| originals.get(element).unwrap_or(element).clone()))
    }
}

/// A client, or a factory of clients.
struct Hiding<T> {
    inner: T,
    elements: OldElements,
}

#[async_trait]
impl OpenClient for Hiding<Arc<dyn OpenClient>> {
    async fn open(&self, home: usize, process: Process) -> Result<Box<dyn Client>, String> {
        let inner = self.inner.open(home, process).await?;
        Ok(Box::new(Hiding { inner, elements: self.elements.clone() }))
    }
}

#[async_trait]
impl Perform for Hiding<Box<dyn Client>> {
    async fn perform(&mut self, op: &Op) -> Outcome {
        let mut sent = op.clone();
        if op.f == *ADD {
            sent.value = self.elements.substitute(&op.value);
        }
        match self.inner.invoke_with_cause(&sent).await {
            Outcome::Ok(Value::List(read)) if op.f == *READ => Outcome::Ok(self.elements.without_old(&read)),
            Outcome::Ok(_) if sent.value != op.value => Outcome::Ok(op.value.clone()),
            outcome => outcome,
        }
    }

    fn wrapped(&self) -> Option<&dyn Client> {
        Some(&*self.inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Acknowledges the element 1, but does not store it.
    struct Lossy(Vec<Value>);

    #[async_trait]
    impl Client for Lossy {
        async fn invoke(&mut self, op: &Op) -> workloads::Outcome {
            if op.f == *READ {
                return workloads::Outcome::Ok(Value::list(self.0.clone()));
            }
            self.0.extend(Some(op.value.clone()).filter(|it| it.as_int().unwrap() % SUBSTITUTE_STEP != 1));
            workloads::Outcome::Ok(op.value.clone())
        }
    }

    #[tokio::test]
    async fn an_old_element_neither_appears_nor_covers_for_a_lost_one() {
        let old = vec![0.into(), 1.into(), SUBSTITUTE_STEP.into(), 900_001.into(), "demo".into()];
        let inner: Box<dyn Client> = Box::new(Lossy(old));
        let mut client = Hiding { inner, elements: OldElements::default() };
        let read = Op::new(READ, Value::Nil);
        assert_eq!(client.invoke(&read).await, workloads::Outcome::Ok(Value::list([])));
        assert_eq!(client.elements.close(), Some(5));
        for element in 0..3 {
            assert_eq!(client.invoke(&Op::new(ADD, element)).await, workloads::Outcome::Ok(element.into()));
        }
        assert_eq!(client.invoke(&read).await, workloads::Outcome::Ok(Value::from([0, 2])));
    }
}
