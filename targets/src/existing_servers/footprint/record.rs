//! The record that lists the keys of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// How every run's ID begins.
const ID_START: &str = "stormglass-";
/// The minimum number of keys of a series that are listed before they are needed.
const AHEAD: u32 = 32;
/// The maximum number of keys in a record.
const MAX_KEYS: u32 = 100_000_000;
/// The maximum number of single keys and series. The record is stored again for each new one.
const MAX_ENTRIES: usize = 1_200;
/// How many keys that a workload skips may be listed. The removal sends each name to the servers.
const MAX_SKIPPED: u64 = 200_000;

/// What a run has stored on existing servers, and whether it still needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Record {
    /// The user's prefix, the ID of the run and a slash.
    pub prefix: String,
    /// Identifies the process of the run.
    pub owner: BTreeMap<String, String>,
    /// The Unix time after which a run without a heartbeat counts as aborted, in seconds.
    pub expires: u64,
    /// How often the run has stored the record since its first heartbeat. Zero if it has none.
    #[serde(default)]
    renewals: u64,
    /// Whether the keys have been removed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The full names of single Redis keys. etcd needs no names, because it deletes by prefix.
    pub(super) names: BTreeSet<String>,
    /// The lengths of series after the prefix: `"r": 2` lists `r0` and `r1`.
    series: BTreeMap<String, u32>,
}

/// Splits a name that ends in a number without leading zeros.
fn in_series(name: &str) -> Option<(&str, u32)> {
    let (stem, digits) = name.split_at(name.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    let number = digits.parse().ok().filter(|number| *number < MAX_KEYS / 2)?;
    (digits == "0" || !digits.starts_with('0')).then_some((stem, number))
}

impl Record {
    pub(super) fn new(prefix: &str) -> Self {
        Record { prefix: prefix.to_owned(), ..Record::default() }
    }

    /// Returns the prefix of a new run.
    pub(crate) fn unique_prefix(seed: u64) -> String {
        // The seed alone could collide with a concurrent run, or with keys left by an aborted one.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        format!("{ID_START}{seed}-{:x}/", RandomState::new().hash_one(now))
    }

    /// Returns the run's name in a form that suits every table, stream and queue.
    pub(crate) fn run_name(&self) -> String {
        format!("stormglass_{}", self.id().rsplit('-').next().unwrap_or_default())
    }

    /// Parses a record from a server or a file.
    ///
    /// # Errors
    /// Fails if it is malformed or lists a key that its run cannot have written.
    pub fn parse(text: &str) -> Result<Self, String> {
        let record: Record = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let parts = record.id().strip_prefix(ID_START).and_then(|rest| rest.split_once('-'));
        let is_id =
            |(seed, random): (&str, &str)| seed.parse::<u64>().and(u64::from_str_radix(random, 16)).is_ok();
        if !parts.is_some_and(is_id) || !record.prefix.ends_with('/') {
            return Err("its prefix is not that of a run".to_owned());
        }
        if record.series.values().map(|length| u64::from(*length)).sum::<u64>() > MAX_KEYS.into() {
            return Err(format!("it lists more than {MAX_KEYS} keys"));
        }
        record.names.iter().try_for_each(|name| record.check_name(name))?;
        Ok(record)
    }

    pub(super) fn check_name(&self, name: &str) -> Result<(), String> {
        match name.contains(&self.prefix) {
            true => Ok(()),
            false => Err(format!("the key `{name}` does not contain the run's prefix `{}`", self.prefix)),
        }
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Returns whether the run keeps a heartbeat on the servers while it lives.
    pub fn has_heartbeat(&self) -> bool {
        self.renewals > 0
    }

    /// Returns whether this heartbeat is the first.
    pub(super) fn begin_heartbeat(&mut self) -> bool {
        let is_first = !self.has_heartbeat();
        self.renewals = self.renewals.max(1);
        is_first
    }

    pub(super) fn count_renewal(&mut self) {
        self.renewals += u64::from(self.has_heartbeat());
    }

    /// Returns the ID of the run.
    pub fn id(&self) -> &str {
        self.prefix[self.user_prefix().len()..].trim_end_matches('/')
    }

    fn user_prefix(&self) -> &str {
        &self.prefix[..self.prefix.rfind(ID_START).unwrap_or(0)]
    }

    /// Returns the name under which the records of all runs with the same `--opt prefix` are stored.
    pub(super) fn index(&self) -> String {
        format!("{}{ID_START}runs", self.user_prefix())
    }

    /// Lists the key `name` after the prefix, and returns whether the record changed. A series grows
    /// ahead of its use, so that operations rarely wait for the record.
    pub(super) fn add(&mut self, name: &str) -> bool {
        let Some((stem, number)) = in_series(name) else {
            return self.names.insert([&self.prefix, name].concat());
        };
        let ahead = AHEAD + number / 8;
        let is_short = self.series.get(stem).is_none_or(|length| number + ahead > *length);
        if is_short {
            self.series.insert(stem.to_owned(), number + 2 * ahead);
        }
        is_short
    }

    /// Refuses a key that would make the record too large for a run that has used keys `uses` times.
    pub(super) fn check_room(&self, name: &str, uses: u64) -> Result<(), String> {
        if self.has(name) {
            return Ok(());
        }
        let (stem, number) = in_series(name).unwrap_or_default();
        let others =
            self.series.iter().filter(|(other, _)| *other != stem).map(|(_, length)| u64::from(*length));
        let keys = others.sum::<u64>() + u64::from(number);
        if self.names.len() + self.series.len() < MAX_ENTRIES + self.witness_keys()
            && keys <= MAX_SKIPPED + 2 * uses
        {
            return Ok(());
        }
        Err("the workload's keys are too varied to be listed for removal; number them consecutively, such as \
             k0, k1, k2".to_owned())
    }

    /// Counts the keys that the run has added by itself, and that leave the workload its whole room.
    pub(super) fn witness_keys(&self) -> usize {
        let start = format!("{}{}{{", self.prefix, super::witnesses::STEM);
        self.names.range(start.clone()..).take_while(|name| name.starts_with(&start)).count()
    }

    /// Returns whether the key `name` after the prefix is listed.
    pub(super) fn has(&self, name: &str) -> bool {
        match in_series(name) {
            Some((stem, number)) => self.series.get(stem).is_some_and(|length| number < *length),
            None => self.names.contains(&[&self.prefix, name].concat()),
        }
    }

    pub(super) fn has_same_keys(&self, other: &Record) -> bool {
        (&self.prefix, &self.names, &self.series) == (&other.prefix, &other.names, &other.series)
    }

    pub(super) fn keys(&self) -> Box<dyn Iterator<Item = String> + Send + '_> {
        let series = self.series.iter().flat_map(move |(stem, length)| {
            (0..*length).map(move |number| format!("{}{stem}{number}", self.prefix))
        });
        Box::new(self.names.iter().cloned().chain(series))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn a_stored_record_lists_every_added_key(
            user_prefix in "(stormglass-|[é/*{]){0,3}",
            names in prop::collection::vec("[ré:]{0,2}([0-9]{0,3}|9{12})", 0..8),
        ) {
            let mut record = Record::new(&format!("{user_prefix}stormglass-7-ab/"));
            for name in &names {
                record.add(name);
            }
            let record = Record::parse(&record.to_json()).unwrap();
            prop_assert_eq!((record.id(), record.index()), ("stormglass-7-ab", user_prefix + "stormglass-runs"));
            let keys: BTreeSet<_> = record.keys().collect();
            for name in &names {
                prop_assert!(record.has(name) && keys.contains(&(record.prefix.clone() + name)));
            }
        }
    }

    #[test]
    fn a_record_cannot_list_other_keys() {
        let good = || Record::new("stormglass-7-ab/");
        for record in [
            Record::new(""),
            Record::new("app/"),
            Record::new("stormglass-runs/"),
            Record::new("stormglass-7-a"),
            Record { names: ["session".to_owned()].into(), ..good() },
            Record { series: [("r".to_owned(), u32::MAX)].into(), ..good() },
        ] {
            assert!(Record::parse(&record.to_json()).is_err(), "{record:?}");
        }
    }
}
