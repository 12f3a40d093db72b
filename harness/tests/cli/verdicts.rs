//! Runs whose history is consistent and that still must not be `valid`.
