//! A key group is the data of one copy of a workload, which a sharded system keeps together.
//!
//! Each operation names its group. A key `r5` becomes `group-2/r5`, and any other value `v` becomes `["group-2", v]`.

use checkers::Value;
use serde::{Deserialize, Serialize};

const PREFIX: &str = "group-";

/// Where the operations of a workload name their group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Marking {
    /// Before the key of `[key, value]`.
    InKey,
    /// In a pair with the whole value.
    AroundValue,
}

impl Marking {
    /// Returns a request or an answer as the history has it.
    pub fn mark(self, group: &str, value: Value) -> Value {
        match value.as_pair().and_then(|(key, rest)| Some((key.as_str()?, rest))) {
            Some((key, rest)) if self == Marking::InKey => {
                Value::pair(format!("{group}/{key}"), rest.clone())
            }
            _ => Value::pair(group, value),
        }
    }
}

/// Returns the name of a group.
pub fn name(number: u32) -> String {
    format!("{PREFIX}{number}")
}

/// Returns the group that the first element of a pair names.
pub fn of_key(key: &str) -> Option<&str> {
    key.split('/').next().filter(|group| group.starts_with(PREFIX))
}

/// Undoes [`Marking::mark`].
pub fn split(marked: &Value) -> Option<(&str, Value)> {
    let (key, rest) = marked.as_pair()?;
    let key = key.as_str()?;
    let value = key.split_once('/').map_or_else(|| rest.clone(), |(_, own)| Value::pair(own, rest.clone()));
    Some((of_key(key)?, value))
}

/// Returns the value without a group around it.
pub fn content(value: &Value) -> &Value {
    let is_group = |key: &Value| key.as_str().is_some_and(|key| of_key(key) == Some(key));
    value.as_pair().filter(|(key, _)| is_group(key)).map_or(value, |(_, content)| content)
}

/// The shards of a system, and the groups on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Layout {
    /// The primary of each shard. There are none if the system hides them.
    pub primaries: Vec<String>,
    /// A later layout of a run begins with the same groups.
    pub groups: Vec<Group>,
    /// The primary of the only slot that the prefix of the keys allows.
    pub confined_to: Option<String>,
}

/// A group in a [`Layout`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// See [`name`].
    pub name: String,
    /// The primary of its shard, if that is known.
    pub primary: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_restored() {
        for marking in [Marking::InKey, Marking::AroundValue] {
            for value in
                [Value::Nil, 5.into(), Value::pair("a/b", 1), Value::pair(1, 2), Value::pair("group-1", 2)]
            {
                assert_eq!(split(&marking.mark("group-7", value.clone())), Some(("group-7", value)));
            }
        }
        assert_eq!(split(&Value::pair("r1", 1)), None);
    }
}
