//! Connection faults on servers that Stormglass starts.

use super::{assert_says, installed, run};
use crate::program::TestDir;
use crate::verdicts::dir_with_redis;

/// Serves as a client program, or with `proxy` as a role that passes each command on to Redis.
/// It sends a command `TRIES` times if the connection breaks.
const RESENDER: &str = r#"
import json, socket, socketserver, sys

def ask(link, command):
    for _ in range(int(sys.argv[1])):
        try:
            if not link.get("file"):
                host, port = link["address"].rsplit(":", 1)
                link["file"] = socket.create_connection((host, int(port)), 1).makefile("rwb", 0)
            link["file"].write(command)
            answer = link["file"].readline()
            if answer.startswith(b"$") and answer != b"$-1\r\n":
                answer += link["file"].readline()
            if answer.endswith(b"\n"):
                return answer
        except OSError:
            pass
        link["file"] = None
    raise ConnectionError

class Proxy(socketserver.StreamRequestHandler):
    def handle(self):
        link = {"address": sys.argv[3]}
        for line in self.rfile:
            self.wfile.write(ask(link, line))

if sys.argv[2] == "proxy":
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", 7000), Proxy).serve_forever()

for request in map(json.loads, sys.stdin):
    f, value, answer = request["f"], request["value"], {"type": "ok"}
    try:
        if f == "hello":
            link = {"address": value["address"]}
        elif f == "increment":
            ask(link, f"INCRBY {value[0]} {value[1]}\r\n".encode())
        elif f == "read":
            answer["value"] = [value[0], max(0, int(ask(link, f"GET {value[0]}\r\n".encode()).split()[-1].strip(b"$")))]
    except ConnectionError:
        answer = {"type": "info", "error": "connection lost"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
"#;

const LOAD: &str = "-w counter --fault-interval 2s -t 3s -r 100 -c 2 --min-operations 100";

fn resender() -> Option<TestDir> {
    let dir = dir_with_redis()?;
    dir.file("resender.py", RESENDER);
    Some(dir)
}

#[test]
fn live_client_that_resends_after_a_reset_doubles_an_increment() {
    let Some(dir) = resender() else { return };
    let line = |tries| {
        format!("redis -n 1 --client 'python3 resender.py {tries} client' --faults network:reset=50% {LOAD}")
    };
    assert_says(&run(&dir, &line(5)).with_code(1), "too high");
    run(&dir, &line(1)).with_code(0);
}

#[test]
fn live_role_that_resends_after_a_reset_doubles_an_increment() {
    let Some(dir) = resender() else { return };
    let service = "options.tries = 1
        workloads = ['counter']
        client = { role = 'api', protocol = 'json-lines', command = ['python3', 'resender.py', '1', 'client'] }
        [role]
        db.target = 'redis'
        api = { command = 'python3', port = 7000, args = [
            '{{ here }}/resender.py', '{{ opt.tries }}', 'proxy', '{{ roles.db.address }}'] }";
    dir.file("service.toml", service);
    let line = |tries| format!("service.toml --opt tries={tries} --faults network:reset=50%@db {LOAD}");
    assert_says(&run(&dir, &line(5)).with_code(1), "too high");
    run(&dir, &line(1)).with_code(0);
}

#[test]
fn live_each_connection_fault_takes_effect_between_roles_and_heals() {
    let Some(dir) = resender() else { return };
    let service = "workloads = ['counter']
        client = { role = 'api', protocol = 'json-lines', command = ['python3', 'resender.py', '1', 'client'] }
        [role]
        db.target = 'redis'
        api = { command = 'python3', port = 7000, args = ['{{ here }}/resender.py', '1', 'proxy', 'db:6379'] }";
    dir.file("service.toml", service);
    let faults = "network:cut@db,network:half-open@db,network:late@db";
    run(&dir, &format!("service.toml -w counter --faults {faults} --fault-interval 500ms -t 3s -r 50 -c 2"))
        .with_code(0);
    let kinds: Vec<String> =
        installed(&dir, "network").iter().map(|it| it["value"]["kind"].to_string()).collect();
    for kind in ["cut", "half-open", "late"] {
        assert!(kinds.iter().any(|it| it.contains(kind)), "{kind} is not in {kinds:?}");
    }
}
