"""Prints regatta.json, the dashboard for Grafana: `make dashboard`."""

import itertools
import json
import sys
from typing import Any, NamedTuple

columns, width, height = 3, 8, 7  # panels in a row, and the size of each in Grafana's grid
CHOSEN = 'job=~"$job",instance=~"$instance"'
SOURCE = {"type": "prometheus", "uid": "${source}"}


class Panel(NamedTuple):
    """A graph: its title, its unit as Grafana calls it, and its lines' queries by their legend."""

    title: str
    unit: str
    lines: dict[str, str]


def value(name: str, by: str = "instance", more: str = "") -> str:
    """Return the query of a gauge, added up by some labels."""
    return f"sum by ({by}) ({name}{{{CHOSEN}{more}}})"


def rate(name: str, by: str = "instance", more: str = "") -> str:
    """Return the query of what a counter grows in a second."""
    return f"sum by ({by}) (rate({name}{{{CHOSEN}{more}}}[$__rate_interval]))"


def quantile(share: float, name: str, by: str = "instance", more: str = "") -> str:
    """Return the query of a quantile of a histogram."""
    return f"histogram_quantile({share}, {rate(f'{name}_bucket', f'{by}, le', more)})"


def by_method(share: float) -> str:
    """Return the query of how long calls take."""
    return quantile(share, "grpc_server_handling_seconds", "grpc_method", ',grpc_type="unary"')


ROWS = {
    "Calls": [
        Panel(
            "Calls",
            "reqps",
            {"{{grpc_method}}": rate("grpc_server_handled_total", "grpc_method") + " > 0"},
        ),
        Panel(
            "Calls that fail",
            "reqps",
            {
                "{{grpc_method}} {{grpc_code}}": rate(
                    "grpc_server_handled_total",
                    "grpc_method, grpc_code",
                    ',grpc_code!~"OK|NotFound|Canceled"',
                )
                + " > 0"
            },
        ),
        Panel(
            "REST",
            "reqps",
            {"{{path}} {{code}}": rate("regatta_rest_requests_total", "path, code") + " > 0"},
        ),
        Panel("Half of the calls take less", "s", {"{{grpc_method}}": by_method(0.5)}),
        Panel("99 of 100 calls take less", "s", {"{{grpc_method}}": by_method(0.99)}),
        Panel(
            "Event loop held, 99th percentile",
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
            "Memory of requests and answers",
            "bytes",
            {
                "{{instance}}": value("regatta_api_memory_bytes"),
                "limit {{instance}}": value("regatta_api_memory_max_bytes"),
            },
        ),
        Panel(
            "Turned away",
            "cps",
            {
                "connections, too many": rate("regatta_api_connections_shut_out_total", "job"),
                "connections, no memory": rate("regatta_api_memory_evictions_total", "job"),
                "calls, no memory": rate("regatta_api_memory_refusals_total", "job"),
            },
        ),
    ],
    "Cluster": [
        Panel(
            "Tables that are led, as each node sees it",
            "none",
            {"{{instance}}": value("dragonboat_raftnode_has_leader")},
        ),
        Panel(
            "Members",
            "none",
            {
                "{{role}}": f"max by (role) (regatta_members{{{CHOSEN}}})",
                "ready": value("regatta_ready", "job"),
                "reached by {{instance}}": value("dragonboat_transport_message_connections"),
                "unfinished tables of node {{member}}": "max by (member) "
                f"(regatta_member_unfinished_tables{{{CHOSEN}}})",
            },
        ),
        Panel(
            "Elections",
            "cps",
            {
                "begun {{instance}}": rate("dragonboat_raftnode_campaign_launched_total"),
                "skipped {{instance}}": rate("dragonboat_raftnode_campaign_skipped_total"),
            },
        ),
        Panel(
            "Refused",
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
            "Pieces of tables that are copied",
            "cps",
            {
                "given {{instance}}": rate("dragonboat_transport_snapshot_send_success_total"),
                "not given {{instance}}": rate("dragonboat_transport_snapshot_send_failure_total"),
                "no connection {{instance}}": rate(
                    "dragonboat_transport_failed_snapshot_connection_attempt_total"
                ),
            },
        ),
    ],
    "Storage": [
        Panel("Writes that wait", "none", {"{{instance}}": value("regatta_pending_writes")}),
        Panel(
            "Entries in a sync",
            "none",
            {
                "{{instance}}": rate("regatta_store_items_total", more=',environment="log"')
                + " / "
                + rate("regatta_store_turns_total", more=',environment="log"')
            },
        ),
        Panel(
            "Time of a sync, 99th percentile",
            "s",
            {
                "{{environment}} {{instance}}": quantile(
                    0.99, "regatta_store_sync_seconds", "environment, instance"
                )
            },
        ),
        Panel(
            "Size of tables",
            "bytes",
            {"{{table}}": f"max by (table) (regatta_table_bytes{{{CHOSEN}}})"},
        ),
        Panel("Pairs", "none", {"{{table}}": f"max by (table) (regatta_table_keys{{{CHOSEN}}})"}),
        Panel(
            "Kept for long reads",
            "bytes",
            {"{{instance}}": value("regatta_snapshot_kept_bytes")},
        ),
    ],
    "Topics and process": [
        Panel(
            "Records still to come",
            "none",
            {"{{topic}}": f"sum by (topic) (kafka_reader_lag{{{CHOSEN}}} >= 0)"},  # -1 is unknown
        ),
        Panel("Kafka brokers reached", "none", {"{{instance}}": value("regatta_kafka_brokers")}),
        Panel(
            "Certificates expire in",
            "s",
            {
                "for clients {{instance}}": value("regatta_certificate_expiry_timestamp_seconds")
                + " - time()",
                "for other nodes {{instance}}": value(
                    "regatta_peer_certificate_expiry_timestamp_seconds"
                )
                + " - time()",
            },
        ),
        Panel("CPU", "percentunit", {"{{instance}}": rate("process_cpu_seconds_total")}),
        Panel("Memory", "bytes", {"{{instance}}": value("process_resident_memory_bytes")}),
    ],
}


def dashboard() -> dict[str, Any]:
    """Return the whole dashboard as Grafana imports it."""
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
        "templating": {"list": [source(), variable("job"), variable("instance")]},
        "panels": panels,
    }


def graph(panel: Panel) -> dict[str, Any]:
    """Return what a panel shows."""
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
    """Return the choice of the Prometheus that is asked."""
    return {"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus"}


def variable(label: str) -> dict[str, Any]:
    """Return the choice of one, some or all values of a label."""
    return {
        "name": label,
        "type": "query",
        "datasource": SOURCE,
        "query": f"label_values(regatta_build_info, {label})",
        "refresh": 2,
        "multi": True,
        "includeAll": True,
        "current": {"text": "All", "value": "$__all"},
    }


if __name__ == "__main__":
    json.dump(dashboard(), sys.stdout, indent=1)
    print()
