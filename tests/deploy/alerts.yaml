# Each alert in its situation: promtool test rules tests/deploy/alerts.yaml. Series are one value a minute.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 1m

tests:
  # A cluster at work raises no alert: leaders move once, dead letters are redriven, a group reads with a short delay.
  - interval: 1m
    input_series:
      - {series: 'up{job="highwater", instance="a"}', values: '1x60'}
      - {series: 'highwater_ready{job="highwater", instance="a"}', values: '1x60'}
      - {series: 'highwater_ready{job="highwater", instance="b"}', values: '0x5 1x54'}
      - {series: 'highwater_metadata_is_leader{job="highwater", instance="a"}', values: '1x30 0x30'}
      - {series: 'highwater_metadata_is_leader{job="highwater", instance="b"}', values: '0x30 1x30'}
      - {series: 'highwater_partition_is_leader{job="highwater", instance="a", topic="t", partition="0"}', values: '1x30 0x30'}
      - {series: 'highwater_partition_is_leader{job="highwater", instance="b", topic="t", partition="0"}', values: '0x30 1x30'}
      - {series: 'highwater_partition_leader_epoch{job="highwater", instance="a", topic="t", partition="0"}', values: '1x30 2x30'}
      - {series: 'highwater_partition_log_end_offset{job="highwater", instance="a", topic="t", partition="0"}', values: '10+10x60'}
      - {series: 'highwater_partition_log_end_offset{job="highwater", instance="b", topic="t", partition="0"}', values: '8+10x60'}
      - {series: 'highwater_partition_high_watermark{job="highwater", instance="a", topic="t", partition="0"}', values: '9+10x60'}
      - {series: 'highwater_data_disk_free_bytes{job="highwater", instance="a"}', values: '50x60'}
      - {series: 'highwater_data_disk_floor_bytes{job="highwater", instance="a"}', values: '5x60'}
      - {series: 'highwater_data_disk_full{job="highwater", instance="a"}', values: '0x60'}
      - {series: 'highwater_group_lag_seconds{job="highwater", instance="a", group="g", topic="t", partition="0"}', values: '20x60'}
      # Two dead letters from long ago. The leader moves, one is redriven, and the leader is unknown for two minutes.
      - {series: 'highwater_queue_messages_dead{job="highwater", instance="a", group="q", topic="t", partition="0"}', values: '2x30 stale'}
      - {series: 'highwater_queue_messages_dead{job="highwater", instance="b", group="q", topic="t", partition="0"}', values: '_x33 2x8 1x20'}
      - {series: 'highwater_queue_paused{job="highwater", instance="a", group="q", topic="t", partition="0"}', values: '0x60'}
      - {series: 'highwater_produce_in_flight_bytes{job="highwater", instance="a"}', values: '99 0x59'}
      - {series: 'highwater_produce_in_flight_limit_bytes{job="highwater", instance="a"}', values: '100x60'}
      - {series: 'highwater_connections_refused_total{job="highwater", instance="a", front="grpc"}', values: '7x60'}
      - {series: 'highwater_metrics_source_up{job="highwater", instance="a", source="node"}', values: '1x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 31m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 42m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 44m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 55m, exp_samples: []}

  - name: one of three nodes stops, then another one, and the last one still counts itself as the leader
    interval: 1m
    input_series:
      - {series: 'up{job="shop/highwater", instance="a"}', values: '1x60'}
      - {series: 'up{job="shop/highwater", instance="b"}', values: '1x20 0x40'}
      - {series: 'up{job="shop/highwater", instance="c"}', values: '1x40 0x20'}
      - {series: 'up{job="node-exporter", instance="b"}', values: '0x60'}
      - {series: 'highwater_metadata_is_leader{job="shop/highwater", instance="a"}', values: '1x60'}
      - {series: 'highwater_partition_is_leader{job="shop/highwater", instance="a", topic="t", partition="0"}', values: '1x60'}
      - {series: 'highwater_partition_is_leader{job="shop/highwater", instance="b", topic="t", partition="0"}', values: '0x20 stale'}
      - {series: 'highwater_partition_is_leader{job="shop/highwater", instance="c", topic="t", partition="0"}', values: '0x40 stale'}
    promql_expr_test:
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="HighwaterNodeDown", job="shop/highwater", instance="b"}', value: 1}]
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="HighwaterNodeDown", job="shop/highwater"}', value: 2}
          - {labels: '{alertname="HighwaterNoController", job="shop/highwater"}', value: 1}
          - {labels: '{alertname="HighwaterPartitionWithoutLeader", job="shop/highwater"}', value: 1}

  - name: a node waits for the others
    interval: 1m
    input_series:
      - {series: 'highwater_ready{job="highwater", instance="a"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HighwaterNodeNotReady"}', value: 1}
          - {labels: '{alertname="HighwaterNoController"}', value: 1}

  - name: a partition without a leader, one without a majority, one with a replica that stands still
    interval: 1m
    input_series:
      - {series: 'highwater_partition_is_leader{job="highwater", instance="a", topic="t", partition="0"}', values: '1x5 0x55'}
      - {series: 'highwater_partition_is_leader{job="highwater", instance="b", topic="t", partition="0"}', values: '0x60'}
      - {series: 'highwater_partition_log_end_offset{job="highwater", instance="a", topic="t", partition="1"}', values: '10+10x5 70x55'}
      - {series: 'highwater_partition_high_watermark{job="highwater", instance="a", topic="t", partition="1"}', values: '10+10x4 50x55'}
      - {series: 'highwater_partition_log_end_offset{job="highwater", instance="a", topic="t", partition="2"}', values: '10+10x60'}
      - {series: 'highwater_partition_log_end_offset{job="highwater", instance="b", topic="t", partition="2"}', values: '10x60'}
      - {series: 'highwater_partition_high_watermark{job="highwater", instance="a", topic="t", partition="2"}', values: '10+10x60'}
    promql_expr_test:
      - expr: count by (alertname, partition) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="HighwaterPartitionWithoutLeader", partition="0"}', value: 1}
          - {labels: '{alertname="HighwaterCommitsStalled", partition="1"}', value: 1}
          - {labels: '{alertname="HighwaterReplicaBehind", partition="2"}', value: 1}

  - name: leaders that keep changing
    interval: 1m
    input_series:
      - {series: 'highwater_partition_leader_epoch{job="highwater", instance="a", topic="t", partition="0"}', values: '1+1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="HighwaterLeadersKeepChanging"}', value: 1}]

  - name: a disk that fills
    interval: 1m
    input_series:
      - {series: 'highwater_data_disk_free_bytes{job="highwater", instance="a"}', values: '9663676416x10 4294967296x10'}
      - {series: 'highwater_data_disk_floor_bytes{job="highwater", instance="a"}', values: '5368709120x20'}
      - {series: 'highwater_data_disk_full{job="highwater", instance="a"}', values: '0x10 1x10'}
    alert_rule_test:
      - alertname: HighwaterDiskNearlyFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: highwater, instance: a}
            exp_annotations:
              summary: a of highwater has 9GiB of disk left
              description: It will soon refuse records (docs/operate/cluster.md, "A disk is full").
      - {alertname: HighwaterDiskFull, eval_time: 8m, exp_alerts: []}
      - alertname: HighwaterDiskFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: highwater, instance: a}
            exp_annotations:
              summary: "a of highwater refuses records: its disk is full"
              description: Add disk, delete topics, or shorten their retention (docs/operate/cluster.md, "A disk is full").

  - name: a slow group, dying messages, and a paused queue
    interval: 1m
    input_series:
      - {series: 'highwater_group_lag_seconds{job="highwater", instance="a", group="invoice", topic="orders", partition="0"}', values: '0+60x40'}
      # One that dies while the group is watched, and a new group in which three died before the first look at it.
      - {series: 'highwater_queue_messages_dead{job="highwater", instance="a", group="old", topic="mail", partition="0"}', values: '2x22 3x20'}
      - {series: 'highwater_queue_messages_dead{job="highwater", instance="a", group="new", topic="mail", partition="0"}', values: '_x22 3x20'}
      - {series: 'highwater_queue_paused{job="highwater", instance="a", group="old", topic="mail", partition="0"}', values: '0x22 1x20'}
      - {series: 'highwater_queue_messages_trimmed_total{job="highwater", instance="a", group="old", topic="mail", partition="0"}', values: '5x22 9x20'}
    alert_rule_test:
      - alertname: HighwaterGroupLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: highwater, group: invoice, topic: orders}
            exp_annotations:
              summary: Group invoice is 10m 0s behind in orders (highwater)
              description: It has too few or slow readers, or meets a record that it cannot process.
    promql_expr_test:
      - expr: count by (alertname, group) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="HighwaterGroupLag", group="invoice"}', value: 1}
          - {labels: '{alertname="HighwaterDeadLetters", group="old"}', value: 1}
          - {labels: '{alertname="HighwaterDeadLetters", group="new"}', value: 1}
          - {labels: '{alertname="HighwaterQueuePaused", group="old"}', value: 1}
          - {labels: '{alertname="HighwaterQueueMessagesDeleted", group="old"}', value: 1}
      # Ten minutes later, nobody needs to hear of them again.
      - {expr: 'ALERTS{alertname="HighwaterDeadLetters"}', eval_time: 38m, exp_samples: []}

  - name: a schedule that is refused, and later one that is blocked
    interval: 1m
    input_series:
      - {series: 'highwater_schedule_occurrences_total{job="highwater", instance="a", outcome="stored"}', values: '0+1x40'}
      - {series: 'highwater_schedule_occurrences_total{job="highwater", instance="a", outcome="refused"}', values: '0x5 1x35'}
      - {series: 'highwater_schedule_blocked_partitions{job="highwater", instance="a"}', values: '0x30 1x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="HighwaterScheduleFailing"}', eval_time: 4m, exp_samples: []}
      - {expr: 'ALERTS{alertname="HighwaterScheduleFailing"}', eval_time: 25m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="HighwaterScheduleFailing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="HighwaterScheduleFailing"}', value: 1}]

  - name: a backlog needs workers, and delayed messages do not
    interval: 1m
    input_series:
      - {series: 'highwater_queue_messages_open{job="highwater", group="left", topic="mail", partition="0"}', values: '40x20'}
      - {series: 'highwater_queue_messages_delayed{job="highwater", group="left", topic="mail", partition="0"}', values: '5x20'}
      - {series: 'highwater_queue_workers{job="highwater", group="left", topic="mail", partition="0"}', values: '2x5 0x15'}
      - {series: 'highwater_queue_messages_open{job="highwater", group="later", topic="mail", partition="0"}', values: '5x20'}
      - {series: 'highwater_queue_messages_delayed{job="highwater", group="later", topic="mail", partition="0"}', values: '5x20'}
      - {series: 'highwater_queue_workers{job="highwater", group="later", topic="mail", partition="0"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="HighwaterQueueWithoutWorkers", alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: count by (group) (ALERTS{alertname="HighwaterQueueWithoutWorkers", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{group="left"}', value: 1}

  - name: dead-letter and retry queues need no workers, and their messages may be old
    interval: 1m
    input_series:
      - {series: 'highwater_queue_info{job="highwater", group="amqp", topic="mail", partition="0", queue="mail", role="work"}', values: '1x20'}
      - {series: 'highwater_queue_messages_open{job="highwater", group="amqp", topic="mail", partition="0"}', values: '9x20'}
      - {series: 'highwater_queue_messages_delayed{job="highwater", group="amqp", topic="mail", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_workers{job="highwater", group="amqp", topic="mail", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_oldest_message_age_seconds{job="highwater", group="amqp", topic="mail", partition="0", queue="mail"}', values: '7200x20'}
      - {series: 'highwater_queue_messages_dead{job="highwater", group="amqp", topic="mail", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_info{job="highwater", group="amqp", topic="wait", partition="0", queue="wait", role="retry"}', values: '1x20'}
      - {series: 'highwater_queue_messages_open{job="highwater", group="amqp", topic="wait", partition="0"}', values: '9x20'}
      - {series: 'highwater_queue_messages_delayed{job="highwater", group="amqp", topic="wait", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_workers{job="highwater", group="amqp", topic="wait", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_oldest_message_age_seconds{job="highwater", group="amqp", topic="wait", partition="0", queue="wait"}', values: '7200x20'}
      - {series: 'highwater_queue_info{job="highwater", group="amqp", topic="failed", partition="0", queue="failed", role="dead-letters"}', values: '1x20'}
      - {series: 'highwater_queue_messages_open{job="highwater", group="amqp", topic="failed", partition="0"}', values: '9x20'}
      - {series: 'highwater_queue_messages_delayed{job="highwater", group="amqp", topic="failed", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_workers{job="highwater", group="amqp", topic="failed", partition="0"}', values: '0x20'}
      - {series: 'highwater_queue_oldest_message_age_seconds{job="highwater", group="amqp", topic="failed", partition="0", queue="failed"}', values: '7200x20'}
      - {series: 'highwater_queue_messages_dead{job="highwater", group="amqp", topic="failed", partition="0"}', values: '4x12 9x8'}
    alert_rule_test:
      - alertname: HighwaterDeadLetters
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: highwater, group: amqp, topic: failed, partition: "0", queue: failed}
            exp_annotations:
              summary: Queue failed of topic failed has new dead letters (highwater)
              description: >-
                `highwater dlq list failed --group amqp` shows them and their reasons (docs/operate/queues.md, "Dead letters").
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HighwaterQueueWithoutWorkers", topic="mail"}', value: 1}
          - {labels: '{alertname="HighwaterQueueLag", topic="mail"}', value: 1}
          - {labels: '{alertname="HighwaterDeadLetters", topic="failed"}', value: 1}

  - name: a consumer that stays stuck, and one that recovers
    interval: 1m
    input_series:
      - {series: 'highwater_queue_info{job="highwater", group="amqp", topic="mail", partition="0", queue="mail", role="work"}', values: '1x20'}
      - {series: 'highwater_queue_stuck{job="highwater", group="amqp", topic="mail", partition="0", queue="mail"}', values: '0x4 1x16'}
      - {series: 'highwater_queue_oldest_message_age_seconds{job="highwater", group="amqp", topic="mail", partition="0", queue="mail"}', values: '0+60x20'}
      - {series: 'highwater_queue_info{job="highwater", group="amqp", topic="reports", partition="0", queue="reports", role="work"}', values: '1x20'}
      - {series: 'highwater_queue_stuck{job="highwater", group="amqp", topic="reports", partition="0", queue="reports"}', values: '0x8 1x3 0x8'}
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="HighwaterQueueConsumerStuck", queue="mail"}', value: 1}

  - name: a node that cannot keep up
    interval: 1m
    input_series:
      - {series: 'highwater_produce_in_flight_bytes{job="highwater", instance="a"}', values: '95x20'}
      - {series: 'highwater_produce_in_flight_limit_bytes{job="highwater", instance="a"}', values: '100x20'}
      - {series: 'highwater_connections_refused_total{job="highwater", instance="a", front="kafka"}', values: '0+5x20'}
      - {series: 'highwater_metrics_source_up{job="highwater", instance="a", source="queues"}', values: '0x20'}
      - {series: 'highwater_bucket_problems{job="highwater", instance="a"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HighwaterProducersHeldBack"}', value: 1}
          - {labels: '{alertname="HighwaterConnectionsRefused"}', value: 1}
          - {labels: '{alertname="HighwaterMetricsMissing"}', value: 1}
          - {labels: '{alertname="HighwaterBucketProblem"}', value: 1}

  - name: one node repairs its damage, and another one cannot
    interval: 1m
    input_series:
      - {series: 'highwater_segments_damaged{job="highwater", instance="a"}', values: '0x7 1 0x12'}
      - {series: 'highwater_segments_repaired_total{job="highwater", instance="a"}', values: '0x8 1x12'}
      - {series: 'highwater_segments_damaged{job="highwater", instance="b"}', values: '0 1x20'}
      - {series: 'highwater_segments_repaired_total{job="highwater", instance="b"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HighwaterSegmentRepaired", instance="a"}', value: 1}
          - {labels: '{alertname="HighwaterSegmentDamaged", instance="b"}', value: 1}
