//! Former names in the models, histories and the linearizability checker.
