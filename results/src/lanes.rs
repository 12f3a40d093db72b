//! Maps processes to workers. After an `info`, a worker continues under a new process number.

use std::collections::{BTreeSet, HashMap};

use checkers::{EventType, History};

/// One lane per worker: a new process takes over the lane of a process that ended with `info`.
pub(crate) struct Lanes {
    of: HashMap<u32, u64>,
    count: u64,
}

impl Lanes {
    pub(crate) fn new(history: &History) -> Self {
        let mut lanes = Lanes { of: HashMap::new(), count: 0 };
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
    }
}
