//! All processes of a server: the one that was started, its group, and whatever descends from it.
//!
//! Many a server puts its children into groups and sessions of their own, as PostgreSQL does, and no
//! signal to the group of the first process reaches those. So they are found in `/proc`, by their
//! parents.

use std::collections::BTreeSet;

use super::census::{Identity, Seen};

/// The processes that belong to a server whose first one is `first`, that one at the beginning.
pub(super) fn find(first: i32) -> Vec<Identity> {
    belonging_to(first, Seen::all())
}

fn belonging_to(first: i32, mut others: Vec<Seen>) -> Vec<Identity> {
    let mut pids = BTreeSet::new();
    let mut processes = Vec::new();
    loop {
        let belongs =
            |seen: &Seen| seen.identity.pid == first || seen.group == first || pids.contains(&seen.parent);
        let (new, rest): (Vec<Seen>, Vec<Seen>) = others.into_iter().partition(belongs);
        if new.is_empty() {
            processes.sort_by_key(|member: &Identity| member.pid != first);
            return processes;
        }
        pids.extend(new.iter().map(|seen| seen.identity.pid));
        processes.extend(new.iter().map(|seen| seen.identity));
        others = rest;
    }
}

/// What the threads of some processes do at this moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Threads {
    /// Of so many processes they are.
    pub processes: usize,
    /// How many they are.
    pub all: usize,
    /// Those that are stopped.
    pub stopped: usize,
    /// Those that wait in the kernel and cannot be interrupted, for a disk as a rule. One that was told to
    /// stop does so before it comes back to its program.
    pub in_kernel: usize,
}

impl Threads {
    /// Looks.
    pub(super) fn of(pids: impl IntoIterator<Item = i32>) -> Self {
        let mut threads = Threads::default();
        for pid in pids {
            let states = states(pid);
            threads.processes += usize::from(!states.is_empty());
            threads.all += states.len();
            threads.stopped += states.iter().filter(|state| matches!(state, 'T' | 't')).count();
            threads.in_kernel += states.iter().filter(|state| **state == 'D').count();
        }
        threads
    }

    /// Whether they are stopped: all but those that wait in the kernel.
    pub fn are_stopped(&self) -> bool {
        self.stopped > 0 && self.are_halted()
    }

    /// Whether none of them goes on, if all were told to stop.
    pub fn are_halted(&self) -> bool {
        self.all > 0 && self.stopped + self.in_kernel == self.all
    }
}

/// The state letter of each thread that has not ended, as `/proc` has it.
pub(super) fn states(pid: i32) -> Vec<char> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let states = tasks.filter_map(|task| {
        let stat = std::fs::read_to_string(task.path().join("stat")).ok()?;
        stat.rsplit_once(") ")?.1.chars().next()
    });
    states.filter(|state| !matches!(state, 'Z' | 'X')).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(pid: i32, parent: i32, group: i32) -> Seen {
        Seen { identity: Identity { pid, began: 0 }, parent, group, session: group }
    }

    #[test]
    fn a_family_is_a_group_and_all_descendants() {
        let all = vec![
            seen(1, 0, 1),
            // Numbers begin again at some time, so a child may have a lower one.
            seen(5, 31, 5),
            seen(20, 1, 20),
            seen(21, 20, 20),
            seen(30, 1, 30),
            seen(31, 30, 31),
            // Its parent has ended, and only the group tells whose it is.
            seen(40, 1, 30),
            seen(41, 40, 41),
        ];
        let processes = belonging_to(30, all.clone());
        assert_eq!(processes[0].pid, 30);
        let pids: BTreeSet<i32> = processes.iter().map(|member| member.pid).collect();
        assert_eq!(pids, [5, 30, 31, 40, 41].into());
        assert_eq!(belonging_to(99, all), []);
    }
}
