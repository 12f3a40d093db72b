//! What a user sees who names a Helm chart or a Kubernetes manifest as the target.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

/// The first object of a manifest begins well before this.
const MAX_READ_BYTES: u64 = 1 << 20;

/// Returns whether a word is the path of a chart's directory, of its values or of a manifest.
pub(super) fn is_for_kubernetes(name: &str) -> bool {
    let path = Path::new(name);
    if path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml") {
        let is_values = path.ends_with("values.yaml") && path.with_file_name("Chart.yaml").is_file();
        return is_values || has_api_version(path);
    }
    // A chart often has the name of a built-in target.
    (name.contains('/') || name == ".") && path.join("Chart.yaml").is_file()
}

/// Compose allows no such key.
fn has_api_version(path: &Path) -> bool {
    // Reading a pipe would take its text from Compose.
    let Some(file) = path.is_file().then(|| File::open(path).ok()).flatten() else { return false };
    let mut lines = BufReader::new(file.take(MAX_READ_BYTES)).lines().map_while(Result::ok);
    lines.any(|line| line.trim_start_matches('\u{feff}').starts_with("apiVersion:"))
}

/// Returns the message for such a path. A crash of the primary suits any number of pods, and spares the helpers
/// of a release.
pub(super) fn explain(name: &str) -> String {
    format!(
        "`{name}` is for Kubernetes, where Stormglass tests pods that already run. Install it in a namespace whose data \
         may be lost, and then run:\n\n  \
         stormglass run TARGET --pods SELECTOR --context CONTEXT \\\n    \
         --namespace NAMESPACE --agent-image IMAGE \\\n    \
         --workload set --faults crash@primaries\n\n\
         TARGET is a server such as `redis` or `postgres`, or your target file. For a Helm release, SELECTOR is usually \
         `app.kubernetes.io/instance=RELEASE`. See docs/systems/containers.md for IMAGE."
    )
}
