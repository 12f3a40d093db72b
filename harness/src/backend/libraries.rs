//! The shared libraries of this program, for machines that have others, or none.
//!
//! They lie in a folder of their own, and the program is started by its own loader, which looks for them
//! there alone.

use std::ffi::{CStr, c_int, c_void};
use std::io;
use std::path::{Path, PathBuf};

/// One of them.
#[derive(Clone)]
pub(super) struct Library {
    /// The name of its file.
    pub(super) name: String,
    pub(super) content: Vec<u8>,
}

/// Reads those that this program has loaded, the loader among them; none if it is static.
///
/// # Errors
/// When one of the files cannot be read.
pub(super) fn of_this_program() -> io::Result<Vec<Library>> {
    let read = |path: PathBuf| {
        let content = std::fs::read(&path)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Library { name, content })
    };
    loaded().into_iter().map(read).collect()
}

/// The words that start `program` with these libraries, which lie in `dir`; its arguments follow.
pub(super) fn start(program: &str, libraries: &[Library], dir: &str) -> Vec<String> {
    match libraries.iter().find(|library| is_loader(&library.name)) {
        None => vec![program.to_owned()],
        Some(loader) => {
            let loader = format!("{dir}/{}", loader.name);
            [loader.as_str(), "--library-path", dir, program].map(str::to_owned).to_vec()
        }
    }
}

/// `ld-linux-x86-64.so.2`, `ld-musl-x86_64.so.1`, `ld64.so.2`: every loader's name begins so, and no
/// other library's.
fn is_loader(name: &str) -> bool {
    name.starts_with("ld")
}

/// The libraries that this process has loaded, by the paths where it found them.
fn loaded() -> Vec<PathBuf> {
    /// Called for each object in memory.
    extern "C" fn login(object: *mut libc::dl_phdr_info, _: usize, found: *mut c_void) -> c_int {
        // SAFETY: the loader passes a valid object, and `found` is the vector below, which nobody else uses.
        let (object, found) = unsafe { (&*object, &mut *found.cast::<Vec<PathBuf>>()) };
        if !object.dlpi_name.is_null() {
            // SAFETY: the loader's names are strings that live as long as their objects.
            let name = unsafe { CStr::from_ptr(object.dlpi_name) }.to_string_lossy();
            // The program itself has no name, what the kernel maps has no path.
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
