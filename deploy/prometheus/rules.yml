# Alerts for Regatta. docs/metrics.md describes the metrics, and tests.yml tests each alert.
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
        expr: regatta_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: See the node's /readyz for the reason. A new node may have many tables to copy.

      - alert: RegattaNodeBehind
        expr: >-
          count by (job, instance) (regatta_applied_index
          < on (job, shard_id) group_left () max by (job, shard_id) (regatta_applied_index offset 5m))
          and on (job, instance) sum by (job, instance) (regatta_members) > 1
          and on (job, instance) regatta_ready == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tables on {{ $labels.instance }} are more than 5 minutes behind other nodes"
          description: The node is serving stale reads. Its log may show the cause.

      - alert: RegattaDataOld
        expr: regatta_data_age_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has data that may be {{ $value | humanizeDuration }} old"
          description: The node has no contact with a leader, or cannot keep up. See its /readyz. --api.max-read-age limits how stale reads may be.

      - alert: RegattaTablesWithoutLeader
        expr: count by (job) (max by (job, shardid) (dragonboat_raftnode_has_leader) == 0) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} tables without a leader"
          description: Writes to these tables are blocked. A majority of nodes must be up and connected to each other; see /readyz.

      - alert: RegattaMemberUnreachable
        expr: >-
          dragonboat_transport_message_connections
          < on (job, instance) sum by (job, instance) (regatta_members) - 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach all other nodes"
          description: "`regatta members list` shows which node is unreachable, and the log shows why."

      - alert: RegattaMemberLeadsNothing
        expr: avg by (job, member) (regatta_member_can_lead) < 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} is not eligible to lead tables"
          description: The node is drained, down or unreachable, or its disk is full or stalled. See the logs of the other nodes.

      - alert: RegattaMemberBehind
        expr: max by (job, member) (regatta_member_unfinished_tables) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} has not finished joining or leaving {{ $value }} tables"
          description: "`regatta members list` shows what the tables are waiting for."

      - alert: RegattaManyElections
        expr: >-
          max by (job) (sum by (job, shardid)
          (increase(dragonboat_raftnode_campaign_launched_total[5m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A table of {{ $labels.job }} has frequent leader elections"
          description: The usual causes are slow disks and an unreliable network. A higher --raft.election-rtt tolerates longer delays.

      - alert: RegattaLogsRefuse
        expr: >-
          sum by (job, instance) (increase(dragonboat_raftnode_proposal_dropped_total[5m]))
          + sum by (job, instance) (increase(dragonboat_raftnode_read_index_dropped_total[5m]))
          + sum by (job, instance) (increase(dragonboat_raftnode_replication_rejected_total[5m])) > 50
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Raft is dropping writes, reads or log entries on {{ $labels.instance }}"
          description: The leader changes too often, or the connection to it is losing messages.

      - alert: RegattaCopiesFail
        expr: >-
          increase(dragonboat_transport_snapshot_send_failure_total[5m])
          + increase(dragonboat_transport_failed_snapshot_connection_attempt_total[5m]) > 25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Snapshot transfers from or to {{ $labels.instance }} are failing"
          description: A node that was down for a long time cannot catch up. See its log for the cause.

      - alert: RegattaStrangeMessages
        expr: increase(dragonboat_transport_received_message_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is receiving invalid peer messages"
          description: Allow only the other nodes to connect to --raft.address.

      - alert: RegattaCallsFail
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{grpc_code=~"Unknown|Internal|Unavailable|ResourceExhausted|DeadlineExceeded|DataLoss"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of gRPC requests are failing on {{ $labels.instance }}"
          description: grpc_server_handled_total breaks the failures down by method and code.

      - alert: RegattaReadsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(grpc_server_handling_seconds_bucket{grpc_method="Range"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of read latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: Check regatta_event_loop_held_seconds and the size of range reads.

      - alert: RegattaWritesStalled
        expr: max by (job, instance) (regatta_store_stalled) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes are stalled on the disk of {{ $labels.instance }}"
          description: The disk or memory is full. Writes resume as soon as space is available.

      - alert: RegattaQuotaNearlyUsed
        expr: max by (job, table, resource) (regatta_table_quota_used_ratio) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Table {{ $labels.table }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.resource }}"
          description: Writes that exceed the quota will be rejected. Delete keys, or raise it with `regatta tables set-quota`.

      - alert: RegattaDataDamaged
        expr: regatta_damaged_tables > 0 or increase(regatta_scrub_findings_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Data is damaged on {{ $labels.instance }}"
          description: The log names the damaged page and what to do. Check the disk.

      - alert: RegattaCopyDiffers
        expr: regatta_differing_tables > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} tables on {{ $labels.instance }} differ from the other replicas"
          description: The log names the tables and what to do. The node may be returning wrong data.

      - alert: RegattaMemoryShort
        expr: >-
          increase(regatta_api_memory_evictions_total[5m])
          + increase(regatta_api_memory_refusals_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is rejecting clients for lack of memory"
          description: Clients request large responses and read them slowly, or --memory.max-bytes is too low.

      - alert: RegattaReadersGivenUp
        expr: regatta_reader_processes{state="given_up"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} reader processes of {{ $labels.instance }} have failed permanently"
          description: See the node's log for the cause. Restart the node to start them again.

      - alert: RegattaCertificateExpires
        expr: regatta_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Replace the certificate files. No restart is needed.

      - alert: RegattaNodeCertificateExpires
        expr: regatta_peer_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The peer certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Replace the --raft.tls files. No restart is needed. Once the certificate has expired, the node
            cannot open new peer connections and cannot be restarted.

      - alert: RegattaBrokersUnreachable
        expr: regatta_kafka_brokers == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach any Kafka broker"
          description: Its topic tables are becoming stale. See the node's log for the cause.

      - alert: RegattaTopicUnread
        expr: max by (job, topic) (kafka_reader_lag) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No node of {{ $labels.job }} is consuming {{ $labels.topic }}"
          description: The topic does not exist, or its brokers are unreachable or deny access. See the logs.

      - alert: RegattaTopicBehind
        expr: sum by (job, topic) (kafka_reader_lag) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The consumer lag of {{ $labels.topic }} is {{ $value }} records"
          description: Records arrive faster than they are applied, or no node is consuming them.

      # Nodes of version 0.7 or older export only the plain lag.
      - alert: RegattaFollowerBehind
        expr: (regatta_replication_overdue_seconds or regatta_replication_lag_seconds) > 60 < +Inf
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind its leader cluster"
          description: The node is serving stale reads. `regatta replication status` shows why.

      - alert: RegattaFollowerLagUnknown
        expr: regatta_replication_lag_seconds == +Inf
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replication lag of {{ $labels.instance }} is unknown"
          description: The node's tables may be of any age. `regatta replication status` shows why.

      - alert: RegattaFollowerStopped
        expr: regatta_replication_stopped_tables > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Replication of {{ $value }} tables has stopped on {{ $labels.instance }}"
          description: An operator must intervene. `regatta replication status` shows what to do.

      - alert: RegattaFollowerStalled
        expr: regatta_replication_stalled_tables > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} followed tables make no progress on {{ $labels.instance }}"
          description: The cause may be in a cluster above this one. `regatta replication status` names it.

      - alert: RegattaLeaderReplaced
        expr: regatta_replication_replaced == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Another cluster was promoted in place of the cluster of {{ $labels.instance }}"
          description: >-
            This cluster may have writes that its successor lacks. Send clients to the successor.
            `regatta replication status` shows what to do here.
