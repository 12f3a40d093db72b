//! Former names in the formats, invariants and registry.
