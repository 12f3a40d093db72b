//! The modules that releases have at the root of this crate, in terms of the layers.
//!
//! A module lists its items if it has former names, or if it exports more for other crates of the workspace.

pub use machines::host_info;
pub use {clock, disk, network as net};

pub use crate::compat::cli;
pub use crate::compat::nemesis;
pub use crate::drivers::serve;
pub use crate::engine::{check, doctor, memory};

/// "Did you mean" suggestions for misspelled names.
pub mod nearest {
    pub use workloads::nearest::did_you_mean;
}

/// The agent, which runs a node on an SSH host or in a container.
pub mod agent {
    pub use machines::agent::{
        AgentError, AgentNode, AgentOptions, Fetched, Hello, HomeError, HostClockPermit, HostClockUse,
        PROBE_PORT, Pipe, clean, node, restore_clock, run,
    };

    #[doc(hidden)]
    pub use crate::compat::agent::functions::*;
}

/// Backends, which provide the nodes of a run and the links between them.
pub mod backend {
    pub use machines::backend::{
        AgentHost, AgentLinks, Environment, LinkCheck, LinkConditions, LinkError, Links, Teardown,
        TeardownError,
    };

    pub use crate::compat::backend::{Backend, BackendKind, PreparedBackend};
    #[doc(hidden)]
    pub use crate::compat::nodes_and_backends::backend::*;

    /// The local backend: processes in a sandbox, joined by a switch in user space.
    pub mod local {
        pub use machines::backend::local::LocalOptions;

        pub use crate::compat::crashes::create_local as create;
    }

    /// Links between hosts that each run an agent.
    pub mod agent_links {
        pub use machines::backend::agent_links::{AgentHost, AgentLinks};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::agent_links::*;
    }

    /// Fetches files from agents and shuts the agents down at the end of a run.
    pub mod agents {
        pub use machines::backend::agents::{AgentHandle, Agents};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::agents::*;
    }

    /// Selects and prepares a backend.
    pub mod config {
        pub use crate::compat::backend::{Backend, BackendKind, PreparedBackend};
        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::config::*;
    }

    /// The Docker backend: one container per node, in a separate network for each run.
    pub mod docker {
        pub use machines::backend::docker::{CleanupProcess, DockerError, Options};

        pub use crate::compat::crashes::create_docker as create;
        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::docker::*;

        /// Finds the resources of runs on the engine by their labels and removes them.
        pub mod leftovers {
            pub use machines::backend::docker::leftovers::{
                RunResources, find, images, remove, remove_image,
            };

            #[doc(hidden)]
            pub use crate::compat::nodes_and_backends::leftovers::*;
        }

        /// The labels that identify the run and the controller of a container or network.
        pub mod owner {
            pub use machines::backend::docker::owner::{ControllerState, Owner};

            #[doc(hidden)]
            pub use crate::compat::nodes_and_backends::owner::*;
        }
    }

    /// The backend for existing servers.
    pub mod endpoints {
        pub use machines::backend::endpoints::{FAULTS_UNSUPPORTED, create};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::endpoints::*;
    }

    /// The SSH backend: Stormglass logs in to each host, installs itself and runs there as an agent.
    pub mod ssh {
        pub use machines::backend::ssh::{
            HostError, SshError, SshHost, SshNode, SshOptions, error, examine, host,
        };

        pub use crate::compat::crashes::create_ssh as create;
    }
}

/// Nodes: the machines, real or sandboxed, that servers run on.
pub mod nodes {
    pub use machines::compat::{OnCrash, UnexpectedExit};
    pub use machines::nodes::{
        Answer, Cluster, ClusterError, DiskOptions, Incoming, Limits, LocalNode, LocalNodeConfig, Node,
        NodeError, NodeLoss, ProcessError, ServerState, Task,
    };

    #[doc(hidden)]
    pub use crate::compat::nodes_and_backends::nodes::*;

    /// The cluster: the nodes of a run, and the system that runs on them.
    pub mod cluster {
        pub use machines::nodes::cluster::{Cluster, ClusterError, NodeHandle, StartError, futures_all};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::cluster::*;
    }

    /// The interface through which the nemesis changes the network on any backend.
    pub mod links {
        pub use machines::nodes::links::{LinkCheck, LinkConditions, LinkError, Links};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::links::*;
    }

    /// A node on this machine: a directory, a network namespace and its processes.
    pub mod local {
        pub use machines::compat::OnCrash;
        pub use machines::nodes::local::{DATA, LOG, LocalNode, LocalNodeConfig};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::local::*;
    }

    /// The `Node` trait and the tasks that a node performs.
    pub mod node {
        pub use machines::nodes::node::{
            Answer, Incoming, LaunchTask, Limits, Node, NodeError, NodeLoss, ProcessAction, ServerState, Task,
        };

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::node::*;
    }

    /// Starts, monitors, kills and pauses the server process of a local node.
    pub mod process {
        pub use machines::compat::UnexpectedExit;
        pub use machines::nodes::process::{ProcessError, ServerProcess, log_tail};

        #[doc(hidden)]
        pub use crate::compat::nodes_and_backends::process::*;
    }
}

/// The sandbox of a local run: namespaces that the kernel removes when the run ends.
pub mod sandbox {
    pub use machines::sandbox::{Options, Privilege, Sandbox, SandboxError, enter};
}

/// Signal handling.
pub mod interrupt {
    pub use machines::interrupt::{Interrupt, Interrupted};
}

/// Prints to standard output and standard error.
pub mod output {
    pub use machines::output::{err, out};
}

/// Exit codes.
pub mod exit {
    pub use machines::exit::Exit;
}

/// Validates the arguments of `run` and turns them into a plan.
pub mod plan {
    pub use crate::compat::plan::Plan;
    pub use crate::compat::target::target_by_name;
    pub use crate::engine::flags::shell::shell_words;
    pub use crate::engine::lookup::{PlanError, workload_by_name};
    pub use crate::engine::plan::FORMAT;
    pub use crate::engine::secrets::{message_without_secrets, without_secrets};
}

/// The phases of a run: deploy, set-up, load under faults, heal, recovery, final reads and teardown.
pub mod run {
    #[doc(hidden)]
    pub use crate::compat::commands::run::*;
    pub use crate::compat::plan::execute;
    pub use crate::engine::load;
    pub use crate::engine::progress::{Progress, Verbosity};
    pub use crate::engine::run::{ExecuteError, cpu_usage, monitor};

    /// Detects whether the system serves requests again after the faults.
    pub mod recovery {
        pub use crate::engine::gather::recovery::UntilServing;
    }

    /// Opens the target's clients for the load loop.
    pub mod opener {
        pub use crate::compat::target::TargetClients;
    }

    /// Executes the phases of a run, from deployment to teardown.
    pub mod execute {
        pub use crate::compat::crashes::crash_recorder;
        pub use crate::compat::plan::execute;
        pub use crate::engine::run::execute::ExecuteError;
    }

    /// The progress display of a run.
    pub mod progress {
        #[doc(hidden)]
        pub use crate::compat::commands::progress::*;
        pub use crate::engine::progress::{Progress, Verbosity};
    }
}

/// Executes the runs in a suite file and compares their results with the expected ones.
pub mod suite {
    #[doc(hidden)]
    pub use crate::compat::commands::suite::*;
    pub use crate::drivers::suite::{
        Case, Keep, Runner, Suite, SuiteError, SuiteEvent, file, matrix, progress,
    };

    /// The order and the shards of a suite's runs.
    pub mod order {
        #[doc(hidden)]
        pub use crate::compat::commands::order::*;
        pub use crate::compat::suite::keep_shard;
        pub use crate::drivers::suite::order::{Job, by_case, by_priority};
    }

    /// Executes each run in a child process.
    pub mod runner {
        #[doc(hidden)]
        pub use crate::compat::commands::suite::*;
        pub use crate::drivers::suite::runner::{Keep, Runner, SuiteEvent, Watcher};
    }

    /// Stores complete and partial results.
    pub mod stored {
        #[doc(hidden)]
        pub use crate::compat::commands::stored::*;
        pub use crate::compat::suite::{finished, resumable_runs};
        pub use crate::drivers::suite::reports::write_results as write;
        pub use crate::drivers::suite::stored::{
            Finished, FinishedRuns, StoredError, begin, read, result_dir, times,
        };
    }
}
