//! `stormglass bench clock`: measures the cost of reading the time under a controlled clock.
//!
//! Three child processes take turns: one is unmodified, one has a controlled clock without a fault, and
//! one has a jumping clock, the most expensive fault.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;

use clock::{ClockFault, ProcessClock};
use machines::output;

use super::AnyError;

const ROUNDS: usize = 500;
const CALLS: u32 = 2000;
const READINGS: usize = 200;
const MS: i64 = 1_000_000;

type Call = fn();

/// The measured functions and their labels.
const CALLED: [(&str, Call); 4] = [
    ("clock_gettime, wall clock", || time(libc::CLOCK_REALTIME)),
    ("clock_gettime, monotonic", || time(libc::CLOCK_MONOTONIC)),
    ("gettimeofday", || {
        let mut time = libc::timeval { tv_sec: 0, tv_usec: 0 };
        // SAFETY: `time` is a local variable and valid for writes.
        unsafe { libc::gettimeofday(&raw mut time, std::ptr::null_mut()) };
    }),
    ("time", || {
        // SAFETY: a null pointer is allowed.
        unsafe { libc::time(std::ptr::null_mut()) };
    }),
];

fn time(clock: libc::clockid_t) {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a local variable and valid for writes.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
}

pub(super) fn measure() -> Result<(), AnyError> {
    let mut callers = [Caller::start()?, Caller::start()?, Caller::start()?];
    let began = Instant::now();
    let normal = ProcessClock::attach(callers[1].pid())?;
    let attached = began.elapsed();
    let faulty = ProcessClock::attach(callers[2].pid())?;
    faulty.inject(ClockFault::Jump { by_ms: 1000, every_ms: 10 })?;

    let mut costs = [const { [const { Vec::new() }; 3] }; CALLED.len()];
    for _ in 0..ROUNDS {
        for (process, caller) in callers.iter_mut().enumerate() {
            for (what, cost) in caller.measure_round()?.into_iter().enumerate() {
                costs[what][process].push(cost);
            }
        }
    }
    output::out(format_args!(
        "ns per call, median of {ROUNDS} rounds    unmodified normal faulty   max overhead"
    ));
    for ((name, _), costs) in CALLED.iter().zip(costs) {
        let [unmodified, normal, faulty] = costs.map(median);
        let added = normal.max(faulty) - unmodified;
        output::out(format_args!(
            "  {name:<34} {unmodified:>10.1} {normal:>6.1} {faulty:>6.1} {added:>14.1}"
        ));
    }

    let began = Instant::now();
    let mut max_error_ns = 0;
    for n in 0..READINGS {
        let offset_ms = n as i64 * 60_000;
        normal.inject(ClockFault::Offset { offset_ms })?;
        max_error_ns = max_error_ns.max((normal.read()?.offset_ns - offset_ms * MS).abs());
    }
    let each = began.elapsed() / READINGS as u32;
    output::out(format_args!("attached in {} us", attached.as_micros()));
    output::out(format_args!(
        "changed and read {READINGS} times: {} us each, maximum error {max_error_ns} ns",
        each.as_micros()
    ));
    Ok(())
}

/// Measures one round for each line on stdin and prints the cost per call.
pub(super) fn run_caller() -> Result<(), AnyError> {
    for _ in std::io::stdin().lock().lines() {
        let costs = CALLED.map(|(_, call)| {
            let began = Instant::now();
            for _ in 0..CALLS {
                call();
            }
            (began.elapsed().as_nanos() as f64 / f64::from(CALLS)).to_string()
        });
        output::out(costs.join(" "));
    }
    Ok(())
}

/// A child process that runs [`run_caller`].
struct Caller {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Caller {
    fn start() -> Result<Caller, AnyError> {
        let mut command = Command::new("/proc/self/exe");
        command.args(["bench", "clock", "--caller"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let (Some(stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
            return Err("the child process has no pipes".into());
        };
        let mut caller = Caller { child, stdin, stdout: BufReader::new(stdout) };
        // Wait until the child has finished starting up.
        caller.measure_round()?;
        Ok(caller)
    }

    fn pid(&self) -> i32 {
        self.child.id().cast_signed()
    }

    fn measure_round(&mut self) -> Result<Vec<f64>, AnyError> {
        self.stdin.write_all(b"\n")?;
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        Ok(line.split_whitespace().map(str::parse).collect::<Result<_, _>>()?)
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn median(mut costs: Vec<f64>) -> f64 {
    costs.sort_by(f64::total_cmp);
    costs.get(costs.len() / 2).copied().unwrap_or(f64::NAN)
}
