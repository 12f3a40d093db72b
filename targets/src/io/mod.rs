//! Files and sockets, as the clients and the targets use them.
//!
//! | Module | Contents |
//! |---|---|
//! | `user_file` | reading user-supplied files with size limits |
//! | `transport` | TCP and Unix streams |
//! | `route` | the way to containers and pods |
//! | `socket_table` | the sockets of this machine, and who has made a connection |
//! | `proxy` | faults between clients and existing servers |

pub mod proxy;
pub(crate) mod route;
pub mod socket_table;
pub(crate) mod transport;
pub mod user_file;
