//! Tests of per-process clock faults.

use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use harness::clock::{ClockError, ClockFault, ProcessClock, probe};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::clock_programs::{
    MS, Program, ReportedTime, clocks, etcd, java, redis, rust, scenario, zookeeper,
};
use crate::scenario::{self, Scenario, Skip, User, wait_until};

const LIMIT: Duration = Duration::from_secs(60);
const HOUR_MS: i64 = 3_600_000;

/// Skips the test if this machine does not support clock faults.
pub fn require_clock_faults() -> Result<(), Skip> {
    match probe() {
        Err(error @ (ClockError::Architecture { .. } | ClockError::NotAllowed { .. })) => {
            Err(Skip(error.to_string()))
        }
        other => {
            other.expect("clock faults work");
            Ok(())
        }
    }
}

fn offset(offset_ms: i64) -> ClockFault {
    ClockFault::Offset { offset_ms }
}

/// Checks that a program's wall clock is `ahead_ns` ahead and its monotonic clock unchanged, within a
/// millisecond plus the duration of the query.
fn agrees(ask: impl FnOnce() -> ReportedTime, ahead_ns: i64) -> Result<(), String> {
    let before = clocks();
    let reported = ask();
    let after = clocks();
    let within =
        |from: i64, reported: i64, to: i64, coarse: i64| (from - MS - coarse..=to + MS).contains(&reported);
    let wall = within(before.0, reported.wall_ns - ahead_ns, after.0, reported.coarse_ns);
    let monotonic = reported.monotonic_ns.is_none_or(|reported| within(before.1, reported, after.1, 0));
    if wall && monotonic { Ok(()) } else { Err(format!("{reported:?} between {before:?} and {after:?}")) }
}

#[track_caller]
fn assert_ahead(program: &mut Program, ahead_ms: i64) {
    agrees(|| program.ask(), ahead_ms * MS)
        .unwrap_or_else(|error| panic!("expected an offset of {ahead_ms} ms: {error}"));
}

#[track_caller]
fn assert_read(clock: &ProcessClock, ahead_ms: i64) {
    let reading = clock.read().expect("a reading");
    let tolerance = MS + reading.uncertainty_ns;
    assert!(
        (reading.offset_ns - ahead_ms * MS).abs() <= tolerance,
        "expected an offset of {ahead_ms} ms: {reading:?}"
    );
    assert!(reading.monotonic_offset_ns.abs() <= reading.uncertainty_ns, "{reading:?}");
}

/// Applies offsets, a strobe and 100 further changes, and checks the time that the program reports.
fn check_faults(program: Result<Program, Skip>) -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = program?;
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    assert_ahead(&mut program, 0);
    for ahead_ms in [HOUR_MS, -HOUR_MS, 1500] {
        clock.inject(offset(ahead_ms)).expect("the fault is injected");
        assert_ahead(&mut program, ahead_ms);
        assert_read(&clock, ahead_ms);
        assert_eq!(clock.offset_ns(), ahead_ms * MS);
    }
    clock.inject(ClockFault::Strobe { delta_ms: HOUR_MS, period_ms: 10 }).expect("the fault is injected");
    let mut seen = [false; 2];
    let both = wait_until(LIMIT, || {
        let reported = program.ask().wall_ns - clocks().0;
        seen[usize::from(reported > HOUR_MS * MS / 2)] = true;
        (seen == [true; 2]).then_some(())
    });
    both.expect("the clock flips");
    for n in 0..100 {
        clock.inject(offset(n * 1000)).expect("the fault is injected");
        assert_ahead(&mut program, n * 1000);
    }
    clock.heal().expect("the fault is healed");
    assert_ahead(&mut program, 0);
    assert_read(&clock, 0);
    Ok(())
}

pub fn of_rust() -> Result<(), Skip> {
    check_faults(rust())
}

pub fn of_redis() -> Result<(), Skip> {
    check_faults(redis())
}

pub fn of_etcd() -> Result<(), Skip> {
    check_faults(etcd())
}

pub fn of_java() -> Result<(), Skip> {
    check_faults(java())
}

/// Changes and reads the clock 100 times per second, for programs in four languages.
pub fn at_a_hundred_hertz() -> Result<(), Skip> {
    require_clock_faults()?;
    type Start = fn() -> Result<Program, Skip>;
    let programs = [("rust", rust as Start), ("redis", redis), ("etcd", etcd), ("zookeeper", zookeeper)];
    for (name, start) in programs {
        match start() {
            Ok(program) => println!("  {name}: {}", change_rapidly(program)),
            Err(Skip(reason)) => println!("  {name}: skipped: {reason}"),
        }
    }
    Ok(())
}

/// Returns a summary of the measurements.
fn change_rapidly(mut program: Program) -> String {
    const EVERY: Duration = Duration::from_millis(10);
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    let began = Instant::now();
    let (mut changes, mut farthest_ns) = (0, 0);
    while began.elapsed() < scenario::if_nightly(Duration::from_millis(500), Duration::from_secs(10)) {
        let ahead_ms = [HOUR_MS, -HOUR_MS, 1, 0][changes as usize % 4] + i64::from(changes);
        clock.inject(offset(ahead_ms)).expect("the fault is injected");
        assert_read(&clock, ahead_ms);
        let reading = clock.read().expect("a reading");
        farthest_ns = farthest_ns.max((reading.offset_ns - ahead_ms * MS).abs());
        if changes % 10 == 0 {
            assert_ahead(&mut program, ahead_ms);
        }
        changes += 1;
        std::thread::sleep((EVERY * changes).saturating_sub(began.elapsed()));
    }
    let took = began.elapsed().as_secs_f64();
    clock.heal().expect("the fault is healed");
    assert_ahead(&mut program, 0);
    assert_eq!(program.child.try_wait().expect("a child"), None);
    format!("{changes} changes in {took:.1} s, maximum error {farthest_ns} ns")
}

/// `probe` exercises attaching, injecting and reading on a child process.
pub fn as_a_user() -> Result<(), Skip> {
    require_clock_faults()?;
    for scenario in ["clock-probe", "clock-probe-inside"] {
        let (status, text) = Scenario::new(User::Unprivileged, scenario, &[]).finish()?;
        assert!(status.success(), "{text}");
    }
    Ok(())
}

pub fn run_probe() -> ExitCode {
    match probe() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("{error}");
            ExitCode::FAILURE
        }
    }
}

pub fn from_the_first_instruction() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut command = Command::new("date");
    ProcessClock::stop_at_exec(command.arg("+%s").stdout(Stdio::piped()));
    let child = command.spawn().expect("date starts");
    let clock = ProcessClock::attach_at_exec(i32::try_from(child.id()).expect("a pid"));
    drop(clock.expect("a clock"));
    let reported = child.wait_with_output().expect("an answer");
    assert!(reported.status.success());

    // Repeat with a long-running program, injecting the fault before it first reads the clock.
    let mut command = scenario("clock-printer");
    ProcessClock::stop_at_exec(&mut command);
    let mut program = Program::with_pipes(command);
    let clock = ProcessClock::attach_at_exec(program.pid()).expect("a clock");
    clock.inject(offset(-HOUR_MS)).expect("the fault is injected");
    assert_ahead(&mut program, -HOUR_MS);
    assert_read(&clock, -HOUR_MS);

    // Without `stop_at_exec`, attaching fails and the process is unaffected.
    let mut program = rust()?;
    assert!(matches!(ProcessClock::attach_at_exec(program.pid()), Err(ClockError::NotAtExec { .. })));
    assert_ahead(&mut program, 0);
    Ok(())
}

/// Tokio neither mistakes a ptrace stop for an exit nor misses a real exit.
pub fn beside_a_runtime() -> Result<(), Skip> {
    require_clock_faults()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        for code in 0..20 {
            let mut command = tokio::process::Command::from(scenario("clock-printer"));
            command.stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true);
            let at_exec = code % 2 == 0;
            if at_exec {
                ProcessClock::stop_at_exec(command.as_std_mut());
            }
            let mut child = command.spawn().expect("the program starts");
            let pid = i32::try_from(child.id().expect("it runs")).expect("a pid");
            let clock = if at_exec { ProcessClock::attach_at_exec(pid) } else { ProcessClock::attach(pid) };
            let clock = clock.expect("a clock");
            // `wait` would close stdin, which would end the program.
            let stdin = child.stdin.take();
            let end = tokio::spawn(async move { child.wait().await.expect("a status") });
            let reader = tokio::task::spawn_blocking(move || {
                for n in 0..20 {
                    clock.inject(offset(n)).expect("the fault is injected");
                    assert_read(&clock, n);
                }
                clock
            });
            let clock = reader.await.expect("readings");
            assert!(!end.is_finished(), "a ptrace stop was mistaken for an exit");
            // Kill the process during repeated readings.
            let reader = tokio::task::spawn_blocking(move || {
                while clock.read().is_ok() {}
                clock.read()
            });
            let signal = if code % 4 < 2 { Signal::SIGKILL } else { Signal::SIGTERM };
            kill(Pid::from_raw(pid), signal).expect("a signal");
            assert_eq!(end.await.expect("a status").signal(), Some(signal as i32));
            let lost = reader.await.expect("an answer");
            assert!(matches!(lost, Err(ClockError::Gone { .. })), "{lost:?}");
            drop(stdin);
        }
    });
    Ok(())
}

fn state(pid: i32) -> Option<char> {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?.rsplit_once(") ")?.1.chars().next()
}

pub fn of_a_stopped_process() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = rust()?;
    let pid = program.pid();
    let await_state =
        |wanted| wait_until(LIMIT, || (state(pid) == Some(wanted)).then_some(())).expect("the state");
    kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("a signal");
    await_state('T');
    let clock = ProcessClock::attach(pid).expect("a clock");
    await_state('T');
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    for _ in 0..10 {
        assert_read(&clock, HOUR_MS);
        await_state('T');
    }
    kill(Pid::from_raw(pid), Signal::SIGCONT).expect("a signal");
    assert_ahead(&mut program, HOUR_MS);

    // Stop and continue the process during readings.
    std::thread::scope(|scope| {
        let readings = scope.spawn(|| (0..200).for_each(|_| assert_read(&clock, HOUR_MS)));
        while !readings.is_finished() {
            kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("a signal");
            std::thread::yield_now();
            kill(Pid::from_raw(pid), Signal::SIGCONT).expect("a signal");
            std::thread::yield_now();
        }
    });
    assert_ahead(&mut program, HOUR_MS);
    kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("a signal");
    await_state('T');
    Ok(())
}

/// A seccomp filter that forbids the injected system calls must not kill the process.
pub fn behind_a_filter() -> Result<(), Skip> {
    require_clock_faults()?;
    for user in [User::Current, User::Unprivileged] {
        let (status, text) = Scenario::new(user, "clock-behind-a-filter", &[]).finish()?;
        assert!(status.success(), "{text}");
    }
    Ok(())
}

pub fn run_behind_a_filter() -> ExitCode {
    let mut program = Program::with_pipes(scenario("clock-filtered"));
    assert_ahead(&mut program, 0);
    match ProcessClock::attach(program.pid()) {
        Ok(clock) => {
            clock.inject(offset(HOUR_MS)).expect("the fault is injected");
            assert_ahead(&mut program, HOUR_MS);
        }
        // Only root outside a container can suspend the filter. The process must be unharmed.
        Err(ClockError::Filtered { .. }) => {
            assert_ahead(&mut program, 0);
        }
        Err(other) => panic!("{other}"),
    }
    ExitCode::SUCCESS
}

/// Attaching waits for a thread whose signal handler would return into the patched bytes.
pub fn of_an_interrupted_reader() -> Result<(), Skip> {
    require_clock_faults()?;
    if !cfg!(target_arch = "x86_64") {
        return Err(Skip("only on x86-64 can a process single-step itself".to_owned()));
    }
    let mut program = Program::with_pipes(scenario("clock-handler"));
    assert_ahead(&mut program, 0);
    let pid = program.pid();
    std::thread::scope(|scope| {
        let attaching = scope.spawn(|| ProcessClock::attach(pid));
        let early = wait_until(Duration::from_millis(50), || attaching.is_finished().then_some(()));
        assert_eq!(early, None, "the function was patched while a thread was inside it");
        assert_ahead(&mut program, 0);
        let clock = attaching.join().expect("no panic").expect("a clock");
        clock.inject(offset(HOUR_MS)).expect("the fault is injected");
        assert_ahead(&mut program, HOUR_MS);
    });
    Ok(())
}

/// `epoll_wait` does not fail with EINTR when its thread is stopped.
pub fn without_an_interruption() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = Program::with_pipes(scenario("clock-sleeper"));
    assert_ahead(&mut program, 0);
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    for n in 0..50 {
        clock.inject(offset(n)).expect("the fault is injected");
        assert_read(&clock, n);
        if n % 10 == 0 {
            assert_ahead(&mut program, n);
        }
    }
    assert_ahead(&mut program, 49);
    Ok(())
}

/// Threads that read the clocks constantly, interrupted by signals, never see an invalid time.
pub fn of_busy_threads() -> Result<(), Skip> {
    require_clock_faults()?;
    for _ in 0..3 {
        let mut program = Program::with_pipes(scenario("clock-busy"));
        assert_ahead(&mut program, 0);
        let clock = ProcessClock::attach(program.pid()).expect("a clock");
        clock
            .inject(ClockFault::Strobe { delta_ms: 1_000_000, period_ms: 1 })
            .expect("the fault is injected");
        for _ in 0..10 {
            let reading = clock.read().expect("a reading");
            assert!(reading.monotonic_offset_ns.abs() <= reading.uncertainty_ns, "{reading:?}");
            program.ask();
        }
        assert_eq!(program.child.try_wait().expect("a child"), None);
    }
    Ok(())
}

pub fn of_children() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = Program::with_pipes(scenario("clock-parent"));
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    assert_ahead(&mut program, HOUR_MS);
    clock.heal().expect("the fault is healed");
    assert_ahead(&mut program, 0);
    Ok(())
}

/// A thread blocked on a hung disk must not prevent clock faults.
pub fn of_a_stuck_thread() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = Program::with_pipes(scenario("clock-stuck"));
    let pid = program.pid();
    let stuck = || {
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).ok()?;
        let stats = tasks.flatten().filter_map(|task| std::fs::read_to_string(task.path().join("stat")).ok());
        stats.into_iter().any(|stat| stat.contains(") D ")).then_some(())
    };
    wait_until(LIMIT, stuck).expect("a thread that is stuck");
    let clock = ProcessClock::attach(pid).expect("a clock");
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    assert_ahead(&mut program, HOUR_MS);
    assert_read(&clock, HOUR_MS);
    stuck().expect("it is still stuck");
    Ok(())
}

/// An injected system call may wait uninterruptibly for a moment.
pub fn with_a_full_table() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = Program::with_pipes(scenario("clock-full-table"));
    assert_ahead(&mut program, 0);
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    assert_ahead(&mut program, HOUR_MS);
    Ok(())
}

pub fn that_is_lost() -> Result<(), Skip> {
    require_clock_faults()?;
    // The process calls exec.
    let mut program = Program::with_pipes(scenario("clock-exec"));
    let clock = ProcessClock::attach(program.pid()).expect("a clock");
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    assert_ahead(&mut program, HOUR_MS);
    assert_ahead(&mut program, 0);
    assert!(matches!(clock.read(), Err(ClockError::Replaced { .. })));
    assert!(matches!(clock.inject(offset(1)), Err(ClockError::Replaced { .. })));
    clock.heal().expect("healing succeeds after exec");

    // Another controller attaches.
    let first = ProcessClock::attach(program.pid()).expect("a clock");
    first.inject(offset(HOUR_MS)).expect("the fault is injected");
    let second = ProcessClock::attach(program.pid()).expect("a clock");
    assert_ahead(&mut program, 0);
    second.inject(offset(-HOUR_MS)).expect("the fault is injected");
    assert!(matches!(first.inject(offset(1)), Err(ClockError::TakenOver { .. })));
    assert!(matches!(first.read(), Err(ClockError::TakenOver { .. })));
    drop(first);
    assert_ahead(&mut program, -HOUR_MS);
    assert_read(&second, -HOUR_MS);

    // The process exits.
    let pid = program.pid();
    drop(program);
    for lost in [
        second.inject(offset(1)),
        second.heal(),
        second.read().map(drop),
        ProcessClock::attach(pid).map(drop),
    ] {
        assert!(matches!(lost, Err(ClockError::Gone { .. })), "{lost:?}");
    }
    Ok(())
}

/// Attaching fails while a debugger traces the process.
pub fn that_is_traced() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = rust()?;
    let pid = Pid::from_raw(program.pid());
    nix::sys::ptrace::seize(pid, nix::sys::ptrace::Options::empty()).expect("a tracer");
    match ProcessClock::attach(program.pid()) {
        Err(ClockError::Traced { tracer, .. }) => assert_eq!(tracer, nix::unistd::gettid().as_raw()),
        other => panic!("{:?}", other.map(drop)),
    }
    assert_ahead(&mut program, 0);
    Ok(())
}

/// The clock heals itself if the process outlives its controller.
pub fn heals_after_controller_dies() -> Result<(), Skip> {
    require_clock_faults()?;
    let mut program = rust()?;
    let mut controller =
        Scenario::new(User::Current, "clock-controller", &[&program.pid().to_string()]).start();
    let has_fault = |program: &mut Program| agrees(|| program.ask(), HOUR_MS * MS).is_ok();
    wait_until(LIMIT, || has_fault(&mut program).then_some(())).expect("the fault takes effect");
    controller.child.kill().expect("a signal");
    controller.child.wait().expect("a status");
    wait_until(LIMIT, || (!has_fault(&mut program)).then_some(())).expect("the fault expires");
    assert_ahead(&mut program, 0);
    Ok(())
}

pub fn run_controller(arguments: &[String]) -> ExitCode {
    let clock = ProcessClock::attach(arguments[0].parse().expect("a pid")).expect("a clock");
    clock.inject(offset(HOUR_MS)).expect("the fault is injected");
    loop {
        nix::unistd::pause();
    }
}
