"""Validates the settings of the API and admin ports, and the limits on clients."""

import os
import re
from pathlib import Path

from regatta.base import limits
from regatta.base.resources import cpu_count, memory_bytes
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address, Values, quoted
from regatta.config.kafka_topics import topic_tables
from regatta.config.settings import (
    AdminPortSettings,
    ApiSettings,
    MaintenanceSettings,
    MemorySettings,
    TablesSettings,
    TxnSettings,
)
from regatta.config.token import token_of
from regatta.config.usage import required, usage_error

socket_path_bytes_max = 107  # the operating system's limit
drain_s_max = 600.0
pod_drain_s = 5.0  # time for all machines of a Kubernetes cluster to learn that a pod is stopping
ORIGIN = re.compile(
    r"(?P<scheme>[a-z][a-z0-9+.-]*)://(?P<host>[a-z0-9_.-]+|\[[0-9a-f:.]+\])(?P<port>:[0-9]{1,5})?/?"
)
STANDARD_PORTS = {"http": ":80", "https": ":443"}


def api_settings(values: Values) -> ApiSettings:
    """Return the validated api.* flags. The certificate is required only with TLS."""
    address: Endpoint = required(values, "api.address")
    if isinstance(address.where, Path) and len(os.fsencode(address.where)) > socket_path_bytes_max:
        place = values.place("api.address")
        problem = f"{place}: a Unix socket path must be at most {socket_path_bytes_max} bytes long"
        raise usage_error(problem, "Use a shorter path, such as unix:///run/regatta.sock.")
    if address.encrypted:
        required(values, "api.cert-filename")
        required(values, "api.key-filename")
    check_client_certificates(values, encrypted=address.encrypted)
    if values["api.max-connection-age"] < 0:
        problem = f"{values.place('api.max-connection-age')} must not be negative"
        raise usage_error(problem, "Use a duration such as 30m, or 0s for no limit.")
    if not 0 <= values["api.drain"] <= drain_s_max:
        problem = f"{values.place('api.drain')} must be from 0s to {drain_s_max:.0f}s"
        raise usage_error(problem, "Load balancers notice a stopping node within a few seconds.")
    if values["api.max-read-age"] < 0:
        problem = f"{values.place('api.max-read-age')} must not be negative"
        raise usage_error(problem, "Use a duration such as 10s, or 0s for no limit.")
    workers = auto_workers() if values["api.workers"] is None else values["api.workers"]
    if workers > limits.workers_max:
        problem = f"{values.place('api.workers')} must be at most {limits.workers_max}"
        raise usage_error(problem, "Use one worker for each core that is free to serve reads.")
    if values["api.max-concurrent-streams"] > limits.streams_flag_max:
        place = values.place("api.max-concurrent-streams")
        problem = f"{place} must be at most {limits.streams_flag_max}"
        raise usage_error(problem, "Clients that need more streams can open more connections.")
    return ApiSettings(
        address=address,
        advertise_address=values["api.advertise-address"],
        cert_filename=Path(values["api.cert-filename"]),
        key_filename=Path(values["api.key-filename"]),
        ca_filename=given_path(values, "api.ca-filename"),
        allowed_cn=values["api.allowed-cn"],
        allowed_hostname=values["api.allowed-hostname"],
        max_connection_age_s=values["api.max-connection-age"],
        drain_s=drain_s(values),
        max_concurrent_connections=values["api.max-concurrent-connections"],
        max_concurrent_streams=values["api.max-concurrent-streams"] or limits.streams_max,
        allowed_hosts=tuple(values["api.allowed-hosts"]),
        checks_hosts=values["api.check-hosts"],
        allowed_origins=tuple(origin_of(values, text) for text in values["api.allowed-origins"]),
        access_filename=Path(name) if (name := values["api.access-filename"]) else None,
        reflection_api=values["api.reflection-api"],
        max_read_age_s=values["api.max-read-age"],
        workers=workers,
    )


def auto_workers() -> int:
    """Return the number of reader processes for the CPUs and the memory of this process."""
    if (cpus := cpu_count()) < limits.auto_workers_cpus_min:
        return 0
    processes = min(cpus, memory_bytes() // limits.worker_bytes)
    return max(min(processes - 1, limits.auto_workers_max), 0)


def origin_of(values: Values, text: str) -> str:
    """Return an allowed origin as browsers send it."""
    found = ORIGIN.fullmatch(text.lower())
    if found is None:
        problem = f"{values.place('api.allowed-origins')}: {quoted(text)} is not an origin"
        remedy = (
            "List each origin with its scheme and in ASCII, without a path or a wildcard, such as "
            "https://app.example.com,http://localhost:3000."
        )
        raise usage_error(problem, remedy)
    port = "" if found["port"] in (None, STANDARD_PORTS.get(found["scheme"])) else found["port"]
    return f"{found['scheme']}://{found['host']}{port}"


def drain_s(values: Values) -> float:
    """Return how long a stopping node keeps serving. Kubernetes pods have a different default."""
    is_in_pod = "KUBERNETES_SERVICE_HOST" in os.environ
    if is_in_pod and not values.is_given("api.drain"):
        return pod_drain_s
    return float(values["api.drain"])


def check_client_certificates(values: Values, *, encrypted: bool) -> None:
    """Raise StartError if the client certificate flags conflict or cannot be enforced."""
    needy = ("api.client-cert-auth", "api.allowed-cn", "api.allowed-hostname")
    for name in needy:
        if values[name] and not values["api.ca-filename"]:
            problem = f"{values.place(name)} requires --api.ca-filename"
            raise usage_error(problem, "Specify the CA certificate used to verify clients.")
    if values["api.allowed-cn"] and values["api.allowed-hostname"]:
        problem = f"{values.place('api.allowed-hostname')} cannot be combined with api.allowed-cn"
        raise usage_error(problem, "Remove one of them.")
    if values["api.ca-filename"] and not encrypted:
        problem = f"{values.place('api.ca-filename')} requires TLS, but api.address does not use it"
        raise usage_error(problem, "Use an https:// or unixs:// address.")


def given_path(values: Values, name: str) -> Path | None:
    """Return the flag's path, or None if it is empty."""
    return Path(values[name]) if values[name] else None


def admin_port_settings(values: Values) -> AdminPortSettings:
    """Return the validated rest.* flags."""
    endpoint: Endpoint | None = values["rest.address"]
    encrypted = endpoint is not None and endpoint.encrypted
    if encrypted:
        required(values, "api.cert-filename")
        required(values, "api.key-filename")
    elif values["rest.ca-filename"]:
        problem = (
            f"{values.place('rest.ca-filename')} requires TLS, but rest.address does not use it"
        )
        raise usage_error(problem, "Use an https:// address.")
    if values["rest.read-timeout"] <= 0:
        place = values.place("rest.read-timeout")
        raise usage_error(f"{place} must be positive", "Use a duration such as 5s.")
    return AdminPortSettings(
        address=endpoint.where if endpoint and isinstance(endpoint.where, Address) else None,
        encrypted=encrypted,
        ca_filename=given_path(values, "rest.ca-filename"),
        address_given=values.is_given("rest.address"),
        read_timeout_s=values["rest.read-timeout"],
        health_socket=given_path(values, "rest.health-socket"),
    )


def tables_settings(values: Values) -> TablesSettings:
    """Return the validated tables.* flags."""
    if values["tables.max-made-per-second"] == 0:
        place = values.place("tables.max-made-per-second")
        raise usage_error(f"{place} must not be 0", "To prevent new tables, use --tables.max=0.")
    kept = {*values["tables.names"], *topic_tables(values)}
    if both := sorted(kept.intersection(values["tables.delete"])):
        problem = (
            f"{values.place('tables.delete')}: table {quoted(both[0])} is also listed in "
            "tables.names or kafka.topics"
        )
        raise usage_error(problem, "Remove it from one of the lists.")
    return TablesSettings(
        auto_create=values["tables.auto-create"],
        max=values["tables.max"],
        max_made_per_second=values["tables.max-made-per-second"],
        enabled=values["tables.enabled"],
        names=values["tables.names"],
        delete=values["tables.delete"],
        token=token_of(values, "tables"),
    )


def maintenance_settings(values: Values) -> MaintenanceSettings:
    """Return the validated maintenance.* flags."""
    return MaintenanceSettings(values["maintenance.enabled"], token_of(values, "maintenance"))


def txn_settings(values: Values) -> TxnSettings:
    """Return the validated txn.* flags."""
    if values["txn.max-operations"] == 0:
        place = values.place("txn.max-operations")
        raise usage_error(f"{place} must not be 0", "Omit it to use the default.")
    return TxnSettings(values["txn.max-operations"])


def memory_settings(values: Values) -> MemorySettings:
    """Return the validated memory.* flags."""
    max_bytes = values["memory.max-bytes"]
    if max_bytes and max_bytes < limits.memory_bytes_min:
        problem = f"{values.place('memory.max-bytes')} must be at least {limits.memory_bytes_min}"
        raise usage_error(problem, "Omit it to use a quarter of the available memory.")
    return MemorySettings(max_bytes)
