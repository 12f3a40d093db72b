//! Renders the process and the probes of a node for one start.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, PoisonError};

use checkers::Name;

use super::definition::Definition;
use super::node::{Content, NodeDefinition};
use super::probes::LogWatch;
use super::template::Scope;
use super::{FileError, FileTarget, StartRequest, Started};
use crate::adapter::Processes;
use crate::types::{FileContent, Launch, NodeAddress, NodeFile, ProcessSpec, Program, Stage, TargetOptions};

impl FileTarget {
    pub(super) fn spec(&self, node: &NodeDefinition, scope: &Scope) -> Result<ProcessSpec, FileError> {
        let render = |text| self.templates.render(text, scope);
        let command = node.command.as_ref().map_or_else(|| Ok(String::new()), render)?;
        // A relative path starts at the file's directory. A bare name is looked up in `PATH`.
        let is_beside_file = command.contains('/') && !command.starts_with('/');
        let program = if is_beside_file {
            Program::Brought(self.base_dir.join(command))
        } else {
            Program::Path(command.into())
        };
        let env = node.env.iter().map(|(name, value)| Ok((name.clone(), render(value)?)));
        let files = node.files.iter().map(|(path, file)| {
            let content = match &file.content {
                Content::Template(text) => FileContent::Text(render(text)?),
                Content::Copy(from) => FileContent::Copy(from.clone()),
            };
            Ok(NodeFile { path: path.clone(), content, once: file.once })
        });
        let log = |path: &String| Ok(NodeFile { path: path.clone(), content: FileContent::Log, once: false });
        let logs = node.logs.iter().flatten().map(log);
        Ok(ProcessSpec {
            program,
            args: self.templates.render_all(node.args.as_deref().unwrap_or_default(), scope)?,
            env: env.collect::<Result<_, _>>()?,
            files: files.chain(logs).collect::<Result<_, _>>()?,
            stop: node.stop.unwrap_or_default(),
        })
    }

    pub(super) fn started(
        &self,
        node: &NodeDefinition,
        scope: Scope,
        log: Option<&Path>,
    ) -> Result<Started, FileError> {
        let Definition { client, membership, .. } = &self.definition;
        let render = |text| self.templates.render(text, &scope);
        Ok(Started {
            address: render(&client.address)?,
            stages: None,
            later_stages: None,
            peer_url: membership.as_ref().map(|it| render(&it.peer)).transpose()?,
            ready: node.ready.as_ref().map(|ready| ready.render(&self.templates, &scope)).transpose()?,
            was_ready: AtomicBool::new(false),
            steps_done: tokio::sync::Mutex::default(),
            request: None,
            transport: client.transport(&self.templates, &scope)?,
            log: tokio::sync::Mutex::new(log.map(|log| LogWatch::from_now(log.to_owned()))),
            scope,
        })
    }

    /// Returns the process of a node and resets its probe state. With `members`, the node joins that
    /// running cluster instead of bootstrapping a new one.
    pub(super) fn start(
        &self,
        node: &NodeAddress,
        cluster: &[NodeAddress],
        data_dir: &Path,
        options: &TargetOptions,
        members: Option<&BTreeSet<Name>>,
    ) -> Result<ProcessSpec, FileError> {
        let definition = self.node(&node.name);
        definition.ready.as_ref().map_or(Ok(()), |ready| ready.check_log(node.log.is_some()))?;
        // Commands use the node's own view of its address, and probes the harness's view in `cluster`.
        let seen_by_node: Vec<NodeAddress> =
            cluster.iter().map(|other| if other.name == node.name { node } else { other }).cloned().collect();
        let common = self.scope(options);
        let command_scope = self.scope_of(node, &seen_by_node, data_dir, &common, members)?;
        let mut spec = self.spec(&definition, &command_scope)?;
        // `validate` has reported any error.
        let free_flags = self.free_flags(options).unwrap_or_default();
        spec.args.extend(free_flags.clone());
        let with_free_flags = |mut stages: Vec<Stage>| {
            for stage in stages.iter_mut().filter(|stage| stage.launch.name == Launch::SERVER) {
                stage.launch.spec.args.extend(free_flags.clone());
            }
            stages
        };
        let probe_scope = self.scope_of(node, cluster, data_dir, &common, members)?;
        let mut started = self.started(&definition, probe_scope, node.log.as_deref())?;
        started.address = super::host_names::resolve(
            started.address,
            cluster.iter().find(|it| it.name == node.name).unwrap_or(node),
        );
        if definition.has_stages() || !self.process_names(&node.name).is_empty() {
            let stages = with_free_flags(self.render_stages(&definition, &command_scope, &started.scope)?);
            spec = super::stages::standalone(spec, &stages, data_dir);
            started.stages = Some(stages.into());
            let later = |scope: &Scope| scope.with([("bootstrap", false.into())]);
            let later_stages =
                self.render_stages(&definition, &later(&command_scope), &later(&started.scope))?;
            started.later_stages = Some(with_free_flags(later_stages).into());
        }
        started.request = Some(StartRequest {
            node: node.clone(),
            cluster: cluster.to_vec(),
            data_dir: data_dir.to_owned(),
            options: options.clone(),
        });
        let mut all = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        // The server may still be running, in which case it will not log the readiness line again.
        if let Some(earlier) = all.get(&node.name).and_then(|earlier| earlier.log.try_lock().ok())
            && let Some(log) = earlier.as_ref()
        {
            started.log = tokio::sync::Mutex::new(Some(log.again()));
        }
        all.insert(node.name.clone(), Arc::new(started));
        Ok(spec)
    }
}
