//! Former names in the commands, plans, runs and suites.
