"""Validates the etcd.* flags."""

from dataclasses import replace

from regatta.base import limits
from regatta.config.endpoint import Endpoint, parse_endpoint
from regatta.config.flags import Values
from regatta.config.kafka_topics import topic_tables
from regatta.config.settings import EtcdSettings
from regatta.config.usage import usage_error

progress_interval_s_min = 0.1
# The native handler accepts requests up to these limits without looking at the flags.
txn_operations_min, request_bytes_min = 16, limits.slice_bytes_max


def etcd_settings(values: Values) -> EtcdSettings | None:
    """Return the validated etcd.* flags, or None if the node does not serve etcd's API."""
    address = endpoint_of(values, "etcd.address")
    if address is None:
        return None
    table = values["etcd.table"].encode(errors="surrogateescape")
    if not 0 < len(table) <= limits.table_name_bytes_max or any(
        c < 32 or c in b"/\x7f" for c in table
    ):
        raise usage_error(
            f"{values.place('etcd.table')} is not a valid table name",
            "Use 1 to 255 bytes, without slashes and control characters.",
        )
    if values["etcd.progress-interval"] < progress_interval_s_min:
        raise usage_error(
            f"{values.place('etcd.progress-interval')} must be at least 100ms",
            "Use a duration such as 5s.",
        )
    for flag, lowest, highest in (
        ("etcd.max-txn-ops", txn_operations_min, limits.etcd_txn_operations_max),
        ("etcd.max-request-bytes", request_bytes_min, limits.etcd_request_bytes_max),
    ):
        if not lowest <= values[flag] <= highest:
            raise usage_error(
                f"{values.place(flag)} must be from {lowest} to {highest}",
                "Use the nearest value, and divide larger writes into several transactions.",
            )
    if address.encrypted and not values["api.address"].encrypted:
        raise usage_error(
            f"{values.place('etcd.address')} uses TLS with the certificate of the API port, but "
            "that port has no TLS",
            "Use https:// for both ports, or http:// for this one.",
        )
    return EtcdSettings(
        address=address,
        advertise_address=endpoint_of(values, "etcd.advertise-address"),
        table=table,
        is_topic=values["etcd.table"] in topic_tables(values),
        has_local_reads=values["etcd.local-reads"],
        progress_interval_s=values["etcd.progress-interval"],
        txn_operations_max=values["etcd.max-txn-ops"],
        request_bytes_max=values["etcd.max-request-bytes"],
    )


def endpoint_of(values: Values, flag: str) -> Endpoint | None:
    """Return a flag's endpoint. Without a scheme, it has TLS if the API port has."""
    text: str = values[flag]
    if not text:
        return None
    endpoint = parse_endpoint(text)
    return endpoint if "/" in text else replace(endpoint, encrypted=values["api.address"].encrypted)
