//! An independent model of what may survive a power failure.
//!
//! The disk undoes the lost changes. The model instead decides which steps must survive and replays them
//! in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use harness::disk::{NameRule, PowerFailure};

/// The unit of atomic writes.
const SECTOR: usize = 512;
const PAGE: usize = 4096;

/// Identifies a file or directory by the step that created it. The root is 0.
pub type Id = usize;
/// A name in a directory.
pub type Entry = (Id, &'static str);

/// A file system operation.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Create { at: Entry, id: Id, directory: bool },
    Link { at: Entry, id: Id },
    Remove { at: Entry, id: Id },
    Rename { from: Entry, to: Entry, id: Id, replaced: Option<Id> },
    Exchange { first: Entry, second: Entry },
    Write { id: Id, at: usize, length: usize, byte: u8 },
    Resize { id: Id, to: usize },
    Fsync { id: Id },
    Fdatasync { id: Id },
}

impl Step {
    fn entries(&self) -> Vec<Entry> {
        match *self {
            Step::Create { at, .. } | Step::Link { at, .. } | Step::Remove { at, .. } => vec![at],
            Step::Rename { from, to, .. } => vec![from, to],
            Step::Exchange { first, second } => vec![first, second],
            Step::Write { .. } | Step::Resize { .. } | Step::Fsync { .. } | Step::Fdatasync { .. } => vec![],
        }
    }

    fn changes_content_of(&self, file: Id) -> bool {
        matches!(self, Step::Write { id, .. } | Step::Resize { id, .. } if *id == file)
    }
}

/// An in-memory file system.
#[derive(Clone, Debug, Default)]
pub struct FileSystem {
    pub directories: BTreeMap<Id, BTreeMap<&'static str, Id>>,
    pub files: BTreeMap<Id, Vec<u8>>,
}

/// A map from each path to the file's content, or to `None` for a directory.
pub type Tree = BTreeMap<PathBuf, Option<Vec<u8>>>;

impl FileSystem {
    pub fn new() -> Self {
        FileSystem { directories: BTreeMap::from([(0, BTreeMap::new())]), files: BTreeMap::new() }
    }

    fn after<'a>(steps: impl IntoIterator<Item = &'a Step>) -> Self {
        let mut model = FileSystem::new();
        steps.into_iter().for_each(|step| model.apply(step));
        model
    }

    fn names(&mut self, directory: Id) -> &mut BTreeMap<&'static str, Id> {
        self.directories.get_mut(&directory).expect("a surviving step's directory exists")
    }

    pub fn apply(&mut self, step: &Step) {
        match *step {
            Step::Create { at: (directory, name), id, directory: is_directory } => {
                self.names(directory).insert(name, id);
                if is_directory {
                    self.directories.insert(id, BTreeMap::new());
                } else {
                    self.files.entry(id).or_default();
                }
            }
            Step::Link { at: (directory, name), id } => {
                self.names(directory).insert(name, id);
                // The step that created the file may have been lost.
                self.files.entry(id).or_default();
            }
            Step::Remove { at: (directory, name), .. } => {
                self.names(directory).remove(name).expect("the removed entry exists");
            }
            Step::Rename { from, to, .. } => {
                let id = self.names(from.0).remove(from.1).expect("the renamed entry exists");
                self.names(to.0).insert(to.1, id);
            }
            Step::Exchange { first, second } => {
                let one = self.names(first.0)[first.1];
                let other = self.names(second.0).insert(second.1, one).expect("the exchanged entry exists");
                self.names(first.0).insert(first.1, other);
            }
            Step::Write { id, at, length, byte } => {
                let content = self.files.entry(id).or_default();
                content.resize(content.len().max(at + length), 0);
                content[at..at + length].fill(byte);
            }
            Step::Resize { id, to } => self.files.entry(id).or_default().resize(to, 0),
            Step::Fsync { .. } | Step::Fdatasync { .. } => {}
        }
    }

    /// Returns the files and directories whose metadata the step would change.
    fn changed_by(&self, step: &Step) -> Vec<Id> {
        let mut changed = Vec::new();
        for (directory, name) in step.entries() {
            changed.push(directory);
            changed.extend(self.directories[&directory].get(name));
        }
        if let Step::Create { id, .. }
        | Step::Link { id, .. }
        | Step::Write { id, .. }
        | Step::Resize { id, .. } = step
        {
            changed.push(*id);
        }
        changed
    }

    /// Returns every reachable path and its file.
    pub fn paths(&self) -> Vec<(PathBuf, Id)> {
        let mut found = vec![(PathBuf::new(), 0)];
        let mut at = 0;
        while let Some((path, id)) = found.get(at).cloned() {
            let inside = self.directories.get(&id).into_iter().flatten();
            found.extend(inside.map(|(name, id)| (path.join(name), *id)));
            at += 1;
        }
        found
    }

    fn tree(&self) -> Tree {
        self.paths().into_iter().map(|(path, id)| (path, self.files.get(&id).cloned())).collect()
    }

    /// Whether `inside` is `directory` or somewhere in it.
    pub fn contains(&self, directory: Id, inside: Id) -> bool {
        let within = |id| self.directories.get(&id).into_iter().flatten().map(|(_, id)| *id);
        directory == inside || within(directory).any(|id| self.contains(id, inside))
    }
}

/// The changes that must survive a power failure.
#[derive(Clone, Debug, Default)]
pub struct Durable {
    /// The synced steps and their dependencies.
    pub steps: BTreeSet<usize>,
    /// The journal was committed before this step.
    journal: usize,
}

impl Durable {
    fn has(&self, step: usize) -> bool {
        self.steps.contains(&step)
    }
}

/// Determines which steps must survive.
pub fn durable(steps: &[Step], rule: NameRule) -> Durable {
    let mut durable = Durable::default();
    let mut directories = BTreeSet::from([0]);
    let mut blocks = Blocks::default();
    let mut files = FileSystem::new();
    let mut changed = BTreeSet::new();
    for (now, step) in steps.iter().enumerate() {
        if let Step::Create { id, directory: true, .. } = step {
            directories.insert(*id);
        }
        blocks.apply(step);
        changed.extend(files.changed_by(step));
        files.apply(step);
        let (synced, whole) = match step {
            Step::Fsync { id } => (id, true),
            Step::Fdatasync { id } => (id, false),
            _ => continue,
        };
        let is_directory = directories.contains(synced);
        let allocates = blocks.delayed.remove(synced) || blocks.uncommitted.contains(synced);
        let has_metadata = (is_directory || whole) && changed.contains(synced);
        let commits = rule == NameRule::Journaled && (allocates || has_metadata);
        if commits {
            durable.journal = now;
            blocks.uncommitted.clear();
            changed.clear();
        }
        let mut wanted: Vec<usize> = (0..now)
            .filter(|earlier| {
                let step = &steps[*earlier];
                let in_journal = !step.entries().is_empty() || matches!(step, Step::Resize { .. });
                let inside = step.entries().iter().any(|entry| entry.0 == *synced);
                let creates = matches!(step, Step::Create { id, .. } if id == synced);
                (commits && in_journal)
                    || (is_directory && (inside || creates))
                    || (!is_directory && step.changes_content_of(*synced))
            })
            .collect();
        while let Some(step) = wanted.pop() {
            if durable.steps.insert(step) {
                wanted.extend(
                    (0..step).filter(|earlier| !durable.has(*earlier) && needs(steps, step, *earlier)),
                );
            }
        }
    }
    durable
}

/// Tracks block allocation, because fdatasync commits the journal unless data was only overwritten.
#[derive(Debug, Default)]
struct Blocks {
    /// Size and written blocks of each file.
    files: BTreeMap<Id, (usize, BTreeSet<usize>)>,
    /// The files with uncommitted metadata.
    uncommitted: BTreeSet<Id>,
    /// The files whose writes get their blocks at the next sync.
    delayed: BTreeSet<Id>,
}

impl Blocks {
    fn apply(&mut self, step: &Step) {
        match *step {
            Step::Create { id, .. } => {
                self.uncommitted.insert(id);
            }
            Step::Resize { id, to } => {
                let (size, written) = self.files.entry(id).or_default();
                *size = to;
                written.retain(|block| block * PAGE < to);
                self.uncommitted.insert(id);
            }
            Step::Write { id, at, length, .. } => {
                let (size, written) = self.files.entry(id).or_default();
                let end = at + length;
                let new: Vec<usize> =
                    (at / PAGE..end.div_ceil(PAGE)).filter(|block| written.insert(*block)).collect();
                if end > *size || !new.is_empty() {
                    self.delayed.insert(id);
                }
                *size = end.max(*size);
            }
            _ => {}
        }
    }
}

/// Returns whether a directory change depends on an earlier one.
fn needs(steps: &[Step], later: usize, earlier: usize) -> bool {
    let (later_step, earlier_step) = (&steps[later], &steps[earlier]);
    let (later_entries, earlier_entries) = (later_step.entries(), earlier_step.entries());
    if later_entries.is_empty() || earlier_entries.is_empty() {
        return false;
    }
    let same_name = later_entries.iter().any(|entry| earlier_entries.contains(entry));
    let made_my_directory =
        matches!(earlier_step, Step::Create { id, .. } if later_entries.iter().any(|entry| entry.0 == *id));
    let gone = match later_step {
        Step::Remove { id, .. } => Some(*id),
        Step::Rename { replaced, .. } => *replaced,
        _ => None,
    };
    let inside_what_is_gone = gone.is_some_and(|gone| earlier_entries.iter().any(|entry| entry.0 == gone));
    let moves_a_directory = |step: usize| match &steps[step] {
        Step::Rename { id, .. } => FileSystem::after(&steps[..step]).directories.contains_key(id),
        Step::Exchange { .. } => true,
        _ => false,
    };
    same_name
        || made_my_directory
        || inside_what_is_gone
        || (moves_a_directory(later) && moves_a_directory(earlier))
}

/// Returns whether `found` is a possible outcome of `failure`.
pub fn allowed(failure: PowerFailure, steps: &[Step], durable: &Durable, found: &Tree) -> bool {
    let surviving =
        |until: usize| steps[..].iter().enumerate().filter(move |(at, _)| durable.has(*at) || *at < until);
    match failure {
        PowerFailure::LoseUnsynced => FileSystem::after(surviving(0).map(|(_, step)| step)).tree() == *found,
        PowerFailure::Torn => (0..=steps.len()).any(|end| {
            let whole = FileSystem::after(surviving(end).map(|(_, step)| step)).tree() == *found;
            whole
                || torn(steps.get(end).filter(|_| !durable.has(end))).into_iter().any(|part| {
                    let steps = surviving(end + 1).map(|(at, step)| if at == end { &part } else { step });
                    FileSystem::after(steps).tree() == *found
                })
        }),
        PowerFailure::Reordered => (0..=steps.len()).any(|end| reordered(steps, durable, end, found)),
    }
}

/// Returns the prefixes of a write that end at a sector boundary.
fn torn(step: Option<&Step>) -> Vec<Step> {
    let Some(&Step::Write { id, at, length, byte }) = step else { return vec![] };
    let ends = (at / SECTOR + 1..).map(|sector| sector * SECTOR).take_while(|end| *end < at + length);
    ends.map(|end| Step::Write { id, at, length: end - at, byte }).collect()
}

/// Returns whether names and sizes match a journal that ends at `end`, and each page matches one of its
/// past versions.
fn reordered(steps: &[Step], durable: &Durable, end: usize, found: &Tree) -> bool {
    let end = end.max(durable.journal);
    let survives = |at: usize| durable.has(at) || at < end;
    let names = steps.iter().enumerate().filter(|(at, step)| !step.entries().is_empty() && survives(*at));
    let model = FileSystem::after(names.map(|(_, step)| step));
    let paths = model.paths();
    paths.len() == found.len()
        && paths.iter().all(|(path, id)| match (found.get(path), model.directories.contains_key(id)) {
            (Some(None), true) => true,
            (Some(Some(content)), false) => content_fits(steps, durable, end, *id, content),
            _ => false,
        })
}

/// One version of a page.
#[derive(Clone, Debug)]
struct Page {
    bytes: Vec<u8>,
    /// The minimum file size if this version is on disk.
    reach: usize,
}

fn content_fits(steps: &[Step], durable: &Durable, end: usize, file: Id, content: &[u8]) -> bool {
    let mut sizes = BTreeSet::from([0]);
    // The versions of each page since its last fsync, in order.
    let blank = Page { bytes: vec![0; PAGE], reach: 0 };
    let mut pages = vec![vec![blank]; content.len().div_ceil(PAGE)];
    for (moment, step) in steps.iter().enumerate().filter(|(_, step)| step.changes_content_of(file)) {
        let in_journal = durable.has(moment) || moment < end;
        match *step {
            Step::Resize { to, .. } if in_journal => {
                sizes = BTreeSet::from([to]);
                for (number, page) in pages.iter_mut().enumerate() {
                    for was in page {
                        was.bytes[to.saturating_sub(number * PAGE).min(PAGE)..].fill(0);
                        was.reach = was.reach.min(to);
                    }
                }
            }
            // This resize was lost, so later writes have no blocks on disk.
            Step::Resize { .. } => break,
            Step::Write { at, length, byte, .. } => {
                let least = sizes.first().copied().unwrap_or_default();
                for number in at / PAGE..(at + length).div_ceil(PAGE) {
                    let (from, to) = (at.max(number * PAGE), (at + length).min((number + 1) * PAGE));
                    // After the end of the journal, writes cannot extend the file.
                    if in_journal {
                        sizes.extend((to > least).then_some(to));
                    }
                    let Some(page) = pages.get_mut(number) else { continue };
                    let mut now = page[page.len() - 1].clone();
                    now.bytes[from - number * PAGE..to - number * PAGE].fill(byte);
                    now.reach = if in_journal { now.reach.max(to) } else { now.reach };
                    if durable.has(moment) {
                        page.clear();
                    }
                    page.push(now);
                }
                if durable.has(moment) {
                    sizes = BTreeSet::from([least.max(at + length)]);
                }
            }
            _ => {}
        }
    }
    let fits = |number: usize, was: &Page| {
        let there = &content[number * PAGE..content.len().min((number + 1) * PAGE)];
        was.reach <= content.len() && was.bytes.starts_with(there)
    };
    sizes.contains(&content.len())
        && pages.iter().enumerate().all(|(number, page)| page.iter().any(|was| fits(number, was)))
}
