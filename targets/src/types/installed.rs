//! Finds programs on this machine.

use std::path::{Path, PathBuf};

/// Returns whether a program exists. A name without a slash is looked up in `PATH`.
///
/// In a path, the name of one directory may end in `*`, which matches any text.
pub fn is_installed(program: &str) -> bool {
    if program.contains('/') {
        return !matches(program).is_empty();
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// Makes a relative program path absolute, so that it works from another directory. A bare name is
/// unchanged.
pub fn resolve_program(program: &str) -> String {
    match std::path::absolute(program) {
        Ok(path) if program.contains('/') => path.to_string_lossy().into_owned(),
        _ => program.to_owned(),
    }
}

/// Returns the existing paths that match, highest version first. One name in `pattern` may end in `*`.
pub(super) fn matches(pattern: &str) -> Vec<PathBuf> {
    let parts = pattern.split_once("*/").or_else(|| Some((pattern.strip_suffix('*')?, "")));
    let Some(((parent, start), rest)) = parts.and_then(|(front, rest)| Some((front.rsplit_once('/')?, rest)))
    else {
        return Vec::from_iter(Path::new(pattern).exists().then(|| pattern.into()));
    };
    let entries = std::fs::read_dir(format!("{parent}/")).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(start));
    let mut found: Vec<PathBuf> =
        entries.map(|entry| entry.path().join(rest)).filter(|it| it.exists()).collect();
    let version = |path: &Path| -> Vec<u64> {
        path.to_string_lossy().split(|c: char| !c.is_ascii_digit()).filter_map(|it| it.parse().ok()).collect()
    };
    found.sort_by(|a, b| (version(b), b).cmp(&(version(a), a)));
    found
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use crate::{NodeAddress, Program, TargetOptions};

    #[test]
    fn wildcard_matches_any_installed_version() {
        let dir = tempfile::tempdir().unwrap();
        let pattern = format!("{}/*/server", dir.path().display());
        std::fs::create_dir(dir.path().join("17")).unwrap();
        assert!(!is_installed(&pattern));
        File::create(dir.path().join("17/server")).unwrap();
        assert!(is_installed(&pattern));
    }

    #[test]
    fn relative_program_path_is_made_absolute() {
        let localhost = std::net::IpAddr::from([127, 0, 0, 1]);
        let node = NodeAddress { name: "n1".into(), peer: localhost, client: localhost, log: None };
        let cluster = std::slice::from_ref(&node);
        for (name, binary) in [("etcd", "old/etcd"), ("redis", "./redis-server"), ("redis", "redis-server")] {
            let target = crate::all().into_iter().find(|target| target.name() == name).unwrap();
            let options = vec![("binary".to_owned(), binary.to_owned())];
            let options = TargetOptions { options, nodes: 1, ..TargetOptions::default() };
            let spec = target.process(&node, cluster, Path::new("data"), &options).unwrap();
            let (Program::Path(program) | Program::Brought(program)) = spec.program else { panic!("{name}") };
            assert_eq!(program.is_absolute(), binary.contains('/'), "{program:?}");
        }
    }
}
