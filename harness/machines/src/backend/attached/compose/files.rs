//! The files of a private copy: copies of its writable bind mounts, and the directories of its simulated disks.
//!
//! All lie in one volume of the run, and services mount them by their paths on the engine's machine. The engine then
//! removes them with the volume, whoever has come to own them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use super::binds::{is_copyable, is_written, source_of};
use super::data::{Fate, Sieve};
use super::hazards::is_foreign_volume;
use super::{entries, private};
use crate::backend::attached::AttachError;
use crate::backend::docker::owner::Owner;
use crate::backend::kubectl::{list, text};

pub(super) const DISKS: &str = "disks";
const COPIES: &str = "copies";
const MAX_BYTES: u64 = 512 << 20;

/// A service that gets a simulated disk.
pub(super) struct DiskUser {
    pub(super) service: String,
    pub(super) node: String,
    /// The paths at which its image declares volumes.
    pub(super) image_volumes: Vec<String>,
}

/// What the run's volume must contain. The paths are relative to it.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// The place of the copy of each file or directory of the user's.
    pub(super) copies: BTreeMap<PathBuf, PathBuf>,
    /// The value of `--without` that leaves each of them out.
    mounts: BTreeMap<PathBuf, String>,
    empty_dirs: Vec<PathBuf>,
    /// The nodes that have something on a disk.
    pub(super) disks: BTreeSet<String>,
}

/// Returns each mount of a project with the name of its service.
pub(super) fn mounts(project: &Json) -> impl Iterator<Item = (&String, &Json)> {
    entries(&project["services"])
        .flat_map(|(name, service)| list(&service["volumes"]).iter().map(move |it| (name, it)))
}

/// Returns whether a project has a bind mount to copy.
pub(super) fn has_writable_binds(project: &Json) -> bool {
    mounts(project).any(|(_, mount)| is_copyable(mount) && is_written(mount))
}

impl Files {
    /// Points the mounts of `project` into the run's volume, which the engine has at `root`.
    pub(super) fn redirect(project: &mut Json, root: &Path, disk_users: &[DiskUser], owner: &Owner) -> Files {
        let mut files = Files::default();
        files.place_copies(project, disk_users);
        let original = project.clone();
        for (name, _) in entries(&original["services"]) {
            let mut own = list(&original["services"][name]["volumes"]).to_vec();
            for mount in own.iter_mut().filter(|mount| is_copyable(mount)) {
                let source = source_of(mount);
                let copied =
                    files.copies.iter().find_map(|(from, to)| Some(to.join(source.strip_prefix(from).ok()?)));
                if let Some(copied) = copied {
                    mount["source"] = json!(root.join(copied).components().as_path());
                    // The engine chooses the propagation below its own directory.
                    mount["bind"] = json!({"create_host_path": true});
                }
            }
            own.extend(files.views_of_copies(&own, root));
            if let Some(user) = disk_users.iter().find(|user| user.service == *name) {
                files.move_volumes(user, &mut own, &original, project, root, owner);
            }
            project["services"][name]["volumes"] = Json::Array(own);
        }
        files
    }

    /// Returns the mounts that show the copies inside the read-only mounts of a service, in place of the real files.
    fn views_of_copies(&self, own: &[Json], root: &Path) -> Vec<Json> {
        let mut views = Vec::new();
        for outer in own.iter().filter(|mount| is_copyable(mount)) {
            // The engine cannot create a mount point in a read-only directory.
            for (from, to) in self.copies.iter().filter(|(from, _)| from.exists()) {
                let Ok(inside) = from.strip_prefix(source_of(outer)) else { continue };
                let target = Path::new(text(&outer["target"])).join(inside);
                let is_hidden = |other: &Json| {
                    let other = Path::new(text(&other["target"]));
                    target.starts_with(other)
                        && other.components().count() > Path::new(text(&outer["target"])).components().count()
                };
                if !own.iter().any(is_hidden) {
                    views.push(
                        json!({"type": "bind", "source": root.join(to), "target": target, "read_only": true}),
                    );
                }
            }
        }
        views
    }

    fn place_copies(&mut self, project: &Json, disk_users: &[DiskUser]) {
        let binds = Vec::from_iter(mounts(project).filter(|(_, mount)| is_copyable(mount)));
        let writable = binds.iter().filter(|(_, mount)| is_written(mount));
        // In this order, a directory comes before what it contains.
        for source in BTreeSet::from_iter(writable.map(|(_, mount)| source_of(mount))) {
            if self.copies.keys().any(|outer| source.starts_with(outer)) {
                continue;
            }
            let writers =
                binds.iter().filter(|(_, mount)| is_written(mount) && source_of(mount).starts_with(&source));
            let writers = BTreeSet::from_iter(writers.map(|(service, _)| *service));
            let only_user = disk_users.iter().find(|user| writers.contains(&user.service));
            let dir = match only_user.filter(|_| !source.is_file()) {
                Some(user) => {
                    self.disks.insert(user.node.clone());
                    Path::new(DISKS).join(&user.node)
                }
                None => PathBuf::from(COPIES),
            };
            let place = dir.join(self.copies.len().to_string());
            let own = binds.iter().filter(|(_, mount)| is_written(mount) && source_of(mount) == source);
            let own = own.map(|(service, mount)| format!("{service}:{}", text(&mount["target"])));
            self.mounts.insert(source.clone(), Vec::from_iter(own).join(","));
            self.copies.insert(source, place);
        }
    }

    /// Puts the volumes that a service writes on its disk. Those in memory stay there.
    fn move_volumes(
        &mut self,
        user: &DiskUser,
        own: &mut Vec<Json>,
        original: &Json,
        project: &mut Json,
        root: &Path,
        owner: &Owner,
    ) {
        let in_memory = list(&original["services"][&user.service]["tmpfs"]);
        for target in &user.image_volumes {
            let is_target =
                |path: &Json| text(path).split(':').next().map(Path::new) == Some(Path::new(target));
            if !own.iter().map(|mount| &mount["target"]).chain(in_memory).any(is_target) {
                own.push(json!({"type": "volume", "target": target}));
            }
        }
        for mount in own.iter_mut().filter(|mount| mount["type"] == "volume" && mount["read_only"] != true) {
            let place = format!("disk-{}", self.empty_dirs.len());
            // A named volume keeps its name, so that the steps which prepare it find it on the disk too.
            let name = mount["source"].as_str().map_or_else(|| place.clone(), str::to_owned);
            let has_place = !project["volumes"][&name]["driver_opts"].is_null();
            if has_place || is_foreign_volume(&original["volumes"][&name]) {
                continue;
            }
            let dir = Path::new(DISKS).join(&user.node).join(&place);
            // Unlike a bind mount, such a volume gets the files and the owner that the image has at its target.
            project["volumes"][&name] = json!({
                "name": format!("{}_{name}", private::project_name(owner)),
                "labels": owner.labels(),
                "driver_opts": {"type": "none", "o": "bind", "device": root.join(&dir)},
            });
            mount["source"] = json!(name);
            self.empty_dirs.push(dir);
            self.disks.insert(user.node.clone());
        }
    }

    /// Returns the contents of the volume as a tar archive.
    pub(super) fn archive(&self, sieve: &Sieve) -> Result<Vec<u8>, AttachError> {
        let mut archive = tar::Builder::new(Vec::new());
        archive.follow_symlinks(false);
        archive.sparse(false);
        let packing = |source| AttachError::local("pack the files of the copy", source);
        for dir in &self.empty_dirs {
            add_empty_dir(&mut archive, dir).map_err(packing)?;
        }
        for (source, place) in &self.copies {
            let added = match source.canonicalize() {
                Ok(source) => add_tree(&mut archive, &source, place, sieve),
                // The engine would create it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => add_empty_dir(&mut archive, place),
                Err(error) => Err(error),
            };
            added.map_err(|error| {
                let first_remedy = match sieve.keeps_data() {
                    true => "leave your data out with `data = \"empty\"` beside `compose` in the target file, or ",
                    false => "",
                };
                let mount = self.mounts.get(source).map_or("", String::as_str);
                AttachError::Refused(format!(
                    "cannot copy the writable bind mount {}: {error}; {first_remedy}put an empty volume in its place with \
                     `--without {}`",
                    source.display(),
                    shlex::try_quote(mount).unwrap_or_default()
                ))
            })?;
        }
        archive.into_inner().map_err(packing)
    }
}

fn add_empty_dir(archive: &mut tar::Builder<Vec<u8>>, place: &Path) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Directory);
    header.set_mode(0o755);
    header.set_size(0);
    archive.append_data(&mut header, place, io::empty())
}

fn add_tree(archive: &mut tar::Builder<Vec<u8>>, root: &Path, place: &Path, sieve: &Sieve) -> io::Result<()> {
    sieve.walk(root, |source, found, fate| {
        let place = PathBuf::from_iter(place.join(source.strip_prefix(root).unwrap_or(source)).components());
        match fate {
            Fate::Omitted => {}
            Fate::Emptied => {
                let mut header = tar::Header::new_gnu();
                header.set_metadata(found);
                header.set_size(0);
                archive.append_data(&mut header, place, io::empty())?;
            }
            Fate::Kept if archive.get_ref().len() as u64 + found.len() > MAX_BYTES => {
                return Err(io::Error::other(format!("the copies exceed {} MiB", MAX_BYTES >> 20)));
            }
            Fate::Kept if found.is_file() => add_file(archive, source, found, &place)?,
            Fate::Kept if found.is_dir() || found.is_symlink() => {
                archive.append_path_with_name(source, place)?;
            }
            // A socket of an earlier start has no content.
            Fate::Kept => {}
        }
        Ok(true)
    })
}

/// The user's instance may be writing, so the size in `found` may no longer hold.
fn add_file(
    archive: &mut tar::Builder<Vec<u8>>,
    source: &Path,
    found: &Metadata,
    place: &Path,
) -> io::Result<()> {
    let mut content = Vec::new();
    match File::open(source) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?.take(found.len()).read_to_end(&mut content)?,
    };
    let mut header = tar::Header::new_gnu();
    header.set_metadata(found);
    header.set_size(content.len() as u64);
    archive.append_data(&mut header, place, &content[..])
}
