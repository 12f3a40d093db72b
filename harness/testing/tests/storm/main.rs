//! Tests `Storm` against real servers. harness/testing/test-rust runs them.

mod cases;
mod endings;
mod results;
mod runner;
