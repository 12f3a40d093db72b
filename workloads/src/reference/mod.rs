//! A small replicated store that serves every workload, and is broken or awkward in one named way.
//!
//! A check is only as good as the stores that it tells apart. The tests hold each workload against each
//! [`Behavior`], and [`detections`] does the same for the workload of a user.
//!
//! | module | contents |
//! |---|---|
//! | `behavior` | the names |
//! | `request` | what reaches the store |
//! | `state` | what a correct replica answers |
//! | `lock`, `group` | its locks, and its consumer group |
//! | `workers` | what runs its jobs |
//! | `store` | the replicas, and how each behavior departs from a correct store |
//! | `dry_run` | runs a workload against the store, without a cluster |

mod behavior;
pub(crate) mod dry_run;
mod group;
mod lock;
mod request;
mod state;
mod store;
mod workers;

pub use behavior::Behavior;
pub use dry_run::{Detection, detections};
pub use request::{Request, is_read};
pub use store::{Answer, ELECTION, IS_PRIMARY, LOST_PRIMARY, OVERLAP, Store};
pub use workers::REPORTS;
