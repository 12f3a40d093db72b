//! An in-memory directory that simulates I/O errors and power failures.
//!
//! Unsynced writes are in the page cache and survive a kill. A power failure loses any subset of their
//! sectors and directory entries, regardless of write order (Pillai et al., "All File Systems Are Not
//! Created Equal", OSDI 2014). A failed sync still marks the pages clean (Rebello et al., ATC 2020).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::storage::files::{Directory, File};

/// The unit of atomic writes. It is small so that each record spans several sectors.
const SECTOR: usize = 16;

/// A fault at one I/O step.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum IoFault {
    /// The process is killed before the step.
    Kill,
    /// The step fails once with this error number.
    Errno(i32),
}

/// Which unsynced writes survive a power failure.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Surviving {
    Nothing,
    Everything,
    /// A random subset, chosen by this seed.
    Some(u64),
}

/// Clones share one directory. [`SimDirectory::fork`] creates an independent copy.
#[derive(Debug, Clone, Default)]
pub struct SimDirectory(Arc<Mutex<State>>);

#[derive(Debug, Clone, Default)]
struct State {
    inodes: Vec<Inode>,
    names: BTreeMap<String, usize>,
    names_on_disk: BTreeMap<String, usize>,
    /// Unsynced directory changes, in order.
    renamed: Vec<Renamed>,
    /// The number of I/O steps attempted.
    steps: usize,
    /// The scheduled fault and the number of steps before it.
    fault: Option<(usize, IoFault)>,
    /// The fault that has occurred.
    triggered: Option<IoFault>,
    next_sync_fails: bool,
}

#[derive(Debug, Clone)]
struct Renamed {
    /// The old name, or `None` for a new file.
    from: Option<String>,
    to: String,
    inode: usize,
}

#[derive(Debug, Clone, Default)]
struct Inode {
    cached: Vec<u8>,
    on_disk: Vec<u8>,
    /// The sectors of `cached` that await write-back.
    dirty: BTreeSet<usize>,
    /// Whether the length awaits write-back.
    resized: bool,
}

impl SimDirectory {
    /// Returns an independent copy without a scheduled fault.
    pub fn fork(&self) -> Self {
        let state = State { steps: 0, fault: None, triggered: None, ..self.state().clone() };
        SimDirectory(Arc::new(Mutex::new(state)))
    }

    /// Schedules `fault` after the next `steps` I/O steps.
    pub fn inject_after(&self, steps: usize, fault: IoFault) {
        self.state().fault = Some((steps, fault));
    }

    pub fn fail_next_sync(&self) {
        self.state().next_sync_fails = true;
    }

    pub fn steps(&self) -> usize {
        self.state().steps
    }

    /// Clears all faults for a new process.
    pub fn restart(&self) {
        let mut state = self.state();
        (state.fault, state.triggered) = (None, None);
    }

    pub fn fail_power(&self, surviving: Surviving) {
        self.state().fail_power(surviving);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the lock is not poisoned")
    }
}

impl State {
    /// Counts an I/O step and fails it if a fault is due.
    fn step(&mut self) -> io::Result<()> {
        self.steps += 1;
        match &mut self.fault {
            Some((0, fault)) => self.triggered = Some(*fault),
            Some((steps, _)) => *steps -= 1,
            None => {}
        }
        match self.triggered {
            Some(IoFault::Kill) => Err(io::Error::other("the process is dead")),
            Some(IoFault::Errno(number)) if self.fault.take().is_some() => {
                Err(io::Error::from_raw_os_error(number))
            }
            _ => Ok(()),
        }
    }

    fn is_dead(&self) -> bool {
        self.triggered == Some(IoFault::Kill)
    }

    fn fail_power(&mut self, surviving: Surviving) {
        let mut rng = ChaCha8Rng::seed_from_u64(if let Surviving::Some(seed) = surviving { seed } else { 0 });
        let mut survives = || match surviving {
            Surviving::Nothing => false,
            Surviving::Everything => true,
            Surviving::Some(_) => rng.random(),
        };
        for renamed in std::mem::take(&mut self.renamed) {
            if survives() {
                renamed.apply(&mut self.names_on_disk);
            }
        }
        self.names = self.names_on_disk.clone();
        self.inodes.iter_mut().for_each(|inode| inode.fail_power(&mut survives));
    }
}

impl Renamed {
    fn apply(self, names: &mut BTreeMap<String, usize>) {
        self.from.map(|from| names.remove(&from));
        names.insert(self.to, self.inode);
    }
}

impl Inode {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if end > self.cached.len() {
            self.cached.resize(end, 0);
            self.resized = true;
        }
        self.cached[offset..end].copy_from_slice(bytes);
        self.dirty.extend(offset / SECTOR..end.div_ceil(SECTOR));
    }

    /// Marks everything clean. `survives` decides whether the length and each dirty sector reach the
    /// disk.
    fn write_back(&mut self, mut survives: impl FnMut() -> bool) {
        let resized = std::mem::take(&mut self.resized) && survives();
        let length = if resized { self.cached.len() } else { self.on_disk.len() };
        self.on_disk.resize(length, 0);
        for sector in std::mem::take(&mut self.dirty) {
            let start = sector * SECTOR;
            let end = (start + SECTOR).min(self.cached.len()).min(length);
            if survives() && start < end {
                self.on_disk[start..end].copy_from_slice(&self.cached[start..end]);
            }
        }
    }

    fn fail_power(&mut self, survives: impl FnMut() -> bool) {
        self.write_back(survives);
        self.cached.clone_from(&self.on_disk);
    }
}

impl Directory for SimDirectory {
    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        let mut state = self.state();
        state.step()?;
        Ok(state.names.get(name).map(|inode| state.inodes[*inode].cached.clone()))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        let mut state = self.state();
        state.step()?;
        let inode = match state.names.get(name) {
            Some(&inode) => {
                state.inodes[inode].cached.clear();
                state.inodes[inode].resized = true;
                inode
            }
            None => {
                let inode = state.inodes.len();
                state.inodes.push(Inode::default());
                state.names.insert(name.to_owned(), inode);
                state.renamed.push(Renamed { from: None, to: name.to_owned(), inode });
                inode
            }
        };
        Ok(Box::new(Open { directory: self.clone(), inode }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        state.step()?;
        let inode = *state.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        let renamed = Renamed { from: Some(from.to_owned()), to: to.to_owned(), inode };
        renamed.clone().apply(&mut state.names);
        state.renamed.push(renamed);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state();
        let done = state.step();
        if !state.is_dead() {
            let renamed = std::mem::take(&mut state.renamed);
            let lasting = renamed.into_iter().filter(|_| done.is_ok());
            lasting.for_each(|renamed| renamed.apply(&mut state.names_on_disk));
        }
        done
    }
}

#[derive(Debug)]
struct Open {
    directory: SimDirectory,
    inode: usize,
}

impl Open {
    fn write(&self, mut offset: usize, bytes: &[u8]) -> io::Result<()> {
        // A kill or a full disk can interrupt a write.
        for part in bytes.chunks(SECTOR) {
            let mut state = self.directory.state();
            state.step()?;
            state.inodes[self.inode].write(offset, part);
            offset += part.len();
        }
        Ok(())
    }
}

impl File for Open {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let end = self.directory.state().inodes[self.inode].cached.len();
        self.write(end, bytes)
    }

    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write(0, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut state = self.directory.state();
        let mut done = state.step();
        if std::mem::take(&mut state.next_sync_fails) {
            done = Err(io::Error::other("simulated disk error"));
        }
        if !state.is_dead() {
            state.inodes[self.inode].write_back(|| done.is_ok());
        }
        done
    }
}
