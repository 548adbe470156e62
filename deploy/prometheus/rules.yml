# Alerts for Regatta. docs/metrics.md describes the metrics, and tests.yml tests each alert.
#
# A cluster is identified by the labels namespace, if there is one, and job. Every selector starts
# with a matcher for the job, so that a text replacement can restrict all rules to one cluster.
groups:
  - name: regatta
    rules:
      - alert: RegattaDown
        expr: up{job=~".*regatta.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: The process has exited, or its admin port is unreachable.

      - alert: RegattaRestarts
        expr: changes(process_start_time_seconds{job=~".*regatta.*"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 15 minutes"
          description: See the node's log for the cause.

      - alert: RegattaNotReady
        expr: regatta_ready{job=~".*"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: See the node's /readyz for the reason. A new node may have many tables to copy.

      - alert: RegattaNodeBehind
        expr: >-
          count by (namespace, job, instance) (regatta_applied_index{job=~".*"}
          < on (namespace, job, shard_id) group_left ()
          max by (namespace, job, shard_id) (regatta_applied_index{job=~".*"} offset 5m))
          and on (namespace, job, instance) sum by (namespace, job, instance) (regatta_members{job=~".*"}) > 1
          and on (namespace, job, instance) regatta_ready{job=~".*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tables on {{ $labels.instance }} are more than 5 minutes behind other nodes"
          description: The node is serving stale reads. Its log may show the cause.

      - alert: RegattaDataOld
        expr: regatta_data_age_seconds{job=~".*"} > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has data that may be {{ $value | humanizeDuration }} old"
          description: The node has no contact with a leader, or cannot keep up. See its /readyz. --api.max-read-age limits how stale reads may be.

      - alert: RegattaTablesWithoutLeader
        expr: count by (namespace, job) (max by (namespace, job, shardid) (dragonboat_raftnode_has_leader{job=~".*"}) == 0) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} tables without a leader"
          description: Writes to these tables are blocked. A majority of nodes must be up and connected to each other; see /readyz.

      - alert: RegattaMemberUnreachable
        expr: >-
          dragonboat_transport_message_connections{job=~".*"}
          < on (namespace, job, instance) sum by (namespace, job, instance) (regatta_members{job=~".*"}) - 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach all other nodes"
          description: "`regatta members list` shows which node is unreachable, and the log shows why."

      - alert: RegattaMemberLeadsNothing
        expr: avg by (namespace, job, member) (regatta_member_can_lead{job=~".*"}) < 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} is not eligible to lead tables"
          description: The node is drained, down or unreachable, or its disk is full or stalled. See the logs of the other nodes.

      - alert: RegattaMemberBehind
        expr: max by (namespace, job, member) (regatta_member_unfinished_tables{job=~".*"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} has not finished joining or leaving {{ $value }} tables"
          description: "`regatta members list` shows what the tables are waiting for."

      - alert: RegattaManyElections
        expr: >-
          max by (namespace, job) (sum by (namespace, job, shardid)
          (increase(dragonboat_raftnode_campaign_launched_total{job=~".*"}[5m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A table of {{ $labels.job }} has frequent leader elections"
          description: The usual causes are slow disks and an unreliable network. A higher --raft.election-rtt tolerates longer delays.

      - alert: RegattaLogsRefuse
        expr: >-
          sum by (namespace, job, instance) (increase(dragonboat_raftnode_proposal_dropped_total{job=~".*"}[5m]))
          + sum by (namespace, job, instance) (increase(dragonboat_raftnode_read_index_dropped_total{job=~".*"}[5m]))
          + sum by (namespace, job, instance) (increase(dragonboat_raftnode_replication_rejected_total{job=~".*"}[5m])) > 50
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Raft is dropping writes, reads or log entries on {{ $labels.instance }}"
          description: The leader changes too often, or the connection to it is losing messages.

      - alert: RegattaCopiesFail
        expr: >-
          increase(dragonboat_transport_snapshot_send_failure_total{job=~".*"}[5m])
          + increase(dragonboat_transport_failed_snapshot_connection_attempt_total{job=~".*"}[5m]) > 25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Snapshot transfers from or to {{ $labels.instance }} are failing"
          description: A node that was down for a long time cannot catch up. See its log for the cause.

      - alert: RegattaStrangeMessages
        expr: increase(dragonboat_transport_received_message_dropped_total{job=~".*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is receiving invalid peer messages"
          description: Allow only the other nodes to connect to --raft.address.

      - alert: RegattaCallsFail
        expr: >-
          sum by (namespace, job, instance) (rate(grpc_server_handled_total{job=~".*",
          grpc_code=~"Unknown|Internal|Unavailable|ResourceExhausted|DeadlineExceeded|DataLoss"}[5m]))
          / sum by (namespace, job, instance) (rate(grpc_server_handled_total{job=~".*"}[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of gRPC requests are failing on {{ $labels.instance }}"
          description: grpc_server_handled_total breaks the failures down by method and code.

      - alert: RegattaRestRequestsFail
        expr: >-
          sum by (namespace, job, instance) (rate(regatta_rest_requests_total{job=~".*", code=~"429|500|503|504"}[5m]))
          / sum by (namespace, job, instance) (rate(regatta_rest_requests_total{job=~".*"}[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of REST requests are failing on {{ $labels.instance }}"
          description: regatta_rest_requests_total breaks the failures down by path and code. See the node's /readyz and log.

      # Reads of other tables can hide these failures from RegattaCallsFail. etcd exports the same
      # series, so regatta_build_info selects the nodes.
      - alert: RegattaEtcdCallsFail
        expr: >-
          sum by (namespace, job, instance) (rate(grpc_server_handled_total{job=~".*", grpc_service=~"etcdserverpb.+",
          grpc_code=~"Unknown|Internal|Unavailable|ResourceExhausted|DeadlineExceeded|DataLoss"}[5m]))
          / sum by (namespace, job, instance) (rate(grpc_server_handled_total{job=~".*", grpc_service=~"etcdserverpb.+"}[5m])) > 0.01
          and on (namespace, job, instance) regatta_build_info{job=~".*"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of etcd requests are failing on {{ $labels.instance }}"
          description: >-
            Check that the table in --etcd.table exists, has a leader and is within its quota. At a
            follower cluster, check the connection to the leader cluster with `regatta replication status`.

      - alert: RegattaEtcdWatchesNearLimit
        expr: >-
          regatta_watchers{job=~".*"} > 80000
          and on (namespace, job, instance) grpc_server_started_total{job=~".*", grpc_service="etcdserverpb.Watch"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} watches"
          description: >-
            The etcd port refuses new watches once it has 100,000. Look for a client that does not
            cancel its watches, or spread the clients over more nodes.

      # A restore ends each watch only once, which raises no alert.
      - alert: RegattaWatchesFallBehind
        expr: >-
          sum by (namespace, job, instance)
          (increase(grpc_server_handled_total{job=~".*", grpc_service="regatta.v1.Watch", grpc_code="OutOfRange"}[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Watches on {{ $labels.instance }} keep failing because their changes are no longer in the log"
          description: >-
            Clients read too slowly, or resume from an old revision, and must read the table again.
            Fix these clients, or raise --raft.log-kept-bytes.

      - alert: RegattaReadsSlow
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, instance, le)
          (rate(grpc_server_handling_seconds_bucket{job=~".*", grpc_method="Range"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of read latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: Check regatta_uncached_reads_total, regatta_event_loop_held_seconds and the size of range reads.

      - alert: RegattaWritesSlow
        expr: >-
          histogram_quantile(0.99, sum by (namespace, job, instance, grpc_service, le)
          (rate(grpc_server_handling_seconds_bucket{job=~".*", grpc_method=~"Put|Txn"}[5m]))) > 1
          and on (namespace, job, instance) regatta_build_info{job=~".*"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of write latency in {{ $labels.grpc_service }} is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: >-
            Check regatta_store_sync_seconds for a slow disk, and regatta_pending_writes for overload.
            At a follower cluster, also check the replication lag.

      - alert: RegattaWritesStalled
        expr: max by (namespace, job, instance) (regatta_store_stalled{job=~".*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are stalled on the disk of {{ $labels.instance }}"
          description: The disk or memory is full. Writes resume as soon as space is available.

      # The available space is 0 when writes are rejected, although the reserve is still free.
      - alert: RegattaDiskSpaceLow
        expr: regatta_disk_available_bytes{job=~".*"} / regatta_disk_size_bytes{job=~".*"} < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the {{ $labels.environment }} disk of {{ $labels.instance }} is left for writes"
          description: Enlarge the disk, free space on it, or delete keys. Once the space is used up, only deletes are accepted.

      # A large value needs free space in the file system, even if the file has many free pages.
      - alert: RegattaDiskNearlyFull
        expr: >-
          regatta_disk_available_bytes{job=~".*"} / regatta_disk_size_bytes{job=~".*"} < 0.05
          or regatta_disk_free_bytes{job=~".*"} < regatta_disk_reserve_bytes{job=~".*"} / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.environment }} disk of {{ $labels.instance }} is nearly full"
          description: Writes are rejected, or soon will be. Enlarge the disk, free space on it, or delete keys.

      - alert: RegattaQuotaNearlyUsed
        expr: max by (namespace, job, table, resource) (regatta_table_quota_used_ratio{job=~".*"}) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.resource }}"
          description: Writes that exceed the quota will be rejected. Delete keys, or raise it with `regatta tables set-quota`.

      - alert: RegattaExpiryStopped
        expr: regatta_expiry_stopped{job=~".*"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No key or lease expires in the tables that {{ $labels.instance }} leads"
          description: >-
            The node's clock differs from the cluster time, so the locks of dead programs stay held.
            Correct the clock. If it is correct, the node's log says how to reset the cluster time.

      - alert: RegattaExpiryLate
        expr: regatta_expiry_late_seconds{job=~".*"} > 60 unless regatta_expiry_stopped{job=~".*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Expired keys are deleted {{ $value | humanizeDuration }} late on {{ $labels.instance }}"
          description: >-
            They stay visible, and locks stay held. If regatta_expired_keys_total is growing, too many
            keys expire at once: spread their TTLs. Otherwise see the node's /readyz and log.

      # Emptying or replacing a large table evicts history only once, which raises no alert.
      - alert: RegattaHistoryEvicted
        expr: increase(regatta_history_evicted_bytes_total{job=~".*"}[1h]) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps dropping history before the end of its retention"
          description: >-
            `regatta tables` shows how far back each table can be read and rolled back. Raise
            --history.max-bytes, or shorten the retention of busy tables with `regatta tables set-retention`.

      # After a restart, the cause may be a lower --history.max-bytes.
      - alert: RegattaHistoryLimitShrinks
        expr: >-
          regatta_history_max_bytes{job=~".*"} < max_over_time(regatta_history_max_bytes{job=~".*"}[6h])
          unless changes(process_start_time_seconds{job=~".*"}[6h]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has room for only {{ $value | humanize1024 }}B of history"
          description: The disk is nearly full. Once the history is gone, writes are rejected. Enlarge the disk, or free space on it.

      - alert: RegattaDataDamaged
        expr: regatta_damaged_tables{job=~".*"} > 0 or increase(regatta_scrub_findings_total{job=~".*"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Data is damaged on {{ $labels.instance }}"
          description: The log names the damaged page and what to do. Check the disk.

      - alert: RegattaCopyDiffers
        expr: regatta_differing_tables{job=~".*"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} tables on {{ $labels.instance }} differ from the other replicas"
          description: The log names the tables and what to do. The node may be returning wrong data.

      # Replicas are compared once an hour, so this takes more than one comparison.
      - alert: RegattaCopiesUncompared
        expr: increase(regatta_uncompared_parts_total{job=~".*"}[2h]) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reads its data too slowly to compare it with other replicas"
          description: Differences between replicas go undetected. Check the disk, and the load on it.

      - alert: RegattaConnectionLimitReached
        expr: sum by (namespace, job, instance) (increase(regatta_api_connections_shut_out_total{job=~".*"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is closing connections because it has too many"
          description: Look for a client that leaks connections, or raise --api.max-concurrent-connections and the limit on open files.

      - alert: RegattaLongReadsWait
        expr: regatta_snapshots_waiting{job=~".*"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are waiting for a read snapshot on {{ $labels.instance }}"
          description: Too many long reads run at once. Let clients read smaller ranges, or spread them over more nodes.

      - alert: RegattaMemoryShort
        expr: >-
          increase(regatta_api_memory_evictions_total{job=~".*"}[5m])
          + increase(regatta_api_memory_refusals_total{job=~".*"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting clients for lack of memory"
          description: Clients request large responses and read them slowly, or --memory.max-bytes is too low.

      - alert: RegattaReadersGivenUp
        expr: regatta_reader_processes{job=~".*", state="given_up"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} reader processes of {{ $labels.instance }} have failed permanently"
          description: See the node's log for the cause. Restart the node to start them again.

      - alert: RegattaCertificateExpires
        expr: regatta_certificate_expiry_timestamp_seconds{job=~".*"} - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Replace the certificate files. No restart is needed.

      - alert: RegattaNodeCertificateExpires
        expr: regatta_peer_certificate_expiry_timestamp_seconds{job=~".*"} - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The peer certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Replace the --raft.tls files. No restart is needed. Once the certificate has expired, the node
            cannot open new peer connections and cannot be restarted.

      - alert: RegattaBrokersUnreachable
        expr: regatta_kafka_brokers{job=~".*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach any Kafka broker"
          description: Its topic tables are becoming stale. See the node's log for the cause.

      - alert: RegattaTopicUnread
        expr: max by (namespace, job, topic) (kafka_reader_lag{job=~".*"}) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No node of {{ $labels.job }} is consuming {{ $labels.topic }}"
          description: The topic does not exist, or its brokers are unreachable or deny access. See the logs.

      - alert: RegattaTopicBlocked
        expr: max by (namespace, job, topic, reason) (regatta_kafka_blocked{job=~".*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Topic {{ $labels.topic }} waits or has stopped: {{ $labels.reason }}"
          description: Its table is becoming stale. The log and the console give the record and the remedy.

      - alert: RegattaTopicBehind
        expr: sum by (namespace, job, topic) (kafka_reader_lag{job=~".*"}) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The consumer lag of {{ $labels.topic }} is {{ $value }} records"
          description: Records arrive faster than they are applied, or no node is consuming them.

      - alert: RegattaTopicRecordsSkipped
        expr: max by (namespace, job, topic) (increase(regatta_kafka_skipped_records_total{job=~".*"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} were skipped"
          description: They cannot be decoded or stored, so the table lacks their changes. See the logs for the cause, and fix the producer.

      - alert: RegattaTopicTtlDiffers
        expr: max by (namespace, job, topic) (regatta_kafka_ttl_mismatch{job=~".*"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The table of {{ $labels.topic }} has keys whose TTL differs from --kafka.ttl"
          description: Give all nodes the same --kafka.ttl, and run `regatta tables refill`.

      - alert: RegattaTopicNeedsRefill
        expr: max by (namespace, job, topic) (regatta_kafka_refill_needed{job=~".*"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "An earlier version has decoded records of {{ $labels.topic }} incorrectly"
          description: Check that the topic still has all keys, and run `regatta tables refill`.

      - alert: RegattaFollowerDisconnected
        expr: regatta_replication_connected{job=~".*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not connected to its leader cluster"
          description: The node receives no changes, and cannot forward writes. `regatta replication status` shows why.

      # Nodes of version 0.7 or older export only the plain lag.
      - alert: RegattaFollowerBehind
        expr: (regatta_replication_overdue_seconds{job=~".*"} or regatta_replication_lag_seconds{job=~".*"}) > 60 < +Inf
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind its leader cluster"
          description: The node is serving stale reads. `regatta replication status` shows why.

      - alert: RegattaFollowerLagUnknown
        expr: regatta_replication_lag_seconds{job=~".*"} == +Inf
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replication lag of {{ $labels.instance }} is unknown"
          description: The node's tables may be of any age. `regatta replication status` shows why.

      - alert: RegattaFollowerStopped
        expr: regatta_replication_stopped_tables{job=~".*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replication of {{ $value }} tables has stopped on {{ $labels.instance }}"
          description: An operator must intervene. `regatta replication status` shows what to do.

      - alert: RegattaFollowerStalled
        expr: regatta_replication_stalled_tables{job=~".*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} followed tables make no progress on {{ $labels.instance }}"
          description: The cause may be in a cluster above this one. `regatta replication status` names it.

      - alert: RegattaNoWriter
        expr: regatta_replication_no_writer{job=~".*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of no cluster that accepts writes"
          description: A switchover is unfinished, or the leader cluster is down or cut off. `regatta replication status` shows what to do.

      - alert: RegattaTwoWriters
        expr: regatta_replication_two_writers{job=~".*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows of two clusters that accept writes"
          description: The writes of one will have to be discarded. `regatta replication status` shows what to do.

      - alert: RegattaTablesFollowNobody
        expr: regatta_replication_unfollowed_tables{job=~".*"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tables follow nobody on {{ $labels.instance }}"
          description: They neither change nor accept writes. `regatta replication status` shows what to do.

      - alert: RegattaLeaderReplaced
        expr: regatta_replication_replaced{job=~".*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Another cluster was promoted in place of the cluster of {{ $labels.instance }}"
          description: >-
            This cluster may have writes that its successor lacks. Send clients to the successor.
            `regatta replication status` shows what to do here.

      # The metric is 0 in a cluster that has had no backup.
      - alert: RegattaBackupTooOld
        expr: time() - (max by (namespace, job) (regatta_backup_last_success_timestamp_seconds{job=~".*"}) != 0) > 26 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last complete backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          description: Check that `regatta backup` still runs on schedule, and see its output for the error.
