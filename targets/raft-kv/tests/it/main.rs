//! Integration tests: simulated clusters, real servers on loopback, and malformed input.

mod processes;
mod servers;
mod sim;
mod wire;
