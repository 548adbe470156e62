# Checks when each alert in rules.yml fires and when it does not: `promtool test rules tests.yml`.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: the node exits
    interval: 1m
    input_series:
      - {series: 'up{job="regatta", instance="a"}', values: 1x10 0x20}
    promql_expr_test:
      - expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 11m
      - expr: *firing
        eval_time: 14m
        exp_samples: [{labels: '{alertname="RegattaDown"}', value: 1}]
  - name: the node crashes a minute after each start
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="regatta", instance="a"}', values: 1x10 2 2 3 3 4 4 5 5 5x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RegattaRestarts"}', value: 1}]
  - name: one node stays unready, and another is only slow to start
    interval: 1m
    input_series:
      - {series: 'regatta_ready{job="regatta", instance="a"}', values: 1x10 0x30}
      - {series: 'regatta_ready{job="regatta", instance="b"}', values: 0x10 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 24m
      - expr: *firing
        eval_time: 27m
        exp_samples: [{labels: '{alertname="RegattaNotReady"}', value: 1}]
  - name: one of two members stops applying entries, and a standalone node has a lower index
    interval: 1m
    input_series:
      - {series: 'regatta_members{job="regatta", instance="a", role="voter"}', values: 2x40}
      - {series: 'regatta_members{job="regatta", instance="b", role="voter"}', values: 2x40}
      - {series: 'regatta_members{job="regatta", instance="alone", role="voter"}', values: 1x40}
      - {series: 'regatta_ready{job="regatta", instance="a"}', values: 1x40}
      - {series: 'regatta_ready{job="regatta", instance="b"}', values: 1x40}
      - {series: 'regatta_ready{job="regatta", instance="alone"}', values: 1x40}
      - {series: 'regatta_applied_index{job="regatta", instance="a", table="t", shard_id="10001"}', values: 1000+100x40}
      - {series: 'regatta_applied_index{job="regatta", instance="b", table="t", shard_id="10001"}', values: 900+100x10 1900x30}
      - {series: 'regatta_applied_index{job="regatta", instance="alone", table="t", shard_id="10001"}', values: 5x40}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
      - expr: *firing
        eval_time: 27m
        exp_samples: [{labels: '{alertname="RegattaNodeBehind"}', value: 1}]
  - name: one node is partitioned, and another was for only a minute
    interval: 1m
    input_series:
      - {series: 'regatta_data_age_seconds{job="regatta", instance="a"}', values: 0x10 60+60x10}
      - {series: 'regatta_data_age_seconds{job="regatta", instance="b"}', values: 0x5 30 90 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 13m
      - expr: *firing
        eval_time: 15m
        exp_samples: [{labels: '{alertname="RegattaDataOld"}', value: 1}]
  - name: no node can reach node 3, and node 1 temporarily could not reach node 2
    interval: 1m
    input_series:
      - {series: 'regatta_member_can_lead{job="regatta", instance="a", member="2"}', values: 0x20 1x20}
      - {series: 'regatta_member_can_lead{job="regatta", instance="b", member="2"}', values: 1x40}
      - {series: 'regatta_member_can_lead{job="regatta", instance="a", member="3"}', values: 1x10 0x30}
      - {series: 'regatta_member_can_lead{job="regatta", instance="b", member="3"}', values: 1x10 0x30}
      - {series: 'regatta_member_can_lead{job="regatta", instance="c", member="3"}', values: 1x40}
    promql_expr_test:
      - expr: *firing
        eval_time: 24m
      - expr: *firing
        eval_time: 27m
        exp_samples: [{labels: '{alertname="RegattaMemberLeadsNothing"}', value: 1}]
  - name: one of two tables has no leader on any node
    interval: 1m
    input_series:
      - {series: 'dragonboat_raftnode_has_leader{job="regatta", instance="a", shardid="10001"}', values: 1x30}
      - {series: 'dragonboat_raftnode_has_leader{job="regatta", instance="a", shardid="10002"}', values: 1x10 0x20}
      - {series: 'dragonboat_raftnode_has_leader{job="regatta", instance="b", shardid="10002"}', values: '0x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
      - expr: *firing
        eval_time: 13m
        exp_samples: [{labels: '{alertname="RegattaTablesWithoutLeader"}', value: 1}]
  - name: one of three nodes is down
    interval: 1m
    input_series:
      - {series: 'regatta_members{job="regatta", instance="a", role="voter"}', values: 3x30}
      - {series: 'regatta_members{job="regatta", instance="a", role="learner"}', values: '0x30'}
      - {series: 'dragonboat_transport_message_connections{job="regatta", instance="a"}', values: 2x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaMemberUnreachable"}', value: 1}]
  - name: a new node makes no progress
    interval: 1m
    input_series:
      - {series: 'regatta_member_unfinished_tables{job="regatta", instance="a", member="4"}', values: 3x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 50m
      - expr: *firing
        eval_time: 62m
        exp_samples: [{labels: '{alertname="RegattaMemberBehind"}', value: 1}]
  - name: two elections a minute, started by two nodes in turn
    interval: 1m
    input_series:
      - {series: 'dragonboat_raftnode_campaign_launched_total{job="regatta", instance="a", shardid="10001"}', values: 1x10 2+1x30}
      - {series: 'dragonboat_raftnode_campaign_launched_total{job="regatta", instance="b", shardid="10001"}', values: 1x10 2+1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaManyElections"}', value: 1}]
  - name: one minute of elections and failed snapshot transfers raises no alert
    interval: 1m
    input_series:
      - {series: 'dragonboat_raftnode_campaign_launched_total{job="regatta", instance="a", shardid="10001"}', values: 1x10 31x30}
      - {series: 'dragonboat_transport_snapshot_send_failure_total{job="regatta", instance="a"}', values: '0x40'}
      - {series: 'dragonboat_transport_failed_snapshot_connection_attempt_total{job="regatta", instance="a"}', values: 0x10 100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 21m
      - expr: *firing
        eval_time: 25m
  - name: twenty linearizable reads a minute get no response
    interval: 1m
    input_series:
      - {series: 'dragonboat_raftnode_proposal_dropped_total{job="regatta", instance="a", shardid="10001"}', values: '0x40'}
      - {series: 'dragonboat_raftnode_read_index_dropped_total{job="regatta", instance="a", shardid="10001"}', values: 0x10 20+20x30}
      - {series: 'dragonboat_raftnode_replication_rejected_total{job="regatta", instance="a", shardid="10001"}', values: '0x40'}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 28m
        exp_samples: [{labels: '{alertname="RegattaLogsRefuse"}', value: 1}]
  - name: ten snapshot chunks a minute cannot be sent
    interval: 1m
    input_series:
      - {series: 'dragonboat_transport_snapshot_send_failure_total{job="regatta", instance="a"}', values: 0x10 10+10x40}
      - {series: 'dragonboat_transport_failed_snapshot_connection_attempt_total{job="regatta", instance="a"}', values: '0x50'}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
      - expr: *firing
        eval_time: 35m
        exp_samples: [{labels: '{alertname="RegattaCopiesFail"}', value: 1}]
  - name: a message arrives with the id of another node
    interval: 1m
    input_series:
      - {series: 'dragonboat_transport_received_message_dropped_total{job="regatta", instance="a"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RegattaStrangeMessages"}', value: 1}]
  - name: a tenth of the requests fail
    interval: 1m
    input_series:
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_method="Put", grpc_code="OK"}', values: 0+90x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_method="Put", grpc_code="NotFound"}', values: 0+90x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_method="Put", grpc_code="Unavailable"}', values: 0x10 10+20x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RegattaCallsFail"}', value: 1}]
  - name: every tenth read takes more than half a second
    interval: 1m
    input_series:
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_method="Range", le="0.5"}', values: 0+100x10 1090+90x20}
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_method="Range", le="1.0"}', values: 0+100x30}
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_method="Range", le="+Inf"}', values: 0+100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RegattaReadsSlow"}', value: 1}]
  - name: the disk is full
    interval: 1m
    input_series:
      - {series: 'regatta_store_stalled{job="regatta", instance="a", environment="log"}', values: '0x30'}
      - {series: 'regatta_store_stalled{job="regatta", instance="a", environment="data"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
      - expr: *firing
        eval_time: 13m
        exp_samples: [{labels: '{alertname="RegattaWritesStalled"}', value: 1}]
  - name: a page is damaged
    interval: 1m
    input_series:
      - {series: 'regatta_damaged_tables{job="regatta", instance="a"}', values: '0x30'}
      - {series: 'regatta_scrub_findings_total{job="regatta", instance="a"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RegattaDataDamaged"}', value: 1}]
  - name: a replica diverges
    interval: 1m
    input_series:
      - {series: 'regatta_differing_tables{job="regatta", instance="a"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RegattaCopyDiffers"}', value: 1}]
  - name: requests are rejected continuously
    interval: 1m
    input_series:
      - {series: 'regatta_api_memory_evictions_total{job="regatta", instance="a"}', values: '0x30'}
      - {series: 'regatta_api_memory_refusals_total{job="regatta", instance="a"}', values: 0x10 1+1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RegattaMemoryShort"}', value: 1}]
  - name: a reader process cannot be started
    interval: 1m
    input_series:
      - {series: 'regatta_reader_processes{job="regatta", instance="a", state="serving"}', values: 1x30}
      - {series: 'regatta_reader_processes{job="regatta", instance="a", state="given_up"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RegattaReadersGivenUp"}', value: 1}]
  - name: the API certificate expires 14 days and 20 minutes after the start
    interval: 1m
    input_series:
      - {series: 'regatta_certificate_expiry_timestamp_seconds{job="regatta", instance="a"}', values: 1210800x200}
    promql_expr_test:
      - expr: *firing
        eval_time: 70m
      - expr: *firing
        eval_time: 90m
        exp_samples: [{labels: '{alertname="RegattaCertificateExpires"}', value: 1}]
  - name: the peer certificate expires 14 days and 20 minutes after the start
    interval: 1m
    input_series:
      - {series: 'regatta_peer_certificate_expiry_timestamp_seconds{job="regatta", instance="a"}', values: 1210800x200}
    promql_expr_test:
      - expr: *firing
        eval_time: 70m
      - expr: *firing
        eval_time: 90m
        exp_samples: [{labels: '{alertname="RegattaNodeCertificateExpires"}', value: 1}]
  - name: one of two nodes loses its brokers
    interval: 1m
    input_series:
      - {series: 'regatta_kafka_brokers{job="regatta", instance="a"}', values: 3x30}
      - {series: 'regatta_kafka_brokers{job="regatta", instance="b"}', values: 3x10 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaBrokersUnreachable"}', value: 1}]
  - name: one of two topics is deleted, and each is read by one of two nodes
    interval: 1m
    input_series:
      - {series: 'kafka_reader_lag{job="regatta", instance="a", topic="orders"}', values: '0x40'}
      - {series: 'kafka_reader_lag{job="regatta", instance="b", topic="orders"}', values: -1x40}
      - {series: 'kafka_reader_lag{job="regatta", instance="a", topic="users"}', values: -1x40}
      - {series: 'kafka_reader_lag{job="regatta", instance="b", topic="users"}', values: 0x10 -1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 24m
      - expr: *firing
        eval_time: 27m
        exp_samples: [{labels: '{alertname="RegattaTopicUnread"}', value: 1}]
  - name: a topic waits for the Schema Registry
    interval: 1m
    input_series:
      - {series: 'regatta_kafka_blocked{job="regatta", instance="a", topic="orders", reason="registry"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RegattaTopicBlocked"}', value: 1}]
  - name: the consumer lag is a million records
    interval: 1m
    input_series:
      - {series: 'kafka_reader_lag{job="regatta", instance="a", topic="orders"}', values: -1x10 1000000x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
      - expr: *firing
        eval_time: 30m
        exp_samples: [{labels: '{alertname="RegattaTopicBehind"}', value: 1}]
  - name: a follower cluster of version 0.7 loses its leader cluster, which later returns with older data
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: 0x10 60+60x9 0x20}
      - {series: 'regatta_replication_stopped_tables{job="regatta", instance="a"}', values: 0x20 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 19m
        exp_samples: [{labels: '{alertname="RegattaFollowerBehind"}', value: 1}]
      - expr: *firing
        eval_time: 30m
        exp_samples: [{labels: '{alertname="RegattaFollowerStopped"}', value: 1}]
  - name: a delayed follower keeps up, and later falls behind
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: 600x15 720x15}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: 0x15 120x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="RegattaFollowerBehind"}', value: 1}]
    alert_rule_test:
      - alertname: RegattaFollowerBehind
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: regatta, instance: a, severity: warning}
            exp_annotations:
              summary: a is 2m 0s behind its leader cluster
              description: The node is serving stale reads. `regatta replication status` shows why.
  - name: a table is held, and later another table falls behind
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: 0x10 60+60x19}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: 0x20 60+60x9}
      - {series: 'regatta_replication_stopped_tables{job="regatta", instance="a"}', values: 0x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RegattaFollowerStopped"}', value: 1}]
      - expr: *firing
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="RegattaFollowerBehind"}', value: 1}
          - {labels: '{alertname="RegattaFollowerStopped"}', value: 1}
  - name: a table stalls briefly, and is later held in a cluster above
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: 0x3 30 90 0x4 60+60x19}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: 0x3 30 90 0x24}
      - {series: 'regatta_replication_stalled_tables{job="regatta", instance="a"}', values: 0x3 1 1 0x4 1x19}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaFollowerStalled"}', value: 1}]
  - name: the lag is unknown after a restart, until the leader cluster returns
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf 0x3}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf 0x3}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="RegattaFollowerLagUnknown"}', value: 1}]
      - expr: *firing
        eval_time: 10m
  - name: the lag of a held table is unknown
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: '0x7'}
      - {series: 'regatta_replication_stopped_tables{job="regatta", instance="a"}', values: 1x7}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RegattaFollowerLagUnknown"}', value: 1}
          - {labels: '{alertname="RegattaFollowerStopped"}', value: 1}
  - name: a node of version 0.7 lags, beside an upgraded node that is only delayed
    interval: 1m
    input_series:
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="a"}', values: 600x30}
      - {series: 'regatta_replication_overdue_seconds{job="regatta", instance="a"}', values: '0x30'}
      - {series: 'regatta_replication_lag_seconds{job="regatta", instance="b"}', values: 0x10 60+60x19}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RegattaFollowerBehind"}', value: 1}]
  - name: a leader cluster learns of its successor, and is rewound
    interval: 1m
    input_series:
      - {series: 'regatta_replication_replaced{job="regatta", instance="a"}', values: 0x10 1x9 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 13m
        exp_samples: [{labels: '{alertname="RegattaLeaderReplaced"}', value: 1}]
      - expr: *firing
        eval_time: 22m
  - name: no cluster accepts writes, then two do, and then one must be rewound
    interval: 1m
    input_series:
      - {series: 'regatta_replication_no_writer{job="regatta", instance="a"}', values: 1x4 0x14}
      - {series: 'regatta_replication_two_writers{job="regatta", instance="a"}', values: 0x4 1x4 0x9}
      - {series: 'regatta_replication_unfollowed_tables{job="regatta", instance="a"}', values: 0x9 3x4 0x4}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="RegattaNoWriter"}', value: 1}]
      - expr: *firing
        eval_time: 8m
        exp_samples: [{labels: '{alertname="RegattaTwoWriters"}', value: 1}]
      - expr: *firing
        eval_time: 13m
        exp_samples: [{labels: '{alertname="RegattaTablesFollowNobody"}', value: 1}]
      - expr: *firing
        eval_time: 18m
  - name: a table approaches its quota
    interval: 1m
    input_series:
      - {series: 'regatta_table_quota_used_ratio{job="regatta", instance="a", table="t", resource="keys"}', values: 0.5x10 0.9x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RegattaQuotaNearlyUsed"}', value: 1}]
  - name: the data disk of one node fills up, and the log disk of another is low for only five minutes
    interval: 1m
    input_series:
      - {series: 'regatta_disk_size_bytes{job="regatta", instance="a", environment="data"}', values: 1000x40}
      - {series: 'regatta_disk_available_bytes{job="regatta", instance="a", environment="data"}', values: 200x9 140x19 40x10}
      - {series: 'regatta_disk_size_bytes{job="regatta", instance="b", environment="log"}', values: 1000x40}
      - {series: 'regatta_disk_available_bytes{job="regatta", instance="b", environment="log"}', values: 200x2 100x4 200x32}
    promql_expr_test:
      - expr: *firing
        eval_time: 18m
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="RegattaDiskSpaceLow"}', value: 1}]
      - expr: *firing
        eval_time: 33m
        exp_samples:
          - {labels: '{alertname="RegattaDiskSpaceLow"}', value: 1}
          - {labels: '{alertname="RegattaDiskNearlyFull"}', value: 1}
  - name: deletes have freed pages in a file that fills its disk, and then another program takes the reserve
    interval: 1m
    input_series:
      - {series: 'regatta_disk_size_bytes{job="regatta", instance="a", environment="data"}', values: 1000x30}
      - {series: 'regatta_disk_available_bytes{job="regatta", instance="a", environment="data"}', values: 500x19 460x10}
      - {series: 'regatta_disk_free_bytes{job="regatta", instance="a", environment="data"}', values: 50x19 10x10}
      - {series: 'regatta_disk_reserve_bytes{job="regatta", instance="a", environment="data"}', values: 50x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 19m
      - expr: *firing
        eval_time: 23m
        exp_samples: [{labels: '{alertname="RegattaDiskNearlyFull"}', value: 1}]
  - name: a tenth of the REST requests fail on one node, and another gets requests for missing keys
    interval: 1m
    input_series:
      - {series: 'regatta_rest_requests_total{job="regatta", instance="a", code="200"}', values: 0+90x30}
      - {series: 'regatta_rest_requests_total{job="regatta", instance="a", code="503"}', values: 0x10 10+10x20}
      - {series: 'regatta_rest_requests_total{job="regatta", instance="b", code="404"}', values: 0+90x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaRestRequestsFail"}', value: 1}]
  - name: etcd requests fail on a node that serves many other reads, and on another only ask for compacted revisions
    interval: 1m
    input_series:
      - {series: 'regatta_build_info{job="regatta", instance="a"}', values: 1x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_service="regatta.v1.KV", grpc_code="OK"}', values: 0+100000x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_service="etcdserverpb.KV", grpc_code="OK"}', values: 0+90x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_service="etcdserverpb.KV", grpc_code="Unavailable"}', values: 0x10 10+10x20}
      - {series: 'regatta_build_info{job="regatta", instance="b"}', values: 1x30}
      - {series: 'grpc_server_handled_total{job="regatta", instance="b", grpc_service="etcdserverpb.KV", grpc_code="OutOfRange"}', values: 0+90x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaEtcdCallsFail"}', value: 1}]
  - name: a real etcd with failing requests and slow writes raises no alert
    interval: 1m
    input_series:
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="other", grpc_code="OK"}', values: 0+100000x30}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="etcdserverpb.KV", grpc_code="Unavailable"}', values: 0+10x30}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Txn", le="2.5"}', values: '0x30'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Txn", le="+Inf"}', values: 0+100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
  - name: a client leaks etcd watches, and another node has many watches of Regatta's API
    interval: 1m
    input_series:
      - {series: 'regatta_watchers{job="regatta", instance="a"}', values: 1000x10 90000x20}
      - {series: 'grpc_server_started_total{job="regatta", instance="a", grpc_service="etcdserverpb.Watch"}', values: 5x30}
      - {series: 'regatta_watchers{job="regatta", instance="b"}', values: 200000x30}
      - {series: 'grpc_server_started_total{job="regatta", instance="b", grpc_service="etcdserverpb.Watch"}', values: '0x30'}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaEtcdWatchesNearLimit"}', value: 1}]
  - name: a slow watcher keeps losing its position, and on another node a restore ends all watches once
    interval: 1m
    input_series:
      - {series: 'grpc_server_handled_total{job="regatta", instance="a", grpc_service="regatta.v1.Watch", grpc_code="OutOfRange"}', values: 0x10 1+1x50}
      - {series: 'grpc_server_handled_total{job="regatta", instance="b", grpc_service="regatta.v1.Watch", grpc_code="OutOfRange"}', values: 0x10 500x50}
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
      - expr: *firing
        eval_time: 45m
        exp_samples: [{labels: '{alertname="RegattaWatchesFallBehind"}', value: 1}]
  - name: every tenth etcd transaction takes more than a second
    interval: 1m
    input_series:
      - {series: 'regatta_build_info{job="regatta", instance="a"}', values: 1x30}
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Txn", le="1.0"}', values: 0+100x10 1090+90x20}
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Txn", le="2.5"}', values: 0+100x30}
      - {series: 'grpc_server_handling_seconds_bucket{job="regatta", instance="a", grpc_service="etcdserverpb.KV", grpc_method="Txn", le="+Inf"}', values: 0+100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaWritesSlow"}', value: 1}]
  - name: a wrong clock suspends expiry, until it is corrected
    interval: 1m
    input_series:
      - {series: 'regatta_expiry_stopped{job="regatta", instance="a"}', values: 0x10 1x14 0x10}
      - {series: 'regatta_expiry_late_seconds{job="regatta", instance="a"}', values: 0x10 60+60x14 0x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
      - expr: *firing
        eval_time: 24m
        exp_samples: [{labels: '{alertname="RegattaExpiryStopped"}', value: 1}]
      - expr: *firing
        eval_time: 28m
  - name: one node cannot keep up with expiry, and another is late for two minutes
    interval: 1m
    input_series:
      - {series: 'regatta_expiry_stopped{job="regatta", instance="a"}', values: '0x30'}
      - {series: 'regatta_expiry_late_seconds{job="regatta", instance="a"}', values: 0.4x10 70+30x20}
      - {series: 'regatta_expiry_late_seconds{job="regatta", instance="b"}', values: 0x10 70 130 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaExpiryLate"}', value: 1}]
  - name: one node evicts history all the time, and another once
    interval: 1m
    input_series:
      - {series: 'regatta_history_evicted_bytes_total{job="regatta", instance="a"}', values: 0x10 1000+1000x140}
      - {series: 'regatta_history_evicted_bytes_total{job="regatta", instance="b"}', values: 0x10 1000000x140}
    promql_expr_test:
      - expr: *firing
        eval_time: 2h
      - expr: *firing
        eval_time: 135m
        exp_samples: [{labels: '{alertname="RegattaHistoryEvicted"}', value: 1}]
  - name: the disk of one node fills up, and another restarts with a lower limit for its history
    interval: 1m
    input_series:
      - {series: 'regatta_history_max_bytes{job="regatta", instance="a"}', values: 1000x10 900-50x15}
      - {series: 'process_start_time_seconds{job="regatta", instance="a"}', values: 1x30}
      - {series: 'regatta_history_max_bytes{job="regatta", instance="b"}', values: 1000x2 500x30}
      - {series: 'process_start_time_seconds{job="regatta", instance="b"}', values: 1x2 180x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaHistoryLimitShrinks"}', value: 1}]
  - name: one node misses a key range in each hourly comparison, and another did once
    interval: 5m
    input_series:
      - {series: 'regatta_uncompared_parts_total{job="regatta", instance="a"}', values: 0 1x11 2x11 3x11 4x11}
      - {series: 'regatta_uncompared_parts_total{job="regatta", instance="b"}', values: 0 3x47}
    promql_expr_test:
      - expr: *firing
        eval_time: 3h
      - expr: *firing
        eval_time: 3h15m
        exp_samples: [{labels: '{alertname="RegattaCopiesUncompared"}', value: 1}]
  - name: one node stays at its connection limit, and another reached it once
    interval: 1m
    input_series:
      - {series: 'regatta_api_connections_shut_out_total{job="regatta", instance="a", how="displaced"}', values: 0x10 5+5x20}
      - {series: 'regatta_api_connections_shut_out_total{job="regatta", instance="b", how="refused"}', values: 0x10 100x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 18m
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="RegattaConnectionLimitReached"}', value: 1}]
  - name: long reads keep waiting on one node, and briefly on another
    interval: 1m
    input_series:
      - {series: 'regatta_snapshots_waiting{job="regatta", instance="a"}', values: 0x10 40x20}
      - {series: 'regatta_snapshots_waiting{job="regatta", instance="b"}', values: 0x10 40 40 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 18m
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="RegattaLongReadsWait"}', value: 1}]
  - name: a record is skipped, and another topic had skipped records long ago
    interval: 1m
    input_series:
      - {series: 'regatta_kafka_skipped_records_total{job="regatta", instance="a", topic="orders", partition="0"}', values: 0x10 1x80}
      - {series: 'regatta_kafka_skipped_records_total{job="regatta", instance="a", topic="users", partition="0"}', values: 7x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="RegattaTopicRecordsSkipped"}', value: 1}]
      - expr: *firing
        eval_time: 80m
  - name: the TTL of a topic is changed, and its table is not refilled
    interval: 1m
    input_series:
      - {series: 'regatta_kafka_ttl_mismatch{job="regatta", instance="a", topic="orders"}', values: 0x10 1x70}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
      - expr: *firing
        eval_time: 75m
        exp_samples: [{labels: '{alertname="RegattaTopicTtlDiffers"}', value: 1}]
  - name: the decoding of a topic is corrected, and its table is not refilled
    interval: 1m
    input_series:
      - {series: 'regatta_kafka_refill_needed{job="regatta", instance="a", topic="orders"}', values: 0x10 1x70}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
      - expr: *firing
        eval_time: 75m
        exp_samples: [{labels: '{alertname="RegattaTopicNeedsRefill"}', value: 1}]
  - name: one follower node loses its leader cluster, and another reconnects
    interval: 1m
    input_series:
      - {series: 'regatta_replication_connected{job="regatta", instance="a"}', values: 1x10 0x20}
      - {series: 'regatta_replication_connected{job="regatta", instance="b"}', values: 1x10 0 0 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{labels: '{alertname="RegattaFollowerDisconnected"}', value: 1}]
  # A test starts at Unix time 0, so -93000 is 25 hours and 50 minutes before it.
  - name: backups stop in one cluster, go on in another, and were never made in a third
    interval: 1m
    input_series:
      - {series: 'regatta_backup_last_success_timestamp_seconds{job="regatta", instance="a", namespace="hub"}', values: -93000x20}
      - {series: 'regatta_backup_last_success_timestamp_seconds{job="regatta", instance="b", namespace="hub"}', values: -179400x20}
      - {series: 'regatta_backup_last_success_timestamp_seconds{job="regatta", instance="a", namespace="region"}', values: -93000x20}
      - {series: 'regatta_backup_last_success_timestamp_seconds{job="regatta", instance="b", namespace="region"}', values: 0x4 300x15}
      - {series: 'regatta_backup_last_success_timestamp_seconds{job="regatta", instance="a", namespace="edge"}', values: '0x20'}
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 18m
        exp_samples: [{labels: '{alertname="RegattaBackupTooOld"}', value: 1}]
  - name: two clusters have the same job in different namespaces, and one has no leader
    interval: 1m
    input_series:
      - {series: 'dragonboat_raftnode_has_leader{job="regatta", instance="a", namespace="hub", shardid="10001"}', values: 1x30}
      - {series: 'dragonboat_raftnode_has_leader{job="regatta", instance="b", namespace="edge", shardid="10001"}', values: 1x10 0x20}
      - {series: 'regatta_applied_index{job="regatta", instance="a", namespace="hub", table="t", shard_id="10001"}', values: 1000+100x30}
      - {series: 'regatta_applied_index{job="regatta", instance="b", namespace="edge", table="t", shard_id="10001"}', values: 5x30}
      - {series: 'regatta_members{job="regatta", instance="b", namespace="edge", role="voter"}', values: 3x30}
      - {series: 'regatta_ready{job="regatta", instance="b", namespace="edge"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{labels: '{alertname="RegattaTablesWithoutLeader"}', value: 1}]
