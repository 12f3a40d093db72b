//! The undo log of directories and attributes. Changes are applied immediately and logged until the journal is
//! committed or their directory is fsynced.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::attributes::Attribute;
use super::backing_file::{BackingFile, FileId};
use super::content::Journal;
use super::inode::Inode;
use super::survivors::Survivors;
use super::undelete::undelete;

/// The capacity of the log. When it is reached, all changes are committed, as with a full journal.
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

/// An atomic change to directory entries or to an attribute.
#[derive(Debug)]
pub(super) enum NameChange {
    /// An entry was created for a new file or a hard link.
    Added { entry: EntryName, inode: FileId, is_directory: bool },
    /// An entry was removed. The inode is kept so that the removal can be undone.
    Removed { entry: EntryName, inode: Arc<Inode> },
    /// An entry was renamed, possibly replacing another.
    Moved { from: EntryName, to: EntryName, inode: FileId, is_directory: bool, replaced: Option<Arc<Inode>> },
    /// Two names were exchanged.
    Exchanged { first: (EntryName, FileId), second: (EntryName, FileId) },
    /// An attribute was set or removed.
    Attribute { inode: Arc<Inode>, before: Attribute },
}

impl NameChange {
    /// Returns each affected entry with its inode before and after the change.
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
            NameChange::Attribute { .. } => return None.into_iter().chain(None),
        };
        Some(first).into_iter().chain(second)
    }

    /// Returns the inode that this change unlinked, if any.
    fn removed(&self) -> Option<&Arc<Inode>> {
        match self {
            NameChange::Removed { inode, .. } => Some(inode),
            NameChange::Moved { replaced, .. } => replaced.as_ref(),
            NameChange::Added { .. } | NameChange::Exchanged { .. } | NameChange::Attribute { .. } => None,
        }
    }

    /// Returns whether the change may have moved a directory into another.
    fn may_move_directory(&self) -> bool {
        match self {
            NameChange::Moved { is_directory, .. } => *is_directory,
            NameChange::Exchanged { .. } => true,
            NameChange::Added { .. } | NameChange::Removed { .. } | NameChange::Attribute { .. } => false,
        }
    }
}

/// The unsynced directory changes, oldest first.
#[derive(Debug)]
pub(super) struct Names {
    journal: Arc<Journal>,
    changes: VecDeque<(u64, NameChange)>,
    /// The files and directories whose metadata has changed since the last commit.
    changed: HashSet<FileId>,
}

impl Names {
    pub(super) fn new(journal: &Arc<Journal>) -> Self {
        Names { journal: Arc::clone(journal), changes: VecDeque::new(), changed: HashSet::new() }
    }

    pub(super) fn record(&mut self, change: NameChange) {
        if self.changes.len() == MAX_CHANGES {
            self.commit();
        }
        for (entry, before, after) in change.entries() {
            self.changed.insert(entry.directory.key);
            self.changed.extend(before.into_iter().chain(after));
        }
        if let NameChange::Attribute { inode, .. } = &change {
            self.note_change(inode.key);
        }
        self.changes.push_back((self.journal.next(), change));
    }

    /// Notes that an fsync of this file has to commit the journal.
    pub(super) fn note_change(&mut self, file: FileId) {
        self.changed.insert(file);
    }

    pub(super) fn has_changed(&self, file: FileId) -> bool {
        self.changed.contains(&file)
    }

    /// Makes all attributes durable. The rule of POSIX is applied only to names.
    pub(super) fn sync_attributes(&mut self) {
        self.changes.retain(|(_, change)| !matches!(change, NameChange::Attribute { .. }));
        self.changed.clear();
    }

    /// Commits the journal, which makes all changes to names and sizes so far durable.
    pub(super) fn commit(&mut self) {
        self.changes.clear();
        self.changed.clear();
        self.journal.commit();
    }

    pub(super) fn sequences(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|(sequence, _)| *sequence)
    }

    /// Describes each change. `shown` turns a backing path into text.
    pub(super) fn describe(&self, shown: &dyn Fn(&Path) -> String) -> Vec<String> {
        let path = |entry: &EntryName| shown(&entry.directory.backing.location().join(&entry.name));
        let describe = |(_, change): &(u64, NameChange)| match change {
            NameChange::Added { entry, .. } => format!("the creation of {}", path(entry)),
            NameChange::Removed { entry, .. } => format!("the deletion of {}", path(entry)),
            NameChange::Attribute { inode, before } => {
                format!("the {before} of {}", shown(&inode.backing.location()))
            }
            NameChange::Moved { from, to, .. }
            | NameChange::Exchanged { first: (from, _), second: (to, _) } => {
                format!("the rename of {} to {}", path(from), path(to))
            }
        };
        self.changes.iter().map(describe).collect()
    }

    /// Returns the unlinked inodes that a power failure may restore.
    pub(super) fn removed(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.changes.iter().filter_map(|(_, change)| change.removed())
    }

    /// Makes a directory's entries and the path to it durable, which is all that POSIX guarantees.
    pub(super) fn sync_directory(&mut self, directory: FileId) {
        let mut needed = Dependencies::default();
        needed.directories.insert(directory);
        needed.created.insert(directory);
        // A change depends only on older ones, so one backward pass finds all dependencies.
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

    /// Undoes the changes that do not survive, newest first, and makes the rest durable. Returns the
    /// paths that appeared, disappeared or now refer to a different file.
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

/// The changes that must become durable together with a synced directory.
#[derive(Debug, Default)]
struct Dependencies {
    /// All changes in these directories.
    directories: HashSet<FileId>,
    /// All changes of these names.
    names: HashSet<(FileId, OsString)>,
    /// The changes that created these directories.
    created: HashSet<FileId>,
    /// All directory moves. Undoing them out of order could move a directory into itself.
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
        // An entry cannot be restored into a directory that was durably removed.
        self.directories.extend(change.removed().filter(|inode| inode.is_directory).map(|inode| inode.key));
        self.moves |= change.may_move_directory();
    }
}

/// Undoes directory changes in the backing directory.
#[derive(Debug, Default)]
struct Undo {
    /// Replacements for files that had no links left and had to be recreated.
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
            NameChange::Attribute { inode, before } => before.restore(self.current(&inode)),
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
