"""PostgreSQL, MySQL, MariaDB and MongoDB."""

from pathlib import Path

from .common import Settings, entrypoint, locales, openssl, time_zones
from .layer import SERVER_USER, Layer
from .machine import Failure, Package, installed

POSTGRES_PROGRAMS = """postgres initdb pg_ctl psql pg_isready pg_basebackup pg_controldata pg_rewind pg_dump pg_restore
    pg_archivecleanup pg_waldump createdb createuser dropdb"""
# From this version on, the public image has its volume at /var/lib/postgresql, with a directory for each version.
POSTGRES_VERSIONED_DATA = 18
MYSQL_SETTINGS = """[mysqld]
datadir=/var/lib/mysql
socket=/run/mysqld/mysqld.sock
pid-file=/run/mysqld/mysqld.pid
skip-name-resolve
{server}
[client]
socket=/run/mysqld/mysqld.sock

!includedir /etc/mysql/conf.d/
"""


def debian_postgres() -> Path:
    """Returns the directory of this machine's newest PostgreSQL, whose name is its version."""
    homes = [server.parent.parent for server in Path("/usr/lib/postgresql").glob("*/bin/postgres")]
    if not homes:
        raise Failure("PostgreSQL is not installed; run ci/setup.sh")
    return max(homes, key=lambda path: float(path.name))


def postgres_programs(layer: Layer, package: Package) -> int:
    """Adds the server and its tools, and returns their major version."""
    names = POSTGRES_PROGRAMS.split()
    major = package.root.name.rpartition("-")[2] if package.root else debian_postgres().name
    home = f"/usr/lib/postgresql/{major}"
    layer.programs(f"{home}/bin", names, package if package.root else Package(Path(home)))
    for name in names:
        layer.link(f"/usr/local/bin/{name}", f"{home}/bin/{name}")
    if package.root:
        # The modules lie among the libraries of all other packages. The JIT compiler needs 100 MB of LLVM.
        unused = ("lib", "llvmjit", "plperl", "plpython", "pltcl")
        modules = [path for path in sorted(package.path("lib").glob("*.so")) if not path.name.startswith(unused)]
        modules.append(package.path("lib/libpqwalreceiver.so"))
        for module in modules:
            layer.file(f"{home}/lib/{module.name}", module)
        layer.libraries(modules, package, home)
        layer.tree(package.path("share"), f"{home}/share", without="(doc|gtk-doc|icu|info|locale|man|terminfo)/")
    else:
        layer.tree_with_libraries(Path(home) / "lib", without="bitcode|llvmjit|pgxs")
        layer.tree(Path("/usr/share/postgresql") / major, without="man/")
        time_zones(layer)
    locales(layer)
    # initdb calls it to list the collations.
    layer.programs("/usr/bin", ["locale"])
    layer.accounts(postgres="/var/lib/postgresql")
    for path in ("/var/lib/postgresql", "/run/postgresql"):
        layer.directory(path, 0o1777, SERVER_USER)
    return int(major)


def postgres(layer: Layer, package: Package) -> Settings:
    major = postgres_programs(layer, package)
    openssl(layer)
    data = volume = "/var/lib/postgresql/data"
    if major >= POSTGRES_VERSIONED_DATA:
        volume = "/var/lib/postgresql"
        data = f"{volume}/{major}/docker"
    layer.directory(volume, 0o1777, SERVER_USER)
    layer.directory("/docker-entrypoint-initdb.d")
    environment = [f"PGDATA={data}", f"PG_MAJOR={major}", "LANG=en_US.utf8"]
    start = entrypoint(layer, "postgres-entrypoint")
    return Settings(["postgres"], start, ports=[5432], volumes=[volume], environment=environment, stop_signal="SIGINT")


def mysql_family(layer: Layer, server: str, ports: list[int]) -> Settings:
    layer.accounts(mysql="/var/lib/mysql")
    for path in ("/var/lib/mysql", "/run/mysqld"):
        layer.directory(path, 0o1777, SERVER_USER)
    layer.directory("/etc/mysql/conf.d")
    layer.directory("/docker-entrypoint-initdb.d")
    return Settings([server], entrypoint(layer, "mysql-entrypoint"), ports=ports, volumes=["/var/lib/mysql"])


def mysql(layer: Layer, package: Package) -> Settings:
    home = "/opt/mysql"
    layer.programs(f"{home}/bin", ["mysqld"], package)
    layer.link("/usr/sbin/mysqld", f"{home}/bin/mysqld")
    layer.tree(package.path("share/mysql"), f"{home}/share/mysql", without="(?!english|charsets)")
    plugins = layer.tree(package.path("lib/plugin"), f"{home}/lib/plugin")
    layer.libraries(plugins, package, home)
    clients = ["mysql", "mysqladmin", "mysqldump"]
    layer.programs("/opt/mysql-client/bin", clients, Package.named("mysql-client"))
    for name in clients:
        layer.link(f"/usr/bin/{name}", f"/opt/mysql-client/bin/{name}")
    layer.text("/etc/my.cnf", MYSQL_SETTINGS.format(server="user=mysql\nsecure-file-priv=/var/lib/mysql-files\n"))
    layer.directory("/var/lib/mysql-files", 0o750, SERVER_USER)
    return mysql_family(layer, "mysqld", [3306, 33060])


def mariadb(layer: Layer, _package: Package) -> Settings:
    layer.programs("/usr/sbin", ["mariadbd"])
    layer.link("/usr/sbin/mysqld", "mariadbd")
    old_names = {"mariadb": "mysql", "mariadb-admin": "mysqladmin", "mariadb-dump": "mysqldump"}
    layer.programs("/usr/bin", [*old_names, "mariadb-install-db", "my_print_defaults"])
    for name, old_name in old_names.items():
        layer.link(f"/usr/bin/{old_name}", name)
    layer.script("/usr/local/bin/healthcheck.sh", "mariadb-healthcheck")
    share = Path("/usr/share/mariadb")
    layer.tree(share if share.exists() else installed("/usr/share/mysql"), without=r"(?!english|charsets)\w+/")
    layer.tree_with_libraries(installed("/usr/lib/mysql/plugin"), without="(?!auth_ed25519)")
    server = "character-set-server=utf8mb4\n"
    layer.text("/etc/mysql/my.cnf", MYSQL_SETTINGS.format(server=server) + "!includedir /etc/mysql/mariadb.conf.d/\n")
    layer.directory("/etc/mysql/mariadb.conf.d")
    return mysql_family(layer, "mariadbd", [3306])


def mongo(layer: Layer, package: Package) -> Settings:
    layer.programs("/opt/mongodb/bin", ["mongod"], package)
    layer.programs("/opt/mongo-shell/bin", ["mongo"], Package.named("mongo-shell"))
    layer.link("/usr/bin/mongod", "/opt/mongodb/bin/mongod")
    layer.link("/usr/bin/mongo", "/opt/mongo-shell/bin/mongo")
    layer.script("/usr/bin/mongosh", "mongosh")
    layer.script("/etc/mongorc.js", "mongorc.js")
    openssl(layer)
    time_zones(layer)
    layer.accounts(mongodb="/data/db")
    volumes = ["/data/db", "/data/configdb"]
    for path in volumes:
        layer.directory(path, owner=SERVER_USER)
    layer.directory("/docker-entrypoint-initdb.d")
    # The public image also turns off glibc's rseq, for speed. With that, MongoDB 8 refuses Linux 6.19 and later.
    environment = ["HOME=/data/db"]
    start = entrypoint(layer, "mongo-entrypoint")
    return Settings(["mongod"], start, ports=[27017], volumes=volumes, environment=environment)
