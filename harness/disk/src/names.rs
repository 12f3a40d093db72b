//! Names: changed at once, and remembered until the journal is committed, or their directory fsynced.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::backing_file::{BackingFile, FileId};
use super::content::Journal;
use super::inode::Inode;
use super::survivors::Survivors;
use super::undelete::undelete;

/// So many changes are remembered. Then all of them are taken for durable, as when a journal is full.
const MAX_CHANGES: usize = 1024;

/// A name in a directory.
#[derive(Clone, Debug)]
pub(super) struct EntryName {
    pub directory: Arc<Inode>,
    pub name: OsString,
}

impl EntryName {
    pub(super) fn new(directory: &Arc<Inode>, name: &OsStr) -> Self {
        EntryName { directory: Arc::clone(directory), name: name.to_owned() }
    }

    fn key(&self) -> (FileId, &OsStr) {
        (self.directory.key, &self.name)
    }
}

/// What happened to names, in one step that a journal keeps whole.
#[derive(Debug)]
pub(super) enum NameChange {
    /// A name appeared, of something new or, by a hard link, of something old.
    Added { entry: EntryName, inode: FileId, is_directory: bool },
    /// A name vanished. What it stood for is kept, in case the name comes back.
    Removed { entry: EntryName, inode: Arc<Inode> },
    /// A name became another, perhaps in the place of something else.
    Moved { from: EntryName, to: EntryName, inode: FileId, is_directory: bool, replaced: Option<Arc<Inode>> },
    /// Two names were exchanged.
    Exchanged { first: (EntryName, FileId), second: (EntryName, FileId) },
}

impl NameChange {
    /// The places that it changed, with what had the name before and afterwards.
    fn entries(&self) -> impl Iterator<Item = (&EntryName, Option<FileId>, Option<FileId>)> {
        let (first, second) = match self {
            NameChange::Added { entry, inode, .. } => ((entry, None, Some(*inode)), None),
            NameChange::Removed { entry, inode } => ((entry, Some(inode.key), None), None),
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
    journal: Arc<Journal>,
    changes: VecDeque<(u64, NameChange)>,
}

impl Names {
    pub(super) fn new(journal: &Arc<Journal>) -> Self {
        Names { journal: Arc::clone(journal), changes: VecDeque::new() }
    }

    pub(super) fn record(&mut self, change: NameChange) {
        if self.changes.len() == MAX_CHANGES {
            self.commit();
        }
        self.changes.push_back((self.journal.next(), change));
    }

    /// Commits the journal: whatever happened to names and sizes until now is durable.
    pub(super) fn commit(&mut self) {
        self.changes.clear();
        self.journal.commit();
    }

    pub(super) fn sequences(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(sequence, _)| *sequence)
    }

    /// Whatever had a name once that may come back.
    pub(super) fn removed(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.changes.iter().filter_map(|(_, change)| change.removed())
    }

    /// Makes all names in a directory durable, and the way to it, but nothing that happened elsewhere: all
    /// that POSIX promises.
    pub(super) fn sync_directory(&mut self, directory: FileId) {
        let mut needed = Dependencies::default();
        needed.directories.insert(directory);
        needed.created.insert(directory);
        // A change needs older ones only, so one look from the last to the first finds all.
        let mut left = VecDeque::new();
        while let Some((sequence, change)) = self.changes.pop_back() {
            if needed.contains(&change) {
                needed.add_dependencies(&change);
            } else {
                left.push_front((sequence, change));
            }
        }
        self.changes = left;
    }

    /// Undoes whatever does not survive, the last change first; the rest is durable. Returns the names
    /// that do not stand any more for what they stood for.
    pub(super) fn lose(&mut self, survivors: &Survivors<'_>) -> io::Result<Vec<PathBuf>> {
        let mut undo = Undo::default();
        let mut touched = BTreeMap::new();
        while let Some((sequence, change)) = self.changes.pop_back() {
            if survivors.keep_entry(sequence) {
                continue;
            }
            for (entry, before, after) in change.entries() {
                let (directory, name) = entry.key();
                let touched = touched.entry((directory, name.to_owned()));
                touched.or_insert_with(|| (undo.path(entry), after, before)).2 = before;
            }
            undo.undo(change)?;
        }
        Ok(touched.into_values().filter(|(_, was, is)| was != is).map(|(path, ..)| path).collect())
    }
}

/// What must be durable together with what was fsynced.
#[derive(Debug, Default)]
struct Dependencies {
    /// All changes in these directories.
    directories: HashSet<FileId>,
    /// All changes of these names.
    names: HashSet<(FileId, OsString)>,
    /// The changes that created these directories.
    created: HashSet<FileId>,
    /// All moves of directories: undone out of order, one could end up inside itself.
    moves: bool,
}

impl Dependencies {
    fn contains(&self, change: &NameChange) -> bool {
        let is_needed = |entry: &EntryName| {
            self.directories.contains(&entry.directory.key)
                || self.names.contains(&(entry.directory.key, entry.name.clone()))
        };
        let creates = |key| matches!(change, NameChange::Added { inode, .. } if *inode == key);
        change.entries().any(|(entry, ..)| is_needed(entry))
            || self.created.iter().any(|key| creates(*key))
            || (self.moves && change.may_move_directory())
    }

    fn add_dependencies(&mut self, change: &NameChange) {
        for (entry, ..) in change.entries() {
            let (directory, name) = entry.key();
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
struct Undo {
    /// What had to be made anew, since nothing but our descriptor was left of it.
    recreated: HashMap<FileId, BackingFile>,
}

impl Undo {
    fn undo(&mut self, change: NameChange) -> io::Result<()> {
        match change {
            NameChange::Added { entry, is_directory: false, .. } => {
                self.current(&entry.directory).remove(&entry.name)
            }
            NameChange::Added { entry, is_directory: true, .. } => {
                self.current(&entry.directory).remove_directory(&entry.name)
            }
            NameChange::Removed { entry, inode } => self.restore(&entry, &inode),
            NameChange::Moved { from, to, replaced, .. } => {
                let (here, there) = (self.current(&to.directory), self.current(&from.directory));
                here.rename(&to.name, there, &from.name, libc::RENAME_NOREPLACE)?;
                replaced.map_or(Ok(()), |inode| self.restore(&to, &inode))
            }
            NameChange::Exchanged { first: (first, _), second: (second, _) } => {
                let (here, there) = (self.current(&first.directory), self.current(&second.directory));
                here.rename(&first.name, there, &second.name, libc::RENAME_EXCHANGE)
            }
        }
    }

    fn restore(&mut self, entry: &EntryName, inode: &Arc<Inode>) -> io::Result<()> {
        let recreated = undelete(self.current(inode), self.current(&entry.directory), &entry.name)?;
        self.recreated.extend(recreated.map(|backing| (inode.key, backing)));
        Ok(())
    }

    fn current<'a>(&'a self, inode: &'a Inode) -> &'a BackingFile {
        self.recreated.get(&inode.key).unwrap_or(&inode.backing)
    }

    fn path(&self, entry: &EntryName) -> PathBuf {
        self.current(&entry.directory).location().join(&entry.name)
    }
}
