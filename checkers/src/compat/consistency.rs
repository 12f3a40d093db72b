//! Former names in the transaction, sequential and staleness checkers.
