//! Collects this binary's shared libraries for machines that have different ones or none.
//!
//! The libraries are installed in a separate directory. The binary is started through its own dynamic
//! loader, which loads them from there.

use std::ffi::{CStr, c_int, c_void};
use std::io;
use std::path::{Path, PathBuf};

#[derive(Clone)]
pub(super) struct Library {
    /// The file name, without a directory.
    pub(super) name: String,
    pub(super) content: Vec<u8>,
}

/// Reads the libraries that this process has loaded, including the loader. A static binary has none.
///
/// # Errors
/// Fails if a file cannot be read.
pub(super) fn of_this_program() -> io::Result<Vec<Library>> {
    let read = |path: PathBuf| {
        let content = std::fs::read(&path)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Library { name, content })
    };
    loaded().into_iter().map(read).collect()
}

/// Returns the command that starts `program` with the libraries in `dir`, without arguments.
pub(super) fn start(program: &str, libraries: &[Library], dir: &str) -> Vec<String> {
    match libraries.iter().find(|library| is_loader(&library.name)) {
        None => vec![program.to_owned()],
        Some(loader) => {
            let loader = format!("{dir}/{}", loader.name);
            [loader.as_str(), "--library-path", dir, program].map(str::to_owned).to_vec()
        }
    }
}

/// Recognizes loaders such as `ld-linux-x86-64.so.2`, `ld-musl-x86_64.so.1` and `ld64.so.2`. No other
/// library has this prefix.
fn is_loader(name: &str) -> bool {
    name.starts_with("ld")
}

/// Returns the paths of the libraries that this process has loaded.
fn loaded() -> Vec<PathBuf> {
    /// Called for each object in memory.
    extern "C" fn login(object: *mut libc::dl_phdr_info, _: usize, found: *mut c_void) -> c_int {
        // SAFETY: the loader passes a valid object, and `found` is the only pointer to the vector below.
        let (object, found) = unsafe { (&*object, &mut *found.cast::<Vec<PathBuf>>()) };
        if !object.dlpi_name.is_null() {
            // SAFETY: the loader's names are strings that live as long as their objects.
            let name = unsafe { CStr::from_ptr(object.dlpi_name) }.to_string_lossy();
            // Skip the executable, which has no name, and the vDSO, which has no path.
            if Path::new(&*name).is_absolute() {
                found.push(PathBuf::from(&*name));
            }
        }
        0
    }
    let mut found: Vec<PathBuf> = Vec::new();
    // SAFETY: `login` is called before this returns, with the vector as its last argument.
    unsafe { libc::dl_iterate_phdr(Some(login), (&raw mut found).cast()) };
    found
}
