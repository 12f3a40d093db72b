//! The `stormglass` program as its users meet it: what is typed, what is printed, how it ends, and
//! that nothing is left behind.
//!
//! | file | claims about |
//! |---|---|
//! | [`program`] | starts the program, watches it, looks for what it left |
//! | `arguments` | what is typed wrong is explained |
//! | `check` | histories in files |
//! | `check_options` | options of `check`, initial states, and what `check` stores |
//! | `files` | files as users save them, and size limits |
//! | `listings` | `list` and `doctor` |
//! | `suite` | what runs are like on every backend |
//! | `hostile` | text that could fool a reader |
//! | `run` | runs that come to their end, and what they store |
//! | `pacing` | when faults begin, and which of them count |
//! | `client_programs` | runs with a client program |
//! | `signals` | SIGKILL and Ctrl-C in mid-run |
//! | `servers` | servers that die by themselves |
//! | `verdicts` | consistent runs that must not be `valid` |
//! | `endpoints` | servers that are there already |
//! | `suites`, `resume` | many runs, with what is expected of each |
//! | `serve` | all runs on a page |
//! | `documentation` | commands that are shown can be typed |
//! | `environment` | a full disk, an ordinary user, a reader that goes away |

mod arguments;
mod check;
mod check_limits;
mod check_options;
mod client_programs;
mod compatibility;
mod documentation;
mod endpoints;
mod files;
mod hostile;
mod listings;
mod pacing;
mod program;
mod resume;
mod run;
mod serve;
mod servers;
mod signals;
// Deaths in mid-run are looked at more closely here.
mod environment;
#[allow(dead_code)]
#[path = "../suite/mod.rs"]
mod suite;
mod suites;
mod verdicts;
