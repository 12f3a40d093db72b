//! Reads the settings of a service or a running container.

use std::collections::BTreeSet;

use crate::adapter::attachment::{Inside, ServiceOutline};
use crate::clients::product::settings::ContainerSettings;

/// A command names a script, which names a configuration, which names certificates.
const ROUNDS: usize = 4;
const MAX_FILES: usize = 80;

impl ContainerSettings {
    /// Returns what is known before the service runs.
    pub(super) fn of_outline(service: &ServiceOutline) -> Self {
        let mut settings = ContainerSettings {
            environment: service.environment.clone(),
            files: service.files.clone(),
            words: Vec::new(),
            arguments: service.command.clone(),
        };
        settings.split();
        settings
    }

    /// Adds what a running container shows. `usual_files` are those that its server reads without being told.
    pub(super) async fn of_node(
        service: &ServiceOutline,
        node: &str,
        inside: &dyn Inside,
        usual_files: Option<&[&str]>,
    ) -> Self {
        let mut settings = ContainerSettings::of_outline(service);
        let invocation = inside.invocation(node).await;
        // A script may have changed a variable, and a server overwrites them with its title.
        for (name, value) in invocation.environment {
            settings.environment.entry(name).or_insert(value);
        }
        settings.arguments.extend(invocation.words);
        settings.split();
        let mut asked = BTreeSet::new();
        for _ in 0..ROUNDS {
            let mut paths = settings.files_of_variables();
            if let Some(usual) = usual_files {
                paths.extend(usual.iter().map(|path| (*path).to_owned()).chain(settings.named_files()));
            }
            for path in paths {
                if asked.len() < MAX_FILES
                    && asked.insert(path.clone())
                    && let Some(text) = inside.file(node, &path).await
                {
                    settings.files.insert(path, text);
                }
            }
            settings.split();
        }
        settings
    }
}
