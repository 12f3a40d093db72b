//! The `clients` field of a step.

use std::collections::BTreeSet;

use super::field::{Data, Field, Parsed};

/// The `clients` of a step.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Clients {
    All,
    OnePerNode,
    Numbered(Vec<u32>),
    Count(u32),
    Percent(u32),
}

impl Clients {
    pub(super) fn read(field: &Field) -> Parsed<Self> {
        let clients = match (&field.data, field.as_text()) {
            (Data::List(items), _) if !items.is_empty() => Some(Clients::Numbered(
                items.iter().map(|it| it.within(0..=1_000_000)).collect::<Parsed<_>>()?,
            )),
            (_, Some("all")) => Some(Clients::All),
            (_, Some("one-per-node")) => Some(Clients::OnePerNode),
            (_, Some(text)) => {
                let percent = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
                percent.filter(|percent| (1..=100).contains(percent)).map(Clients::Percent)
            }
            _ => field.count().ok().map(Clients::Count),
        };
        clients.ok_or_else(|| {
            field.expected(
                r#"a count, a share such as "30%", a list of client numbers, "one-per-node" or "all""#,
            )
        })
    }

    /// Returns whether the other steps of a mix lose these clients.
    pub(super) fn is_reservation(&self) -> bool {
        matches!(self, Clients::Count(_) | Clients::Percent(_))
    }

    /// Selects from `available`. A share refers to `total` clients.
    pub(super) fn select(&self, available: &[u32], total: usize, nodes: u32) -> Vec<u32> {
        let (available, mut homes) = (available.iter().copied(), BTreeSet::new());
        match self {
            Clients::All => available.collect(),
            Clients::OnePerNode => available.filter(|client| homes.insert(client % nodes.max(1))).collect(),
            Clients::Numbered(numbers) => available.filter(|client| numbers.contains(client)).collect(),
            Clients::Count(count) => available.take(*count as usize).collect(),
            Clients::Percent(percent) => available.take((total * *percent as usize / 100).max(1)).collect(),
        }
    }
}
