"""The settings of a node, from flags, environment variables and files."""

from regatta.config.definitions import (
    FLAGS,
    LEADER_DEFAULTS,
    default_cert_filename,
    default_key_filename,
)
from regatta.config.loader import load
from regatta.config.settings import (
    AdminPortSettings,
    ApiSettings,
    KafkaSettings,
    RaftSettings,
    Settings,
)

__all__ = [
    "FLAGS",
    "LEADER_DEFAULTS",
    "AdminPortSettings",
    "ApiSettings",
    "KafkaSettings",
    "RaftSettings",
    "Settings",
    "default_cert_filename",
    "default_key_filename",
    "load",
]
