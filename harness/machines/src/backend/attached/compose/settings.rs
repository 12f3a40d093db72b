//! Reads what a project gives a service: variables, small files and secrets. None of it may be stored.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;
use targets::internal::secret_in_setting;

use super::entries;
use crate::backend::kubectl::{list, text};

const MAX_FILE_BYTES: u64 = 256 << 10;
/// A directory with more entries has code or data, and no settings.
const MAX_DIRECTORY_ENTRIES: usize = 30;
const SECRETS_DIR: &str = "/run/secrets";

/// Returns a string of the resolved file, in which Compose has doubled each `$`.
pub(super) fn literal(value: &Json) -> String {
    text(value).replace("$$", "$")
}

fn read(path: &Path) -> Option<String> {
    path.metadata().ok().filter(|found| found.is_file() && found.len() <= MAX_FILE_BYTES)?;
    std::fs::read_to_string(path).ok()
}

/// Returns the variables of a `.env`, as far as they are literal.
fn variables_in(text: &str) -> Vec<(&str, &str)> {
    let assignments =
        text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
    let assignments = assignments.filter(|(name, _)| !name.starts_with('#'));
    assignments.map(|(name, value)| (name.trim(), unquoted(value.trim()))).collect()
}

fn unquoted(value: &str) -> &str {
    let in_quotes = |quote| value.strip_prefix(quote)?.split(quote).next();
    in_quotes('"')
        .or_else(|| in_quotes('\''))
        .or_else(|| value.split(" #").next())
        .unwrap_or(value)
        .trim_end()
}

/// Adds the secret variables that Compose can insert anywhere in the `project`. They have lost their names there.
pub(super) fn with_inserted_secrets(
    mut services: Vec<ServiceOutline>,
    project: &Json,
    files: &[PathBuf],
    dirs: &[&Path],
) -> Vec<ServiceOutline> {
    let named = std::env::var("COMPOSE_ENV_FILES").unwrap_or_default();
    let paths = named.split(',').map(PathBuf::from).chain(dirs.iter().map(|dir| dir.join(".env")));
    let texts = Vec::from_iter(paths.filter_map(|path| read(&path)));
    let exported = Vec::from_iter(
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())),
    );
    let sources =
        Vec::from_iter(entries(&project["secrets"]).map(|(_, secret)| text(&secret["environment"])));
    let written = Vec::from_iter(files.iter().filter_map(|file| read(file)));
    let is_used = |name: &str| written.iter().any(|file| file.contains(name));
    let exported = exported
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .filter(|(name, _)| is_used(name));
    let all = texts.iter().flat_map(|text| variables_in(text)).chain(exported);
    let secret =
        |(name, value)| if sources.contains(&name) { Some(value) } else { secret_in_setting(name, value) };
    let secrets = Vec::from_iter(all.filter_map(secret).map(str::to_owned));
    for service in &mut services {
        service.secrets.extend(secrets.iter().cloned());
    }
    services
}

/// Returns an outline that has only the settings of a service.
pub(super) fn of(project: &Json, service: &Json) -> ServiceOutline {
    let variables = entries(&service["environment"]).filter(|(_, value)| value.is_string());
    let given_secrets = given_files(project, service, "secrets", SECRETS_DIR);
    let secrets = Vec::from_iter(given_secrets.values().cloned());
    let mut files = mounted_files(service);
    files.extend(given_files(project, service, "configs", ""));
    files.extend(given_secrets);

    let mut aliases = Vec::from_iter(["hostname", "container_name"].map(|field| text(&service[field])));
    for (_, network) in entries(&service["networks"]) {
        aliases.extend(list(&network["aliases"]).iter().chain([&network["ipv4_address"]]).map(text));
    }
    ServiceOutline {
        base_image: base_image(&service["build"]).unwrap_or_default(),
        aliases: aliases.into_iter().filter(|alias| !alias.is_empty()).map(str::to_owned).collect(),
        environment: variables.map(|(name, value)| (name.clone(), literal(value))).collect(),
        health_check: list(&service["healthcheck"]["test"]).iter().map(literal).collect(),
        files,
        secrets,
        ..ServiceOutline::default()
    }
}

/// Returns the `secrets` or `configs` of a service. A relative target starts at `dir`.
fn given_files(project: &Json, service: &Json, kind: &str, dir: &str) -> BTreeMap<String, String> {
    let file = |given: &Json| {
        let source = given["source"].as_str().or(given.as_str())?;
        let definition = &project[kind][source];
        let target = given["target"].as_str().unwrap_or(source);
        let path = if target.starts_with('/') { target.to_owned() } else { format!("{dir}/{target}") };
        let inline = definition.get("content").map(literal);
        Some((path, inline.or_else(|| read(Path::new(definition["file"].as_str()?)))?))
    };
    list(&service[kind]).iter().filter_map(file).collect()
}

fn mounted_files(service: &Json) -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for mount in list(&service["volumes"]).iter().filter(|mount| mount["type"] == "bind") {
        let source = Path::new(text(&mount["source"]));
        let target = text(&mount["target"]).trim_end_matches('/');
        // Their files can be endless, or wait for a writer.
        if ["/proc", "/sys", "/dev"].iter().any(|special| source.starts_with(special)) {
            continue;
        }
        files.extend(read(source).map(|contents| (target.to_owned(), contents)));
        let inside =
            Vec::from_iter(source.read_dir().into_iter().flatten().flatten().take(MAX_DIRECTORY_ENTRIES + 1));
        // Another service's configuration may lie beside this one's, so such a mount says nothing about the service.
        let is_project = inside.iter().any(|entry| entry.file_name().to_string_lossy().contains("compose."));
        for entry in inside.iter().filter(|_| inside.len() <= MAX_DIRECTORY_ENTRIES && !is_project) {
            let path = format!("{target}/{}", entry.file_name().to_string_lossy());
            files.extend(read(&entry.path()).map(|contents| (path, contents)));
        }
    }
    files
}

/// Returns the image of the last `FROM` in the Dockerfile of a `build`.
fn base_image(build: &Json) -> Option<String> {
    let path =
        Path::new(build["context"].as_str()?).join(build["dockerfile"].as_str().unwrap_or("Dockerfile"));
    let dockerfile = build.get("dockerfile_inline").map(literal).or_else(|| read(&path))?;
    let image = |line: &str| {
        let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        words.next().filter(|word| word.eq_ignore_ascii_case("FROM")).and(words.next()).map(str::to_owned)
    };
    dockerfile.lines().rev().find_map(image)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_service_has_its_variables_files_and_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            std::fs::write(dir.path().join(name), text).unwrap();
            dir.path().join(name)
        };
        write(
            ".env",
            "# OLD_PASSWORD=gone\nexport API_TOKEN='a$b c-1' # ours\nWORD=in-a-secret\nPORT=12345\n",
        );
        write("Dockerfile", "FROM golang AS tools\nfrom --platform=linux/amd64 postgres:18\nCOPY a b\n");
        let service = json!({
            "build": {"context": dir.path()},
            "environment": {"PRICE": "5$$", "UNSET": null},
            "secrets": [{"source": "login"}],
            "configs": [{"source": "conf", "target": "/etc/db.conf"}],
            "volumes": [{"type": "bind", "source": write("users.acl", "user a"), "target": "/users.acl"}],
        });
        let project = json!({
            "secrets": {"login": {"file": write("login.txt", "from-a-file\n")}, "other": {"environment": "WORD"}},
            "configs": {"conf": {"content": "port 1"}},
        });
        let outline = with_inserted_secrets(
            vec![of(&project, &service)],
            &project,
            &[write("project.yaml", "")],
            &[dir.path()],
        )
        .remove(0);
        assert_eq!(outline.base_image, "postgres:18");
        assert_eq!(json!(outline.environment), json!({"PRICE": "5$"}));
        assert_eq!(outline.secrets, ["from-a-file\n", "a$b c-1", "in-a-secret"]);
        let files =
            json!({"/etc/db.conf": "port 1", "/run/secrets/login": "from-a-file\n", "/users.acl": "user a"});
        assert_eq!(json!(outline.files), files);
    }
}
