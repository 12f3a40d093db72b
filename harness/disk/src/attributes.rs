//! Extended attributes, and the saved values with which a power failure undoes a change to any attribute.

use std::ffi::{CStr, CString, OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;

use nix::errno::Errno;
use nix::sys::stat::Mode;

use super::backing_file::{BackingFile, permissions};

/// The kernel's size limit for a value or a list of names.
const MAX_BYTES: usize = 64 << 10;

/// The value that an attribute of a file once had.
#[derive(Debug)]
pub(super) enum Attribute {
    Owner { user: u32, group: u32 },
    Permissions(Mode),
    Extended { name: OsString, value: Option<Vec<u8>> },
}

impl Attribute {
    pub(super) fn owner(file: &BackingFile) -> io::Result<Self> {
        let stat = file.stat()?;
        Ok(Attribute::Owner { user: stat.st_uid, group: stat.st_gid })
    }

    pub(super) fn permissions(file: &BackingFile) -> io::Result<Self> {
        Ok(Attribute::Permissions(permissions(&file.stat()?)))
    }

    pub(super) fn extended(name: &OsStr) -> impl FnOnce(&BackingFile) -> io::Result<Self> {
        move |file| Ok(Attribute::Extended { name: name.to_owned(), value: if_present(get(file, name))? })
    }

    pub(super) fn restore(&self, file: &BackingFile) -> io::Result<()> {
        match self {
            Attribute::Owner { user, group } => file.set_owner(Some(*user), Some(*group)),
            Attribute::Permissions(mode) => file.set_permissions(*mode),
            Attribute::Extended { name, value: Some(value) } => set(file, name, value, 0),
            Attribute::Extended { name, value: None } => if_present(remove(file, name)).map(drop),
        }
    }
}

impl std::fmt::Display for Attribute {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Attribute::Owner { .. } => f.write_str("owner"),
            Attribute::Permissions(_) => f.write_str("permissions"),
            Attribute::Extended { name, .. } => write!(f, "attribute {}", name.display()),
        }
    }
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::ENODATA) => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn get(file: &BackingFile, name: &OsStr) -> io::Result<Vec<u8>> {
    let (path, name) = (file.path(), CString::new(name.as_bytes())?);
    // SAFETY: both strings are NUL-terminated, and the length matches the buffer.
    read(|buffer| unsafe {
        libc::getxattr(path.as_ptr(), name.as_ptr(), buffer.as_mut_ptr().cast(), buffer.len())
    })
}

/// Returns the names of all attributes, each NUL-terminated.
pub(super) fn list(file: &BackingFile) -> io::Result<Vec<u8>> {
    let path = file.path();
    // SAFETY: the path is NUL-terminated, and the length matches the buffer.
    read(|buffer| unsafe { libc::listxattr(path.as_ptr(), buffer.as_mut_ptr().cast(), buffer.len()) })
}

pub(super) fn set(file: &BackingFile, name: &OsStr, value: &[u8], flags: i32) -> io::Result<()> {
    let (path, name) = (file.path(), CString::new(name.as_bytes())?);
    // SAFETY: both strings are NUL-terminated, and the length matches the value.
    let answer =
        unsafe { libc::setxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), flags) };
    Errno::result(answer)?;
    Ok(())
}

pub(super) fn remove(file: &BackingFile, name: &OsStr) -> io::Result<()> {
    let (path, name) = (file.path(), CString::new(name.as_bytes())?);
    // SAFETY: both strings are NUL-terminated.
    Errno::result(unsafe { libc::removexattr(path.as_ptr(), name.as_ptr()) })?;
    Ok(())
}

/// Copies the attributes in the `user` namespace.
pub(super) fn copy(from: &BackingFile, to: &BackingFile) -> io::Result<()> {
    let names = match list(from) {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => return Ok(()),
        names => names?,
    };
    for name in
        names.split_inclusive(|byte| *byte == 0).filter_map(|name| CStr::from_bytes_with_nul(name).ok())
    {
        if name.to_bytes().starts_with(b"user.") {
            let name = OsStr::from_bytes(name.to_bytes());
            set(to, name, &get(from, name)?, 0)?;
        }
    }
    Ok(())
}

fn read(call: impl Fn(&mut [u8]) -> isize) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; MAX_BYTES];
    let length = Errno::result(call(&mut buffer))?;
    buffer.truncate(length.unsigned_abs());
    // The undo log may keep the value.
    buffer.shrink_to_fit();
    Ok(buffer)
}
