"""nginx, HAProxy and PgBouncer."""

from .common import Settings, busybox, entrypoint
from .databases import debian_postgres
from .layer import Layer
from .machine import Package

HAPROXY_USER = 99
PGBOUNCER_USER = 70


def nginx(layer: Layer, package: Package) -> Settings:
    layer.programs("/usr/local/libexec", ["nginx"], package)
    layer.script("/usr/sbin/nginx", "nginx")
    for path in ("usr/lib/nginx/modules/ngx_stream_module.so", "etc/nginx/mime.types"):
        layer.file(path, package.path(path))
    layer.text("/etc/nginx/nginx.conf", "user nginx;\nevents {}\nhttp { include mime.types; include conf.d/*.conf; }\n")
    layer.text("/etc/nginx/conf.d/default.conf", "server { listen 80; }\n")
    layer.text("/usr/share/nginx/html/index.html", "nginx\n")
    layer.link("/var/log/nginx/access.log", "/dev/stdout")
    layer.link("/var/log/nginx/error.log", "/dev/stderr")
    layer.directory("/var/lib/nginx")
    layer.accounts(nginx="/")
    return Settings(["nginx", "-g", "daemon off;"], ports=[80], stop_signal="SIGQUIT")


def haproxy(layer: Layer, package: Package) -> Settings:
    layer.programs("/usr/local/sbin", ["haproxy"], package)
    layer.accounts(HAPROXY_USER, haproxy="/var/lib/haproxy")
    layer.directory("/var/lib/haproxy", owner=HAPROXY_USER)
    layer.directory("/usr/local/etc/haproxy")
    return Settings(
        ["haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
        entrypoint(layer, "haproxy-entrypoint"),
        directory="/var/lib/haproxy",
        user="haproxy",
        stop_signal="SIGUSR1",
    )


def pgbouncer(layer: Layer, package: Package) -> Settings:
    """PgBouncer has no official image. This one behaves like edoburu/pgbouncer."""
    layer.programs("/usr/bin", ["pgbouncer"], package)
    layer.programs("/usr/bin", ["psql", "pg_isready"], Package(debian_postgres()))
    busybox(layer, "nc")
    layer.accounts(PGBOUNCER_USER, postgres="/var/lib/postgresql")
    for path in ("/etc/pgbouncer", "/var/log/pgbouncer", "/run/pgbouncer"):
        layer.directory(path, owner=PGBOUNCER_USER)
    layer.text("/etc/pgbouncer/userlist.txt", "", PGBOUNCER_USER)
    layer.script("/entrypoint.sh", "pgbouncer-entrypoint")
    command = ["/usr/bin/pgbouncer", "/etc/pgbouncer/pgbouncer.ini"]
    return Settings(command, ["/entrypoint.sh"], ports=[5432], user="postgres")
