//! Condenses the record of service for a picture, with one strip for each shard and address.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::evidence::service::{Kind, Part, Place, Request, ServiceRecord};
use crate::evidence::thresholds::{DELAYED, SECOND};
use crate::record::addresses::Addresses;
use crate::record::topology::ShardsEvent;

const MAX_CELLS: u64 = 120;
const MIN_CELL: u64 = SECOND / 4;
const MAX_OF_A_KIND: usize = 12;
const MAX_HIDDEN_SHARDS: usize = 3;

/// Times are in seconds.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Strips {
    from: f64,
    to: f64,
    rows: Vec<Strip>,
}

#[derive(Clone, Debug, Serialize)]
struct Strip {
    name: String,
    /// For each equal part of the time, how many requests were served, and how many failed or waited.
    cells: Vec<[u32; 2]>,
    /// The beginning of the longest outage, its certain end and its likely one.
    longest: Option<[f64; 3]>,
    /// Whether `--max-outage` applies to it.
    is_limited: bool,
}

impl Strips {
    pub(super) fn of<'h>(record: &'h ServiceRecord<'h>, addresses: &Addresses) -> Option<Self> {
        let shards = ShardsEvent::at(record.log, u64::MAX);
        if record.plan.limits.is_empty() && record.plan.endpoints.is_empty() && shards.is_none() {
            return None;
        }
        let requests = record.requests();
        let from = requests.first()?.from;
        let span = requests.iter().map(|request| request.to).max()? - from;
        let width = (span / MAX_CELLS + 1).max(MIN_CELL);
        let count = span / width + 1;
        let seconds = |time: u64| time as f64 / 1e9;
        let strip = |part: Part<'h>| {
            let own = record.of_part(part);
            let mut cells = vec![[0, 0]; count as usize];
            let cell = |time: u64| ((time - from) / width) as usize;
            for request in &own {
                if !request.is_served() || request.is_timed && request.latency() >= DELAYED {
                    cells[cell(request.from)..=cell(request.to)].iter_mut().for_each(|[_, bad]| *bad += 1);
                }
                cells[cell(request.to)][0] += u32::from(request.is_served());
            }
            let outages = Kind::ALL.into_iter().flat_map(|kind| record.outages(Part { kind, ..part }));
            let longest = outages.map(|it| [it.from, it.to, it.until]).max_by_key(|[from, to, _]| to - from);
            let name = record.name_of_place(part, own.first()?.from).or(part.node.map(str::to_owned));
            Some(Strip {
                name: name.map_or("all requests".to_owned(), |name| addresses.replace(&name)),
                cells,
                longest: longest.map(|times| times.map(seconds)),
                is_limited: part.node.is_none(),
            })
        };
        let rows = parts(record, shards.as_ref()).into_iter().filter_map(strip).collect();
        Some(Strips { from: seconds(from), to: seconds(from + count * width), rows })
    }
}

fn parts<'h>(record: &ServiceRecord<'h>, event: Option<&ShardsEvent>) -> Vec<Part<'h>> {
    let distinct = |of: fn(&Request<'h>) -> Option<&'h str>| {
        let mut names = BTreeSet::new();
        names.extend(record.requests().iter().filter_map(of));
        names
    };
    let mut shards = record.troubled_shards();
    if event.is_some_and(|it| it.marking.is_some() && !it.layout.primaries.is_empty()) {
        let others = Vec::from_iter(distinct(|it| it.shard).into_iter().filter(|it| !shards.contains(it)));
        shards.extend(others);
    } else {
        shards.truncate(MAX_HIDDEN_SHARDS);
    }
    let shards = shards
        .into_iter()
        .take(MAX_OF_A_KIND)
        .map(|it| Part { place: Some(Place::Shard(it)), ..Part::default() });
    let nodes = distinct(Request::node).into_iter().take(MAX_OF_A_KIND);
    let nodes = nodes.map(|node| Part { node: Some(node), ..Part::default() });
    [Part::default()]
        .into_iter()
        .chain(record.failing_keys())
        .chain(shards)
        .chain(record.new_connections())
        .chain(nodes)
        .collect()
}
