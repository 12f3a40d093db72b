//! Former names in the nemesis, nodes and backends.
