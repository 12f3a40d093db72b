//! Installs the agent on a host, and keeps it there until another build replaces it.

use std::io::{self, Write};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::write::GzEncoder;
use ring::digest;
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::SshOptions;
use super::error::SshError;
use super::leftovers::remove_other_builds;
use super::session::{CommandResult, ExitStatus, Session};
use crate::backend::executable;
use crate::backend::libraries::{self, Library};
use crate::output;

/// The default directory for binaries and node files, relative to the user's home.
const INSTALL_DIR: &str = ".cache/stormglass";
/// The free space required in addition to the binary.
const EXTRA_SPACE_MB: u64 = 16;
/// The prefix that distinguishes the script's output from login banners.
const MARK: &str = "stormglass:";

/// The timeout for inspecting a host. `df` and `sudo` can hang on unreachable machines.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for one upload.
const STORE_LIMIT: Duration = Duration::from_secs(600);

/// Creates the installation directory and prints facts about the host. The arguments are the directory,
/// the binary's name, `sudo` if it is requested, and the binary's size.
const INSPECT: &str = r#"
mkdir -p "$1" && cd "$1" || exit 1
echo "stormglass:folder $(pwd -P)"
echo "stormglass:machine $(uname -s) $(uname -m)"
echo "stormglass:free $(df -Pk . | awk 'END { print $4 }')"
echo "stormglass:user $(id -u)"
command -v gzip >/dev/null && echo "stormglass:gzip yes"
touch .probe.$$ && chmod 700 .probe.$$ && ! test -x .probe.$$ && echo "stormglass:noexec yes"; rm -f .probe.$$
test -x "$2" && test "$(wc -c < "$2")" -eq "$4" && echo "stormglass:installed yes" &&
  "./$2" --version >/dev/null 2>&1 && echo "stormglass:runs yes"
set -- "$1" "$2" "$3" $SSH_CONNECTION; echo "stormglass:address $6"
if test "$3" = sudo && test "$(id -u)" != 0; then sudo -n true && echo "stormglass:sudo yes"; fi
exit 0"#;

/// Stores standard input as a file. A broken connection looks like the end of input, so the file is
/// renamed only if its size is right. The arguments are the directory, the file name, the size and the
/// command that decodes the input.
const STORE: &str = r#"
mkdir -p "$1" && cd "$1" || exit 1
t=$2.$$.part
$4 > "$t" && test "$(wc -c < "$t")" -eq "$3" && chmod 755 "$t" && mv -f "$t" "$2" && exit 0
rm -f "$t"; echo "only a part of it was stored" >&2; exit 1"#;

/// Checks that the binary runs, which fails if the host's C library is too old.
const TRY: &str = r#"exec "$@" --version"#;

/// A marker file that is written after all libraries.
const COMPLETE: &str = "complete";

/// The binary to install.
pub(super) struct Package {
    content: Bytes,
    /// The content in gzip format, once a host has needed it.
    compressed: OnceCell<Bytes>,
    /// The file name on the host, which is a hash of the content.
    name: String,
    /// The binary's architecture, or `None` if the user supplied the binary.
    machine: Option<&'static str>,
    /// The libraries to upload if the host's own are too old.
    libraries: Vec<Library>,
}

/// Describes the installation on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Installed {
    /// The absolute path of the installation directory.
    pub(super) dir: String,
    /// The command that starts the binary.
    pub(super) program: Vec<String>,
    /// Whether the command must run under `sudo`.
    pub(super) by_sudo: bool,
    /// The server address of the SSH connection, as the host sees it.
    pub(super) own_address: Option<IpAddr>,
}

impl Installed {
    /// Returns the command that runs the binary with these arguments.
    pub(super) fn command<'a>(&'a self, arguments: &[&'a str]) -> Vec<&'a str> {
        let sudo: &[&str] = if self.by_sudo { &["sudo", "-n"] } else { &[] };
        let program: Vec<&str> = self.program.iter().map(String::as_str).collect();
        [sudo, &program, arguments].concat()
    }
}

/// Returns the installation directory. A quoted `~` is not expanded, but commands start in the home
/// directory anyway.
pub(super) fn requested_dir(options: &SshOptions) -> &str {
    let given = options.folder.as_deref().map(|dir| dir.strip_prefix("~/").unwrap_or(dir));
    given.filter(|dir| !dir.is_empty()).unwrap_or(INSTALL_DIR)
}

/// Low, because the upload waits for the compression.
const COMPRESSION_LEVEL: u32 = 2;

/// Enough for a build with full debug information.
const MAX_PROGRAM_MIB: u64 = 2048;

impl Package {
    /// Reads the `named` binary, or else the running one. The libraries of a named binary are unknown,
    /// so it gets those of the running one only if `libraries` is true.
    pub(super) fn read(named: Option<&Path>, libraries: bool) -> Result<Self, SshError> {
        // This is the running binary, even if the file has been replaced on disk.
        let file = named.unwrap_or(Path::new("/proc/self/exe"));
        let content = targets::user_file::read(file, MAX_PROGRAM_MIB)
            .map_err(|source| SshError::Program { file: file.display().to_string(), source })?;
        let content = executable::strip(content);
        let unread = |source| SshError::Program { file: "a shared library".to_owned(), source };
        let libraries = match named {
            Some(_) if !libraries => Vec::new(),
            _ => libraries::of_this_program().map_err(unread)?,
        };
        let hash = digest::digest(&digest::SHA256, &content);
        Ok(Package {
            name: HEXLOWER.encode(&hash.as_ref()[..16]),
            content: content.into(),
            compressed: OnceCell::new(),
            machine: named.is_none().then_some(std::env::consts::ARCH),
            libraries,
        })
    }

    async fn compressed(&self) -> io::Result<Bytes> {
        let content = self.content.clone();
        let compress = move || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::new(COMPRESSION_LEVEL));
            encoder.write_all(&content)?;
            encoder.finish().map(Bytes::from)
        };
        self.compressed
            .get_or_try_init(|| async { tokio::task::spawn_blocking(compress).await? })
            .await
            .cloned()
    }
}

/// The parsed output of [`INSPECT`].
#[derive(Debug, Default, PartialEq, Eq)]
struct HostInfo {
    dir: String,
    machine: String,
    free_kb: u64,
    is_root: bool,
    is_installed: bool,
    runs: bool,
    has_sudo: bool,
    has_gzip: bool,
    is_noexec: bool,
    address: Option<IpAddr>,
    stderr: String,
}

impl HostInfo {
    fn read(output: &str) -> Self {
        let value = |name: &str| {
            let mut lines = output.lines().filter_map(|line| line.trim().strip_prefix(MARK));
            lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap_or_default().to_owned()
        };
        HostInfo {
            dir: value("folder"),
            machine: value("machine"),
            free_kb: value("free").parse().unwrap_or(u64::MAX),
            is_root: value("user") == "0",
            is_installed: value("installed") == "yes",
            runs: value("runs") == "yes",
            has_sudo: value("sudo") == "yes",
            has_gzip: value("gzip") == "yes",
            is_noexec: value("noexec") == "yes",
            // An IPv6 address may have a zone suffix.
            address: value("address").split('%').next().and_then(|address| address.parse().ok()),
            stderr: String::new(),
        }
    }
}

/// Checks a host and uploads the binary if it is missing. Also uploads the libraries if the binary needs
/// them or the options request them.
///
/// # Errors
/// Fails if the host lacks space, has another architecture, denies `sudo` or disconnects. No process
/// remains on the host.
pub(super) async fn install(
    session: &Session,
    package: &Package,
    options: &SshOptions,
) -> Result<Installed, SshError> {
    let host = session.host.to_string();
    let requested = options.folder.clone().unwrap_or_else(|| format!("~/{INSTALL_DIR}"));
    let mut uploader = Uploader { session, package, dir: requested };
    if let Err(error) = remove_other_builds(session, requested_dir(options), &package.name).await {
        tracing::warn!(%error, "cannot remove the binaries of other builds");
    }
    let found = uploader.inspect(options).await?;
    uploader.dir = found.dir;
    if options.sudo && !found.is_root && !found.has_sudo {
        return Err(SshError::NoSudo { host, said: found.stderr });
    }
    if let Some(machine) = package.machine.filter(|machine| found.machine != format!("Linux {machine}")) {
        return Err(SshError::Machine { host, theirs: found.machine, ours: format!("Linux {machine}") });
    }
    if found.is_noexec {
        return Err(SshError::NoExec { host, folder: uploader.dir });
    }
    if !found.is_installed {
        let (free_mb, needed_mb) =
            (found.free_kb >> 10, (package.content.len() as u64 >> 20) + EXTRA_SPACE_MB);
        if free_mb < needed_mb {
            return Err(SshError::NoRoom { host, folder: uploader.dir, free_mb, needed_mb });
        }
        uploader.upload_binary(found.has_gzip).await?;
    }
    let plain = vec![format!("{}/{}", uploader.dir, package.name)];
    let runs = found.runs || uploader.succeeds(TRY, &plain).await?;
    let program =
        if runs && !options.libraries { plain } else { uploader.upload_libraries(&plain[0]).await? };
    Ok(Installed {
        program,
        by_sudo: options.sudo && !found.is_root,
        own_address: found.address,
        dir: uploader.dir,
    })
}

struct Uploader<'a> {
    session: &'a Session,
    package: &'a Package,
    dir: String,
}

impl Uploader<'_> {
    fn failed(&self, reason: String) -> SshError {
        SshError::Install {
            host: self.session.host.to_string(),
            reason,
            copy: format!("{}/{}.*.part", self.dir, self.package.name),
        }
    }

    async fn run(
        &self,
        script: &str,
        arguments: &[&str],
        input: Bytes,
        limit: Duration,
        what: &str,
    ) -> Result<CommandResult, SshError> {
        match timeout(limit, self.session.run(script, arguments, input)).await {
            Ok(result) => result.map_err(|error| self.failed(error.to_string())),
            Err(_) => Err(self.failed(format!("timed out after {} s{what}", limit.as_secs()))),
        }
    }

    async fn inspect(&self, options: &SshOptions) -> Result<HostInfo, SshError> {
        let (sudo, length) = (if options.sudo { "sudo" } else { "" }, self.package.content.len().to_string());
        let inspect = [requested_dir(options), &self.package.name, sudo, &length];
        let inspected = self
            .run(INSPECT, &inspect, Bytes::new(), INSPECT_TIMEOUT, " while checking disk space and sudo")
            .await?;
        if inspected.end != ExitStatus::Code(0) {
            return Err(self.failed(inspected.describe()));
        }
        Ok(HostInfo { stderr: inspected.describe(), ..HostInfo::read(&inspected.output) })
    }

    async fn upload_binary(&self, has_gzip: bool) -> Result<(), SshError> {
        let Package { name, content, .. } = self.package;
        let (input, decoder) = match has_gzip {
            true => {
                (self.package.compressed().await.map_err(|error| self.failed(error.to_string()))?, "gzip -d")
            }
            false => (content.clone(), "cat"),
        };
        output::err(format_args!(
            "uploading Stormglass to {} ({:.1} MB)",
            self.session.host,
            input.len() as f64 / 1e6
        ));
        self.send(&[&self.dir, name, &content.len().to_string(), decoder], input).await
    }

    async fn store(&self, dir: &str, name: &str, content: Bytes) -> Result<(), SshError> {
        self.send(&[dir, name, &content.len().to_string(), "cat"], content).await
    }

    async fn send(&self, arguments: &[&str], input: Bytes) -> Result<(), SshError> {
        let stored = self.run(STORE, arguments, input, STORE_LIMIT, "").await?;
        if stored.end == ExitStatus::Code(0) { Ok(()) } else { Err(self.failed(stored.describe())) }
    }

    async fn succeeds(&self, script: &str, words: &[String]) -> Result<bool, SshError> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Ok(self.run(script, &words, Bytes::new(), INSPECT_TIMEOUT, "").await?.end == ExitStatus::Code(0))
    }

    /// Uploads the libraries if needed and returns the command that starts `program` with them.
    async fn upload_libraries(&self, program: &str) -> Result<Vec<String>, SshError> {
        let dir = format!("{program}.libraries");
        if !self.succeeds(r#"test -e "$1""#, &[format!("{dir}/{COMPLETE}")]).await? {
            for library in &self.package.libraries {
                self.store(&dir, &library.name, library.content.clone().into()).await?;
            }
            self.store(&dir, COMPLETE, Bytes::new()).await?;
        }
        Ok(libraries::start(program, &self.package.libraries, &dir))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_login_banner() {
        let output = "Welcome!\nstormglass:folder /home/me/.cache/stormglass\nstormglass:machine Linux x86_64\n\
                      stormglass:free 2048\nstormglass:user 1000\nstormglass:address fe80::1%eth0\n\
                      stormglass:sudo yes\n";
        let found = HostInfo::read(output);
        assert_eq!(
            (found.dir.as_str(), found.machine.as_str()),
            ("/home/me/.cache/stormglass", "Linux x86_64")
        );
        assert_eq!(
            (found.free_kb, found.is_root, found.is_installed, found.has_sudo),
            (2048, false, false, true)
        );
        assert_eq!(found.address, Some("fe80::1".parse().unwrap()));
    }
}
