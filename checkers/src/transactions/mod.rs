//! Checkers for transaction isolation.
//!
//! | module | contents |
//! |---|---|
//! | [`history`] | decoded transactions |
//! | [`consistency`] | consistency models and the anomalies that rule them out |
//! | [`list_append`] | lists that transactions read and append to |
//! | [`rw_register`] | registers that transactions read and write |
//! | [`closed_predicate`] | predicate reads over a known set of keys |
//! | [`isolation`] | complete decision procedures for histories with unique values |
//!
//! [`ListAppend`], [`RwRegister`] and [`ClosedPredicate`] follow Adya's thesis and Elle. They infer a
//! dependency graph and add process and real-time order. Each cycle is an anomaly, classified by its
//! edges, that rules out certain models. In their evidence, `T1` is the first quoted transaction, `T2`
//! the second, and so on.

mod anomaly_log;
pub mod closed_predicate;
mod columns;
pub mod consistency;
mod cycles;
mod exercise;
mod explain;
mod guarantee;
pub mod history;
pub mod isolation;
mod kinds;
mod lattice;
pub mod list_append;
mod numbering;
mod orders;
pub mod rw_register;
mod search;

pub use closed_predicate::ClosedPredicate;
pub use guarantee::Guarantee;
pub use history::Holds;
pub use isolation::{Isolation, Level};
pub use list_append::ListAppend;
pub use rw_register::RwRegister;

#[doc(hidden)]
pub use crate::compat::consistency::transactions::*;
#[doc(hidden)]
pub use crate::compat::transactions::*;
