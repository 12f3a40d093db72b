//! Estimates how much a Redis with a policy `volatile-*` can evict. It reads no value, and stores no name.
//!
//! `RANDOMKEY` sees only the selected database, and the keys that expire can be few among many others.

use super::primaries::{Command, Primaries, command};
use crate::clients::redis::{Database, Info};
use crate::clients::resp::Reply;

/// The replies to one batch take memory too, which a full cache must evict.
const BATCH: usize = 100;
/// The batches for all databases together. Each has at least one.
const MAX_BATCHES: usize = 30;
/// With fewer keys in its sample, one large key would decide the average.
const ENOUGH_KEYS: u64 = 10;

#[derive(Clone, Copy, Default)]
struct Sizes {
    count: u64,
    bytes: u64,
}

impl Sizes {
    fn of_all(self, keys: u64) -> u64 {
        self.bytes.checked_div(self.count).unwrap_or(0).saturating_mul(keys)
    }
}

struct Sample {
    database: Database,
    expiring: Sizes,
    lasting: Sizes,
}

impl Sample {
    fn is_enough(&self) -> bool {
        self.expiring.count >= ENOUGH_KEYS || self.database.expiring == 0
    }

    /// Returns `None` if the server has sized no key.
    async fn extend(&mut self, redis: &mut Primaries, address: &str) -> Option<()> {
        let keys = in_database(redis, address, self.database, vec![command(&["RANDOMKEY"]); BATCH]).await?;
        let about = |key| [command(&["PTTL", key]), command(&["MEMORY", "USAGE", key])];
        let questions = keys.iter().filter_map(Reply::as_text).flat_map(about).collect();
        let answers = in_database(redis, address, self.database, questions).await?;
        for (time_to_live, bytes) in
            answers.as_chunks().0.iter().filter_map(|[first, second]| first.as_int().zip(second.as_int()))
        {
            let sizes = if time_to_live >= 0 { &mut self.expiring } else { &mut self.lasting };
            sizes.count += 1;
            sizes.bytes = sizes.bytes.saturating_add(bytes.unsigned_abs());
        }
        (self.expiring.count + self.lasting.count > 0).then_some(())
    }
}

async fn in_database(
    redis: &mut Primaries,
    address: &str,
    database: Database,
    mut commands: Vec<Command>,
) -> Option<Vec<Reply>> {
    commands.insert(0, command(&["SELECT", &database.number.to_string()]));
    let mut replies = redis.call(address, &commands, false).await.into_iter();
    // A user who may not select a database is in the first.
    let is_selected = replies.next()?.as_error().is_none() || database.number == 0;
    is_selected.then(|| replies.collect())
}

/// Returns the average bytes of a key that expires, or `None` if the server does not allow a sample.
pub(super) async fn average_size(redis: &mut Primaries, address: &str) -> Option<u64> {
    let reply = redis.call(address, &[command(&["INFO"])], false).await.pop()?;
    let info = Info(reply.as_text()?.to_owned());
    let mut samples = Vec::new();
    for database in info.databases() {
        let mut sample = Sample { database, expiring: Sizes::default(), lasting: Sizes::default() };
        // A database that has become empty has nothing to size.
        if sample.extend(redis, address).await.is_some() {
            samples.push(sample);
        }
    }
    samples.first()?;
    for _ in samples.len()..MAX_BATCHES {
        let lacking = samples.iter_mut().filter(|it| !it.is_enough());
        let Some(sample) = lacking.min_by_key(|it| it.expiring.count + it.lasting.count) else { break };
        sample.extend(redis, address).await;
    }
    let keys = info.databases().map(|it| it.expiring).fold(0, u64::saturating_add);
    evictable_bytes(&samples, info.number("used_memory_dataset").unwrap_or(0)).checked_div(keys)
}

fn evictable_bytes(samples: &[Sample], dataset: u64) -> u64 {
    let sum = |bytes: &dyn Fn(&Sample) -> u64| samples.iter().map(bytes).fold(0, u64::saturating_add);
    let expiring = |it: &Sample| it.expiring.of_all(it.database.expiring);
    let certain = sum(&|it| if it.is_enough() { expiring(it) } else { 0 });
    let lasting = sum(&|it| it.lasting.of_all(it.database.keys.saturating_sub(it.database.expiring)));
    let not_lasting = dataset.saturating_sub(lasting).max(certain);
    // A few large keys that last can escape the sample too, so the subtraction counts only if nothing else does.
    let has_unseen = samples.iter().any(|it| !it.is_enough() && it.expiring.count == 0);
    if has_unseen { not_lasting } else { sum(&expiring).min(not_lasting) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the keys of the database, those in the sample, and their size.
    fn sample(expiring: [u64; 3], lasting: [u64; 3]) -> Sample {
        let sizes = |[_, count, size]: [u64; 3]| Sizes { count, bytes: count * size };
        let database = Database { number: 0, keys: expiring[0] + lasting[0], expiring: expiring[0] };
        Sample { database, expiring: sizes(expiring), lasting: sizes(lasting) }
    }

    #[test]
    fn each_database_counts_with_its_own_keys() {
        let pages = [sample([0; 3], [50, 100, 100]), sample([6000, 100, 10_000], [0; 3])];
        assert_eq!(evictable_bytes(&pages, 61_000_000), 60_000_000);
        let tokens = [sample([3000, 60, 100], [2000, 40, 60_000])];
        assert_eq!(evictable_bytes(&tokens, 128_000_000), 300_000);
    }

    #[test]
    fn rare_keys_get_at_most_what_the_lasting_ones_leave() {
        let among_counters = |seen, size| [sample([300, seen, size], [300_000, 3000, 70])];
        assert_eq!(evictable_bytes(&among_counters(0, 0), 50_000_000), 29_000_000);
        assert_eq!(evictable_bytes(&among_counters(1, 1_000_000), 50_000_000), 29_000_000);
        assert_eq!(evictable_bytes(&among_counters(2, 100), 50_000_000), 30_000);
    }
}
