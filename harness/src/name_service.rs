//! Looks up hosts and users in a statically linked binary.
//!
//! A static glibc still loads the modules that `nsswitch.conf` names. They bring a second glibc into the process,
//! which then crashes. So glibc gets only its built-in sources, and the machine's `getent` asks the others.
//!
//! `build.rs` has the linker route the lookups of all crates through the `__wrap_` functions. In a dynamically linked
//! binary, they add nothing. This file uses no crate, so that `ci/tests/test_package.py` can compile it alone.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::{env, fs, ptr};

const OTHER_DATABASES: [&CStr; 6] =
    [c"passwd", c"group", c"initgroups", c"shadow", c"services", c"protocols"];
const MAX_ANSWER_BYTES: u64 = 1 << 20;

/// What to ask about a host that glibc has not found. Unset if glibc has all of the machine's sources.
static HOST_FALLBACK: OnceLock<HostFallback> = OnceLock::new();

enum HostFallback {
    Getent(PathBuf),
    /// The machine has no `getent`, and may leave `localhost` to a module.
    Loopback,
}

/// `struct addrinfo` of getaddrinfo(3).
#[repr(C)]
struct AddressInfo {
    flags: c_int,
    family: c_int,
    socket_type: c_int,
    protocol: c_int,
    address_length: u32,
    address: *mut c_void,
    canonical_name: *mut c_char,
    next: *mut AddressInfo,
}

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    fn __real_getaddrinfo(
        name: *const c_char,
        service: *const c_char,
        hints: *const AddressInfo,
        found: *mut *mut AddressInfo,
    ) -> c_int;
    fn __real_getpwuid_r(
        uid: u32,
        user: *mut c_void,
        buffer: *mut c_char,
        size: usize,
        found: *mut *mut c_void,
    ) -> c_int;
    fn fgetpwent_r(
        file: *mut c_void,
        user: *mut c_void,
        buffer: *mut c_char,
        size: usize,
        found: *mut *mut c_void,
    ) -> c_int;
    fn fmemopen(bytes: *mut c_void, size: usize, mode: *const c_char) -> *mut c_void;
    fn fclose(file: *mut c_void) -> c_int;
}

/// Keeps a static glibc from loading modules. Call it before the first lookup and the first thread.
pub(crate) fn configure() {
    if !cfg!(target_feature = "crt-static") {
        return;
    }
    // glibc never reads the file again after this, even in another mount namespace.
    for database in OTHER_DATABASES {
        set_sources(database, c"files");
    }
    let settings = fs::read("/etc/nsswitch.conf").unwrap_or_default();
    let sources = match host_sources(&String::from_utf8_lossy(&settings))[..] {
        [] | ["files", "dns"] => c"files dns",
        ["files"] => c"files",
        ["dns"] => c"dns",
        ["dns", "files"] => c"dns files",
        _ => match HOST_FALLBACK.get_or_init(HostFallback::find) {
            // DNS could give another address than a module that comes before it.
            HostFallback::Getent(_) => c"files",
            HostFallback::Loopback => c"files dns",
        },
    };
    // If the file has a syntax error, a lookup crashes unless its sources are set here.
    set_sources(c"hosts", sources);
}

fn set_sources(database: &CStr, sources: &CStr) {
    // SAFETY: Both strings end with a zero, and no other thread is in a lookup.
    unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
}

/// Returns the words of the line `hosts:`, including its actions.
fn host_sources(settings: &str) -> Vec<&str> {
    let lines = settings.lines().filter_map(|line| line.trim_start().strip_prefix("hosts"));
    lines.flat_map(|line| line.trim_start().trim_start_matches(':').split_whitespace()).collect()
}

fn find_getent() -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths("/usr/bin:/bin").chain(env::split_paths(&path));
    dirs.map(|dir| dir.join("getent")).find(|file| file.is_absolute() && file.is_file())
}

/// Returns nothing for an unknown key.
fn ask(getent: &Path, database: &str, key: &str) -> Vec<u8> {
    let mut command = Command::new(getent);
    command.args([database, "--", key]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut answer = Vec::new();
    let Ok(mut child) = command.spawn() else { return answer };
    if let Some(output) = child.stdout.take() {
        let _ = output.take(MAX_ANSWER_BYTES).read_to_end(&mut answer);
    }
    // A process that reaps all its children may have taken the status, so only the output counts.
    let _ = child.wait();
    answer
}

impl HostFallback {
    fn find() -> Self {
        find_getent().map_or(Self::Loopback, Self::Getent)
    }

    fn addresses(&self, name: &str) -> Vec<CString> {
        match self {
            Self::Getent(getent) => {
                let answer = ask(getent, "ahosts", name);
                let text = String::from_utf8_lossy(&answer);
                let first_words = text.lines().filter_map(|line| line.split_whitespace().next());
                let mut addresses: Vec<_> = first_words.flat_map(CString::new).collect();
                // Each address has a line for each type of socket.
                addresses.dedup();
                addresses
            }
            Self::Loopback if is_localhost(name) => vec![c"127.0.0.1".into(), c"::1".into()],
            Self::Loopback => Vec::new(),
        }
    }
}

/// See RFC 6761, section 6.3.
fn is_localhost(name: &str) -> bool {
    let last_label = name.trim_end_matches('.').rsplit('.').next();
    last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
}

/// # Safety
/// The arguments are as for getaddrinfo(3).
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const AddressInfo,
    found: *mut *mut AddressInfo,
) -> c_int {
    // SAFETY: These are the caller's arguments.
    let mut status = unsafe { __real_getaddrinfo(name, service, hints, found) };
    let Some(fallback) = HOST_FALLBACK.get() else { return status };
    if status == 0 || name.is_null() {
        return status;
    }
    // SAFETY: A name that is not null ends with a zero.
    let name = unsafe { CStr::from_ptr(name) }.to_string_lossy();
    let mut end = found;
    for address in fallback.addresses(&name) {
        // SAFETY: `end` is `found`, or the last link of a list from glibc. `freeaddrinfo` frees each entry on its own,
        // so lists can be joined.
        unsafe {
            if __real_getaddrinfo(address.as_ptr(), service, hints, end) != 0 {
                continue;
            }
            while !(*end).is_null() {
                end = &raw mut (**end).next;
            }
        }
        status = 0;
    }
    status
}

/// # Safety
/// The arguments are as for getpwuid_r(3).
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getpwuid_r(
    uid: u32,
    user: *mut c_void,
    buffer: *mut c_char,
    size: usize,
    found: *mut *mut c_void,
) -> c_int {
    // SAFETY: These are the caller's arguments.
    let status = unsafe { __real_getpwuid_r(uid, user, buffer, size, found) };
    // SAFETY: That call always sets `found`.
    let is_known = !unsafe { ptr::read(found) }.is_null();
    if is_known || !cfg!(target_feature = "crt-static") {
        return status;
    }
    let Some(getent) = find_getent() else { return status };
    let mut line = ask(&getent, "passwd", &uid.to_string());
    if line.is_empty() {
        return status;
    }
    // SAFETY: `line` outlives the stream, and the entry points only into the caller's buffer.
    unsafe {
        let stream = fmemopen(line.as_mut_ptr().cast(), line.len(), c"r".as_ptr());
        if stream.is_null() {
            return status;
        }
        let parsed = fgetpwent_r(stream, user, buffer, size, found);
        fclose(stream);
        parsed
    }
}
