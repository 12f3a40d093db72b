//! End-to-end tests of the `stormglass` binary: arguments, output, exit codes and cleanup.
//!
//! | file | subject |
//! |---|---|
//! | [`program`] | helpers that start the binary and detect leaks |
//! | [`fixtures`] | Redis and etcd servers that tests start themselves |
//! | [`live`] | the label of the tests that start real nodes or servers |
//! | `arguments`, `other_tools` | errors for invalid arguments; hints for the flags of other tools |
//! | `check`, `check_limits` | checking history files |
//! | `check_options` | options of `check`, initial states, and what `check` stores |
//! | `evidence` | the tables and pictures of violations |
//! | `explain`, `blame` | the explanation of a result, and the command that prints it; the fault that it names |
//! | `wrong_answers` | the operation that an explanation blames, measured with seeded bugs |
//! | `files` | file encodings and size limits |
//! | `listings` | `list`, `doctor` and the help |
//! | `suite` | scenarios shared by all backends |
//! | `hostile`, `pipeline_text` | escaping of untrusted text, and of commands to CI runners |
//! | `run` | complete runs and their files |
//! | `simulation`, `textbook` | `explore`, exact replay, and the built-in systems in simulation |
//! | `shrinking` | `shrink`, `confirm`, and runs that end at a proof |
//! | `nodes` | several processes on a node, `init`, host names and the environment |
//! | `services` | roles, restart policies, jobs, connection faults, blocking locks and rolling changes |
//! | `availability` | limits on outages and latency, and optional roles |
//! | `setup_secrets` | steps after every start, and secrets from the setup |
//! | `secret_options` | secret options from `env:NAME` and `file:PATH` |
//! | `fault_effects` | syncs that the kernel hides, faults that touch nothing, and crashes during commands |
//! | `data_loss` | wipes, a Redis server without its Sentinel, resharding, and new members of NATS |
//! | `pacing` | when faults begin, and which of them count |
//! | `conflicts` | clients that never meet, and writes that hide a stale read |
//! | `held_links` | held links and messages, and triggers on the links |
//! | `client_partitions` | partitions that cut off clients |
//! | `client_programs` | runs with a client program |
//! | `shared_programs` | programs that list their operations and serve several clients |
//! | `maelstrom` | programs for Maelstrom: verdicts, files, faults and mistakes |
//! | `trial` | `try` with correct and with wrong clients |
//! | `built_in_workloads` | transactions, ids and logs on real servers, and the set-up phase |
//! | `reference` | the reference stores as real processes, and workload files that detect none of them |
//! | `databases` | the built-in SQL databases, brokers and document stores |
//! | `known_bugs` | long holds, watches with deletes, lagging counters and the comparison of replicas |
//! | `answers` | values of the wrong type, and a queue that only seems empty |
//! | `http_targets` | the `http` protocol, and changed settings in results |
//! | `scaffold` | `new`, the helper files and other test frameworks |
//! | `workload_files` | the documented workload files on built-in clients |
//! | `file_points` | faults at file operations |
//! | `signals` | SIGKILL and Ctrl-C during a run |
//! | `terminal` | progress, summaries and the context of a run |
//! | `servers` | unexpected server crashes |
//! | `verdicts` | consistent runs that must not be `valid` |
//! | `final_reads` | nodes that lag, diverge or stay silent at the end of a run |
//! | `endpoints` | runs against existing servers |
//! | `containers` | private copies of Compose projects, and running containers |
//! | `versions` | old and new versions of PostgreSQL and ZooKeeper |
//! | `suites`, `resume`, `campaigns` | `suite` and `merge` |
//! | `reports` | JUnit and the trend |
//! | `kubernetes` | manifests and errors of `suite --on kubernetes` |
//! | `serve` | the web interface |
//! | `documentation` | the commands in the docs parse |
//! | `manual_tables` | the manual's tables of targets, workloads, options, faults, bugs and anomalies |
//! | `environment` | a full disk, an unprivileged user, a closed pipe |
//! | `restricted_namespaces` | the advice where AppArmor restricts user namespaces |

mod answers;
mod arguments;
mod availability;
mod blame;
mod campaigns;
mod check;
mod check_limits;
mod check_options;
mod client_partitions;
mod client_programs;
mod clusters;
mod compatibility;
mod containers;
mod data_loss;
mod databases;
mod deposed_primary;
mod documentation;
mod driver;
mod endpoints;
mod evidence;
mod explain;
mod fault_effects;
mod file_points;
mod files;
mod final_reads;
mod fixtures;
mod held_links;
mod hostile;
mod http_targets;
mod hunts;
mod judgement;
mod known_bugs;
mod kubernetes;
mod listings;
mod live;
mod maelstrom;
mod manual_tables;
mod membership;
mod model_programs;
mod nodes;
mod other_tools;
mod other_users;
#[path = "../../../checkers/tests/suite/outside.rs"]
mod outside;
mod pacing;
mod pipeline_text;
mod program;
mod reference;
mod reports;
mod restricted_namespaces;
mod resume;
mod run;
mod scaffold;
mod secret_files;
mod secret_options;
mod serve;
mod servers;
mod services;
mod setup_secrets;
mod shared_programs;
mod shrinking;
mod shuffles;
mod signals;
mod simulation;
// The scenario that kills the controller is unused here, because `signals` covers it in more detail.
mod built_in_workloads;
mod conflicts;
mod consumer_groups;
mod environment;
#[allow(dead_code)]
#[path = "../suite/mod.rs"]
mod suite;
mod suites;
mod terminal;
mod textbook;
mod trial;
mod unsandboxed;
mod varied_sql;
mod verdicts;
mod versions;
mod workload_files;
mod workload_programs;
mod wrong_answers;
