"""NATS and RabbitMQ."""

from .common import Settings, busybox, entrypoint, locales
from .layer import SERVER_USER, Layer
from .machine import Package, installed

RABBITMQ_HOME = "/var/lib/rabbitmq"


def nats(layer: Layer, package: Package) -> Settings:
    """Has the paths of both public variants, and the tools of the one that is based on Alpine."""
    layer.programs("/usr/local/bin", ["nats-server"], package)
    layer.link("/nats-server", "usr/local/bin/nats-server")
    for path in ("/nats-server.conf", "/etc/nats/nats-server.conf"):
        layer.text(path, "port: 4222\nmonitor_port: 8222\n")
    busybox(layer, "nc", "wget")
    return Settings(["--config", "/nats-server.conf"], entrypoint(layer, "nats-entrypoint"), ports=[4222, 6222, 8222])


def rabbitmq(layer: Layer, _package: Package) -> Settings:
    return rabbitmq_with(layer, "rabbitmq_prometheus", [15692])


def rabbitmq_management(layer: Layer, _package: Package) -> Settings:
    return rabbitmq_with(layer, "rabbitmq_management,rabbitmq_prometheus", [15672, 15692])


def rabbitmq_with(layer: Layer, plugins: str, plugin_ports: list[int]) -> Settings:
    erlang = installed("/usr/lib/erlang")
    layer.tree_with_libraries(erlang, without="lib/(snmp|tftp|ftp|erl_interface)-")
    layer.libraries(sorted(erlang.glob("erts-*/bin/*")))
    for name in ("erl", "escript", "epmd"):
        layer.link(f"/usr/bin/{name}", f"{erlang}/bin/{name}")
    # The commands in Debian's PATH are wrappers that change the user.
    home = installed("/usr/lib/rabbitmq/bin/rabbitmq-server").resolve().parent.parent
    layer.tree(home, "/opt/rabbitmq", without="LICENSE")
    layer.link("/plugins", "opt/rabbitmq/plugins")
    locales(layer)
    busybox(layer, "nc")
    # `rabbitmqctl wait` calls `ps -p`, which BusyBox lacks.
    layer.programs("/usr/bin", ["ps"])

    layer.accounts(rabbitmq=RABBITMQ_HOME)
    for path in (RABBITMQ_HOME, "/var/log/rabbitmq", "/etc/rabbitmq", "/etc/rabbitmq/conf.d"):
        layer.directory(path, 0o1777, SERVER_USER)
    defaults = "loopback_users.guest = false\nlog.console = true\n"
    layer.text("/etc/rabbitmq/conf.d/10-defaults.conf", defaults, SERVER_USER)
    layer.text("/etc/rabbitmq/enabled_plugins", f"[{plugins}].\n", SERVER_USER)
    layer.link("/root/.erlang.cookie", f"{RABBITMQ_HOME}/.erlang.cookie")
    settings = Settings(
        ["rabbitmq-server"],
        entrypoint(layer, "rabbitmq-entrypoint"),
        ports=[4369, 5671, 5672, 25672, *plugin_ports],
        volumes=[RABBITMQ_HOME],
        environment=[f"HOME={RABBITMQ_HOME}", "LANG=C.UTF-8", "RABBITMQ_LOGS=-"],
    )
    settings.path = f"/opt/rabbitmq/sbin:{settings.path}"
    return settings
