//! What `-h` shows for the commands whose whole help exceeds a screen.

pub(super) struct ShortPage {
    /// The words after `stormglass` that name the command.
    pub(super) command: &'static [&'static str],
    /// The arguments of each example.
    pub(super) examples: &'static [&'static str],
    /// The flags that most users need, each with a description that fits one line together with its default.
    pub(super) flags: &'static [(&'static str, &'static str)],
}

const TARGET: (&str, &str) = ("target", "System to test (`list targets`), or a target file");
const WORKLOAD: (&str, &str) = ("workload", "Workload to run (`list workloads`)");
const FAULTS: (&str, &str) = ("faults", "Faults to inject (`list faults`), `all` or `none`");
const OPT: (&str, &str) = ("opt", "Set an option (`list targets NAME`)");
const BUG: (&str, &str) = ("bug", "Enable a seeded bug (`list bugs`)");
const JSON: (&str, &str) = ("json", "Print the result as JSON");

pub(super) const SHORT_PAGES: &[ShortPage] = &[
    ShortPage {
        command: &["run"],
        examples: &[
            "raft-kv",
            "raft-kv --bug raft.leader-reads-locally -f partition@primaries",
            "redis --endpoint db1:6379",
        ],
        flags: &[
            TARGET,
            WORKLOAD,
            FAULTS,
            ("time-limit", "Duration of the workload"),
            ("nodes", "Number of nodes"),
            ("rate", "Operations per second"),
            OPT,
            BUG,
            ("seed", "Seed for the workload and the faults"),
            ("backend", "local, docker, ssh or simulated"),
            ("endpoint", "Test a running Redis or etcd"),
        ],
    },
    ShortPage {
        command: &["suite"],
        examples: &["suite.toml --jobs 2", "night.toml --campaign 2027-01-31 --shard 2/4 --budget 50m"],
        flags: &[
            ("file", "Suite file"),
            ("only", "Run only the cases whose names match this glob"),
            ("list", "List the cases without running them"),
            ("runs", "Number of seeds per case"),
            ("jobs", "Number of runs at once"),
            ("budget", "Skip the runs that would exceed this time"),
            ("shard", "Run one shard: `2/4` is the second of four"),
            ("campaign", "Name that all shards and retries share"),
            ("resume", "Continue an interrupted suite"),
            ("on", "Run the shards on `kubernetes`"),
            ("out", "Directory for the results"),
            JSON,
        ],
    },
    ShortPage {
        command: &["hunt"],
        examples: &[
            "target.toml --budget 10m",
            "raft-kv --backend simulated --budget 1m",
            "redis --opt appendfsync=everysec --nodes 1 --first",
        ],
        flags: &[
            TARGET,
            ("budget", "Time to spend [default: 10m, or 1m if simulated]"),
            ("first", "Stop at the first finding"),
            ("workload", "Use only this workload, instead of drawing one"),
            ("faults", "Use only these faults, instead of drawing them"),
            ("nodes", "Use only this number of nodes"),
            OPT,
            BUG,
            ("backend", "local, docker, ssh or simulated"),
            ("known", "Accept the known findings in this file"),
            ("resume", "Continue the last hunt with these flags"),
            ("jobs", "Number of runs at once"),
        ],
    },
    ShortPage {
        command: &["explore"],
        examples: &[
            "raft-kv --seeds 10000",
            "raft-kv --bug raft.minority-commits -f partition --first",
            "raft-kv --replay 4711",
        ],
        flags: &[
            TARGET,
            ("seeds", "Number of seeds to run [default: 1000]"),
            ("budget", "Start no more seeds after this time"),
            ("first", "Stop at the first failing seed"),
            ("guided", "Vary the schedules that reached new states"),
            ("replay", "Run only this seed, and store it with its report"),
            WORKLOAD,
            FAULTS,
            ("time-limit", "Duration of each workload"),
            ("nodes", "Number of nodes"),
            OPT,
            BUG,
        ],
    },
    ShortPage {
        command: &["shrink"],
        examples: &["runs/latest", "runs/latest --budget 30m --out cases/stale-read"],
        flags: &[
            ("run", "Directory of the failed run"),
            ("anomaly", "Failure to keep [default: the one in the summary]"),
            ("budget", "Time to spend [default: 10m, or 8s if simulated]"),
            ("jobs", "Number of runs at once"),
            ("out", "Directory for the case [default: RUN/shrunk]"),
            JSON,
        ],
    },
    ShortPage {
        command: &["try"],
        examples: &["my-store/target.toml", "redis -w lock --client ./lock.py"],
        flags: &[
            ("target", "System to start (`list targets`), or a target file"),
            ("workload", "Workload to try [default: all of the target]"),
            ("client", "Try this program in place of the target's client"),
            ("nodes", "Number of nodes"),
            OPT,
            ("op-timeout", "Timeout for one operation"),
            JSON,
        ],
    },
    ShortPage {
        command: &["maelstrom", "test"],
        examples: &["-w echo --bin ./echo.py --time-limit 5", "-w lin-kv --bin ./raft --nemesis partition"],
        flags: &[
            ("bin", "The program of each node"),
            ("args", "Arguments for the program"),
            ("workload", "Such as echo, broadcast or kafka"),
            ("node-count", "Number of nodes [default: 5]"),
            ("concurrency", "Clients: `10`, or per node, `2n`"),
            ("rate", "Requests per second"),
            ("time-limit", "Duration of the workload"),
            ("nemesis", "partition, kill or pause, separated by commas"),
            ("latency", "Mean delay between nodes [default: 0]"),
            ("log-stderr", "Print the standard error of the nodes"),
            ("seed", "Seed for the workload and the faults"),
        ],
    },
    ShortPage {
        command: &["check"],
        examples: &[
            "runs/latest",
            "history.edn --model cas-register --report page.html",
            "store/test/latest --workload list-append -c serializable",
        ],
        flags: &[
            ("path", "Run directory, history file, or `-` for stdin"),
            ("model", "Check against this model (`list models`)"),
            ("workload", "Use the checkers of a workload (`list workloads`)"),
            ("checker", "Use this checker (`list checkers`)"),
            ("consistency", "Consistency models to check (`list consistency`)"),
            ("format", "Format of the history file (`list formats`)"),
            ("initial", "State before the first operation, as JSON"),
            ("check-limit", "Time limit for checking"),
            ("report", "Write an HTML report"),
            JSON,
        ],
    },
    ShortPage {
        command: &["doctor"],
        examples: &["--json", "--node root@db1"],
        flags: &[
            ("node", "Examine this SSH host instead of the local machine"),
            ("identity", "Private key to log in with"),
            ("sudo", "Use `sudo` to become root on the hosts"),
            ("json", "Print the findings as JSON"),
        ],
    },
    ShortPage {
        command: &["clean"],
        examples: &["--dry-run", "--endpoint redis://db1:6379"],
        flags: &[
            ("dry-run", "Show what would be removed without removing it"),
            ("run", "Clean up after this run, even if it is still running"),
            ("images", "Also remove the images that Stormglass built"),
            ("kept", "Remove the stored copies of clusters"),
            ("endpoint", "Remove the keys of aborted runs from Redis or etcd"),
            ("node", "Remove directories and binaries from this SSH host"),
        ],
    },
];
