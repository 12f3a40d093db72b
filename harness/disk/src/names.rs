//! Names: changed at once, and remembered until the journal is committed, or their directory fsynced.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::below::{Below, Key};
use super::content::Ledger;
use super::inode::Inode;
use super::revive::revive;
use super::survivors::Survivors;

/// So many changes are remembered. Then all of them are taken for durable, as when a journal is full.
const MOST_CHANGES: usize = 1024;

/// A name in a directory.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub directory: Arc<Inode>,
    pub name: OsString,
}

impl Place {
    pub(super) fn new(directory: &Arc<Inode>, name: &OsStr) -> Self {
        Place { directory: Arc::clone(directory), name: name.to_owned() }
    }

    fn key(&self) -> (Key, &OsStr) {
        (self.directory.key, &self.name)
    }
}

/// What happened to names, in one step that a journal keeps whole.
#[derive(Debug)]
pub(super) enum NameChange {
    /// A name appeared, of something new or, by a hard link, of something old.
    Added { place: Place, inode: Key, is_directory: bool },
    /// A name vanished. What it stood for is kept, in case the name comes back.
    Removed { place: Place, inode: Arc<Inode> },
    /// A name became another, perhaps in the place of something else.
    Moved { from: Place, to: Place, inode: Key, is_directory: bool, replaced: Option<Arc<Inode>> },
    /// Two names were exchanged.
    Exchanged { first: (Place, Key), second: (Place, Key) },
}

impl NameChange {
    /// The places that it changed, with what had the name before and afterwards.
    fn places(&self) -> impl Iterator<Item = (&Place, Option<Key>, Option<Key>)> {
        let (first, second) = match self {
            NameChange::Added { place, inode, .. } => ((place, None, Some(*inode)), None),
            NameChange::Removed { place, inode } => ((place, Some(inode.key), None), None),
            NameChange::Moved { from, to, inode, replaced, .. } => {
                let replaced = replaced.as_ref().map(|inode| inode.key);
                ((from, Some(*inode), None), Some((to, replaced, Some(*inode))))
            }
            NameChange::Exchanged { first: (first, one), second: (second, other) } => {
                ((first, Some(*one), Some(*other)), Some((second, Some(*other), Some(*one))))
            }
        };
        std::iter::once(first).chain(second)
    }

    /// What is gone by it, perhaps for good.
    fn removed(&self) -> Option<&Arc<Inode>> {
        match self {
            NameChange::Removed { inode, .. } => Some(inode),
            NameChange::Moved { replaced, .. } => replaced.as_ref(),
            NameChange::Added { .. } | NameChange::Exchanged { .. } => None,
        }
    }

    /// Whether a directory may have come into another one.
    fn may_move_directory(&self) -> bool {
        match self {
            NameChange::Moved { is_directory, .. } => *is_directory,
            NameChange::Exchanged { .. } => true,
            NameChange::Added { .. } | NameChange::Removed { .. } => false,
        }
    }
}

/// The changes that are not durable, the oldest first.
#[derive(Debug)]
pub(super) struct Names {
    ledger: Arc<Ledger>,
    changes: VecDeque<(u64, NameChange)>,
}

impl Names {
    pub(super) fn new(ledger: &Arc<Ledger>) -> Self {
        Names { ledger: Arc::clone(ledger), changes: VecDeque::new() }
    }

    pub(super) fn remember(&mut self, change: NameChange) {
        if self.changes.len() == MOST_CHANGES {
            self.commit();
        }
        self.changes.push_back((self.ledger.next(), change));
    }

    /// Commits the journal: whatever happened to names and sizes until now is durable.
    pub(super) fn commit(&mut self) {
        self.changes.clear();
        self.ledger.commit();
    }

    pub(super) fn moments(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(moment, _)| *moment)
    }

    /// Whatever had a name once that may come back.
    pub(super) fn removed(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.changes.iter().filter_map(|(_, change)| change.removed())
    }

    /// Makes all names in a directory durable, and the way to it, but nothing that happened elsewhere: all
    /// that POSIX promises.
    pub(super) fn sync_directory(&mut self, directory: Key) {
        let mut needed = Needed::default();
        needed.directories.insert(directory);
        needed.created.insert(directory);
        // A change needs older ones only, so one look from the last to the first finds all.
        let mut left = VecDeque::new();
        while let Some((moment, change)) = self.changes.pop_back() {
            if needed.contains(&change) {
                needed.add_what_it_builds_on(&change);
            } else {
                left.push_front((moment, change));
            }
        }
        self.changes = left;
    }

    /// Undoes whatever does not survive, the last change first; the rest is durable. Returns the names
    /// that do not stand any more for what they stood for.
    pub(super) fn lose(&mut self, survivors: &Survivors<'_>) -> io::Result<Vec<PathBuf>> {
        let mut revived = Revived::default();
        let mut touched = BTreeMap::new();
        while let Some((moment, change)) = self.changes.pop_back() {
            if survivors.keep_entry(moment) {
                continue;
            }
            for (place, before, after) in change.places() {
                let (directory, name) = place.key();
                let touched = touched.entry((directory, name.to_owned()));
                touched.or_insert_with(|| (revived.path(place), after, before)).2 = before;
            }
            revived.undo(change)?;
        }
        Ok(touched.into_values().filter(|(_, was, is)| was != is).map(|(path, ..)| path).collect())
    }
}

/// What must be durable together with what was fsynced.
#[derive(Debug, Default)]
struct Needed {
    /// All changes in these directories.
    directories: HashSet<Key>,
    /// All changes of these names.
    names: HashSet<(Key, OsString)>,
    /// The changes that created these directories.
    created: HashSet<Key>,
    /// All moves of directories: undone out of order, one could end up inside itself.
    moves: bool,
}

impl Needed {
    fn contains(&self, change: &NameChange) -> bool {
        let in_place = |place: &Place| {
            self.directories.contains(&place.directory.key)
                || self.names.contains(&(place.directory.key, place.name.clone()))
        };
        let creates = |key| matches!(change, NameChange::Added { inode, .. } if *inode == key);
        change.places().any(|(place, ..)| in_place(place))
            || self.created.iter().any(|key| creates(*key))
            || (self.moves && change.may_move_directory())
    }

    fn add_what_it_builds_on(&mut self, change: &NameChange) {
        for (place, ..) in change.places() {
            let (directory, name) = place.key();
            self.names.insert((directory, name.to_owned()));
            self.created.insert(directory);
        }
        // Nothing can come back into a directory that is gone.
        self.directories.extend(change.removed().filter(|inode| inode.is_directory).map(|inode| inode.key));
        self.moves |= change.may_move_directory();
    }
}

/// Undoes changes of names below the layer.
#[derive(Debug, Default)]
struct Revived {
    /// What had to be made anew, since nothing but our descriptor was left of it.
    anew: HashMap<Key, Below>,
}

impl Revived {
    fn undo(&mut self, change: NameChange) -> io::Result<()> {
        match change {
            NameChange::Added { place, is_directory: false, .. } => {
                self.now(&place.directory).remove(&place.name)
            }
            NameChange::Added { place, is_directory: true, .. } => {
                self.now(&place.directory).remove_directory(&place.name)
            }
            NameChange::Removed { place, inode } => self.bring_back(&place, &inode),
            NameChange::Moved { from, to, replaced, .. } => {
                let (here, there) = (self.now(&to.directory), self.now(&from.directory));
                here.rename(&to.name, there, &from.name, libc::RENAME_NOREPLACE)?;
                replaced.map_or(Ok(()), |inode| self.bring_back(&to, &inode))
            }
            NameChange::Exchanged { first: (first, _), second: (second, _) } => {
                let (here, there) = (self.now(&first.directory), self.now(&second.directory));
                here.rename(&first.name, there, &second.name, libc::RENAME_EXCHANGE)
            }
        }
    }

    fn bring_back(&mut self, place: &Place, inode: &Arc<Inode>) -> io::Result<()> {
        let anew = revive(self.now(inode), self.now(&place.directory), &place.name)?;
        self.anew.extend(anew.map(|below| (inode.key, below)));
        Ok(())
    }

    fn now<'a>(&'a self, inode: &'a Inode) -> &'a Below {
        self.anew.get(&inode.key).unwrap_or(&inode.below)
    }

    fn path(&self, place: &Place) -> PathBuf {
        self.now(&place.directory).location().join(&place.name)
    }
}
