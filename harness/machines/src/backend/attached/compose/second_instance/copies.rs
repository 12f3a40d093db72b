//! The shell commands that give a second instance the same files as a private copy has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::Inseparable;
use crate::backend::attached::compose::binds::{is_copyable, is_written, source_of};
use crate::backend::attached::compose::data::{Fate, Sieve};
use crate::backend::attached::compose::files::{Files, mounts};

/// The directory of the copies, for both the shell and Compose. Neither goes on without the variable.
pub(super) const ROOT: &str = "${STEPS_FILES:?}";
const MAKE_ROOT: &str = r#"export STEPS_FILES="$(mktemp -d)""#;
const MAX_VISITS: usize = 200_000;
/// Longer commands are not read before they are run.
const MAX_NAMED_ENTRIES: usize = 100;

/// What lies in a bind mount.
#[derive(Default)]
struct Contents {
    kept: BTreeSet<PathBuf>,
    emptied: Vec<PathBuf>,
    /// The directories that have data somewhere below them.
    mixed: BTreeSet<PathBuf>,
}

impl Contents {
    fn of(source: &Path, sieve: &Sieve) -> Result<Self, Inseparable> {
        let mut contents = Contents::default();
        let mut visits = 0;
        let walked = sieve.walk(source, |path, _, fate| {
            match fate {
                Fate::Kept => drop(contents.kept.insert(path.to_owned())),
                Fate::Emptied => contents.emptied.push(path.to_owned()),
                Fate::Omitted => {}
            }
            if fate != Fate::Kept {
                let above = path.ancestors().skip(1).take_while(|dir| dir.starts_with(source));
                contents.mixed.extend(above.map(Path::to_owned));
            }
            visits += 1;
            Ok(visits < MAX_VISITS)
        });
        if walked.is_err() || visits == MAX_VISITS {
            return Err(Inseparable::Mount(source.to_owned()));
        }
        Ok(contents)
    }

    /// Returns the entries of each mixed directory that can be copied whole.
    fn whole_entries(&self) -> BTreeMap<&Path, Vec<&Path>> {
        let mut entries = BTreeMap::from_iter(self.mixed.iter().map(|dir| (dir.as_path(), Vec::new())));
        for path in self.kept.difference(&self.mixed) {
            if let Some(siblings) = path.parent().and_then(|dir| entries.get_mut(dir)) {
                siblings.push(path.as_path());
            }
        }
        entries
    }
}

/// Replaces each directory that has only data by a volume. Unlike the user, the engine may remove a server's files.
pub(super) fn replace_data_by_volumes(project: &mut Json, sieve: &Sieve) -> Result<(), Inseparable> {
    let binds = Vec::from_iter(mounts(project).map(|(_, mount)| mount).filter(|mount| is_copyable(mount)));
    let all = BTreeSet::from_iter(binds.iter().map(|mount| source_of(mount)));
    let written = BTreeSet::from_iter(binds.iter().filter(|it| is_written(it)).map(|it| source_of(it)));
    // A volume has the owner that the image has at its place, and another `user` could not write to it.
    let of_users = mounts(project).filter(|(service, _)| !project["services"][service]["user"].is_null());
    let of_users = BTreeSet::from_iter(of_users.map(|(_, mount)| source_of(mount)));
    for (number, source) in written.difference(&of_users).enumerate() {
        let is_nested =
            |other: &PathBuf| other != source && (other.starts_with(source) || source.starts_with(other));
        if source.is_file() || all.iter().any(is_nested) {
            continue;
        }
        if Contents::of(source, sieve)?.kept.iter().any(|path| path != source) {
            continue;
        }
        let key = format!("emptied.{number}");
        project["volumes"][&key] = json!({});
        let services = project["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut());
        let mounts = services.filter_map(|service| service.get_mut("volumes")?.as_array_mut()).flatten();
        for mount in mounts.filter(|mount| is_copyable(mount) && source_of(mount) == *source) {
            let is_read_only = mount["read_only"] == true;
            *mount = json!({"type": "volume", "source": key, "target": mount["target"], "read_only": is_read_only});
        }
    }
    Ok(())
}

/// Returns the commands that make the copies of `files`, or none if there is nothing to copy.
pub(super) fn commands(files: &Files, sieve: &Sieve) -> Result<Vec<String>, Inseparable> {
    let parents = BTreeSet::from_iter(files.copies.values().filter_map(|place| place.parent()));
    if parents.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = vec![MAKE_ROOT.to_owned()];
    lines.extend(parents.into_iter().map(|dir| format!("mkdir {}", below_root(dir))));
    for (source, place) in &files.copies {
        lines.extend(copy(source, place, &Contents::of(source, sieve)?)?);
    }
    Ok(lines)
}

fn copy(source: &Path, place: &Path, contents: &Contents) -> Result<Vec<String>, Inseparable> {
    let place_of = |path: &Path| below_root(&place.join(path.strip_prefix(source).unwrap_or(path)));
    if contents.kept.contains(source) && contents.mixed.is_empty() {
        return Ok(vec![format!("cp -a {} {}", quoted(source), place_of(source))]);
    }
    let whole = contents.whole_entries();
    if whole.len() + whole.values().flatten().count() + contents.emptied.len() > MAX_NAMED_ENTRIES {
        return Err(Inseparable::Mount(source.to_owned()));
    }
    // The user of a container must be able to write. No other user of the host can enter the root.
    let mut lines = Vec::new();
    for (dir, entries) in whole {
        lines.push(format!("mkdir -m 777 {}", place_of(dir)));
        let names =
            Vec::from_iter(entries.iter().filter_map(|it| it.file_name()).map(|it| quoted(it.as_ref())));
        if !names.is_empty() {
            lines.push(format!("(cd {} && cp -a -- {} {})", quoted(dir), names.join(" "), place_of(dir)));
        }
    }
    for path in &contents.emptied {
        let make = if path.is_dir() { "mkdir -m 777" } else { "install -m 666 /dev/null" };
        lines.push(format!("{make} {}", place_of(path)));
    }
    Ok(lines)
}

pub(super) fn removal() -> String {
    format!(r#"rm -rf "{ROOT}" || echo "only root can remove the rest of $STEPS_FILES""#)
}

fn below_root(place: &Path) -> String {
    format!("\"{ROOT}\"/{}", quoted(place.components().as_path()))
}

fn quoted(path: &Path) -> String {
    // Only a NUL byte cannot be quoted, and no path has one.
    shlex::try_quote(&path.to_string_lossy()).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;
    use crate::backend::docker::owner::Owner;

    #[test]
    fn the_commands_copy_code_and_settings_under_any_name_but_no_data() {
        let dir = tempfile::tempdir().unwrap();
        let own = [
            "app/-it's $(a).py",
            "app/lib/b.py",
            "app/pg/PG_VERSION",
            "app/dump.rdb",
            "data/dump.rdb",
            "s.conf",
        ];
        for name in own {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "1").unwrap();
        }
        let bind = |name: &str| json!({"type": "bind", "source": dir.path().join(name), "target": format!("/{name}")});
        let mut project = json!({"services": {
            "api": {"volumes": [bind("data"), bind("app"), bind("s.conf")]},
            "worker": {"volumes": [bind("data")]},
        }});
        let sieve = Sieve::of(&project);
        replace_data_by_volumes(&mut project, &sieve).unwrap();
        let data_of = |service: &str| &project["services"][service]["volumes"][0];
        assert_eq!(data_of("api")["type"], "volume");
        assert_eq!(data_of("api"), data_of("worker"));

        let files = Files::redirect(&mut project, Path::new(ROOT), &[], &Owner::default());
        let mut lines = commands(&files, &sieve).unwrap();
        lines.push(r#"find "$STEPS_FILES/copies" -mindepth 1 -printf '%P\n' | LC_ALL=C sort"#.to_owned());
        lines.extend([removal(), r#"test ! -e "$STEPS_FILES""#.to_owned()]);
        let ended = Command::new("sh").arg("-ec").arg(lines.join("\n")).output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
        let listed = String::from_utf8(ended.stdout).unwrap();
        assert_eq!(
            Vec::from_iter(listed.lines()),
            ["0", "0/-it's $(a).py", "0/lib", "0/lib/b.py", "0/pg", "1"]
        );
        assert!(own.iter().all(|name| dir.path().join(name).exists()));
    }
}
