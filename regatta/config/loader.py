"""Builds validated settings from the values of all flags."""

from collections.abc import Sequence

from regatta.config.api import (
    admin_port_settings,
    api_settings,
    maintenance_settings,
    memory_settings,
    tables_settings,
    txn_settings,
)
from regatta.config.definitions import FLAGS
from regatta.config.etcd import etcd_settings
from regatta.config.flags import Source
from regatta.config.history import history_settings
from regatta.config.kafka import kafka_settings
from regatta.config.raft import raft_settings
from regatta.config.replication import replication_settings
from regatta.config.replication_port import replication_port_settings
from regatta.config.settings import (
    ConsoleSettings,
    MemberlistSettings,
    ScrubSettings,
    Settings,
    StorageSettings,
)
from regatta.config.unused_settings import idle_settings


def load(*sources: Source, warnings: Sequence[str] = ()) -> Settings:
    """Return the settings from *sources*, which are in order of precedence.

    *warnings* come from reading the sources, and are included in the settings' warnings.
    Raises StartError (a usage error) for the first invalid setting, naming its location.
    """
    values = FLAGS.resolve(*sources)
    return Settings(
        dev_mode=values["dev-mode"],
        core_dumps=values["core-dumps"],
        log_level=values["log-level"],
        api=api_settings(values),
        admin_port=admin_port_settings(values),
        console=ConsoleSettings(values["console.write"]),
        tables=tables_settings(values),
        maintenance=maintenance_settings(values),
        txn=txn_settings(values),
        memory=memory_settings(values),
        storage=StorageSettings(values["storage.compression"]),
        scrub=ScrubSettings(values["scrub.max-bytes-per-second"]),
        history=history_settings(values),
        etcd=etcd_settings(values),
        kafka=kafka_settings(values),
        memberlist=MemberlistSettings(
            values["memberlist.cluster-name"] or "default", values["memberlist.node-name"]
        ),
        raft=raft_settings(values),
        replication=replication_settings(values),
        replication_port=replication_port_settings(values),
        followers_bytes_per_s=values["replication.max-send-bytes-per-second"],
        shown=values.shown,
        given=values.given,
        warnings=(*warnings, *values.warnings, *idle_settings(values)),
    )
