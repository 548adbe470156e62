# Alerts for Regatta; docs/metrics.md explains what they look at. tests.yml beside it tries each of them.
groups:
  - name: regatta
    rules:
      - alert: RegattaDown
        expr: up{job=~".*regatta.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't be scraped"
          description: Its process has ended, or its operators' port can't be reached.

      - alert: RegattaRestarts
        expr: changes(process_start_time_seconds{job=~".*regatta.*"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times in a quarter of an hour"
          description: Its log tells why it ended.

      - alert: RegattaNotReady
        expr: regatta_ready == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Its /readyz tells why. A new node may have many tables to copy.

      - alert: RegattaNodeBehind
        expr: >-
          count by (job, instance) (regatta_applied_index
          < on (job, shard_id) group_left () max by (job, shard_id) (regatta_applied_index offset 5m))
          and on (job, instance) sum by (job, instance) (regatta_members) > 1
          and on (job, instance) regatta_ready == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tables of {{ $labels.instance }} are over 5 minutes behind those of other nodes"
          description: It serves clients, who read old data there. Its log may tell why.

      - alert: RegattaDataOld
        expr: regatta_data_age_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has data that may be {{ $value | humanizeDuration }} old"
          description: It hears of no leader, or can't keep up. Its /readyz tells more; --api.max-read-age bounds what clients are given.

      - alert: RegattaTablesWithoutLeader
        expr: count by (job) (max by (job, shardid) (dragonboat_raftnode_has_leader) == 0) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} tables without a leader"
          description: Writes to them wait. Most nodes must be up and reach each other; /readyz tells more.

      - alert: RegattaMemberUnreachable
        expr: >-
          dragonboat_transport_message_connections
          < on (job, instance) sum by (job, instance) (regatta_members) - 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach all other nodes"
          description: "`regatta members list` tells which one is not there, and the log why."

      - alert: RegattaMemberLeadsNothing
        expr: avg by (job, member) (regatta_member_can_lead) < 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} is given no tables to lead"
          description: It is drained or gone, others can't call it, or its disk is full or stuck. Their logs tell which.

      - alert: RegattaMemberBehind
        expr: max by (job, member) (regatta_member_unfinished_tables) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} has yet to join or to leave {{ $value }} tables"
          description: "`regatta members list` tells what they wait for."

      - alert: RegattaManyElections
        expr: >-
          max by (job) (sum by (job, shardid)
          (increase(dragonboat_raftnode_campaign_launched_total[5m]))) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A table of {{ $labels.job }} has new leaders again and again"
          description: Slow disks or a bad network do that. A longer --raft.election-rtt bears more of it.

      - alert: RegattaLogsRefuse
        expr: >-
          sum by (job, instance) (increase(dragonboat_raftnode_proposal_dropped_total[5m]))
          + sum by (job, instance) (increase(dragonboat_raftnode_read_index_dropped_total[5m]))
          + sum by (job, instance) (increase(dragonboat_raftnode_replication_rejected_total[5m])) > 50
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes, reads or entries are refused on {{ $labels.instance }}"
          description: The leader changes too often, or the connection to it loses messages.

      - alert: RegattaCopiesFail
        expr: >-
          increase(dragonboat_transport_snapshot_send_failure_total[5m])
          + increase(dragonboat_transport_failed_snapshot_connection_attempt_total[5m]) > 25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tables can't be copied from or to {{ $labels.instance }}"
          description: A node that was away for long doesn't get what it has missed. Its log tells why.

      - alert: RegattaStrangeMessages
        expr: increase(dragonboat_transport_received_message_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets messages that no node should send"
          description: Let only the other nodes reach the port of --raft.address.

      - alert: RegattaCallsFail
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{grpc_code=~"Unknown|Internal|Unavailable|ResourceExhausted|DeadlineExceeded|DataLoss"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all calls fail on {{ $labels.instance }}"
          description: grpc_server_handled_total has them by method and code.

      - alert: RegattaReadsSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(grpc_server_handling_seconds_bucket{grpc_method="Range"}[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One read of a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: Look at regatta_event_loop_held_seconds, and at the sizes of ranges.

      - alert: RegattaWritesStalled
        expr: max by (job, instance) (regatta_store_stalled) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes wait for the disk of {{ $labels.instance }}"
          description: It is full, or memory is. They go on as soon as there is room.

      - alert: RegattaDataDamaged
        expr: regatta_damaged_tables > 0 or increase(regatta_scrub_findings_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Data is damaged on {{ $labels.instance }}"
          description: The log tells which page, and what to do. Suspect the disk.

      - alert: RegattaCopyDiffers
        expr: regatta_differing_tables > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} tables of {{ $labels.instance }} are not what other nodes have"
          description: The log tells which, and what to do. The node may answer with wrong data.

      - alert: RegattaMemoryShort
        expr: >-
          increase(regatta_api_memory_evictions_total[5m])
          + increase(regatta_api_memory_refusals_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients are turned away by {{ $labels.instance }}, which has no memory for them"
          description: Clients ask for much and read slowly, or --memory.max-bytes is too low.

      - alert: RegattaReadersGivenUp
        expr: regatta_reader_processes{state="given_up"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} reader processes of {{ $labels.instance }} have failed for good"
          description: Its log tells why. A restart of the node starts them again.

      - alert: RegattaCertificateExpires
        expr: regatta_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: Replace its files. The node needs no restart.

      - alert: RegattaNodeCertificateExpires
        expr: regatta_peer_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate that {{ $labels.instance }} shows other nodes expires in {{ $value | humanizeDuration }}"
          description: >-
            Replace the files of --raft.tls. The node needs no restart. After that time it gets no new
            connection to others, and does not start again.

      - alert: RegattaBrokersUnreachable
        expr: regatta_kafka_brokers == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach any Kafka broker"
          description: The tables of its topics grow old. Its log tells why.

      - alert: RegattaTopicUnread
        expr: max by (job, topic) (kafka_reader_lag) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "No node of {{ $labels.job }} reads {{ $labels.topic }}"
          description: The topic isn't there, its brokers can't be reached, or they refuse it. The logs tell.

      - alert: RegattaTopicBehind
        expr: sum by (job, topic) (kafka_reader_lag) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} records of {{ $labels.topic }} are still to come"
          description: Records come faster than they are applied, or no node consumes them.

      - alert: RegattaFollowerBehind
        expr: regatta_replication_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the cluster that it follows"
          description: It answers reads with old data. `regatta replication status` tells why.

      - alert: RegattaFollowerStopped
        expr: regatta_replication_stopped_tables > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tables of {{ $labels.instance }} are not followed"
          description: They wait for a person. `regatta replication status` tells what to do.
