//! Maps processes to workers. After an `info`, a worker continues under a new process number.

use std::collections::BTreeSet;

use checkers::{EventType, History};
use serde::Serialize;

use crate::record::hash::FastMap;

/// The number of clients, if it is known. As in Jepsen, client `c` of `n` has the processes `c`, `c + n` and so on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Clients(Option<u32>);

impl Clients {
    pub(crate) fn new(concurrency: Option<u32>, history: &History) -> Self {
        Clients(concurrency.filter(|count| *count > 0).or_else(|| Self::infer(history)))
    }

    /// Finds the count with which each new process follows one that ended with `info`. If there is none,
    /// another tool's processes keep their numbers.
    fn infer(history: &History) -> Option<u32> {
        const MOST: u32 = 1000;
        // The first position of each process, and that of its last event if this is an `info`.
        let mut lives: FastMap<u32, (usize, Option<usize>)> = FastMap::default();
        for (position, event) in history.events().enumerate() {
            let Some(process) = event.process.number() else { continue };
            let end = (event.event_type == EventType::Info).then_some(position);
            lives.entry(process).or_insert((position, None)).1 = end;
        }
        let (lowest, highest) = (*lives.keys().min()?, *lives.keys().max()?);
        (lowest.saturating_add(1)..=highest.min(MOST)).find(|count| {
            lives.iter().filter(|(process, _)| *process >= count).all(|(process, (start, _))| {
                lives.get(&(process - count)).and_then(|it| it.1).is_some_and(|end| end < *start)
            })
        })
    }

    /// Each connection of the steady client is a further client, because their requests overlap.
    pub(crate) fn number(self, process: u32) -> u32 {
        self.0.and_then(|count| model::steady::seat(process, count)).unwrap_or(process)
    }
}

/// One lane per worker: a new process takes over the lane of a process that ended with `info`.
pub(crate) struct Lanes {
    of: FastMap<u32, u64>,
    count: u64,
}

impl Lanes {
    pub(crate) fn new(history: &History) -> Self {
        let mut lanes = Lanes { of: FastMap::default(), count: 0 };
        let mut free = BTreeSet::new();
        for event in history.events() {
            let Some(process) = event.process.number() else { continue };
            if event.event_type == EventType::Info {
                free.extend(lanes.of.get(&process));
            } else if !lanes.of.contains_key(&process) {
                let lane = free.pop_first().unwrap_or_else(|| {
                    lanes.count += 1;
                    lanes.count - 1
                });
                lanes.of.insert(process, lane);
            }
        }
        lanes.sort();
        lanes
    }

    /// Like [`Lanes::new`], but exact if the number of clients is known.
    pub(crate) fn of_clients(history: &History, clients: Clients) -> Self {
        if clients.0.is_none() {
            return Self::new(history);
        }
        let processes = history.events().filter_map(|event| event.process.number());
        let mut of: FastMap<u32, u64> = processes.map(|it| (it, u64::from(clients.number(it)))).collect();
        let used = Vec::from_iter(checkers::internal::cold::set(of.values().copied()));
        of.values_mut().for_each(|lane| *lane = used.partition_point(|other| other < lane) as u64);
        Lanes { of, count: used.len() as u64 }
    }

    /// Returns the lane of `process`, or 0 if the process is not in the history.
    pub(crate) fn of(&self, process: u32) -> u64 {
        self.of.get(&process).copied().unwrap_or(0)
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Sorts the lanes by their lowest process number.
    fn sort(&mut self) {
        let mut first = vec![u32::MAX; self.count as usize];
        for (process, lane) in &self.of {
            let known = &mut first[*lane as usize];
            *known = (*known).min(*process);
        }
        let mut order: Vec<usize> = (0..first.len()).collect();
        order.sort_unstable_by_key(|lane| first[*lane]);
        let mut rank = vec![0; order.len()];
        for (index, lane) in order.into_iter().enumerate() {
            rank[lane] = index as u64;
        }
        self.of.values_mut().for_each(|lane| *lane = rank[*lane as usize]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    #[test]
    fn new_process_reuses_lane_after_info() {
        let lines = r#"
{"time":1,"process":1,"type":"invoke","f":"read","value":null}
{"time":2,"process":0,"type":"invoke","f":"read","value":null}
{"time":3,"process":0,"type":"info","f":"read","value":null}
{"time":4,"process":2,"type":"invoke","f":"read","value":null}
{"time":5,"process":1,"type":"ok","f":"read","value":null}
{"time":6,"process":3,"type":"invoke","f":"read","value":null}
"#;
        let lanes = Lanes::new(&history(lines));
        assert_eq!([0, 1, 2, 3].map(|process| lanes.of(process)), [0, 1, 0, 2]);
        assert_eq!(lanes.count(), 3);
        assert_eq!(Clients::infer(&history(lines)), Some(3), "process 3 follows process 0");
        assert_eq!(Clients::infer(&history(&lines.replace("info", "ok"))), None);
        let clients = Clients(Clients::infer(&history(&lines.replace("\"process\":3", "\"process\":1"))));
        assert_eq!([2, 1].map(|process| clients.number(process)), [0, 1]);
        assert_eq!([0, 1].map(|ordinal| clients.number(model::steady::first_process(1, ordinal, 2))), [3, 5]);
    }
}
