//! Gives the texts and lists of a workload file the static lifetime that [`Workload`](crate::Workload) needs.
//!
//! A hunt reads the file again for each run, so equal values must be leaked only once.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

pub(super) fn text(text: &str) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(same) = known.get(text) {
        return same;
    }
    let new: &'static str = text.to_owned().leak();
    known.insert(new);
    new
}

pub(super) struct Lists<T: 'static> {
    known: Mutex<Vec<&'static [T]>>,
    is_same: fn(&T, &T) -> bool,
}

impl<T> Lists<T> {
    pub(super) const fn new(is_same: fn(&T, &T) -> bool) -> Self {
        Lists { known: Mutex::new(Vec::new()), is_same }
    }

    pub(super) fn get(&self, items: Vec<T>) -> &'static [T] {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let has_items = |list: &&&'static [T]| {
            list.len() == items.len()
                && list.iter().zip(&items).all(|(one, other)| (self.is_same)(one, other))
        };
        if let Some(same) = known.iter().find(has_items) {
            return same;
        }
        let new: &'static [T] = items.leak();
        known.push(new);
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_values_share_their_memory() {
        assert!(std::ptr::eq(text("adds"), text(&String::from("adds"))));
        assert_eq!(text("add"), "add");
        let lists = Lists::new(u8::eq);
        assert!(std::ptr::eq(lists.get(vec![1, 2]), lists.get(vec![1, 2])));
        assert_eq!(lists.get(vec![1]), [1]);
        assert_eq!(lists.get(vec![1, 3]), [1, 3]);
    }
}
