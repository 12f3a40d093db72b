//! Finding the other servers of a system.
