//! Measures how the invariant checkers scale on their worst-case inputs, at 10k, 100k and 1M operations.
//! Run it with `cargo bench -p checkers --bench invariants`. Words select rows: `-- set-full 100k`.

use checkers::history::{HistoryBuilder, Rules};
use checkers::internal::{JOB_EVENT, JobEvent, JobPromise, JobState, Jobs};
use checkers::registry::checker_by_name;
use checkers::{Budget, Checker, Event, EventType, History, Process, Value};

mod measure;

use measure::Bench;

/// An operation with its request and response.
struct Op {
    f: &'static str,
    input: Value,
    output: Value,
    is_query: bool,
}

/// Creates an update whose response repeats its request.
fn update(f: &'static str, input: impl Into<Value>) -> Op {
    let input = input.into();
    Op { f, output: input.clone(), input, is_query: false }
}

/// Creates a query that returns `output`.
fn query(f: &'static str, output: impl Into<Value>) -> Op {
    Op { f, input: Value::Nil, output: output.into(), is_query: true }
}

/// How operations overlap in time.
#[derive(Clone, Copy)]
enum Layout {
    /// Ten clients run one operation at a time.
    Sequential,
    /// Each operation has its own client, and all are invoked before any completes.
    Concurrent,
    /// Only queries complete.
    Unanswered,
}

impl Layout {
    const ALL: [(&str, Layout); 3] = [
        ("sequential", Layout::Sequential),
        ("concurrent", Layout::Concurrent),
        ("unanswered", Layout::Unanswered),
    ];

    fn history(self, operations: impl Iterator<Item = Op>) -> History {
        let mut builder = HistoryBuilder::new(Rules::STRICT);
        let mut time = 0;
        let mut push = |process: u64, event_type, f: &str, value: Value| {
            time += 1_000;
            let process = Process::client(process).expect("a valid client number");
            builder.push_event(&Event::new(time, process, event_type, f, value)).expect("a history");
        };
        let mut later = Vec::new();
        for (at, Op { f, input, output, is_query }) in (0..).zip(operations) {
            match self {
                Layout::Sequential => {
                    push(at % 10, EventType::Invoke, f, input);
                    push(at % 10, EventType::Ok, f, output);
                }
                Layout::Concurrent => {
                    push(at, EventType::Invoke, f, input);
                    later.push((at, f, output));
                }
                Layout::Unanswered => {
                    push(at, EventType::Invoke, f, input);
                    if is_query {
                        push(at, EventType::Ok, f, output);
                    }
                }
            }
        }
        for (at, f, output) in later {
            push(at, EventType::Ok, f, output);
        }
        builder.finish()
    }
}

fn list(values: impl Iterator<Item = i64>) -> Value {
    Value::list(values.map(Value::Int).collect::<Vec<_>>())
}

fn map<const N: usize>(entries: [(&str, Value); N]) -> Value {
    let mut entries: Vec<(Value, Value)> =
        entries.into_iter().map(|(key, value)| (Value::from(key), value)).collect();
    entries.sort();
    Value::Map(entries.into())
}

fn keyed(op: Op, key: i64) -> Op {
    Op { input: Value::pair(key, op.input), output: Value::pair(key, op.output), ..op }
}

/// Generates the given number of operations.
type Shape = fn(i64) -> Box<dyn Iterator<Item = Op>>;

/// Generates additions, interleaved with `often` reads of all elements added so far.
fn growing(n: i64, f: &'static str, often: i64) -> Box<dyn Iterator<Item = Op>> {
    let every = (n / often).max(2);
    Box::new((0..n).map(move |i| {
        if i % every == every - 1 {
            query("read", list((0..i).filter(|x| x % every != every - 1)))
        } else {
            update(f, i)
        }
    }))
}

fn txn(f: &str, key: i64, value: Value) -> Value {
    Value::list([f.into(), Value::Int(key), value])
}

fn poll(key: i64, messages: impl Iterator<Item = i64>) -> Op {
    let returned = messages.map(|m| Value::pair(m, m)).collect::<Vec<_>>();
    let returned = Value::Map([(Value::Int(key), Value::list(returned))].into());
    let request = Value::list([Value::list(["poll".into()])]);
    Op {
        f: "poll",
        input: request,
        output: Value::list([Value::list(["poll".into(), returned])]),
        is_query: true,
    }
}

fn send(key: i64, message: i64, offset: i64) -> Op {
    let sent = |value| Value::list([txn("send", key, value)]);
    let output = sent(Value::pair(offset, message));
    Op { f: "send", input: sent(Value::Int(message)), output, is_query: false }
}

fn balances(n: i64) -> Value {
    Value::Map((0..n).map(|account| (Value::Int(account), Value::Int(10))).collect())
}

fn transfer(from: i64, to: i64) -> Op {
    update("transfer", map([("from", from.into()), ("to", to.into()), ("amount", 1.into())]))
}

fn outcome(id: i64, participant: i64) -> Value {
    let label = format!("p{participant}");
    map([("txn", id.into()), ("participant", label.into()), ("outcome", "committed".into())])
}

fn leader_view(node: i64, term: i64) -> Value {
    map([
        ("node", format!("n{node}").into()),
        ("term", term.into()),
        ("leader", format!("n{}", term % 5).into()),
    ])
}

fn of_node(node: i64, value: Value) -> Op {
    query("final-read", map([("node", format!("n{node}").into()), ("value", value)]))
}

fn rows(n: i64) -> Value {
    Value::list(
        (0..n)
            .map(|i| map([("val", i.into()), ("sts", (i * 10).into()), ("proc", (i % 10).into())]))
            .collect::<Vec<_>>(),
    )
}

fn revisions(from: i64, to: i64) -> Value {
    Value::list((from..to).map(|r| Value::pair(r, r)).collect::<Vec<_>>())
}

/// The checker name, input name and generator of each row.
const SHAPES: &[(&str, &str, Shape)] = &[
    ("set", "one final read", |n| {
        Box::new((0..n - 1).map(|i| update("add", i)).chain([query("read", list(0..n - 1))]))
    }),
    ("set", "everything lost", |n| {
        Box::new((0..n - 1).map(|i| update("add", i)).chain([query("read", list(0..0))]))
    }),
    ("set", "everything twice", |n| {
        Box::new(
            (0..n - 1).map(|i| update("add", i)).chain([query("read", list((0..n - 1).chain(0..n - 1)))]),
        )
    }),
    ("set", "one element", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", 7) } else { query("read", list(7..8)) }))
    }),
    ("set-full", "ten long reads", |n| growing(n, "add", 10)),
    ("set-full", "empty reads", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", i) } else { query("read", list(0..0)) }))
    }),
    ("set-full", "reads of the last element", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", i) } else { query("read", list(i - 1..i)) }))
    }),
    ("set-full", "reads of the first element", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", i) } else { query("read", list(0..1)) }))
    }),
    ("set-full-linearizable", "ten long reads", |n| growing(n, "add", 10)),
    ("set-full-linearizable", "empty reads", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", i) } else { query("read", list(0..0)) }))
    }),
    ("queue", "in and out", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("enqueue", i / 2) } else { query("dequeue", i / 2) }))
    }),
    ("queue", "one element", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("enqueue", 7) } else { query("dequeue", 7) }))
    }),
    ("total-queue", "one drain", |n| {
        Box::new((0..n - 1).map(|i| update("enqueue", i)).chain([query("drain", list(0..n - 1))]))
    }),
    ("total-queue", "everything lost", |n| {
        Box::new((0..n - 1).map(|i| update("enqueue", i)).chain([query("drain", list(0..0))]))
    }),
    ("total-queue", "one of two lost", |n| {
        Box::new(
            (0..n - 1).map(move |i| update("enqueue", i % (n / 2))).chain([query("drain", list(0..n / 2))]),
        )
    }),
    ("counter", "adds and reads", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", 1) } else { query("read", i / 2 + 1) }))
    }),
    ("counter", "every read wrong", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("add", 1) } else { query("read", -1) }))
    }),
    ("unique-ids", "distinct", |n| Box::new((0..n).map(|i| query("generate", i)))),
    ("unique-ids", "distinct text", |n| Box::new((0..n).map(|i| query("generate", format!("id-{i}"))))),
    ("unique-ids", "one id", |n| Box::new((0..n).map(|_| query("generate", 7)))),
    ("bank", "eight accounts", |n| {
        Box::new(
            (0..n)
                .map(|i| if i % 2 == 0 { query("read", balances(8)) } else { transfer(i % 8, (i + 1) % 8) }),
        )
    }),
    ("bank", "many accounts", |n| {
        Box::new(
            [query("read", balances(n))]
                .into_iter()
                .chain((1..n - 1).map(|i| transfer(i, i + 1)))
                .chain([query("read", balances(n))]),
        )
    }),
    ("bank", "different totals", |n| {
        Box::new((0..n).map(|i| query("read", Value::Map([(Value::Int(0), Value::Int(i))].into()))))
    }),
    ("long-fork", "groups of two", |n| {
        Box::new((0..n).map(|i| {
            let (key, two) = (i / 4, i / 8 * 2);
            if i % 4 == 0 {
                return update("write", Value::list([txn("w", key, key.into())]));
            }
            let seen = |k: i64| txn("r", k, if k <= key { k.into() } else { Value::Nil });
            Op {
                input: Value::list([txn("r", two, Value::Nil), txn("r", two + 1, Value::Nil)]),
                ..query("read", Value::list([seen(two), seen(two + 1)]))
            }
        }))
    }),
    ("long-fork", "one group, forks", |n| {
        Box::new((0..n).map(|i| {
            let seen = |k: i64| txn("r", k, if (i % 2) == k { k.into() } else { Value::Nil });
            Op {
                input: Value::list([txn("r", 0, Value::Nil), txn("r", 1, Value::Nil)]),
                ..query("read", Value::list([seen(0), seen(1)]))
            }
        }))
    }),
    ("long-fork", "one read of everything", |n| {
        let reads = |returned: bool| {
            Value::list(
                (0..n - 2)
                    .map(|k| txn("r", k, if returned { k.into() } else { Value::Nil }))
                    .collect::<Vec<_>>(),
            )
        };
        let two = [query("read", reads(true)), query("read", reads(false))]
            .map(|op| Op { input: reads(false), ..op });
        Box::new((0..n - 2).map(|k| update("write", Value::list([txn("w", k, k.into())]))).chain(two))
    }),
    ("causal", "one register", |n| {
        Box::new(
            (0..n).map(|i| if i % 2 == 0 { update("write", i / 2 + 1) } else { query("read", i / 2 + 1) }),
        )
    }),
    ("causal-reverse", "ten long reads", |n| growing(n, "write", 10)),
    ("causal-reverse", "reads of the last write", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("write", i) } else { query("read", list(i - 1..i)) }))
    }),
    ("adya-g2", "two inserts per key", |n| {
        Box::new((0..n).map(|i| update("insert", Value::pair(i / 2, Value::pair(i, Value::Nil)))))
    }),
    ("adya-g2", "one key", |n| {
        Box::new((0..n).map(|i| update("insert", Value::pair(7, Value::pair(i, Value::Nil)))))
    }),
    ("monotonic", "one final read", |n| {
        Box::new(
            (0..n - 1)
                .map(|i| update("add", map([("val", i.into()), ("sts", (i * 10).into())])))
                .chain([query("read", rows(n - 1))]),
        )
    }),
    ("monotonic", "many reads", |n| {
        Box::new(
            (0..n)
                .map(|i| if i % 2 == 0 { update("add", i) } else { query("read", list((i - 9).max(0)..i)) }),
        )
    }),
    ("sequential-writes", "ten rows", |n| {
        Box::new((0..n).map(|i| {
            query(
                "read",
                Value::pair(
                    i,
                    Value::list(
                        (0..10).map(|r| if r > 5 { "x".into() } else { Value::Nil }).collect::<Vec<_>>(),
                    ),
                ),
            )
        }))
    }),
    ("sequential-writes", "one long read", |n| {
        Box::new([query("read", Value::pair(0, list(0..n)))].into_iter())
    }),
    ("kafka", "send and poll", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { send(0, i / 2, i / 2) } else { poll(0, i / 2..i / 2 + 1) }))
    }),
    ("kafka", "many keys", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { send(i / 2, 7, 0) } else { poll(i / 2, 7..8) }))
    }),
    ("kafka", "one poll of all", |n| Box::new((0..n - 1).map(|i| send(0, i, i)).chain([poll(0, 0..n - 1)]))),
    ("kafka", "everything lost", |n| Box::new((0..n - 1).map(|i| send(0, i, i)).chain([poll(0, n..n + 1)]))),
    ("kafka", "one offset", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { send(0, i / 2, 7) } else { poll(0, i / 2..i / 2 + 1) }))
    }),
    ("kafka", "one message", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { send(0, 7, i) } else { poll(0, 7..8) }))
    }),
    ("kafka", "polls from the beginning", |n| {
        Box::new(
            (0..n).map(|i| if i % 2 == 0 { send(0, i / 2, i / 2) } else { poll(0, 0..(i / 2 + 1).min(5)) }),
        )
    }),
    ("lock-safety", "handover", |n| {
        Box::new(
            (0..n).map(|i| if i % 20 < 10 { query("acquire", i) } else { update("release", Value::Nil) }),
        )
    }),
    ("lock-safety", "many holders", |n| Box::new((0..n).map(|i| query("acquire", i)))),
    ("lock-safety", "tokens used", |n| {
        Box::new((0..n).map(|i| {
            if i % 2 == 0 { query("acquire", i) } else { Op { input: (i - 1).into(), ..query("use", i - 1) } }
        }))
    }),
    ("leader-election", "five nodes", |n| {
        Box::new((0..n).map(|i| query("leader", leader_view(i % 5, i / 100))))
    }),
    ("leader-election", "many nodes", |n| Box::new((0..n).map(|i| query("leader", leader_view(i, i))))),
    ("leader-election", "one long answer", |n| {
        Box::new(
            [query("leader", Value::list((0..n).map(|i| leader_view(i % 5, n - i)).collect::<Vec<_>>()))]
                .into_iter(),
        )
    }),
    ("convergence", "five long reads", |n| {
        Box::new(
            (0..n - 5).map(|i| update("add", i)).chain((0..5).map(move |node| of_node(node, list(0..n - 5)))),
        )
    }),
    ("convergence", "many nodes", |n| {
        Box::new([update("add", 1)].into_iter().chain((0..n - 1).map(|node| of_node(node, list(0..1)))))
    }),
    ("convergence", "all differ", |n| {
        Box::new([update("add", 1)].into_iter().chain((0..n - 1).map(|node| of_node(node, node.into()))))
    }),
    ("durability", "writes and reads", |n| {
        Box::new(
            (0..n - 1)
                .map(|i| if i % 2 == 0 { update("write", i) } else { query("read", i - 1) })
                .chain([query("final-read", n / 2 * 2 - 2)]),
        )
    }),
    ("durability", "one value", |n| {
        Box::new((0..n).map(|i| if i % 2 == 0 { update("write", 7) } else { query("read", 7) }))
    }),
    ("atomic-commit", "three participants", |n| {
        Box::new((0..n).map(|i| {
            if i % 4 == 0 { update("commit", i / 4) } else { query("outcome", outcome(i / 4, i % 4)) }
        }))
    }),
    ("atomic-commit", "one transaction", |n| Box::new((0..n).map(|i| query("outcome", outcome(7, i))))),
    ("atomic-commit", "one long answer", |n| {
        Box::new(
            [
                update("commit", 0),
                query("outcome", Value::list((0..n).map(|i| outcome(i / 3, i % 3)).collect::<Vec<_>>())),
            ]
            .into_iter(),
        )
    }),
    ("watch", "immediate delivery", |n| {
        Box::new((0..n).map(|i| {
            if i % 2 == 0 {
                Op { output: (i / 2).into(), ..update("write", i / 2) }
            } else {
                query("watch", revisions(i / 2, i / 2 + 1))
            }
        }))
    }),
    ("watch", "one long answer", |n| {
        Box::new((0..n - 1).map(|i| update("write", i)).chain([query("watch", revisions(0, n - 1))]))
    }),
    ("watch", "alternate revisions", |n| {
        let half =
            move |from: i64| Value::list((from..n).step_by(2).map(|r| Value::pair(r, r)).collect::<Vec<_>>());
        Box::new(
            (0..n - 2).map(|i| update("write", i)).chain([query("watch", half(0)), query("watch", half(1))]),
        )
    }),
    ("watch", "repeated delivery", |n| {
        Box::new((0..n).map(|i| {
            if i % 2 == 0 {
                Op { output: (i / 2).into(), ..update("write", i / 2) }
            } else {
                query("watch", revisions(0, 5))
            }
        }))
    }),
    ("per-key-counter", "one key", |n| {
        Box::new(
            (0..n).map(|i| keyed(if i % 2 == 0 { update("add", 1) } else { query("read", i / 2 + 1) }, 7)),
        )
    }),
    ("per-key-counter", "many keys", |n| {
        Box::new((0..n).map(|i| keyed(if i % 2 == 0 { update("add", 1) } else { query("read", 1) }, i / 2)))
    }),
    ("per-key-set", "many keys", |n| {
        Box::new(
            (0..n)
                .map(|i| keyed(if i % 2 == 0 { update("add", 1) } else { query("read", list(1..2)) }, i / 2)),
        )
    }),
    ("per-key-set-full", "many keys, large elements", |n| {
        Box::new((0..n).map(|i| {
            let large = 4_000_000;
            keyed(
                if i % 2 == 0 { update("add", large) } else { query("read", list(large..large + 1)) },
                i / 2,
            )
        }))
    }),
    ("per-key-set-full", "many keys, all lost", |n| {
        Box::new(
            (0..n)
                .map(|i| keyed(if i % 2 == 0 { update("add", 1) } else { query("read", list(0..0)) }, i / 2)),
        )
    }),
    ("per-key-causal", "many keys", |n| {
        Box::new((0..n).map(|i| keyed(if i % 2 == 0 { update("write", 1) } else { query("read", 1) }, i / 2)))
    }),
    ("per-key-staleness", "one key", |n| {
        Box::new((0..n).map(|i| keyed(if i % 2 == 0 { update("write", i) } else { query("read", i - 1) }, 7)))
    }),
    ("per-key-staleness", "many keys", |n| {
        Box::new((0..n).map(|i| keyed(if i % 2 == 0 { update("write", 1) } else { query("read", 1) }, i / 2)))
    }),
];

fn main() {
    let bench = Bench::from_args();
    for (size, n) in [("10k", 10_000), ("100k", 100_000), ("1M", 1_000_000)] {
        for (name, shape, operations) in SHAPES {
            for (layout_name, layout) in Layout::ALL {
                let row = format!("{name}, {shape}, {layout_name}, {size}");
                bench.row(&row, n as usize, || {
                    let history = layout.history(operations(n));
                    let checker = checker_by_name(name).expect("a checker");
                    move || {
                        let result = checker.check(&history, &Budget::default());
                        let found = result.evidence.first().map_or("", |evidence| problem(evidence));
                        format!("{} {found}", result.verdict)
                    }
                });
            }
        }
        for (shape, job_of, end) in JOB_SHAPES {
            bench.row(&format!("jobs, {shape}, {size}"), n as usize, || {
                let history = jobs(n, job_of, end);
                let checker = Jobs { promise: JobPromise::OneEffect, ..Jobs::default() };
                move || {
                    let result = checker.check(&history, &Budget::default());
                    format!("{} {}", result.verdict, result.evidence.first().map_or("", problem))
                }
            });
        }
    }
}

/// A name, the job of each submission, and how its attempt ends.
type JobShape = (&'static str, fn(i64) -> i64, JobState);

const JOB_SHAPES: [JobShape; 3] = [
    ("all done", |i| i, JobState::Done),
    ("all lost", |i| i, JobState::Died),
    ("one key", |_| 7, JobState::Failed),
];

/// Builds `n` submissions, each followed by the two reports of its attempt.
fn jobs(n: i64, job_of: fn(i64) -> i64, end: JobState) -> History {
    let mut builder = HistoryBuilder::new(Rules::STRICT);
    let client = Process::client(0).expect("a valid client number");
    for attempt in 0..n.unsigned_abs() {
        let job = job_of(attempt as i64);
        let submit = |event_type| Event::new(attempt, client, event_type, "submit", job);
        let report = |state| {
            let value = checkers::to_value(&JobEvent { job, attempt, node: "worker-1", state });
            Event::new(attempt, Process::NEMESIS, EventType::Info, JOB_EVENT, value)
        };
        for event in
            [submit(EventType::Invoke), submit(EventType::Ok), report(JobState::Started), report(end)]
        {
            builder.push_event(&event).expect("a history");
        }
    }
    builder.finish()
}

fn problem(evidence: &checkers::Evidence) -> &str {
    match evidence {
        checkers::Evidence::Finding(finding) => &finding.problem,
        checkers::Evidence::SetElement(element) => &element.problem,
        _ => "",
    }
}
