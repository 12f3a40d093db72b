//! Finds the user's files for a stored run on containers or pods, from any working directory.
//!
//! Other runs fall back on their copies. A Compose project has none, and a fix is made in the project anyway.

use std::path::{Path, PathBuf};

use machines::backend::attached::Location;

use super::paths::Beside;
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::inputs::references::normal;
use crate::engine::inputs::{self, Home, Index};

/// Makes the arguments of the stored `run` work in the working directory.
pub(crate) fn with_paths(run: &Path, words: Vec<String>) -> Vec<String> {
    let elsewhere = find(run).filter(|dir| std::env::current_dir().ok().as_ref() != Some(dir));
    match elsewhere {
        Some(dir) => started_in(&dir, words),
        None => inputs::with_copies(run, words),
    }
}

/// Returns the directory to which the paths of `run` are relative.
///
/// The working directory comes first, so that another checkout can be tested. If the checkout has moved together with
/// the run, it is above the run.
pub(crate) fn find(run: &Path) -> Option<PathBuf> {
    let index = Index::read(run);
    let Home { directory, project } = index.home.as_ref()?;
    let has_target = |dir: &Path| index.named.keys().all(|path| dir.join(path).is_file());
    let is_project = |path: PathBuf| Location::find(&[path]).is_ok();
    let has_all = |dir: &Path| has_target(dir) && project.iter().all(|path| is_project(dir.join(path)));
    // Without a relative path, every directory would do.
    let mut paths = index.named.keys().map(Path::new).chain(project.iter().map(PathBuf::as_path));
    let is_telling = paths.any(Path::is_relative);
    let fits = |dir: &Path| is_telling && has_all(dir);
    if let Some(here) = std::env::current_dir().ok().filter(|here| fits(here)) {
        return Some(here);
    }
    if directory.is_dir() && has_target(directory) && project.iter().all(|path| directory.join(path).exists())
    {
        return Some(directory.clone());
    }
    run.canonicalize().ok()?.ancestors().find(|dir| fits(dir)).map(Path::to_owned)
}

/// Returns the same arguments with full paths for the files that they name in `dir`.
pub(crate) fn started_in(dir: &Path, words: Vec<String>) -> Vec<String> {
    let Ok(mut args) = rerun::parse(words.iter().map(String::as_str)) else { return words };
    resolve(dir, &mut args);
    rerun::all_arguments(&args)
}

fn resolve(dir: &Path, args: &mut RunArgs) {
    Beside::directory(dir).run(args);
    for path in &mut args.containers.compose {
        *path = normal(&dir.join(&path));
    }
    for option in &mut args.opt {
        let Some((name, value)) = option.split_once('=') else { continue };
        let (form, path) = value.strip_prefix("file:").map_or(("", value), |path| ("file:", path));
        // A word such as `main` is a value, even if a file has that name.
        let may_be_path = !form.is_empty() || path.contains(['.', '/']);
        if may_be_path && dir.join(path).is_file() {
            *option = format!("{name}={form}{}", dir.join(path).display());
        }
    }
}

/// Says what a machine lacks that has the stored `run`, but not its Compose project.
pub(crate) fn missing_project(run: &Path) -> Option<String> {
    let Home { directory, project } = Index::read(run).home?;
    if project.is_empty() || find(run).is_some() {
        return None;
    }
    let paths = Vec::from_iter(project.iter().map(|path| format!("`{}`", path.display())));
    Some(format!(
        "the case tests the Compose project {}, of which it has no copy, because a project can hold secrets. It was \
         made in {}, and neither that directory nor this one has the project. Get the project and its `.env`, and \
         repeat this command in the same directory of your checkout",
        paths.join(" with "),
        directory.display()
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_case_finds_its_project_where_it_was_made_or_above_itself() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let shop = root.join("shop");
        fs::create_dir_all(shop.join("tests/finding")).unwrap();
        for name in ["compose.yaml", "tests/fix.yaml", "tests/ca.crt", "tests/main"] {
            fs::write(shop.join(name), "").unwrap();
        }
        let index = json!({"home": {"directory": shop.join("tests"), "project": ["..", "fix.yaml"]}});
        fs::write(shop.join("tests/finding/inputs.json"), index.to_string()).unwrap();
        let given = "redis --compose .. --compose fix.yaml --opt tls-ca=ca.crt --opt sentinel=main";
        let assert_finds = |run: &str, project: &str| {
            let words = with_paths(&root.join(run), shlex::split(given).unwrap());
            let project = root.join(project).display().to_string();
            let args = rerun::parse(words.iter().map(String::as_str)).unwrap();
            assert_eq!(
                args.containers.compose,
                [project.clone(), format!("{project}/tests/fix.yaml")].map(PathBuf::from)
            );
            assert_eq!(args.opt, [format!("tls-ca={project}/tests/ca.crt"), "sentinel=main".to_owned()]);
            assert_eq!(missing_project(&root.join(run)), None);
        };
        assert_finds("shop/tests/finding", "shop");
        fs::rename(&shop, root.join("moved")).unwrap();
        assert_finds("moved/tests/finding", "moved");
        fs::rename(root.join("moved/tests/finding"), root.join("sent")).unwrap();
        assert!(missing_project(&root.join("sent")).unwrap().contains("`..` with `fix.yaml`"));
        fs::rename(root.join("moved"), &shop).unwrap();
        assert_finds("sent", "shop");
    }
}
