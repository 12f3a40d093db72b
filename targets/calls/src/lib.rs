//! Names the calls in a TCP stream, and holds one of them for a fault. This crate is internal to Stormglass.
//!
//! It does no I/O. The switch, the proxy and the agents show the bytes of each connection to a [`Tap`], and do what
//! its [`Verdict`] says. The nemesis gives [`Order`]s to the [`Watch`] that the taps belong to.
//!
//! | module | contents |
//! |---|---|
//! | `point` | **start here**: the syntax of a point, such as `after:call(worker->broker: BLPOP)#2` |
//! | `protocols` | where each call begins and each answer ends, and the names of calls |
//! | `matching` | whether a point means a call |
//! | `watch`, `trap`, `tap` | the traps of a run; one of them; one connection |
//! | `trace` | the calls in their order |
//! | `gate` | the decision that held bytes wait for |
//! | `counts` | how often each call was made |
//! | `nature` | whether a call reads or writes |
//! | `masking` | names without the secrets of a run |

mod counts;
mod gate;
mod masking;
mod matching;
mod nature;
mod point;
mod protocols;
mod tap;
mod trace;
mod trap;
mod watch;

pub use counts::{CallCount, Ends};
pub use gate::{Fate, Gate};
pub use nature::Nature;
pub use point::{CallPoint, PointError, Prelude, Stage};
pub use protocols::Opening;
pub use tap::{Side, Tap, Verdict};
pub use trace::Caught;
pub use trap::Trap;
pub use watch::{Order, Report, Watch};

#[cfg(test)]
mod tests;
