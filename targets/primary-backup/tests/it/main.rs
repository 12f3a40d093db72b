//! Simulates clusters in virtual time and checks their histories with the real checkers.

mod sim;
mod simulation;
