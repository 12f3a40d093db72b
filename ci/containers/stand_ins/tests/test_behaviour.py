"""Starts each image, and checks the login and the shutdown that the public image documents.

    ci/docker python3 -B ci/containers/stand_ins/tests/test_behaviour.py [-k NAME]

With STORMGLASS_REAL_IMAGES=1, the same tests run on the public images, which shows where a stand-in differs.
"""

import subprocess
import tempfile
import time
import unittest
from pathlib import Path

STAND_INS = Path(__file__).resolve().parents[2] / "stand-ins"
# Only a hung test reaches it.
LIMIT_SECONDS = 400
PASSWORD = "it's s3cret"


def docker(*arguments, check=True):
    command = ["docker", *arguments]
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=LIMIT_SECONDS, check=False
    )
    if check and done.returncode != 0:
        raise AssertionError(f"docker {arguments}: {done.stdout}")
    return done


class Container:
    def __init__(self, name):
        self.name = name

    def inspect(self, template):
        return docker("inspect", "--format", template, self.name).stdout.strip()

    def address(self):
        return self.inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")

    def log(self):
        return docker("logs", self.name).stdout

    def output(self, *command):
        return docker("exec", self.name, *command).stdout.strip()

    def refusal(self, *command):
        done = docker("exec", self.name, *command, check=False)
        assert done.returncode != 0, f"{command} succeeded: {done.stdout}"
        return done.stdout

    def eventually(self, *command):
        """Repeats a command until it succeeds, and returns its output."""
        deadline = time.monotonic() + LIMIT_SECONDS
        while (done := docker("exec", self.name, *command, check=False)).returncode != 0:
            is_running = self.inspect("{{.State.Running}}") == "true"
            assert is_running and time.monotonic() < deadline, f"{command}: {done.stdout}\n{self.log()[-3000:]}"
            time.sleep(1)
        return done.stdout.strip()

    def users(self, program):
        """Returns the ids of the users that run a program."""
        processes = [line.split() for line in docker("top", self.name, "-o", "pid,uid,comm").stdout.splitlines()]
        return {int(process[1]) for process in processes if process[2] == program}

    def exit_code(self):
        return int(docker("wait", self.name).stdout)

    def stop(self):
        """Sends the image's stop signal, and returns the exit code."""
        docker("stop", "-t", str(LIMIT_SECONDS // 2), self.name)
        return self.exit_code()

    def start(self):
        docker("start", self.name)


class ImageTest(unittest.TestCase):
    def start(self, image, *command, files=None, flags=(), **variables):
        """Starts a container. `files` has the text for each path in it."""
        if docker("image", "inspect", f"stand-in/{image}", check=False).returncode != 0:
            subprocess.run([STAND_INS, image], check=True, timeout=2 * LIMIT_SECONDS)
            # The engine keeps its images in memory.
            self.addCleanup(docker, "rmi", f"stand-in/{image}")
        flags = [*flags, *(f"--env={name}={value}" for name, value in variables.items())]
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for index, (path, text) in enumerate((files or {}).items()):
            source = directory / str(index)
            source.write_text(text)
            source.chmod(0o644)
            flags.append(f"--volume={source}:{path}:ro")
        name = docker("create", *flags, f"stand-in/{image}", *command).stdout.split()[-1]
        self.addCleanup(docker, "rm", "--force", "--volumes", name)
        docker("start", name)
        return Container(name)


class Stores(ImageTest):
    def saves_at_exit(self, product):
        server = self.start(product, "--requirepass", PASSWORD)
        client = [f"{product}-cli", "-e", "--no-auth-warning", "-a", PASSWORD]
        server.eventually(*client, "set", "key", "kept")
        self.assertIn("NOAUTH", server.refusal(f"{product}-cli", "-e", "get", "key"))
        self.assertEqual(server.users(f"{product}-server"), {999})
        self.assertEqual(server.stop(), 0)
        server.start()
        self.assertEqual(server.eventually(*client, "get", "key"), "kept")

    def test_redis_saves_at_exit(self):
        self.saves_at_exit("redis")

    def test_valkey_saves_at_exit(self):
        self.saves_at_exit("valkey")

    def test_redis_admits_other_machines(self):
        server = self.start("redis")
        self.assertEqual(server.eventually("redis-cli", "-e", "-h", server.address(), "ping"), "PONG")

    def test_etcd_keeps_its_keys(self):
        server = self.start("etcd")
        server.eventually("etcdctl", "put", "key", "kept")
        self.assertIn(server.stop(), (0, 143))
        server.start()
        self.assertEqual(server.eventually("etcdctl", "get", "--print-value-only", "key"), "kept")

    def test_zookeeper_takes_its_variables(self):
        server = self.start("zookeeper", ZOO_4LW_COMMANDS_WHITELIST="srvr,ruok,conf", ZOO_TICK_TIME=2500)
        self.assertIn("Mode: standalone", server.eventually("zkServer.sh", "status"))
        self.assertIn("tickTime=2500", server.output("sh", "-c", "echo conf | nc -w 60 127.0.0.1 2181"))
        self.assertIn("Created /kept", server.output("zkCli.sh", "create", "/kept"))
        self.assertEqual(server.users("java"), {1000})
        self.assertEqual(server.stop(), 143)

    def test_consul_starts_for_development(self):
        server = self.start("consul", CONSUL_LOCAL_CONFIG='{"datacenter": "east"}')
        server.eventually("consul", "kv", "put", "key", "forgotten")
        datacenters = server.output("curl", "-sf", f"http://{server.address()}:8500/v1/catalog/datacenters")
        self.assertIn('"east"', datacenters)
        self.assertEqual(server.users("consul"), {100})
        self.assertIn(server.stop(), (0, 1))
        self.assertIn("shutdown complete", server.log())


class Databases(ImageTest):
    def postgres_takes_a_secret(self, image, data):
        files = {"/run/secrets/password": PASSWORD + "\n", "/docker-entrypoint-initdb.d/a.sql": "CREATE TABLE t ();"}
        server = self.start(image, files=files, POSTGRES_USER="app", POSTGRES_PASSWORD_FILE="/run/secrets/password")
        client = ["psql", "-h", server.address(), "-U", "app", "-wAtc"]
        login = ["env", f"PGPASSWORD={PASSWORD}"]
        self.assertEqual(server.eventually(*login, *client, "SELECT count(*) FROM t"), "0")
        self.assertEqual(server.output(*login, *client, "SHOW data_directory"), data)
        self.assertIn("authentication failed", server.refusal("env", "PGPASSWORD=wrong", *client, "SELECT 1"))
        self.assertEqual(server.users("postgres"), {999})
        self.assertEqual(server.stop(), 0)
        self.assertEqual(server.log().count("received fast shutdown request"), 2)

    def test_postgres_takes_a_secret(self):
        self.postgres_takes_a_secret("postgres", "/var/lib/postgresql/data")

    def test_postgres_18_has_a_directory_for_its_version(self):
        self.postgres_takes_a_secret("postgresql-18", "/var/lib/postgresql/18/docker")
        old_mount = self.start("postgresql-18", flags=["--volume=/var/lib/postgresql/data"], POSTGRES_PASSWORD="p")
        self.assertEqual(old_mount.exit_code(), 1)

    def test_scripts_can_become_the_user_of_postgres(self):
        shell = self.start("postgres", "sleep", "infinity")
        self.assertEqual(shell.output("su", "-", "postgres", "-c", "id -u"), "999")
        self.assertEqual(shell.output("gosu", "postgres", "id", "-g"), "999")
        self.assertEqual(shell.output("gosu", "123:456", "id", "-g"), "456")

    def test_postgres_demands_a_password(self):
        server = self.start("postgres")
        self.assertEqual(server.exit_code(), 1)
        self.assertIn("POSTGRES_PASSWORD", server.log())

    def mysql_creates_its_users(self, image, prefix, program):
        self.assertEqual(self.start(image).exit_code(), 1)
        files = {"/run/secrets/root": "r00t", "/docker-entrypoint-initdb.d/a.sql": "CREATE TABLE t (n INT);"}
        variables = {"ROOT_PASSWORD_FILE": "/run/secrets/root", "USER": "app", "PASSWORD": "s3", "DATABASE": "my_shop"}
        server = self.start(image, files=files, **{f"{prefix}_{name}": value for name, value in variables.items()})
        client = ["mysql", "-h", server.address(), "-N"]
        server.eventually(*client, "-uapp", "-ps3", "my_shop", "-e", "INSERT INTO t VALUES (1)")
        self.assertIn("denied", server.refusal(*client, "-uapp", "-ps3", "-e", "CREATE DATABASE other"))
        self.assertIn("denied", server.refusal(*client, "-uroot", "-e", "SELECT 1"))
        server.output(*client, "-uroot", "-pr00t", "-e", "CREATE DATABASE other")
        server.output("mysqladmin", "ping", "-uroot", "-pr00t")
        self.assertEqual(server.users(program), {999})
        return server

    def test_mysql_creates_its_users(self):
        server = self.mysql_creates_its_users("mysql", "MYSQL", "mysqld")
        self.assertEqual(server.stop(), 0)

    def test_mariadb_creates_its_users(self):
        server = self.mysql_creates_its_users("mariadb", "MARIADB", "mariadbd")
        server.output("healthcheck.sh", "--connect", "--innodb_initialized")
        self.assertEqual(server.stop(), 0)

    def test_mariadb_replicates(self):
        shared = {"MARIADB_ROOT_PASSWORD": "r00t", "MARIADB_REPLICATION_USER": "r", "MARIADB_REPLICATION_PASSWORD": "p"}
        client = ["mariadb", "-h127.0.0.1", "-uroot", "-pr00t", "-e"]
        primary = self.start("mariadb", "--log-bin", "--log-basename=db", **shared)
        primary.eventually(*client, "CREATE DATABASE copied")
        replica = self.start("mariadb", "--server-id=2", MARIADB_MASTER_HOST=primary.address(), **shared)
        replica.eventually(*client, "USE copied")

    def test_mongo_demands_the_login_of_its_root(self):
        files = {"/docker-entrypoint-initdb.d/a.js": "db.items.insertOne({});"}
        root = {"MONGO_INITDB_ROOT_USERNAME": "admin", "MONGO_INITDB_ROOT_PASSWORD": PASSWORD}
        server = self.start("mongo", files=files, MONGO_INITDB_DATABASE="shop", **root)
        client = ["mongosh", "--quiet", "--host", server.address(), "shop", "--eval", "db.items.countDocuments({})"]
        login = ["-u", "admin", "-p", PASSWORD, "--authenticationDatabase", "admin"]
        self.assertEqual(server.eventually(*client, *login), "1")
        self.assertIn("requires authentication", server.refusal(*client))
        self.assertEqual(server.users("mongod"), {999})
        self.assertEqual(server.stop(), 0)

    def test_mongo_forms_a_replica_set_in_a_health_check(self):
        server = self.start("mongo", "--replSet", "rs0")
        check = "try { rs.status().ok } catch (error) { console.log(error.codeName); rs.initiate().ok }"
        self.assertEqual(server.eventually("mongosh", "--quiet", "--eval", check), "NotYetInitialized\n1")
        server.eventually("mongosh", "--quiet", "--eval", "quit(db.hello().isWritablePrimary ? 0 : 1)")


class Brokers(ImageTest):
    def test_nats_is_monitored(self):
        server = self.start("nats")
        self.assertIn("ok", server.eventually("wget", "-qO-", "http://127.0.0.1:8222/healthz"))
        self.assertIn(server.stop(), (0, 1))
        self.assertIn("Server Exiting", server.log())

    def test_rabbitmq_replaces_its_guest(self):
        server = self.start("rabbitmq-management", RABBITMQ_DEFAULT_USER="app", RABBITMQ_DEFAULT_PASS="s3")
        # A tool that runs as root before the server would create a cookie that the server cannot read.
        server.eventually("bash", "-c", ": </dev/tcp/127.0.0.1/5672 </dev/tcp/127.0.0.1/15672")
        server.output("sh", "-c", "rabbitmqctl wait --timeout 200 /var/lib/rabbitmq/mnesia/*.pid")
        server.output("rabbitmqctl", "authenticate_user", "app", "s3")
        self.assertIn("failed to authenticate", server.refusal("rabbitmqctl", "authenticate_user", "guest", "guest"))
        self.assertEqual(server.users("beam.smp"), {999})
        self.assertEqual(server.stop(), 0)


class Proxies(ImageTest):
    def test_haproxy_forwards(self):
        server = self.start("redis")
        config = f"listen redis\n  bind :6380\n  server one {server.address()}:6379\n"
        proxy = self.start("haproxy", files={"/usr/local/etc/haproxy/haproxy.cfg": config})
        self.assertEqual(server.eventually("redis-cli", "-e", "-h", proxy.address(), "-p", "6380", "ping"), "PONG")
        self.assertEqual(proxy.users("haproxy"), {99})
        self.assertEqual(proxy.stop(), 0)

    def test_nginx_serves_a_page(self):
        proxy = self.start("nginx")
        request = r"exec 3<>/dev/tcp/127.0.0.1/80 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && cat <&3"
        self.assertIn("200 OK", proxy.eventually("bash", "-c", request))
        self.assertEqual(proxy.stop(), 0)

    def test_pgbouncer_takes_a_url(self):
        server = self.start("postgres", POSTGRES_USER="app", POSTGRES_PASSWORD="s3")
        server.eventually("pg_isready", "-h", "127.0.0.1")
        url = f"postgres://app:s3@{server.address()}/app"
        pooler = self.start("pgbouncer", DATABASE_URL=url, AUTH_TYPE="scram-sha-256", POOL_MODE="transaction")
        client = ["psql", "-h", "127.0.0.1", "-U", "app", "-wAtc", "SELECT inet_server_addr()"]
        self.assertEqual(pooler.eventually("env", "PGPASSWORD=s3", *client), server.address())
        self.assertIn("authentication failed", pooler.refusal("env", "PGPASSWORD=wrong", *client))
        self.assertIn(pooler.stop(), (0, 1))


class Runtimes(ImageTest):
    def test_patroni_elects_a_primary(self):
        urls = ["--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://0.0.0.0:2379"]
        store = self.start("etcd", "etcd", *urls)
        config = f"""
            scope: test
            name: one
            etcd3: {{ host: "{store.address()}:2379" }}
            restapi: {{ listen: "0.0.0.0:8008", connect_address: "one:8008" }}
            bootstrap: {{ dcs: {{ ttl: 120 }} }}
            postgresql:
              listen: 0.0.0.0:5432
              connect_address: one:5432
              authentication:
                superuser: {{ username: postgres, password: s3 }}
                replication: {{ username: copier, password: s3 }}
        """
        flags = [f"--network=container:{store.name}"]
        server = self.start("patroni", "/etc/patroni.yml", files={"/etc/patroni.yml": config}, flags=flags)
        server.eventually("curl", "--fail", "--silent", "http://127.0.0.1:8008/primary")
        self.assertEqual(server.users("postgres"), {999})
        self.assertEqual(server.stop(), 0)

    def test_musl_has_no_other_c_library(self):
        server = self.start("musl")
        server.eventually("wget", "-qO-", "--post-data=", "http://127.0.0.1:8080/7")
        self.assertEqual(server.output("wget", "-qO-", "http://127.0.0.1:8080/"), "[7]")
        self.assertRegex(server.output("ls", "/lib"), r"^ld-musl-\w+\.so\.1$")
        self.assertIn("/lib/ld-musl-", server.output("cat", "/proc/1/maps"))
        self.assertEqual(server.stop(), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
