//! Protects the files of a run on real nodes, from its start until they are masked.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use machines::nodes::shelter::Shelter;
use machines::output;

use super::caretaker::{Caretaker, Files};
use super::deployed::KnownSecrets;
use super::starred;

/// How often the caretaker learns the secrets that the setup, a login or a container has added.
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);
const PRIVATE_KEY: &str = "PRIVATE KEY-----";

/// What protects the files of a run. The process has it before it enters the sandbox.
#[derive(Clone, Default)]
pub(crate) struct Precautions {
    /// Only a run that has or expects secrets has one.
    pub(crate) caretaker: Option<Arc<Caretaker>>,
    pub(crate) is_in_sandbox: bool,
    /// Whether servers on this machine may get files with the user's secrets.
    pub(crate) has_secret_files: bool,
}

/// Dropping it masks the files too.
pub(crate) struct Custody {
    nodes: PathBuf,
    shelter: Shelter,
    known: Arc<KnownSecrets>,
    caretaker: Option<Arc<Caretaker>>,
    updates: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
    is_released: bool,
}

impl Custody {
    /// `nodes` is relative to `run`, and must have the directory of each node.
    pub(crate) fn begin(
        run: &Path,
        nodes: &Path,
        known: KnownSecrets,
        precautions: &Precautions,
    ) -> io::Result<Self> {
        let run = std::path::absolute(run)?;
        let known = Arc::new(known);
        let mut custody = Custody {
            nodes: run.join(nodes),
            shelter: Shelter::open(&run.join(nodes), precautions.is_in_sandbox)?,
            known: Arc::clone(&known),
            caretaker: precautions.caretaker.clone(),
            updates: None,
            is_released: false,
        };
        let given = known.now();
        output::mask_with(Box::new(move |text| given.mask(text)));
        let mut temporary = None;
        if precautions.has_secret_files {
            let known = Arc::clone(&known);
            let has_secret = move |content: &[u8]| has_key(content) || known.all().are_in_settings(content);
            temporary = custody.shelter.divert(Box::new(has_secret))?;
        }
        if let Some(caretaker) = precautions.caretaker.clone() {
            caretaker.tell_files(Files {
                run,
                nodes: nodes.to_owned(),
                mode: custody.shelter.mode,
                temporary,
            });
            let mut told = known.all();
            caretaker.tell_secrets(&told);
            let (stop, stopped) = mpsc::channel();
            let update = move || {
                while stopped.recv_timeout(UPDATE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let all = known.all();
                    if all.values != told.values {
                        caretaker.tell_secrets(&all);
                        told = all;
                    }
                }
            };
            custody.updates =
                Some((stop, std::thread::Builder::new().name("secrets".to_owned()).spawn(update)?));
        }
        Ok(custody)
    }

    /// Puts a masked copy in the place of each file with a secret. The servers must have ended.
    pub(crate) fn collect(&mut self) -> io::Result<()> {
        let secrets = self.known.all();
        self.shelter.collect(|content| {
            (!has_key(content)).then(|| starred(content, secrets.find_in_settings(content)))
        })
    }

    /// Masks all files of the nodes, and lets those users read them who can read the rest of the run.
    fn release(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.is_released, true) {
            return Ok(());
        }
        if let Some((stop, thread)) = self.updates.take() {
            drop(stop);
            let _ = thread.join();
        }
        self.collect().and(self.known.all().mask_nodes(&self.nodes))?;
        let _ = fs::set_permissions(&self.nodes, Permissions::from_mode(self.shelter.mode));
        Ok(())
    }

    /// Masks the files of the nodes, in a run that has masked its other files. Otherwise the caretaker does that.
    pub(crate) fn end(mut self) -> io::Result<()> {
        self.release()?;
        self.caretaker.iter().for_each(|caretaker| caretaker.dismiss());
        Ok(())
    }
}

impl Drop for Custody {
    fn drop(&mut self) {
        if let Err(error) = self.release() {
            output::note(&format!("error: {error}"));
        }
    }
}

/// Returns whether a file has a private key. No copy of it is kept.
pub(crate) fn has_key(content: &[u8]) -> bool {
    String::from_utf8_lossy(content).contains(PRIVATE_KEY)
}
