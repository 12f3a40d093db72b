//! Faults that run the user's commands.
