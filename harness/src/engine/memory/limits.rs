//! Determines how much more memory this process may use.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};

/// Version 1 of cgroups writes "no limit" as a number above this.
const UNLIMITED: u64 = 1 << 60;

/// Returns the bytes left under the tightest limit, or `None` if there is no limit.
pub(crate) fn available() -> Option<u64> {
    under_rlimits().into_iter().chain(Cgroups::of_this_process().available()).min()
}

/// Returns the bytes left under `ulimit -v` and `ulimit -d`.
pub(super) fn under_rlimits() -> Option<u64> {
    let left = |(resource, used)| {
        let (limit, _) = getrlimit(resource).ok().filter(|(soft, _)| *soft != RLIM_INFINITY)?;
        let status = read_to_string("/proc/self/status").unwrap_or_default();
        Some(limit.saturating_sub(field(&status, used).unwrap_or(0) << 10))
    };
    [(Resource::RLIMIT_AS, "VmSize:"), (Resource::RLIMIT_DATA, "VmData:")].into_iter().filter_map(left).min()
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}

/// The cgroups with a memory limit that contain this process.
pub(super) struct Cgroups(Vec<Cgroup>);

struct Cgroup {
    limit: u64,
    stat: PathBuf,
    /// The fields of `stat` that count memory which the kernel cannot drop, unlike cached files.
    used: [&'static str; 2],
}

impl Cgroups {
    pub(super) fn of_this_process() -> Self {
        Self::below(Path::new("/sys/fs/cgroup"), &read_to_string("/proc/self/cgroup").unwrap_or_default())
    }

    fn below(mount: &Path, membership: &str) -> Self {
        let mut limited = Vec::new();
        for line in membership.lines() {
            let (root, path, file, used) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
                [_, "", path] => (mount.to_owned(), path, "memory.max", ["anon", "shmem"]),
                [_, "memory", path] => {
                    (mount.join("memory"), path, "memory.limit_in_bytes", ["total_rss", "total_shmem"])
                }
                _ => continue,
            };
            // A limit may be set on any ancestor, and a container sees its own cgroup as the root.
            for dir in Path::new(path.trim_start_matches('/')).ancestors().map(|dir| root.join(dir)) {
                let limit = read_to_string(dir.join(file)).ok().and_then(|text| text.trim().parse().ok());
                let limit = limit.filter(|limit| *limit < UNLIMITED);
                limited.extend(limit.map(|limit| Cgroup { limit, stat: dir.join("memory.stat"), used }));
            }
        }
        Cgroups(limited)
    }

    /// Returns the bytes left, minus a reserve for the kernel and for growth between two polls.
    pub(super) fn available(&self) -> Option<u64> {
        let left = |group: &Cgroup| {
            let stat = read_to_string(&group.stat).ok()?;
            let used: u64 = group.used.iter().filter_map(|name| field(&stat, name)).sum();
            let reserve = (group.limit / 4).min((32 << 20) + group.limit / 64);
            Some(group.limit.saturating_sub(used + reserve))
        };
        self.0.iter().filter_map(left).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_ancestor_counts_and_cached_files_do_not() {
        let mount = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("pod/memory.max", "4000\n"),
            ("pod/memory.stat", "anon 900\nfile 3000\nshmem 100\n"),
            ("pod/job/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "4000\n"),
            ("memory/memory.stat", "rss 1\ntotal_rss 3500\n"),
        ] {
            let path = mount.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let available = |membership| Cgroups::below(mount.path(), membership).available();
        assert_eq!(available("0::/pod/job\n"), Some(2000));
        assert_eq!(available("4:memory:/docker/1f\n0::/\n"), Some(0));
        assert_eq!(available("1:cpu:/pod\n0::/\n"), None);
    }
}
