//! Parses the value of `--shard`.

use results::suite::Shard;

/// The maximum number of shards.
pub(crate) const MAX_SHARDS: usize = 10_000;

/// Parses a shard such as `2/4`.
pub fn shard(text: &str) -> Result<Shard, String> {
    let parts =
        text.split_once('/').and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
    match parts {
        Some((_, count)) if count > MAX_SHARDS => Err(format!("a suite has at most {MAX_SHARDS} shards")),
        Some((index, count)) if 1 <= index && index <= count => Ok(Shard { index, count }),
        _ => Err(format!("`{text}` is not a shard; write `2/4` for the second of four")),
    }
}
