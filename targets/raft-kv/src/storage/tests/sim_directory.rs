//! A directory in memory that fails and forgets all that a file system may.
//!
//! What a process wrote and did not sync is in the page cache: a kill leaves it there, a power
//! failure takes any part of it, sector by sector and name by name, whatever the order in which it
//! was written (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014). A sync that
//! fails takes the pages for clean all the same (Rebello et al., ATC 2020).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::storage::files::{Directory, File};

/// What reaches the disk as a whole or not at all. Smaller than a real one, so that each record
/// has several.
const SECTOR: usize = 16;

/// What happens at a step that was chosen for it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum IoFault {
    /// The process is killed before it.
    Kill,
    /// It fails, once, with this error number.
    Errno(i32),
}

/// What a power failure leaves of what was not synced.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Surviving {
    Nothing,
    Everything,
    /// Any part, drawn from this seed.
    Some(u64),
}

/// Clones are the same directory; [`SimDirectory::fork`] makes another one.
#[derive(Debug, Clone, Default)]
pub struct SimDirectory(Arc<Mutex<State>>);

#[derive(Debug, Clone, Default)]
struct State {
    inodes: Vec<Inode>,
    names: BTreeMap<String, usize>,
    names_on_disk: BTreeMap<String, usize>,
    /// Changes of names that are not synced, in order.
    renamed: Vec<Renamed>,
    /// Steps done or tried.
    steps: usize,
    /// What is to happen, and after how many steps.
    fault: Option<(usize, IoFault)>,
    /// What has happened.
    triggered: Option<IoFault>,
    next_sync_fails: bool,
}

#[derive(Debug, Clone)]
struct Renamed {
    /// The former name; none for a new file.
    from: Option<String>,
    to: String,
    inode: usize,
}

#[derive(Debug, Clone, Default)]
struct Inode {
    cached: Vec<u8>,
    on_disk: Vec<u8>,
    /// Sectors of `cached` that the kernel knows it has yet to write.
    dirty: BTreeSet<usize>,
    /// Whether that is so of the length.
    resized: bool,
}

impl SimDirectory {
    /// Another directory that is now as this one, and in which nothing is to happen.
    pub fn fork(&self) -> Self {
        let state = State { steps: 0, fault: None, triggered: None, ..self.state().clone() };
        SimDirectory(Arc::new(Mutex::new(state)))
    }

    /// After the next `steps`, `fault` strikes.
    pub fn inject_after(&self, steps: usize, fault: IoFault) {
        self.state().fault = Some((steps, fault));
    }

    pub fn fail_next_sync(&self) {
        self.state().next_sync_fails = true;
    }

    /// How many steps were done.
    pub fn steps(&self) -> usize {
        self.state().steps
    }

    /// Another process comes, to which nothing is to happen.
    pub fn restart(&self) {
        let mut state = self.state();
        (state.fault, state.triggered) = (None, None);
    }

    pub fn fail_power(&self, surviving: Surviving) {
        self.state().fail_power(surviving);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no test panics while it holds this")
    }
}

impl State {
    /// To be asked before each step.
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

    /// Takes everything for clean. On the disk are then those dirty sectors for which `survives`
    /// says so, and the length if it does.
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
        // A kill, or a disk that is full, may come in the middle.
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
            done = Err(io::Error::other("the disk is bad"));
        }
        if !state.is_dead() {
            state.inodes[self.inode].write_back(|| done.is_ok());
        }
        done
    }
}
