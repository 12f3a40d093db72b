//! Runs against existing servers with `--endpoint`.

mod cleanup;
mod commands;
mod connection;
mod discovery;
mod drills;
mod etcd;
mod fronts;
mod lock_libraries;
mod output;
mod proxy;
mod redis;
mod room;
mod shards;
mod shared;
