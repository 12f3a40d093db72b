"""Runs ROOT/stormglass under several `nsswitch.conf`, and checks where it connects.

ci/packages/names starts this in new namespaces, whose only network is the loopback.
"""

import json
import os
import select
import socket
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

HOST_SOURCES = {
    "Debian": "files dns",
    "Ubuntu's desktop": "files mdns4_minimal [NOTFOUND=return] dns",
    "Fedora": "files myhostname mdns4_minimal [NOTFOUND=return] resolve [!UNAVAIL=return] dns",
    "RHEL": "files dns myhostname",
    "Arch": "mymachines resolve [!UNAVAIL=return] files myhostname dns",
    "a machine with a syntax error": "files dns\npasswd: files [WRONG=action]",
}
IN_FILE = "127.0.0.7"
IN_DNS = "127.0.0.8"
PORT = 6379
UID = 4242
BAD_INPUT = 254
LIMIT_SECONDS = 60


def serve_dns(server: socket.socket) -> None:
    """Knows only the IPv4 address of `db.test`. The format is that of RFC 1035, section 4."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        is_known = question.startswith(b"\2db\4test\0")
        has_answer = is_known and question.endswith(b"\0\1\0\1")
        header = query[:2] + struct.pack("!5H", 0x8180 if is_known else 0x8183, 1, has_answer, 0, 0)
        record = struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(IN_DNS)
        server.sendto(header + question + (record if has_answer else b""), client)


def first_effect(arguments: list[str], uid: int = 0) -> str | int:
    """Returns the address to which the program connects, or else its exit code."""
    environment = {"STORMGLASS_SSH_PASSWORD": "unused"}
    command = ["/stormglass", "run", *arguments, f"--out=/tmp/runs-{uid}"]
    with (
        socket.create_server(("", PORT)) as server,
        open("/output", "wb") as output,
        subprocess.Popen(command, env=environment, user=uid, stdout=output, stderr=output) as program,
    ):
        try:
            deadline = time.monotonic() + LIMIT_SECONDS
            while time.monotonic() < deadline:
                code = program.poll()
                if select.select([server], [], [], 0.05)[0]:
                    with server.accept()[0] as connection:
                        return str(connection.getsockname()[0])
                if code is not None:
                    return code
            return "a timeout"
        finally:
            program.kill()


def expect(case: str, found: str | int, expected: str | int) -> None:
    if found != expected:
        sys.exit(f"names: {case}: expected {expected}, got {found}\n{Path('/output').read_text()}")


def write(name: str, text: str) -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(f"{text}\n")


def check_hosts(system: str, names: dict[str, str | int]) -> None:
    write("/etc/nsswitch.conf", f"hosts: {HOST_SOURCES[system]}")
    common: dict[str, str | int] = {"listed": IN_FILE, "db.test": IN_DNS, "missing.test": BAD_INPUT}
    for name, expected in (common | names).items():
        expect(f"{name} as on {system}", first_effect(["redis", f"--endpoint={name}:{PORT}"]), expected)


def check_user() -> None:
    """Without HOME, only the user's entry leads to the SSH configuration. Only systemd's module has that entry."""
    write("/etc/nsswitch.conf", "passwd: files systemd\ngroup: files [SUCCESS=merge] systemd\nhosts: files")
    write(f"/etc/userdb/{UID}.user", json.dumps({"userName": "ada", "uid": UID, "homeDirectory": "/home/ada"}))
    config = "/home/ada/.ssh/config"
    write(config, "Host *\n  User ada")
    expect("a user of systemd", first_effect(["raft-kv", "--backend=ssh", f"--node=listed:{PORT}"], UID), IN_FILE)
    # Without `ssh`, a warning names the file.
    expect("that user's home is found", config in Path("/output").read_text(), True)


def enter(root: Path) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for device in ("dev/null", "dev/random", "dev/urandom"):
        (root / device).touch()
        subprocess.run(["mount", "--bind", f"/{device}", root / device], check=True)
    socket.sethostname("laptop")
    os.chroot(root)
    os.chmod("/tmp", 0o1777)
    os.chdir("/tmp")
    write("/etc/hosts", f"{IN_FILE} listed")
    write("/etc/passwd", "root:x:0:0::/root:/bin/sh")
    write("/etc/resolv.conf", "nameserver 127.0.0.1")


def main() -> None:
    if os.getpid() != 1:
        sys.exit("names: run ci/packages/names, which creates the namespaces")
    enter(Path(sys.argv[1]))
    resolver = socket.socket(type=socket.SOCK_DGRAM)
    resolver.bind(("127.0.0.1", 53))
    threading.Thread(target=serve_dns, args=[resolver], daemon=True).start()

    loopback: dict[str, str | int] = {"localhost": "127.0.0.1", "db.localhost": "127.0.0.1"}
    for system, sources in HOST_SOURCES.items():
        # nss-myhostname(8) gives this address to a machine without a network.
        check_hosts(system, {**loopback, "laptop": "127.0.0.2"} if "myhostname" in sources else {})
    check_user()
    os.remove("/usr/bin/getent")
    check_hosts("Arch", loopback)


if __name__ == "__main__":
    main()
