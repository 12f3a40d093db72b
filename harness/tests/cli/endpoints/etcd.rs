//! etcd's interfaces, users and services.
