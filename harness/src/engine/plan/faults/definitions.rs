//! Loads what a schedule only names, and checks the faults that are requested by name against the target.

use std::path::Path;

use targets::TargetOptions;
use targets::fault_command::FaultCommand;

use super::{ClusterInfo, unavailable_message};
use crate::engine::doctor;
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::faults::kinds::named::NamedFault;
use crate::faults::spec::{NamedSpec, OLD_PRIMARY_RETURNS, Placement};
use crate::faults::{Fault, NodeSelector, Schedule};

/// What a schedule only names: the user's commands and the options of an upgraded server.
#[derive(Clone, Default)]
pub(crate) struct FaultDefinitions {
    /// All `[fault.NAME]` tables, whether or not the run uses them.
    pub(crate) commands: Vec<FaultCommand>,
    /// The options of a server after each step of `rolling:upgrade`.
    pub(crate) upgrades: Vec<TargetOptions>,
    /// The roles and nodes after `--spare`.
    pub(crate) spared: Vec<String>,
}

impl FaultDefinitions {
    /// Reads the definitions. One in a `--fault-file` replaces an earlier one of the same name.
    pub(super) fn load(args: &RunArgs, cluster: &ClusterInfo<'_>) -> Result<Self, PlanError> {
        // A pipe cannot be read a second time.
        let target_file = Some(Path::new(&args.target))
            .filter(|path| crate::engine::lookup::is_file_name(&args.target) && path.is_file());
        let mut commands: Vec<FaultCommand> = Vec::new();
        for file in target_file.into_iter().chain(cluster.fault_files.iter().map(|file| file.as_path())) {
            let found =
                targets::file::load_faults(file).map_err(|error| PlanError::Bad(error.to_string()))?;
            commands.retain(|earlier| found.iter().all(|later| later.name != earlier.name));
            commands.extend(found);
        }
        Ok(FaultDefinitions {
            commands,
            upgrades: super::upgrade::options(cluster)?,
            spared: args.spare.clone(),
        })
    }

    /// Like [`Self::complete`], and also notes whether a drill needs an isolated primary.
    pub(super) fn complete_spec(
        &self,
        spec: &mut NamedSpec,
        nodes: &[String],
        cluster: &ClusterInfo<'_>,
    ) -> Result<(), PlanError> {
        if spec.placement == Placement::BeforeTheOthers
            && nodes.iter().any(|node| cluster.target.process_names(node).len() < 2)
        {
            let why =
                "every node needs a further process, such as a Sentinel, that runs while its server is down";
            return Err(PlanError::Bad(unavailable_message(OLD_PRIMARY_RETURNS, why)));
        }
        if let Fault::Drill(NamedFault { name, .. }) = &spec.fault
            && cluster.target.drills(cluster.options).iter().any(|it| it.name == name && it.needs_isolation)
        {
            spec.placement = Placement::WithIsolation;
        }
        self.complete(&mut spec.fault, cluster)
    }

    /// Rejects a fault that cannot work in this run, and fills in its default selector.
    pub(super) fn complete(&self, fault: &mut Fault, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
        let (target, label) = (cluster.target, fault.label());
        let unavailable = |why: &str| Err(PlanError::Bad(unavailable_message(&label, why)));
        let is_upgrade = fault.is_upgrade();
        let needs_nodes = fault.is_on_nodes() || matches!(fault, Fault::Rolling(_));
        let is_ruled_out = needs_nodes && cluster.backend().manages_servers();
        if let Some(why) =
            doctor::never_available(fault.class(), cluster.backend_kind).filter(|_| is_ruled_out)
        {
            return unavailable(why);
        }
        match fault {
            Fault::Command(NamedFault { name, aim, .. }) => {
                let known: Vec<&str> = self.commands.iter().map(|command| command.name.as_str()).collect();
                match self.command(name) {
                    Some(command) => *aim = aim.or(command.aim.and_then(NodeSelector::named)),
                    None if known.is_empty() => {
                        return unavailable(&format!(
                            "define [fault.{name}] in the target file, or in a file given with --fault-file"
                        ));
                    }
                    None => return Err(PlanError::unknown("command fault", name, &known)),
                }
            }
            Fault::Drill(NamedFault { name, aim, nodes, .. }) => {
                let drills = target.drills(cluster.options);
                let known: Vec<&str> = drills.iter().map(|drill| drill.name).collect();
                match drills.iter().find(|drill| drill.name == name.as_str()) {
                    Some(drill) if drill.takes_nodes => *aim = aim.or(Some(NodeSelector::One)),
                    Some(_) if aim.is_some() || nodes.is_some() => {
                        return Err(PlanError::Bad(format!(
                            "`{label}` chooses its servers itself; remove the selector"
                        )));
                    }
                    Some(_) => {}
                    // The SQL targets have this drill only with that option.
                    None if name == "schema" => {
                        return unavailable("it needs an SQL target with --opt sql=varied");
                    }
                    None if known.is_empty() => {
                        return unavailable(
                            "this system has no drills; see `stormglass list faults` for what each one needs",
                        );
                    }
                    None => return Err(PlanError::unknown("drill for this system", name, &known)),
                }
            }
            Fault::Shuffle(settings) => super::shuffle::complete(settings, cluster)?,
            Fault::Process(fault) => super::processes::complete(fault, cluster)?,
            _ if needs_nodes && !cluster.backend().manages_servers() => {
                return unavailable(
                    "Stormglass restarts only servers that it has started; use a `command` fault",
                );
            }
            Fault::Rolling(fault) if is_upgrade && fault.stage >= self.upgrades.len() => {
                return unavailable(
                    "it needs an option with a sequence of values, such as --opt binary=OLD,NEW",
                );
            }
            Fault::PauseClient(_) | Fault::KillClient(_) if !cluster.has_programs => {
                return unavailable(
                    "built-in clients are not processes; name a client program with --client",
                );
            }
            _ => {}
        }
        if fault.selector().is_some_and(NodeSelector::depends_on_primaries) && !cluster.has_primaries() {
            return unavailable(&format!(
                "{} has no primary to select; use `one` or `minority`",
                target.name()
            ));
        }
        Ok(())
    }

    fn command(&self, name: &str) -> Option<&FaultCommand> {
        self.commands.iter().find(|command| command.name == name)
    }

    /// Returns a message for each scheduled command whose effect cannot be observed.
    pub(super) fn unobservable(&self, schedule: &Schedule) -> Vec<String> {
        let is_scheduled = |name: &str| {
            schedule.faults().any(|fault| matches!(fault, Fault::Command(fault) if fault.name == name))
        };
        let blind =
            self.commands.iter().filter(|command| command.seen.is_none() && is_scheduled(&command.name));
        let message = |command: &FaultCommand| {
            format!(
                "[fault.{}] has no `seen` command, so this run can find violations but cannot be valid",
                command.name
            )
        };
        blind.map(message).collect()
    }
}
