//! Sound and complete isolation checks for registers and lists with unique written values.
//!
//! Start at [`Isolation`]. `valid` proves that some order explains every read, and `invalid` comes with
//! a proof that none does. Snapshot isolation and serializability need a search. If it runs out of
//! budget, the verdict is `unknown` and the reason describes its progress.
//!
//! Evidence names a transaction by its invocation: `T@12` was invoked at event 12.
//!
//! | file | level | source |
//! |---|---|---|
//! | `bad_reads` | reads that no level allows | Biswas, Enea 2019; Adya 1999 for lists |
//! | `read_committed`, `read_atomic`, `causal` | as named | Biswas, Enea 2019; AWDIT 2025 |
//! | `sessions`, `observers` | the session guarantees | Terry et al. 1994 |
//! | `views` | PRAM, causal memory, weak causal consistency | Lipton, Sandberg 1988; Bouajjani et al. 2017 |
//! | `serial` | snapshot isolation and serializability | Papadimitriou 1979; Cerone, Gotsman 2016; Cobra 2020 |
//!
//! A transaction counts as committed if it is `ok`, or if it is `info` and a committed transaction read
//! from it. Each process is a session. As in Biswas and Enea, the levels respect session order, except
//! for plain snapshot isolation and plain serializability.

mod bad_reads;
mod build;
mod causal;
mod checker;
mod clocks;
mod committed;
mod cycle;
mod decision;
mod describe;
mod explain;
mod level;
mod lists;
mod observers;
mod order;
mod read_atomic;
mod read_committed;
mod saturated;
mod serial;
mod sessions;
mod sources;
mod views;

pub use checker::Isolation;
pub use level::Level;
