"""Warns about settings that have no effect, naming where each was set."""

from collections.abc import Iterator

from regatta.config.definitions import FLAGS
from regatta.config.endpoint import Endpoint
from regatta.config.flags import HOST_NAME, Values, quoted
from regatta.config.ignored_flags import no_effect

KAFKA_FILES = [f"kafka.{name}-filename" for name in ("server-cert", "client-cert", "client-key")]


def idle_settings(values: Values) -> tuple[str, ...]:
    """Return a warning for each reason why a given setting has no effect."""
    return (
        *without_effect(values),
        *without_others(values),
        *never_true(values),
        *delayed_locks(values),
    )


def without_effect(values: Values) -> Iterator[str]:
    """Yield warnings for ignored flags with non-default values, one per reason."""
    places: dict[str, list[str]] = {}
    for flag in FLAGS.by_name.values():
        if flag.help.startswith(no_effect) and values.shown[flag.name] not in ("", flag.default):
            reason = flag.help.removeprefix(no_effect)
            places.setdefault(reason, []).append(values.place(flag.name))
    for reason, found in places.items():
        yield f"{', '.join(found)} {have(found)} no effect{reason}"


def without_others(values: Values) -> Iterator[str]:
    """Yield warnings for settings that depend on a missing setting, or that another replaces."""
    api, admin_port = values["api.address"], values["rest.address"]
    is_encrypted = any(
        isinstance(address, Endpoint) and address.encrypted for address in (api, admin_port)
    )
    kafka = [name for name in values if name.startswith("kafka.")]
    etcd = [name for name in values if name.startswith("etcd.")]
    # The other flags take effect once a switchover makes the cluster follow.
    following = ["replication.tables", "replication.delay"]
    for names, is_idle, reason in (
        (
            following,
            not values["replication.leader-address"],
            "without --replication.leader-address",
        ),
        (
            ["replication.undelayed-tables"],
            not values["replication.delay"],
            "without --replication.delay",
        ),
        (
            ["replication.client-cert-auth"],
            not values["replication.address"],
            "without --replication.address",
        ),
        (
            ["replication.address"],
            not values["replication.enabled"],
            "while --replication.enabled is false",
        ),
        (etcd, not values["etcd.address"], "without --etcd.address"),
        (kafka, not values["kafka.topics"], "without --kafka.topics"),
        (KAFKA_FILES, values["kafka.topics"] and not values["kafka.tls"], "without --kafka.tls"),
        (
            ["kafka.registry-property"],
            values["kafka.topics"] and not values["kafka.registry-url"],
            "without --kafka.registry-url",
        ),
        (["raft.node-host-dir"], values["raft.wal-dir"], "when --raft.wal-dir is set"),
        (
            ["api.cert-filename", "api.key-filename"],
            not is_encrypted,
            "without TLS: use https:// in --api.address",
        ),
        (["console.write", "rest.read-timeout"], not admin_port, "without --rest.address"),
        (
            ["tables.token", "tables.token-filename"],
            not values["tables.enabled"],
            "while --tables.enabled is false",
        ),
        (
            ["maintenance.token", "maintenance.token-filename"],
            not values["maintenance.enabled"],
            "while --maintenance.enabled is false",
        ),
    ):
        found = [values.place(name) for name in names if is_idle and values.is_changed(name)]
        if found:
            yield f"{', '.join(found)} {have(found)} no effect {reason}"


def never_true(values: Values) -> Iterator[str]:
    """Yield a warning for each name that can never match, or is probably a mistake."""
    for host in values["api.allowed-hosts"]:
        if not HOST_NAME.fullmatch(host):
            place = values.place("api.allowed-hosts")
            yield f"{place}: {quoted(host)} is not a host name: ports and wildcards are not allowed"
    for name in ("api.allowed-cn", "api.allowed-hostname"):
        if "*" in values[name]:
            place = values.place(name)
            yield f"{place}: {quoted(values[name])} is matched literally, not as a wildcard"
    for name in ("tables.names", "tables.delete", "replication.tables"):
        for table in values[name]:
            place = values.place(name)
            if ";" in table or (" " in table and place == f"--{name}"):
                yield f"{place}: {quoted(table)} is a single table name: separate names with commas"


def delayed_locks(values: Values) -> Iterator[str]:
    """Yield a warning if a delay applies to all tables."""
    is_delayed = values["replication.leader-address"] and values["replication.delay"]
    if is_delayed and not values["replication.undelayed-tables"]:
        yield (
            f"{values.place('replication.delay')} applies to all tables, so this cluster rejects "
            "writes, locks do not work, and keys expire late: list tables with locks or TTLs in "
            "--replication.undelayed-tables"
        )


def have(found: list[str]) -> str:
    """Return "has" or "have" to agree with the number of settings."""
    return "has" if len(found) == 1 else "have"
