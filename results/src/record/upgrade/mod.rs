//! Brings what earlier releases stored into today's form, at the moment when it is read.
//!
//! | module | contents |
//! |---|---|
//! | `results` | deserializes `results.json`, and adds the details that an old one lacks |
//! | `events`, `contention` | the causes of crashes, failed starts and refused operations |
//! | `evidence` | the particulars of evidence |
//! | `sentences` | the phrases in which versions 0.1 to 0.3 stored these facts |
//!
//! Only older runs have their sentences read. A current run records as data the cause of a crash, a failed start or
//! an early end, the particulars of evidence, and whether a refusal is contention.

pub(crate) mod contention;
mod events;
pub(crate) mod evidence;
pub(crate) mod results;
pub(crate) mod sentences;
