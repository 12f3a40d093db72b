//! Tests whether this machine supports disk faults.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use crate::disk::Disk;
use crate::error::DiskError;
use crate::fault::PowerFailure;

/// Mounts a disk on a temporary directory and checks that a power failure loses unsynced data. Call this
/// inside the sandbox.
///
/// # Errors
/// Returns the reason why disk faults are unavailable, with a remedy.
pub fn probe() -> Result<(), DiskError> {
    // The process ID is not unique, because it is the same in every sandbox.
    let path = std::env::temp_dir().join(format!("stormglass-disk-{:016x}", rand::random::<u64>()));
    let unusable = |source| DiskError::Directory { path: path.clone(), source };
    fs::create_dir(&path).map_err(unusable)?;
    let tried = check_data_loss(&path);
    let removed = fs::remove_dir_all(&path).map_err(unusable);
    tried.and(removed)
}

fn check_data_loss(path: &Path) -> Result<(), DiskError> {
    let disk = Disk::mount(path, 0)?;
    let file = path.join("file");
    let write = || -> io::Result<()> {
        let mut file = File::create(&file)?;
        file.write_all(b"kept")?;
        file.sync_all()?;
        File::open(path)?.sync_all()?;
        file.write_all(b", lost")
    };
    let unusable = |source| DiskError::Directory { path: path.to_owned(), source };
    write().map_err(unusable)?;
    disk.power_failure(PowerFailure::LoseUnsynced)?;
    match fs::read(&file).map_err(unusable)?.as_slice() {
        b"kept" => Ok(()),
        _ => {
            Err(DiskError::Mount(io::Error::other("a simulated power failure did not discard unsynced data")))
        }
    }
}
