//! Keeps copies of the user's files with a run, so that it can be repeated on another machine.

pub(crate) mod references;
mod secret_files;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use results::store::{read_file, write_json_atomic};
use serde::{Deserialize, Serialize};
use targets::adapter::secrets::Referred;

use super::flags::RunArgs;
use super::flags::defaults::{backend_kind, compose_files};
use super::flags::shell::shell_words;
use super::secrets::custody::has_key;
use super::secrets::{Secrets, mask_urls};
use super::workload_file::split_reference;
use references::{References, normal, seems_secret};
use secret_files::SecretFile;

/// The directory of the copies in a run.
pub(crate) const INPUTS: &str = "inputs";
const INDEX: &str = "inputs.json";
const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_FILES: usize = 100;
/// In these files, a word without quotes is a variable.
const CODE: [&str; 6] = ["py", "js", "mjs", "rb", "go", "java"];
const SECRET_NAMES: [&str; 4] = ["password", "passwd", "secret", "api_key"];
/// These names also have harmless values, such as a fencing token, so only a long one counts.
const TOKEN_NAMES: [&str; 8] =
    ["token", "authorization", "apikey", "api-key", "access_key", "secret_key", "private_key", "credentials"];
const MIN_TOKEN_BYTES: usize = 8;

/// The contents of `inputs.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Index {
    /// The path of each copy below [`INPUTS`], by the path in the run's command.
    pub(crate) named: BTreeMap<String, PathBuf>,
    /// Why each other file has no copy.
    pub(crate) withheld: BTreeMap<PathBuf, String>,
    /// Where the files of secret options were.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    secret_files: Vec<SecretFile>,
    /// Only a run on containers or pods has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) home: Option<Home>,
}

/// Where a run on containers or pods was started. A deployment has secrets and needs the files around it, so it gets
/// no copy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Home {
    /// The working directory.
    pub(crate) directory: PathBuf,
    /// The files or the directory of the Compose project, relative to it.
    pub(crate) project: Vec<PathBuf>,
}

impl Home {
    pub(crate) fn of(args: &RunArgs) -> Option<Self> {
        if !backend_kind(args).capabilities().is_attached() {
            return None;
        }
        let project = if args.containers.is_shared() { Vec::new() } else { compose_files(args) };
        Some(Home { directory: std::env::current_dir().ok()?, project })
    }
}

/// Returns the words among the arguments that can be paths of input files.
pub(crate) fn named_by(args: &RunArgs) -> Vec<String> {
    let files = args.fault_file.iter().chain(&args.opt_file).map(|path| path.display().to_string());
    let places =
        [&args.target].into_iter().chain(&args.workload).map(|name| split_reference(name).0.to_owned());
    let client = args.client.iter().filter_map(|command| shlex::split(command)).flatten();
    // An absolute path in a command is that of an installed program.
    let words = places.chain(files).chain(client.filter(|word| !word.starts_with('/')));
    words.filter(|word| word.contains(['.', '/'])).collect()
}

fn reached_from(cwd: &Path, named: &[String]) -> BTreeSet<PathBuf> {
    let mut found = References::default();
    found.files.extend(named.iter().map(|word| cwd.join(word)).filter(|path| path.is_file()));
    found.follow();
    found.files.iter().map(|path| normal(path)).collect()
}

/// Returns the texts of the `named` files and of those that they refer to.
fn texts(named: &[String]) -> impl Iterator<Item = String> {
    let files = reached_from(&std::env::current_dir().unwrap_or_default(), named);
    let is_small = |path: &PathBuf| path.metadata().is_ok_and(|file| file.len() <= MAX_FILE_BYTES);
    files.into_iter().take(MAX_FILES).filter(is_small).flat_map(std::fs::read_to_string)
}

/// Returns those of them that have placeholders.
pub(crate) fn templates(named: &[String]) -> Vec<String> {
    texts(named).filter(|text| text.contains("{{")).collect()
}

/// Returns whether one of them has a private key.
pub(crate) fn have_private_key(named: &[String]) -> bool {
    texts(named).any(|text| has_key(text.as_bytes()))
}

/// Copies the `named` files, and those that they refer to, into a run. No copy has one of the `secrets`.
pub(crate) fn keep(
    run: &Path,
    named: &[String],
    secrets: &Secrets,
    referred: &[Referred],
    home: Option<Home>,
) -> io::Result<()> {
    let cwd = std::env::current_dir()?;
    let files = reached_from(&cwd, named);
    let holds_all = |dir: &&Path| files.iter().all(|file| file.starts_with(dir));
    let root = files.first().and_then(|file| file.ancestors().skip(1).find(holds_all)).unwrap_or(&cwd);
    let secret_files = Vec::from_iter(referred.iter().filter_map(|referred| SecretFile::of(referred, &cwd)));
    if files.is_empty() && secret_files.is_empty() && home.is_none() {
        return Ok(());
    }
    let mut index = Index { secret_files, home, ..Index::default() };
    for (number, file) in files.iter().enumerate() {
        let below = file.strip_prefix(root).unwrap_or(file);
        if let Some(reason) = reason_to_withhold(file, number, secrets)? {
            index.withheld.insert(below.to_owned(), reason.to_owned());
            continue;
        }
        let copy = run.join(INPUTS).join(below);
        std::fs::create_dir_all(copy.parent().unwrap_or(run))?;
        std::fs::copy(file, copy)?;
        let words = named.iter().filter(|word| normal(&cwd.join(word)) == *file);
        index.named.extend(words.map(|word| (word.clone(), below.to_owned())));
    }
    write_json_atomic(run, INDEX, &index).map_err(io::Error::other)
}

fn reason_to_withhold(file: &Path, number: usize, secrets: &Secrets) -> io::Result<Option<&'static str>> {
    if number >= MAX_FILES {
        return Ok(Some("a run keeps at most 100 files"));
    }
    if file.metadata()?.len() > MAX_FILE_BYTES {
        return Ok(Some("it exceeds 1 MiB"));
    }
    let bytes = std::fs::read(file)?;
    let text = String::from_utf8_lossy(&bytes);
    let is_code = file.extension().is_some_and(|extension| CODE.iter().any(|known| extension == *known));
    let is_secret = seems_secret(file, &bytes)
        || secrets.are_in_settings(&bytes)
        || text.lines().any(|line| spells_password(line, is_code))
        || file.file_name().is_some_and(|name| {
            SECRET_NAMES.iter().any(|it| name.to_string_lossy().to_lowercase().contains(it))
        });
    Ok(is_secret.then_some("it seems to hold a password or a key"))
}

/// Recognizes `password = "text"`, `--token text` and URLs with passwords, unless the text is a placeholder.
pub(crate) fn spells_password(line: &str, is_code: bool) -> bool {
    let is_literal =
        |text: &str| !text.contains(['{', '$', '%']) && !text.contains("env:") && !text.contains("file:");
    let lower = line.to_lowercase();
    let gives_value = |(at, name): (usize, &str)| {
        // A header is often set by a call with two arguments.
        let is_flag =
            lower[..at].ends_with("--") || name == "authorization" && lower[..at].ends_with(['"', '\'']);
        let rest = lower[at + name.len()..].trim_start_matches(['"', '\'', ']']).trim_start();
        let value = rest
            .strip_prefix(['=', ':'])
            .or(is_flag.then(|| rest.trim_start_matches(',')))
            .unwrap_or_default()
            .trim_start();
        let after_scheme = ["bearer ", "basic "].iter().find_map(|scheme| value.strip_prefix(scheme));
        let text = match value.strip_prefix(['"', '\'']).or(after_scheme) {
            Some(quoted) => quoted.split(['"', '\'']).next(),
            None => value
                .split([' ', ',', '"', '\'', ']', '}'])
                .next()
                .filter(|word| !is_code && !["true", "false"].contains(word)),
        };
        // `json.token` selects a field of an answer.
        let is_token = |text: &&str| text.len() >= MIN_TOKEN_BYTES && !text.starts_with("json");
        text.filter(|text| SECRET_NAMES.contains(&name) || is_token(text))
            .is_some_and(|text| !text.is_empty() && !text.starts_with('-') && is_literal(text))
    };
    let has_login = |word: &str| {
        word.contains("://") && word.contains('@') && is_literal(word) && mask_urls(word) != word
    };
    SECRET_NAMES.iter().chain(&TOKEN_NAMES).flat_map(|name| lower.match_indices(name)).any(gives_value)
        || line.split_whitespace().any(has_login)
}

impl Index {
    /// Reads the index of a run. It is empty if the run has none.
    pub(crate) fn read(run: &Path) -> Self {
        serde_json::from_slice(&read_file(&run.join(INDEX)).unwrap_or_default()).unwrap_or_default()
    }

    /// Replaces the paths among the arguments of a run by their copies in `run`, and those of secrets by full paths.
    pub(crate) fn with_copies(&self, run: &Path, mut words: Vec<String>) -> Vec<String> {
        let replaced = |word: &str| {
            let (place, _) = split_reference(word);
            Some(format!(
                "{}{}",
                run.join(INPUTS).join(self.named.get(place)?).display(),
                &word[place.len()..]
            ))
        };
        for at in 0..words.len() {
            if at > 0 && words[at - 1] == "--client" {
                let parts = shlex::split(&words[at]).unwrap_or_default();
                if parts.iter().any(|part| replaced(part).is_some()) {
                    words[at] = shell_words(&Vec::from_iter(
                        parts.into_iter().map(|part| replaced(&part).unwrap_or(part)),
                    ));
                }
            } else if let Some(copy) = replaced(&words[at]) {
                words[at] = copy;
            }
        }
        self.secret_files.iter().for_each(|file| file.spell_out(&mut words));
        words
    }
}

/// Replaces the paths that do not exist on this machine by the copies in `run`. The originals come first, so that
/// a fix in them is tested.
pub(crate) fn with_copies(run: &Path, words: Vec<String>) -> Vec<String> {
    let mut index = Index::read(run);
    index.named.retain(|path, _| !Path::new(path).exists());
    // A copy of a target file would look for the secret beside itself.
    let uses_copies = !index.named.is_empty();
    index.secret_files.retain(|file| uses_copies || !file.is_found_as_given());
    index.with_copies(run, words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_a_password_from_a_placeholder() {
        for line in [
            "export DB_PASSWORD=x1",
            "password: x1",
            r#"headers = { Authorization = "Bearer abc" }"#,
            r#"header.Set("Authorization", "Bearer abc")"#,
            "curl -H 'Authorization: Bearer abcdefgh'",
            r#"API_TOKEN = "abcdefgh""#,
            r#"["--password", "x1"]"#,
            "db --password=x1",
            "redis://u:x1@db",
        ] {
            assert!(spells_password(line, false), "{line}");
        }
        for line in [
            r#"["--password", "{{ opt.key }}"]"#,
            "--password={{ opt.key }}",
            "password = { secret = true }",
            "# the password is",
            r#"Authorization = "Bearer {{ opt.token }}""#,
            r#"{"Authorization": "Bearer " + token, "token": 7}"#,
            r#"secrets = { token = "json.auth.id" }"#,
        ] {
            assert!(!spells_password(line, false), "{line}");
        }
    }

    #[test]
    fn keeps_what_a_target_needs_and_withholds_secrets() {
        let (source, run) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for (name, text) in [
            ("target.toml", "a = ['{{ here }}/server.py', 'client.py', 'login.py', 'typed.conf', 'o.toml']"),
            ("server.py", "print(1)"),
            ("client.py", "from helper import run\nurl = f'redis://u:{password}@host'"),
            ("helper.py", "password = os.environ['PASSWORD']"),
            ("login.py", "connect(password='hunter2')"),
            ("typed.conf", "auth s3same"),
            ("o.toml", "options.key = { default = 'hunter2', secret = true }"),
            ("unrelated.py", ""),
        ] {
            std::fs::write(source.path().join(name), text).unwrap();
        }
        let target = source.path().join("target.toml").display().to_string();
        keep(run.path(), std::slice::from_ref(&target), &Secrets::new(&["s3same".to_owned()]), &[], None)
            .unwrap();
        let kept = run.path().join(INPUTS).read_dir().unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(
            BTreeSet::from_iter(kept),
            ["client.py", "helper.py", "server.py", "target.toml"].map(Into::into).into()
        );
        assert_eq!(Index::read(run.path()).withheld.len(), 3);

        assert_eq!(with_copies(run.path(), vec![target.clone()]), [target.as_str()]);
        drop(source);
        assert_eq!(
            with_copies(run.path(), vec![target]),
            [run.path().join("inputs/target.toml").display().to_string()]
        );
    }
}
