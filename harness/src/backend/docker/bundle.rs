//! What we bring into a container: the very program that runs now, and the libraries it needs, since the
//! container has its own, or none.

use std::io;

use sha2::{Digest, Sha256};

use crate::backend::libraries::{self, Library};

/// Where the kit lies in a container.
const INSTALL_DIR: &str = "/.stormglass";

/// The program, ready to be packed.
pub(super) struct AgentBundle {
    program: Vec<u8>,
    libraries: Vec<Library>,
}

impl AgentBundle {
    /// Reads the program and its libraries. Takes a moment: they have some ten megabytes.
    ///
    /// # Errors
    /// When one of the files cannot be read.
    pub(super) fn of_this_program() -> io::Result<Self> {
        Ok(AgentBundle {
            // The very file that runs now, even if it has been replaced on disk since.
            program: std::fs::read("/proc/self/exe")?,
            libraries: libraries::of_this_program()?,
        })
    }

    /// The words that start the program in a container; its arguments follow.
    pub(super) fn command(&self) -> Vec<String> {
        libraries::start(&format!("{INSTALL_DIR}/stormglass"), &self.libraries, INSTALL_DIR)
    }

    /// The kit as an archive, to be unpacked at the root of any container.
    pub(super) fn archive(&self) -> io::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(Vec::new());
        self.pack(&mut archive)?;
        archive.into_inner()
    }

    /// The files of an image that holds the kit and nothing else.
    pub(super) fn root_files(&self) -> io::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(Vec::new());
        add(&mut archive, "/etc/passwd", 0o644, b"root:x:0:0:root:/:/bin/sh\n")?;
        add(&mut archive, "/etc/group", 0o644, b"root:x:0:\n")?;
        add(&mut archive, "/tmp/", 0o1777, b"")?;
        self.pack(&mut archive)?;
        archive.into_inner()
    }

    fn pack(&self, archive: &mut tar::Builder<Vec<u8>>) -> io::Result<()> {
        add(archive, &format!("{INSTALL_DIR}/"), 0o755, b"")?;
        add(archive, &format!("{INSTALL_DIR}/stormglass"), 0o755, &self.program)?;
        for library in &self.libraries {
            add(archive, &format!("{INSTALL_DIR}/{}", library.name), 0o755, &library.content)?;
        }
        Ok(())
    }
}

/// Adds a file, or a folder if the path ends so. The same content makes the same archive.
fn add(archive: &mut tar::Builder<Vec<u8>>, path: &str, mode: u32, content: &[u8]) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(mode);
    header.set_size(content.len() as u64);
    header.set_entry_type(if path.ends_with('/') {
        tar::EntryType::Directory
    } else {
        tar::EntryType::Regular
    });
    archive.append_data(&mut header, path.trim_start_matches('/'), content)
}

/// A name for content: equal for equal content alone, for all that anybody knows.
pub(super) fn fingerprint(content: &[u8]) -> String {
    Sha256::digest(content).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}
