//! Faults between clients and servers.
