"""Lists the librdkafka properties that users cannot set, and those that are secret.

The configuration uses this module, so it must not import librdkafka.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

POSITIONS = "Remove it: offsets are stored with the data, and committed only for Kafka's tools."
READING = "Remove it: the consumer depends on its own value for this property."
ASSIGNMENT = "Remove it: the consumer requires all partitions to be assigned and revoked at once."
CODE = "Remove it: this property takes a callback or an object, not a string."

# Remedies for properties that --kafka.property rejects.
REMEDIES = {
    "bootstrap.servers": "Use --kafka.brokers.",
    "metadata.broker.list": "Use --kafka.brokers.",
    "group.id": "Use --kafka.group-id.",
    "enable.auto.commit": POSITIONS,
    "auto.commit.enable": POSITIONS,
    "enable.auto.offset.store": POSITIONS,
    "auto.offset.reset": POSITIONS,
    "offset.store.method": POSITIONS,
    "enable.partition.eof": READING,
    "partition.assignment.strategy": ASSIGNMENT,
    "group.protocol": ASSIGNMENT,
    "group.remote.assignor": ASSIGNMENT,
    "default.topic.config": "Set each of its entries as a separate property.",
    "interceptors": CODE,
    "logger": CODE,
    "on_commit": CODE,
    "on_delivery": CODE,
    "opaque": CODE,
}
SECRET = re.compile(
    r"password|passphrase|secret|\.key\.pem|oauthbearer\.config|user\.info|token$|proxy"
)
hidden = "***"


class TlsFiles(NamedTuple):
    """The PEM files of kafka.tls."""

    ca: Path  # verifies the brokers' certificates
    certificate: Path  # this node's client certificate
    key: Path


def remedy_for(name: str) -> str:
    """Return the remedy for a property that --kafka.property rejects, or "" if it is accepted."""
    return CODE if name.endswith("_cb") else REMEDIES.get(name, "")


def without_secrets(text: str, properties: Mapping[str, str]) -> str:
    """Return *text* with the values of secret *properties* replaced."""
    secrets = [value for name, value in properties.items() if value and SECRET.search(name)]
    for secret in sorted(secrets, key=len, reverse=True):
        text = text.replace(secret, hidden)
    return text
