//! Tells a client and its wrappers the [key group](model::key_group) of the operation that they perform.

tokio::task_local! {
    static PREFIX: String;
}

/// Performs an operation on the keys of a group.
pub async fn in_key_group<T>(group: &str, operation: impl Future<Output = T>) -> T {
    PREFIX.scope(format!("{{{group}}}/"), operation).await
}

/// Returns what precedes the name of each key, which is nothing outside a group.
pub(crate) fn prefix() -> String {
    PREFIX.try_with(String::clone).unwrap_or_default()
}
