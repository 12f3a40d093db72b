//! Reads user-supplied files up to a size limit. `docs/reference/files.md` lists the limits.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use checkers::formats::charset;

/// The limit for suite files, target files, certificates, keys and passwords, in MiB.
pub const CONFIG_MIB: u64 = 4;

/// Reads the contents of a file or pipe.
///
/// # Errors
/// Fails on an I/O error, or with [`ErrorKind::FileTooLarge`] if the limit is exceeded.
pub fn read(path: &Path, limit_mib: u64) -> io::Result<Vec<u8>> {
    let (file, limit) = (File::open(path)?, limit_mib << 20);
    let mut bytes = Vec::new();
    // Pipes and devices report no size, so the read has its own bound.
    if file.metadata()?.len() > limit || file.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        let reason = format!(
            "the file exceeds the limit of {limit_mib} MiB; check the path, or make the file smaller"
        );
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// Like [`read`], but decodes text in any form that [`charset::decode`] accepts.
///
/// # Errors
/// Fails like [`read`], or with [`ErrorKind::InvalidData`] if the encoding is unsupported.
pub fn read_text(path: &Path, limit_mib: u64) -> io::Result<String> {
    let mut text = Vec::new();
    charset::decode(io::Cursor::new(read(path, limit_mib)?))?.read_to_end(&mut text)?;
    String::from_utf8(text).map_err(|error| {
        let line = error.as_bytes()[..error.utf8_error().valid_up_to()].split(|byte| *byte == b'\n').count();
        io::Error::new(
            ErrorKind::InvalidData,
            format!("line {line} is not UTF-8 text; save the file as UTF-8"),
        )
    })
}
