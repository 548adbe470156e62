"""Settings that count for nothing, each to be warned of with its place."""

from collections.abc import Iterator

from regatta.config.definitions import FLAGS
from regatta.config.endpoint import Endpoint
from regatta.config.flags import HOST_NAME, Values, quoted
from regatta.config.ignored_flags import no_effect

KAFKA_FILES = [f"kafka.{name}-filename" for name in ("server-cert", "client-cert", "client-key")]


def idle_settings(values: Values) -> tuple[str, ...]:
    """Return a warning for each reason why something that was given counts for nothing."""
    return (*without_effect(values), *without_others(values), *never_true(values))


def without_effect(values: Values) -> Iterator[str]:
    """Yield one line for each reason why flags have no effect that are not as by default."""
    places: dict[str, list[str]] = {}
    for flag in FLAGS.by_name.values():
        if flag.help.startswith(no_effect) and values.shown[flag.name] not in ("", flag.default):
            reason = flag.help.removeprefix(no_effect)
            places.setdefault(reason, []).append(values.place(flag.name))
    for reason, found in places.items():
        yield f"{', '.join(found)} {have(found)} no effect{reason}"


def without_others(values: Values) -> Iterator[str]:
    """Yield one line for each setting that others would have to go with, or that replace these."""
    api, operators = values["api.address"], values["rest.address"]
    is_encrypted = any(isinstance(one, Endpoint) and one.encrypted for one in (api, operators))
    kafka = [name for name in values if name.startswith("kafka.")]
    following = [
        flag.name
        for flag in FLAGS.by_name.values()
        if flag.name.startswith("replication.") and not flag.help.startswith(no_effect)
        if flag.name != "replication.max-send-bytes-per-second"
    ]
    for names, is_idle, reason in (
        (following, not values["replication.leader-address"], "without a leader's address"),
        (kafka, not values["kafka.topics"], "without --kafka.topics"),
        (KAFKA_FILES, values["kafka.topics"] and not values["kafka.tls"], "without --kafka.tls"),
        (["raft.node-host-dir"], values["raft.wal-dir"], "beside --raft.wal-dir"),
        (
            ["api.cert-filename", "api.key-filename"],
            not is_encrypted,
            "without TLS: write --api.address with https://",
        ),
        (["console.write", "rest.read-timeout"], not operators, "without --rest.address"),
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
    """Yield one line for each text that nothing will ever be equal to, or not what is meant."""
    for host in values["api.allowed-hosts"]:
        if not HOST_NAME.fullmatch(host):
            place = values.place("api.allowed-hosts")
            yield f"{place}: no host is called {quoted(host)}: name each without port or star"
    for name in ("api.allowed-cn", "api.allowed-hostname"):
        if "*" in values[name]:
            yield f"{values.place(name)}: {quoted(values[name])} admits that very name, no others"
    for name in ("tables.names", "tables.delete"):
        for table in values[name]:
            place = values.place(name)
            if ";" in table or (" " in table and place == f"--{name}"):
                yield f"{place}: {quoted(table)} is one table: commas separate several"


def have(found: list[str]) -> str:
    """Return the verb for so many settings."""
    return "has" if len(found) == 1 else "have"
