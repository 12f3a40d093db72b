//! Programs that report their time: test scenarios and real servers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::time::{ClockId, clock_gettime};

use crate::scenario::{FLAG, Skip, wait_until};

/// The timeout for a program's first response. Only a hung program reaches it.
const START_LIMIT: Duration = Duration::from_secs(60);
/// The timeout for one query. ZooKeeper never answers queries sent before it is ready.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

pub const SECOND: i64 = 1_000_000_000;
pub const MS: i64 = 1_000_000;

#[derive(Debug, Clone, Copy)]
pub struct ReportedTime {
    /// The wall clock time since the Unix epoch.
    pub wall_ns: i64,
    /// The monotonic time, if the program reports it.
    pub monotonic_ns: Option<i64>,
    /// The resolution of `wall_ns`.
    pub coarse_ns: i64,
}

/// A running program that is killed on drop.
pub struct Program {
    pub child: Child,
    ask: Box<dyn FnMut() -> Option<ReportedTime>>,
    _dir: Option<tempfile::TempDir>,
}

impl Program {
    pub fn pid(&self) -> i32 {
        i32::try_from(self.child.id()).expect("a pid")
    }

    /// Queries the program's time.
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

    /// Starts a server on a free loopback port. `ask` queries it on a new connection each time.
    fn server(
        program: &str,
        arguments: impl FnOnce(u16, &Path) -> Vec<String>,
        ask: fn(TcpStream) -> Option<ReportedTime>,
    ) -> Result<Program, Skip> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let mut command = Command::new(program);
        command.args(arguments(address.port(), dir.path())).current_dir(dir.path());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command
            .spawn()
            .map_err(|error| Skip::missing_program(format!("{program} does not start: {error}")))?;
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

/// A Rust program on a multithreaded Tokio runtime.
pub fn rust() -> Result<Program, Skip> {
    Ok(Program::with_pipes(scenario("clock-printer")))
}

/// Returns the command that runs one of the scenarios below.
pub fn scenario(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the test executable"));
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
        // The reply is an array of two bulk strings: seconds and microseconds.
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

/// Parses a date such as `Thu, 17 Dec 2026 15:26:48 GMT` into seconds since the Unix epoch.
fn http_date(text: &str) -> Option<i64> {
    let words: Vec<&str> = text.split([' ', ':']).collect();
    let [_, day, month, year, hour, minute, second, "GMT"] = words[..] else { return None };
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let month = months.iter().position(|name| *name == month)? as i64 + 1;
    let [day, year, hour, minute, second] =
        [day, year, hour, minute, second].map(|part| part.parse::<i64>().ok());
    // Howard Hinnant's days_from_civil, in which years begin in March.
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
    let dir = tempfile::tempdir().expect("a temporary directory");
    let source = dir.path().join("Printer.java");
    std::fs::write(&source, SOURCE).expect("a file");
    let version = Command::new("java").arg("-version").stderr(Stdio::null()).status();
    version.map_err(|error| Skip::missing_program(format!("java does not start: {error}")))?;
    let mut command = Command::new("java");
    // Disabling the optimizing compiler speeds up startup.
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
        return Err(Skip::missing_program(format!(
            "there is no {JARS}/zookeeper.jar (Debian's libzookeeper-java)"
        )));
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
        // A session opened before the server is ready would hang.
        stream.write_all(b"srvr").ok()?;
        let mut state = String::new();
        stream.read_to_string(&mut state).ok()?;
        state.contains("Mode: ").then_some(())?;
        let mut stream = TcpStream::connect(stream.peer_addr().ok()?).ok()?;
        stream.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
        // A connect request: version, last zxid, timeout in ms, session ID 0 and an empty password.
        let session = [&[0; 12][..], &10_000_i32.to_be_bytes(), &[0; 8], &16_i32.to_be_bytes(), &[0; 17]];
        zookeeper_call(&mut stream, &session.concat())?;
        // Request 1 of type 5 (setData): empty data for `/`, at any version.
        let write = [1_i32, 5, 1].map(i32::to_be_bytes).concat();
        let write = [&write[..], b"/", &0_i32.to_be_bytes(), &(-1_i32).to_be_bytes()].concat();
        // The reply has the xid, zxid and error, then the node's czxid, mzxid, ctime and mtime.
        let answer = zookeeper_call(&mut stream, &write)?;
        let changed_ms = i64::from_be_bytes(answer.get(40..48)?.try_into().ok()?);
        Some(ReportedTime { wall_ns: changed_ms * MS, monotonic_ns: None, coarse_ns: MS })
    })
}

/// Sends a length-prefixed message and returns the reply.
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

/// Returns the wall clock and monotonic times in nanoseconds.
pub fn clocks() -> (i64, i64) {
    (now(ClockId::CLOCK_REALTIME), now(ClockId::CLOCK_MONOTONIC))
}

/// Runs the test program called `name`, if there is one.
pub fn run(name: &str) -> Option<ExitCode> {
    match name {
        "clock-printer" => run_time_printer(),
        "clock-sleeper" => run_sleeper(),
        "clock-busy" => run_busy_threads(),
        "clock-parent" => run_parent(),
        "clock-stuck" => run_stuck(),
        "clock-full-table" => run_full_table(),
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

/// Prints the time for each input line.
fn run_time_printer() {
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::net::unix::pipe::Receiver;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        // Timer tasks make the runtime's threads block in several different system calls.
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

/// Blocks in `epoll_wait` and panics on any error, including EINTR.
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

/// Reads the clocks in a loop on four threads, interrupted by a timer. Aborts if the wall clock's offset
/// is neither 0 nor 1,000 s, or if the monotonic clock goes backwards.
fn run_busy_threads() {
    extern "C" fn on_alarm(_: i32) {
        clocks();
    }
    // SAFETY: `clock_gettime` is async-signal-safe.
    unsafe {
        nix::sys::signal::signal(
            nix::sys::signal::Signal::SIGALRM,
            nix::sys::signal::SigHandler::Handler(on_alarm),
        )
    }
    .expect("a handler");
    let every = libc::timeval { tv_sec: 0, tv_usec: 500 };
    let timer = libc::itimerval { it_interval: every, it_value: every };
    // SAFETY: `timer` is valid, and the pointer for the old value may be null.
    assert_eq!(unsafe { libc::setitimer(libc::ITIMER_REAL, &raw const timer, std::ptr::null_mut()) }, 0);
    for _ in 0..4 {
        std::thread::spawn(|| {
            let (wall_began, mut last) = clocks();
            let began = last;
            loop {
                let (wall, monotonic) = clocks();
                let ahead = (wall - wall_began) - (monotonic - began);
                // The thread may be descheduled for a long time between readings.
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

/// Prints the time from a forked child.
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

/// Prints the time on one thread while another is in an uninterruptible wait.
fn run_stuck() {
    std::thread::spawn(|| {
        // SAFETY: the child shares no memory, makes only raw system calls, and dies with its parent.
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

/// Prints the time with two threads and a full table of descriptors. The call that opens one more waits
/// uninterruptibly while the kernel enlarges the table.
fn run_full_table() {
    std::thread::spawn(std::thread::park);
    let status = std::fs::read_to_string("/proc/self/status").expect("the status");
    let size = status.lines().find_map(|line| line.strip_prefix("FDSize:")).expect("the table's size");
    let size: i32 = size.trim().parse().expect("a number");
    for descriptor in 3..size {
        // SAFETY: nothing in this process owns a descriptor above 2.
        assert_eq!(unsafe { libc::dup2(0, descriptor) }, descriptor);
    }
    for _ in std::io::stdin().lines() {
        print_time();
    }
}

/// Prints the time once and then calls exec.
fn run_exec() {
    use std::os::unix::process::CommandExt;
    let _ = std::io::stdin().read(&mut [0]);
    print_time();
    let error = scenario("clock-printer").exec();
    panic!("{error}");
}

/// Answers the first two queries from a signal handler that interrupted the prologue of the vDSO's
/// `clock_gettime`.
#[cfg(target_arch = "x86_64")]
fn run_handler() {
    use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
    static VDSO: AtomicU64 = AtomicU64::new(0);
    static STEPS: AtomicUsize = AtomicUsize::new(0);
    const SINGLE_STEPS: i64 = 0x100;

    extern "C" fn step(_: i32, _: *mut libc::siginfo_t, context: *mut libc::c_void) {
        // SAFETY: with SA_SIGINFO, the kernel passes a valid `ucontext_t`.
        let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs };
        let vdso = VDSO.load(SeqCst);
        let is_inside = (vdso..vdso + 0x4000).contains(&registers[libc::REG_RIP as usize].cast_unsigned());
        // The first trap in the vDSO comes before its first instruction, and the second after it.
        if is_inside && STEPS.fetch_add(1, SeqCst) == 1 {
            registers[libc::REG_EFL as usize] &= !SINGLE_STEPS;
            for _ in 0..2 {
                let _ = std::io::stdin().read_line(&mut String::new());
                print_time();
            }
        }
    }

    // SAFETY: `getauxval` has no preconditions.
    VDSO.store(unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) }, SeqCst);
    // SAFETY: all zeros is a valid `sigaction`, and the handler's signature matches SA_SIGINFO.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = step as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO;
        assert_eq!(libc::sigaction(libc::SIGTRAP, &raw const action, std::ptr::null_mut()), 0);
    }
    // SAFETY: this only sets the trap flag. The handler runs after each instruction until it clears it.
    unsafe { std::arch::asm!("pushfq", "or qword ptr [rsp], 0x100", "popfq") };
    clocks();
    for _ in std::io::stdin().lines() {
        print_time();
    }
}

/// Prints the time under a seccomp filter that kills the process on `memfd_create`.
fn run_filtered() {
    let statement = |code: u32, jt, jf, k| libc::sock_filter { code: code as u16, jt, jf, k };
    let mut filter = [
        // The system call number is the first field of `seccomp_data`.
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
