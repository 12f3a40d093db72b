//! Metadata about a history's source file, and the rewrites that readers apply.

use super::{HAS_EXTRA, Head, History, NONE, OFFSET};
use crate::record::encoding::{EncodeError, ValueWriter};
use crate::record::event::Extra;

/// Facts about the file. Empty for a history that was built in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileInfo {
    pub(crate) lines: Lines,
    pub(crate) warnings: Vec<String>,
    pub(crate) key_field: bool,
    /// Whether the format writes 0 for a key that was never written, which the reader turns into nil.
    pub(crate) zero_is_unwritten: bool,
    /// Whether the file names no processes, so that the reader gave each operation its own.
    pub(crate) lacks_processes: bool,
}

/// The line of each event. Most files have one event per line, so consecutive lines are stored as one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines {
    /// The position and the line at which each run starts.
    runs: Vec<(u32, u32)>,
    events: usize,
    next_line: usize,
}

impl Lines {
    /// Adds `count` events on consecutive lines, starting at `line`.
    #[inline]
    pub(crate) fn push(&mut self, line: usize, count: usize) {
        if line != self.next_line {
            self.runs.push((self.events as u32, u32::try_from(line).unwrap_or(u32::MAX)));
        }
        self.events += count;
        self.next_line = line + count;
    }

    fn get(&self, position: usize) -> Option<usize> {
        let run = self.runs.partition_point(|(start, _)| *start as usize <= position).checked_sub(1)?;
        let (start, line) = self.runs[run];
        (position < self.events).then(|| line as usize + (position - start as usize))
    }
}

impl History {
    /// Returns the 1-based line on which the event at `position` starts, or `None` if the history was
    /// not read from a file.
    pub fn line(&self, position: usize) -> Option<usize> {
        self.file.lines.get(position)
    }

    /// Returns the reader's assumptions that can affect the verdict, such as sorting events by time.
    /// Show them to the user.
    pub fn warnings(&self) -> &[String] {
        &self.file.warnings
    }

    /// Whether the file had a `key` field, which the reader combined with the value into `[key, value]`.
    pub fn key_field(&self) -> bool {
        self.file.key_field
    }

    /// Marks this as a copy of `source` or of a part of it, which records no order that `source` lacks.
    #[doc(hidden)]
    #[must_use]
    pub fn copied_from(mut self, source: &History) -> Self {
        self.file.lacks_processes = source.file.lacks_processes;
        self
    }

    /// Marks this as a copy of all events of `source`, which may be a part of a history. Returns `None` if an
    /// initial state has added events to that.
    #[doc(hidden)]
    pub fn in_place_of(self, source: &History) -> Option<Self> {
        let copy = self.copied_from(source);
        if source.len().checked_sub(1).is_none_or(|last| source.origin(last) == last) {
            return Some(copy);
        }
        let origins = (0..source.len()).map(|position| source.origin(position) as u32);
        (!source.is_setup(0)).then(|| copy.part_from(origins.collect()))
    }

    /// Replaces each client value `[key, value]` by `value`, for a checker of a single object.
    #[must_use]
    pub fn without_keys(mut self) -> Self {
        let copied = self.rewrite_values(|history, position, writer| {
            let event = history.brief(position);
            let pair = event.value.as_pair().filter(|_| !event.process.is_nemesis());
            writer.copy(pair.map_or(event.value, |(_, value)| value));
            Ok(())
        });
        debug_assert!(copied.is_ok(), "copying a value cannot fail");
        self.file.key_field = false;
        self
    }

    /// The names of all functions and nodes.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(|name| name.as_str())
    }

    /// The client events that have an [`Extra`], with their positions.
    pub(crate) fn client_extras(&self) -> impl Iterator<Item = (usize, &Extra)> {
        let extras = self.extras.iter().map(|(position, extra)| (*position as usize, extra));
        extras.filter(|(position, _)| !self.heads[*position].process.is_nemesis())
    }

    /// Removes a field from [`Extra::other`] of all client events.
    pub(crate) fn remove_client_field(&mut self, name: &str) {
        self.extras.retain_mut(|(position, extra)| {
            let head = &mut self.heads[*position as usize];
            if head.process.is_nemesis() || extra.other.remove(name).is_none() || *extra != Extra::default() {
                return true;
            }
            head.packed &= !HAS_EXTRA;
            false
        });
        self.extras.shrink_to_fit();
    }

    /// Replaces the value of every event by the one that `write` writes for its position.
    pub(crate) fn rewrite_values(
        &mut self,
        write: impl Fn(&History, usize, &mut ValueWriter<'_>) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let mut values = Vec::with_capacity(self.values.len());
        let mut heads = Vec::with_capacity(self.len());
        for (position, head) in self.heads.iter().enumerate() {
            heads.push(head.with_value_at(values.len()));
            write(self, position, &mut ValueWriter::new(&mut values))?;
        }
        (self.heads, self.values) = (heads, values);
        Ok(())
    }

    /// Puts the events into `order`, a permutation of the positions that keeps each process's own order.
    pub(crate) fn reorder(&mut self, order: &[u32]) {
        let mut moved_to = vec![NONE; order.len()];
        let mut values = Vec::with_capacity(self.values.len());
        let mut heads = Vec::with_capacity(self.len());
        let mut lines = Lines::default();
        for (new, old) in order.iter().map(|old| *old as usize).enumerate() {
            moved_to[old] = new as u32;
            heads.push(self.heads[old].with_value_at(values.len()));
            values.extend_from_slice(self.brief(old).value.as_bytes());
            lines.push(self.line(old).unwrap_or(old + 1), 1);
        }
        let partner = |old: &u32| self.partner(*old as usize).map_or(NONE, |partner| moved_to[partner]);
        self.partners = order.iter().map(partner).collect();
        for (position, _) in &mut self.extras {
            *position = moved_to[*position as usize];
        }
        self.extras.sort_unstable_by_key(|(position, _)| *position);
        (self.heads, self.values, self.file.lines) = (heads, values, lines);
    }

    /// The time of the event at `position`, without the cost of decoding the event.
    #[inline]
    pub(crate) fn time_at(&self, position: usize) -> u64 {
        self.heads[position].time
    }
}

impl Head {
    fn with_value_at(self, offset: usize) -> Head {
        Head { packed: (self.packed & !OFFSET) | offset as u64, ..self }
    }
}
