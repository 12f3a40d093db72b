//! `keep` in `[cluster]`: finds the inputs that the data of a new cluster depends on.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serving::internal::CollectTree;
use workloads::internal::{Field, FileError, Text};

use super::FileTarget;
use super::node::Content;
use super::probes::{Ready, ReadyProbe};
use crate::adapter::formation::Keep;
use crate::types::{NodeAddress, TargetOptions};

const STOP_WITHIN: Duration = Duration::from_secs(60);
/// A longer word is not a path.
const MAX_WORD_BYTES: usize = 1024;

#[derive(Debug)]
pub(super) struct KeepDefinition {
    /// The whole target file.
    source: String,
    files: Vec<PathBuf>,
    stop_within: Option<Duration>,
}

impl KeepDefinition {
    /// Parses `true`, `false` or a table.
    pub fn read(field: &Field, source: &str, base_dir: &Path) -> Result<Option<Self>, FileError> {
        let source = source.to_owned();
        if !field.is_table() {
            return Ok(field.flag()?.then_some(Self {
                source,
                files: Vec::new(),
                stop_within: Some(STOP_WITHIN),
            }));
        }
        let table = field.table(&["files", "kill", "within"])?;
        let file = |name: &Text| {
            let path = base_dir.join(&name.text);
            path.canonicalize()
                .map_err(|error| name.location.error(format!("cannot read {}: {error}", path.display())))
        };
        let within = Ready::within(field)?.unwrap_or(STOP_WITHIN);
        Ok(Some(Self {
            source,
            files: table.texts_of("files")?.iter().flatten().map(file).collect::<Result<_, _>>()?,
            stop_within: (!table.flag_or("kill", false)?).then_some(within),
        }))
    }

    /// Renders every template that takes part in creating the cluster, so that an option, the seed or an
    /// environment variable counts exactly if it is used.
    pub fn render(
        &self,
        target: &FileTarget,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> Result<Keep, FileError> {
        let FileTarget { definition, templates, base_dir, .. } = target;
        let mut keep = Keep {
            texts: vec![self.source.clone()],
            dir: base_dir.clone(),
            files: self.files.iter().cloned().collect_set(),
            stop_within: self.stop_within,
            ..Keep::default()
        };
        let common = target.scope(options).with([("bootstrap", true.into())]);
        for address in cluster {
            let scope = target.scope_of(address, cluster, Path::new("data"), &common, None)?;
            let node = target.node(&address.name);
            keep.texts.push(format!("{} {} {}", address.name, address.peer, address.client));
            for template in node.templates().chain(definition.packages.iter().map(|(_, text)| text)) {
                let text = templates.render_argument(template, &scope)?;
                keep.texts.push(format!("{text:?}"));
                keep.node_words.extend(text.iter().flat_map(|text| words(text)));
                // Programs with a relative path are uploaded from this machine.
                keep.local_words.extend(text.filter(|text| text.contains('/') && !text.starts_with('/')));
            }
            for template in definition.client.setup_fields().into_iter().flatten() {
                keep.texts.push(templates.render(template, &scope)?);
            }
            let path = templates.render_all(node.path.as_deref().unwrap_or_default(), &scope)?;
            keep.node_words.extend(path.iter().map(|dir| base_dir.join(dir).display().to_string()));
            for (path, file) in &node.files {
                if let Content::Copy(from) = &file.content {
                    keep.files.insert(from.clone());
                }
                if file.once {
                    keep.state_files.insert(path.clone());
                }
            }
            let steps = definition.cluster.steps().filter(|step| step.applies_to(address, cluster));
            for condition in steps.map(|step| &step.condition).chain(&node.ready) {
                let probe = condition.render(templates, &scope)?;
                keep.texts.push(format!("{probe:?}"));
                if let ReadyProbe::Command { command, .. } = probe {
                    keep.local_words.extend(command.iter().flat_map(|text| words(text)));
                }
            }
        }
        Ok(keep)
    }
}

/// Returns the parts of an argument, a script or a configuration file that could be paths.
fn words(text: &str) -> impl Iterator<Item = String> {
    // Paths with spaces are whole lines, values or quoted strings.
    let long = text.split(['\n', '=', '"', '\'']).map(str::trim).filter(|part| part.starts_with('/'));
    let short = text.split(|c: char| c.is_whitespace() || "=\"'`:;,|&<>()[]{}@".contains(c));
    let all = long.chain(short).chain([text]);
    all.filter(|word| (1..=MAX_WORD_BYTES).contains(&word.len())).map(str::to_owned)
}
