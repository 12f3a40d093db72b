//! Servers that Stormglass did not start. `systems::endpoints` is their target.
//!
//! | Module | Contents |
//! |---|---|
//! | `discovery` | finding and contacting the servers |
//! | `footprint` | the keys that a run writes to them, the room for these, and their removal |

pub(crate) mod discovery;
pub(crate) mod footprint;
