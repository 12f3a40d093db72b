//! Programs that can be asked what time it is: our own scenes, and servers of other people.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::time::{ClockId, clock_gettime};

use crate::scenario::{FLAG, Skip, wait_until};

/// How long a program may take to answer its first question. Nobody's does, unless it hangs.
const START_LIMIT: Duration = Duration::from_secs(60);
/// How long one question may take. ZooKeeper never answers who asks before it is ready.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

pub const SECOND: i64 = 1_000_000_000;
pub const MS: i64 = 1_000_000;

/// What a program says.
#[derive(Debug, Clone, Copy)]
pub struct ReportedTime {
    /// Its wall clock, ns since 1970.
    pub wall_ns: i64,
    /// Its monotonic clock, ns, if it tells that one too.
    pub monotonic_ns: Option<i64>,
    /// It may be so much later than it says, ns: not everybody counts nanoseconds.
    pub coarse_ns: i64,
}

/// A running program, which ends with this.
pub struct Program {
    pub child: Child,
    ask: Box<dyn FnMut() -> Option<ReportedTime>>,
    /// Its data.
    _dir: Option<tempfile::TempDir>,
}

impl Program {
    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("a pid")
    }

    /// Asks it for the time.
    pub fn ask(&mut self) -> ReportedTime {
        (self.ask)().unwrap_or_else(|| panic!("no answer; the process is {:?}", self.child.try_wait()))
    }

    /// A program that answers each line on its standard input with two numbers.
    pub fn with_pipes(mut command: Command) -> Program {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        let mut questions = child.stdin.take().expect("a pipe");
        let mut answers = BufReader::new(child.stdout.take().expect("a pipe"));
        let ask = move || {
            questions.write_all(b"\n").ok()?;
            let mut ready = [PollFd::new(answers.get_ref().as_fd(), PollFlags::POLLIN)];
            poll(&mut ready, PollTimeout::try_from(START_LIMIT).ok()?).ok().filter(|ready| *ready > 0)?;
            let mut line = String::new();
            answers.read_line(&mut line).ok()?;
            let (wall, monotonic) = line.trim().split_once(' ')?;
            Some(ReportedTime {
                wall_ns: wall.parse().ok()?,
                monotonic_ns: Some(monotonic.parse().ok()?),
                coarse_ns: 0,
            })
        };
        Program { child, ask: Box::new(ask), _dir: None }
    }

    /// A server on a port of ours, which is asked by `ask` on a new connection each time.
    fn server(
        program: &str,
        arguments: impl FnOnce(u16, &Path) -> Vec<String>,
        ask: fn(TcpStream) -> Option<ReportedTime>,
    ) -> Result<Program, Skip> {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let mut command = Command::new(program);
        command.args(arguments(address.port(), dir.path())).current_dir(dir.path());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.spawn().map_err(|error| Skip(format!("{program} does not start: {error}")))?;
        let once = move || {
            let stream = TcpStream::connect(address).ok()?;
            stream.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
            ask(stream)
        };
        let ask = move || wait_until(START_LIMIT, once);
        ask().unwrap_or_else(|| panic!("{program} does not answer"));
        Ok(Program { child, ask: Box::new(ask), _dir: Some(dir) })
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn free_port() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    listener.local_addr().expect("an address").port()
}

/// Written in Rust, on tokio's many threads: a scene of ours.
pub fn rust() -> Result<Program, Skip> {
    Ok(Program::with_pipes(scenario("clock-printer")))
}

/// One of the scenes below.
pub fn scenario(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("our own program"));
    command.arg(FLAG).arg(name);
    command
}

/// Written in C.
pub fn redis() -> Result<Program, Skip> {
    let arguments = |port: u16, _: &Path| {
        ["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", ""].map(str::to_owned).to_vec()
    };
    Program::server("redis-server", arguments, |mut stream| {
        stream.write_all(b"TIME\r\n").ok()?;
        // An array of two strings, each after its length: seconds and microseconds.
        let lines: Vec<String> = BufReader::new(stream).lines().take(5).collect::<Result<_, _>>().ok()?;
        let number = |n: usize| lines.get(n)?.parse::<i64>().ok();
        let wall_ns = number(2)? * SECOND + number(4)? * 1000;
        Some(ReportedTime { wall_ns, monotonic_ns: None, coarse_ns: 1000 })
    })
}

/// Written in Go.
pub fn etcd() -> Result<Program, Skip> {
    let arguments = |port: u16, dir: &Path| {
        let (client, peer) =
            (format!("http://127.0.0.1:{port}"), format!("http://127.0.0.1:{}", free_port()));
        let options = [
            ("--name", "n1"),
            ("--data-dir", dir.to_str().expect("a plain path")),
            ("--listen-client-urls", &client),
            ("--advertise-client-urls", &client),
            ("--listen-peer-urls", &peer),
            ("--initial-advertise-peer-urls", &peer),
            ("--initial-cluster", &format!("n1={peer}")),
        ];
        options.iter().flat_map(|(name, value)| [(*name).to_owned(), (*value).to_owned()]).collect()
    };
    Program::server("etcd", arguments, |mut stream| {
        stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let date = answer.lines().find_map(|line| line.strip_prefix("Date: "))?;
        Some(ReportedTime { wall_ns: http_date(date)? * SECOND, monotonic_ns: None, coarse_ns: SECOND })
    })
}

/// `Thu, 17 Dec 2026 15:26:48 GMT`, in seconds since 1970.
fn http_date(text: &str) -> Option<i64> {
    let words: Vec<&str> = text.split([' ', ':']).collect();
    let [_, day, month, year, hour, minute, second, "GMT"] = words[..] else { return None };
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let month = months.iter().position(|name| *name == month)? as i64 + 1;
    let [day, year, hour, minute, second] =
        [day, year, hour, minute, second].map(|part| part.parse::<i64>().ok());
    // Days by Howard Hinnant's days_from_civil: years begin in March.
    let year = year? - i64::from(month <= 2);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day? - 1;
    let days = year * 365 + year / 4 - year / 100 + year / 400 + day_of_year - 719_468;
    Some(((days * 24 + hour?) * 60 + minute?) * 60 + second?)
}

/// Written in Java.
pub fn java() -> Result<Program, Skip> {
    const SOURCE: &str = r#"
        import java.time.Instant;

        class Printer {
            public static void main(String[] arguments) throws Exception {
                while (System.in.read() != -1) {
                    Instant now = Instant.now();
                    long wall = now.getEpochSecond() * 1_000_000_000L + now.getNano();
                    System.out.println(wall + " " + System.nanoTime());
                }
            }
        }
    "#;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let source = dir.path().join("Printer.java");
    std::fs::write(&source, SOURCE).expect("a file");
    let version = Command::new("java").arg("-version").stderr(Stdio::null()).status();
    version.map_err(|error| Skip(format!("java does not start: {error}")))?;
    let mut command = Command::new("java");
    // It starts faster without its better compiler.
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]).arg(source);
    let mut program = Program::with_pipes(command);
    program._dir = Some(dir);
    program.ask();
    Ok(program)
}

/// Written in Java, and large.
pub fn zookeeper() -> Result<Program, Skip> {
    const JARS: &str = "/usr/share/java";
    if !Path::new(JARS).join("zookeeper.jar").exists() {
        return Err(Skip(format!("there is no {JARS}/zookeeper.jar (Debian's libzookeeper-java)")));
    }
    let arguments = |port: u16, dir: &Path| {
        let file = dir.join("zoo.cfg");
        let settings = format!(
            "dataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n",
            dir.display()
        );
        std::fs::write(&file, settings).expect("a file");
        let jars = ["zookeeper", "zookeeper-jute", "slf4j-api", "slf4j-nop", "netty-all", "snappy-java"];
        let jars = jars.iter().chain(&["metrics-core", "commons-cli"]);
        let path: Vec<String> = jars.map(|jar| format!("{JARS}/{jar}.jar")).collect();
        let class = "org.apache.zookeeper.server.quorum.QuorumPeerMain";
        let machine = ["-Xmx64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"];
        let rest = [path.join(":"), class.to_owned(), file.display().to_string()];
        machine.map(str::to_owned).into_iter().chain(rest).collect()
    };
    Program::server("java", arguments, |mut stream| {
        // A session that is begun too early hangs.
        stream.write_all(b"srvr").ok()?;
        let mut state = String::new();
        stream.read_to_string(&mut state).ok()?;
        state.contains("Mode: ").then_some(())?;
        let mut stream = TcpStream::connect(stream.peer_addr().ok()?).ok()?;
        stream.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
        // A new session: version, last transaction, time limit in ms, no former session and its password.
        let session = [&[0; 12][..], &10_000_i32.to_be_bytes(), &[0; 8], &16_i32.to_be_bytes(), &[0; 17]];
        zookeeper_call(&mut stream, &session.concat())?;
        // Writes nothing to `/`, whatever its version: request 1 of type 5.
        let write = [1_i32, 5, 1].map(i32::to_be_bytes).concat();
        let write = [&write[..], b"/", &0_i32.to_be_bytes(), &(-1_i32).to_be_bytes()].concat();
        // Number, transaction and error; then the node's two transactions, and when it was made and changed.
        let answer = zookeeper_call(&mut stream, &write)?;
        let changed_ms = i64::from_be_bytes(answer.get(40..48)?.try_into().ok()?);
        Some(ReportedTime { wall_ns: changed_ms * MS, monotonic_ns: None, coarse_ns: MS })
    })
}

/// Sends a message after its length, and receives one.
fn zookeeper_call(stream: &mut TcpStream, message: &[u8]) -> Option<Vec<u8>> {
    let length = i32::try_from(message.len()).ok()?.to_be_bytes();
    stream.write_all(&[&length[..], message].concat()).ok()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let mut answer = vec![0; usize::try_from(i32::from_be_bytes(length)).ok()?];
    stream.read_exact(&mut answer).ok()?;
    Some(answer)
}

fn now(clock: ClockId) -> i64 {
    let now = clock_gettime(clock).expect("a clock");
    now.tv_sec() * SECOND + now.tv_nsec()
}

/// The machine's wall clock and monotonic clock, ns.
pub fn clocks() -> (i64, i64) {
    (now(ClockId::CLOCK_REALTIME), now(ClockId::CLOCK_MONOTONIC))
}

/// The scenes of programs of our own.
pub fn run(name: &str) -> Option<ExitCode> {
    match name {
        "clock-printer" => run_time_printer(),
        "clock-sleeper" => run_sleeper(),
        "clock-busy" => run_busy_threads(),
        "clock-parent" => run_parent(),
        "clock-stuck" => run_stuck(),
        "clock-exec" => run_exec(),
        "clock-filtered" => run_filtered(),
        #[cfg(target_arch = "x86_64")]
        "clock-handler" => run_handler(),
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}

fn print_time() {
    let (wall, monotonic) = clocks();
    println!("{wall} {monotonic}");
}

/// Tells the time when asked.
fn run_time_printer() {
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::net::unix::pipe::Receiver;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        // Others that come and go with the timer, so that threads sleep in each way they know.
        for _ in 0..4 {
            tokio::spawn(async {
                loop {
                    tokio::time::sleep(Duration::from_millis(3)).await;
                }
            });
        }
        let stdin = std::io::stdin().as_fd().try_clone_to_owned().expect("a pipe");
        let mut lines = BufReader::new(Receiver::from_owned_fd(stdin).expect("a pipe")).lines();
        while let Ok(Some(_)) = lines.next_line().await {
            tokio::spawn(async { print_time() }).await.expect("no panic");
        }
    });
}

/// Waits for events without an end, and takes any other answer than an event for a disaster.
fn run_sleeper() {
    use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
    let epoll = Epoll::new(EpollCreateFlags::empty()).expect("an epoll");
    epoll.add(std::io::stdin(), EpollEvent::new(EpollFlags::EPOLLIN, 0)).expect("an event");
    for timeout in [EpollTimeout::NONE, EpollTimeout::from(900_u16)].into_iter().cycle() {
        let mut events = [EpollEvent::empty()];
        match epoll.wait(&mut events, timeout) {
            Ok(0) => {}
            Ok(_) if std::io::stdin().read(&mut [0]).expect("a question") == 0 => return,
            Ok(_) => print_time(),
            Err(error) => panic!("epoll_wait: {error}"),
        }
    }
}

/// Four threads that read the clocks as fast as they can, while a timer interrupts them. The wall
/// clock may be right or a thousand seconds ahead; anything else, and a monotonic clock that goes
/// backwards, is a disaster.
fn run_busy_threads() {
    extern "C" fn on_alarm(_: i32) {
        clocks();
    }
    // SAFETY: reading a clock is allowed in a handler.
    unsafe {
        nix::sys::signal::signal(
            nix::sys::signal::Signal::SIGALRM,
            nix::sys::signal::SigHandler::Handler(on_alarm),
        )
    }
    .expect("a handler");
    let every = libc::timeval { tv_sec: 0, tv_usec: 500 };
    let timer = libc::itimerval { it_interval: every, it_value: every };
    // SAFETY: the timer is valid, and nobody asks for the old one.
    assert_eq!(unsafe { libc::setitimer(libc::ITIMER_REAL, &raw const timer, std::ptr::null_mut()) }, 0);
    for _ in 0..4 {
        std::thread::spawn(|| {
            let (wall_began, mut last) = clocks();
            let began = last;
            loop {
                let (wall, monotonic) = clocks();
                let ahead = (wall - wall_began) - (monotonic - began);
                // Between two readings a thread may have to wait for long.
                let since = clocks().1 - last;
                let near = |offset: i64| (ahead - offset).abs() <= since + SECOND / 2;
                if monotonic < last || !(near(0) || near(1000 * SECOND) || near(-1000 * SECOND)) {
                    eprintln!("{ahead} ns ahead, monotonic {last} then {monotonic}");
                    std::process::abort();
                }
                last = monotonic;
            }
        });
    }
    for _ in std::io::stdin().lines() {
        print_time();
    }
}

/// Has a child tell the time in its place, started by fork alone.
fn run_parent() {
    for _ in std::io::stdin().lines() {
        // SAFETY: this process has one thread.
        match unsafe { nix::unistd::fork() }.expect("a child") {
            nix::unistd::ForkResult::Child => {
                print_time();
                std::process::exit(0);
            }
            nix::unistd::ForkResult::Parent { child } => {
                nix::sys::wait::waitpid(child, None).expect("a child");
            }
        }
    }
}

/// One thread tells the time, another waits in the kernel and cannot be interrupted.
fn run_stuck() {
    std::thread::spawn(|| {
        // SAFETY: the child shares nothing with us and makes one system call; it dies with us.
        let child = unsafe { libc::syscall(libc::SYS_clone, libc::CLONE_VFORK | libc::SIGCHLD, 0, 0, 0, 0) };
        if child == 0 {
            let _ = nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL);
            loop {
                nix::unistd::pause();
            }
        }
    });
    for _ in std::io::stdin().lines() {
        print_time();
    }
}

/// Tells the time once, and becomes another program.
fn run_exec() {
    use std::os::unix::process::CommandExt;
    let _ = std::io::stdin().read(&mut [0]);
    print_time();
    let error = scenario("clock-printer").exec();
    panic!("{error}");
}

/// Tells the time, once from within a handler that has interrupted the first instructions of the function
/// that tells it, and that does not return before it was asked again.
#[cfg(target_arch = "x86_64")]
fn run_handler() {
    use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
    static VDSO: AtomicU64 = AtomicU64::new(0);
    static STEPS: AtomicUsize = AtomicUsize::new(0);
    const SINGLE_STEPS: i64 = 0x100;

    extern "C" fn step(_: i32, _: *mut libc::siginfo_t, context: *mut libc::c_void) {
        // SAFETY: that is what the kernel passes with SA_SIGINFO.
        let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs };
        let vdso = VDSO.load(SeqCst);
        let is_inside = (vdso..vdso + 0x4000).contains(&registers[libc::REG_RIP as usize].cast_unsigned());
        // The first step ends before its first instruction, the second one after it.
        if is_inside && STEPS.fetch_add(1, SeqCst) == 1 {
            registers[libc::REG_EFL as usize] &= !SINGLE_STEPS;
            for _ in 0..2 {
                let _ = std::io::stdin().read_line(&mut String::new());
                print_time();
            }
        }
    }

    // SAFETY: it only tells.
    VDSO.store(unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) }, SeqCst);
    // SAFETY: 0 is valid for all of it, and the handler has the right type for its flags.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = step as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        assert_eq!(libc::sigaction(libc::SIGTRAP, &raw const action, std::ptr::null_mut()), 0);
    }
    // SAFETY: from now on each instruction is followed by the handler, until that ends it.
    unsafe { std::arch::asm!("pushfq", "or qword ptr [rsp], 0x100", "popfq") };
    clocks();
    for _ in std::io::stdin().lines() {
        print_time();
    }
}

/// Tells the time, and dies if it makes a file in memory.
fn run_filtered() {
    let statement = |code: u32, jt, jf, k| libc::sock_filter { code: code as u16, jt, jf, k };
    let mut filter = [
        // The number of the system call comes first in what a filter sees.
        statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, 0),
        statement(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 0, 1, libc::SYS_memfd_create as u32),
        statement(libc::BPF_RET | libc::BPF_K, 0, 0, libc::SECCOMP_RET_KILL_PROCESS),
        statement(libc::BPF_RET | libc::BPF_K, 0, 0, libc::SECCOMP_RET_ALLOW),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    nix::sys::prctl::set_no_new_privs().expect("no new privileges");
    // SAFETY: the program is valid, and read before the call returns.
    let installed =
        unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) };
    assert_eq!(installed, 0, "{}", std::io::Error::last_os_error());
    for _ in std::io::stdin().lines() {
        print_time();
    }
}
