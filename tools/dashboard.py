"""Prints regatta.json, the Grafana dashboard: `make dashboard`."""

import itertools
import json
import sys
from typing import Any, NamedTuple

columns, width, height = 3, 8, 7  # panels in a row, and the size of each in Grafana's grid
# The dashboard shows one cluster. Outside Kubernetes, the namespace is empty.
CLUSTER = 'job="$job",namespace="$namespace"'
CHOSEN = f'{CLUSTER},instance=~"$instance"'
FAILED = ',grpc_code!~"OK|NotFound|Canceled"'
UNARY = ',grpc_type="unary"'
ETCD = ',grpc_service=~"etcdserverpb.+|v3lockpb.+|v3electionpb.+"'
WATCH = ',grpc_service=~"regatta.v1.Watch|etcdserverpb.Watch"'
SOURCE = {"type": "prometheus", "uid": "${source}"}


class Panel(NamedTuple):
    """A graph: its title, its Grafana unit, and the query of each line, keyed by legend."""

    title: str
    unit: str
    lines: dict[str, str]


def value(name: str, by: str = "instance", more: str = "") -> str:
    """Return the query for a gauge, summed by the given labels."""
    return f"sum by ({by}) ({name}{{{CHOSEN}{more}}})"


def rate(name: str, by: str = "instance", more: str = "") -> str:
    """Return the query for the per-second rate of a counter."""
    return f"sum by ({by}) (rate({name}{{{CHOSEN}{more}}}[$__rate_interval]))"


def quantile(share: float, name: str, by: str = "instance", more: str = "") -> str:
    """Return the query for a quantile of a histogram."""
    return f"histogram_quantile({share}, {rate(f'{name}_bucket', f'{by}, le', more)})"


def by_method(share: float, more: str = "") -> str:
    """Return the query for a latency quantile of each unary method."""
    return quantile(share, "grpc_server_handling_seconds", "grpc_method", UNARY + more)


def calls(by: str, more: str = "") -> str:
    """Return the query for the rate of completed RPCs, without the series that are 0."""
    return rate("grpc_server_handled_total", by, more) + " > 0"


def disk(figure: str) -> str:
    """Return the query for a figure of the disk of each directory."""
    return value(f"regatta_disk_{figure}_bytes", "environment, instance")


ROWS = {
    "Requests": [
        Panel("gRPC requests", "reqps", {"{{grpc_method}}": calls("grpc_method")}),
        Panel(
            "Failed gRPC requests",
            "reqps",
            {"{{grpc_method}} {{grpc_code}}": calls("grpc_method, grpc_code", FAILED)},
        ),
        Panel(
            "REST requests",
            "reqps",
            {"{{path}} {{code}}": rate("regatta_rest_requests_total", "path, code") + " > 0"},
        ),
        Panel("Median latency", "s", {"{{grpc_method}}": by_method(0.5)}),
        Panel("Latency, 99th percentile", "s", {"{{grpc_method}}": by_method(0.99)}),
        Panel(
            "Event loop delay, 99th percentile",
            "s",
            {"{{instance}}": quantile(0.99, "regatta_event_loop_held_seconds")},
        ),
    ],
    "Clients": [
        Panel(
            "Connections and streams",
            "none",
            {
                "connections {{instance}}": value("regatta_api_connections"),
                "streams {{instance}}": value("regatta_api_streams"),
            },
        ),
        Panel(
            "Request and response memory",
            "bytes",
            {
                "{{instance}}": value("regatta_api_memory_bytes"),
                "limit {{instance}}": value("regatta_api_memory_max_bytes"),
            },
        ),
        Panel(
            "Rejected connections and requests",
            "cps",
            {
                "connections, over limit": rate("regatta_api_connections_shut_out_total", "job"),
                "connections, out of memory": rate("regatta_api_memory_evictions_total", "job"),
                "requests, out of memory": rate("regatta_api_memory_refusals_total", "job"),
            },
        ),
    ],
    "Watches": [
        Panel("Watchers", "none", {"{{instance}}": value("regatta_watchers")}),
        Panel(
            "Watch responses",
            "cps",
            {"{{grpc_service}}": rate("grpc_server_msg_sent_total", "grpc_service", WATCH)},
        ),
        Panel(
            "Ended watch streams",
            "cps",
            {"{{grpc_service}} {{grpc_code}}": calls("grpc_service, grpc_code", WATCH)},
        ),
    ],
    "etcd API": [
        Panel("etcd requests", "reqps", {"{{grpc_method}}": calls("grpc_method", ETCD)}),
        Panel(
            "Failed etcd requests",
            "reqps",
            {"{{grpc_method}} {{grpc_code}}": calls("grpc_method, grpc_code", ETCD + FAILED)},
        ),
        Panel(
            "etcd latency, 99th percentile",
            "s",
            # Lock and Campaign wait for as long as the client wants.
            {"{{grpc_method}}": by_method(0.99, ',grpc_service=~"etcdserverpb.+"')},
        ),
    ],
    "Expiry": [
        Panel("Expired keys", "cps", {"{{instance}}": rate("regatta_expired_keys_total")}),
        Panel("Expiry delay", "s", {"{{instance}}": value("regatta_expiry_late_seconds")}),
        Panel(
            "Expiry suspended by a wrong clock",
            "none",
            {"{{instance}}": value("regatta_expiry_stopped")},
        ),
    ],
    "Cluster": [
        Panel(
            "Tables with a leader, as seen by each node",
            "none",
            {"{{instance}}": value("dragonboat_raftnode_has_leader")},
        ),
        Panel(
            "Members",
            "none",
            {
                "{{role}}": f"max by (role) (regatta_members{{{CHOSEN}}})",
                "ready": value("regatta_ready", "job"),
                "peers of {{instance}}": value("dragonboat_transport_message_connections"),
                "unfinished tables of node {{member}}": "max by (member) "
                f"(regatta_member_unfinished_tables{{{CHOSEN}}})",
            },
        ),
        Panel(
            "Elections",
            "cps",
            {
                "started {{instance}}": rate("dragonboat_raftnode_campaign_launched_total"),
                "skipped {{instance}}": rate("dragonboat_raftnode_campaign_skipped_total"),
            },
        ),
        Panel(
            "Dropped by Raft",
            "cps",
            {
                "writes {{instance}}": rate("dragonboat_raftnode_proposal_dropped_total"),
                "reads {{instance}}": rate("dragonboat_raftnode_read_index_dropped_total"),
                "entries {{instance}}": rate("dragonboat_raftnode_replication_rejected_total"),
            },
        ),
        Panel(
            "Messages between nodes",
            "cps",
            {
                "sent {{instance}}": rate("dragonboat_transport_message_send_success_total"),
                "lost {{instance}}": rate("dragonboat_transport_message_send_failure_total"),
                "malformed {{instance}}": rate(
                    "dragonboat_transport_received_message_dropped_total"
                ),
                "no connection {{instance}}": rate(
                    "dragonboat_transport_failed_message_connection_attempt_total"
                ),
            },
        ),
        Panel(
            "Snapshot chunks",
            "cps",
            {
                "sent {{instance}}": rate("dragonboat_transport_snapshot_send_success_total"),
                "failed {{instance}}": rate("dragonboat_transport_snapshot_send_failure_total"),
                "no connection {{instance}}": rate(
                    "dragonboat_transport_failed_snapshot_connection_attempt_total"
                ),
            },
        ),
    ],
    "Storage": [
        Panel(
            "Disk space left for writes",
            "bytes",
            {"{{environment}} {{instance}}": disk("available")},
        ),
        Panel(
            "Share of the disk left for writes",
            "percentunit",
            {"{{environment}} {{instance}}": f"{disk('available')} / {disk('size')}"},
        ),
        Panel("Free disk space", "bytes", {"{{environment}} {{instance}}": disk("free")}),
        Panel("Pending writes", "none", {"{{instance}}": value("regatta_pending_writes")}),
        Panel(
            "Log entries per sync",
            "none",
            {
                "{{instance}}": rate("regatta_store_items_total", more=',environment="log"')
                + " / "
                + rate("regatta_store_turns_total", more=',environment="log"')
            },
        ),
        Panel(
            "Sync duration, 99th percentile",
            "s",
            {
                "{{environment}} {{instance}}": quantile(
                    0.99, "regatta_store_sync_seconds", "environment, instance"
                )
            },
        ),
        Panel(
            "Table size",
            "bytes",
            {"{{table}}": f"max by (table) (regatta_table_bytes{{{CHOSEN}}})"},
        ),
        Panel("Keys", "none", {"{{table}}": f"max by (table) (regatta_table_keys{{{CHOSEN}}})"}),
        Panel(
            "Space retained by read snapshots",
            "bytes",
            {"{{instance}}": value("regatta_snapshot_kept_bytes")},
        ),
    ],
    "Data that is not in memory": [
        Panel(
            "Reads that waited for the disk",
            "reqps",
            {"{{kind}} {{instance}}": rate("regatta_uncached_reads_total", "kind, instance")},
        ),
        Panel(
            "Mean wait of such a short read",
            "s",
            {
                "{{instance}}": rate("regatta_uncached_read_wait_seconds_total")
                + " / "
                + rate("regatta_uncached_reads_total", more=',kind="short"')
            },
        ),
        Panel(
            "Page faults of the event loop",
            "cps",
            {"{{instance}}": rate("regatta_event_loop_page_faults_total")},
        ),
    ],
    "History and backups": [
        Panel(
            "History size",
            "bytes",
            {
                "{{instance}}": value("regatta_history_bytes"),
                "limit {{instance}}": value("regatta_history_max_bytes"),
            },
        ),
        Panel(
            "History dropped before the end of its retention",
            "Bps",
            {"{{instance}}": rate("regatta_history_evicted_bytes_total")},
        ),
        Panel(
            "Age of the last complete backup",
            "s",
            {
                "age": "time() - "
                f"(max(regatta_backup_last_success_timestamp_seconds{{{CLUSTER}}}) > 0)"
            },
        ),
    ],
    "Follower clusters": [
        Panel(
            "Replication lag",
            "s",
            {
                "{{instance}}": value("regatta_replication_lag_seconds") + " < +Inf",
                "beyond the delay {{instance}}": value("regatta_replication_overdue_seconds")
                + " < +Inf",
            },
        ),
        Panel(
            "Replication problems",
            "none",
            {
                "stopped tables {{instance}}": value("regatta_replication_stopped_tables"),
                "stalled tables {{instance}}": value("regatta_replication_stalled_tables"),
                "not connected {{instance}}": "1 - " + value("regatta_replication_connected"),
                # Grafana cannot draw the infinite lag.
                "lag unknown {{instance}}": value("regatta_replication_lag_seconds")
                + " == bool +Inf",
                "replaced {{instance}}": value("regatta_replication_replaced"),
                "no writer {{instance}}": value("regatta_replication_no_writer"),
                "two writers {{instance}}": value("regatta_replication_two_writers"),
                "unfollowed {{instance}}": value("regatta_replication_unfollowed_tables"),
            },
        ),
        Panel(
            "Connected follower nodes",
            "none",
            {"{{instance}}": value("regatta_replication_followers")},
        ),
    ],
    "Kafka and process": [
        Panel(
            "Kafka consumer lag",
            "none",
            {"{{topic}}": f"sum by (topic) (kafka_reader_lag{{{CHOSEN}}} >= 0)"},  # -1 is unknown
        ),
        Panel("Connected Kafka brokers", "none", {"{{instance}}": value("regatta_kafka_brokers")}),
        Panel(
            "Time until certificates expire",
            "s",
            {
                "API {{instance}}": value("regatta_certificate_expiry_timestamp_seconds")
                + " - time()",
                "peer {{instance}}": value("regatta_peer_certificate_expiry_timestamp_seconds")
                + " - time()",
            },
        ),
        Panel("CPU", "percentunit", {"{{instance}}": rate("process_cpu_seconds_total")}),
        Panel("Memory", "bytes", {"{{instance}}": value("process_resident_memory_bytes")}),
    ],
}


def dashboard() -> dict[str, Any]:
    """Return the whole dashboard in Grafana's import format."""
    ids, panels, top = itertools.count(1), [], 0
    for title, row in ROWS.items():
        place = {"x": 0, "y": top, "w": columns * width, "h": 1}
        head = {"type": "row", "title": title, "collapsed": False, "panels": []}
        panels.append({"id": next(ids), "gridPos": place, **head})
        for number, panel in enumerate(row):
            x, y = number % columns * width, top + 1 + number // columns * height
            place = {"x": x, "y": y, "w": width, "h": height}
            panels.append({"id": next(ids), "gridPos": place, **graph(panel)})
        top += 1 + -(-len(row) // columns) * height
    return {
        "uid": "regatta",
        "title": "Regatta",
        "tags": ["regatta"],
        "schemaVersion": 36,
        "refresh": "30s",
        "time": {"from": "now-3h", "to": "now"},
        "annotations": {"list": []},
        "templating": {"list": [source(), *variables()]},
        "panels": panels,
    }


def graph(panel: Panel) -> dict[str, Any]:
    """Return the definition of a time series panel."""
    targets = [
        {
            "refId": chr(ord("A") + number),
            "datasource": SOURCE,
            "expr": query,
            "legendFormat": legend,
        }
        for number, (legend, query) in enumerate(panel.lines.items())
    ]
    return {
        "type": "timeseries",
        "title": panel.title,
        "datasource": SOURCE,
        "fieldConfig": {"defaults": {"unit": panel.unit, "min": 0}, "overrides": []},
        "targets": targets,
    }


def source() -> dict[str, Any]:
    """Return the variable that selects the Prometheus data source."""
    return {"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus"}


def variables() -> list[dict[str, Any]]:
    """Return the variables that select one cluster, and one, several or all of its nodes."""
    several = {"multi": True, "includeAll": True, "current": {"text": "All", "value": "$__all"}}
    return [
        variable("job", 'job!=""'),
        variable("namespace", 'job="$job"'),
        variable("instance", CLUSTER) | several,
    ]


def variable(label: str, matchers: str) -> dict[str, Any]:
    """Return the variable that selects a value of a label, among the nodes that match."""
    return {
        "name": label,
        "type": "query",
        "datasource": SOURCE,
        "query": f"label_values(regatta_build_info{{{matchers}}}, {label})",
        "refresh": 2,
    }


if __name__ == "__main__":
    json.dump(dashboard(), sys.stdout, indent=1)
    print()
