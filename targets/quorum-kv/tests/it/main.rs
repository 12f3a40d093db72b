//! Whole clusters in virtual time, judged by the checkers that judge real ones.

mod sim;
mod simulation;
