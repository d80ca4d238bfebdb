# Alerts for Prometheus: list this file under `rule_files`, or set monitoring.alerts.enabled in the Helm chart. One scrape
# job is one cluster, and its name contains "highwater". docs/operate/monitoring.md explains the metrics.
groups:
  - name: highwater
    rules:
      - alert: HighwaterNodeDown
        expr: up{job=~".*highwater.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not answer"
          description: Restart it. If its data is lost, replace it (docs/operate/recovery.md, "A node lost its data").

      - alert: HighwaterNodeNotReady
        expr: highwater_ready == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is running, but not ready"
          description: It is recovering its logs, or waiting for a majority of its cluster. Its log says which.

      # A controller that has lost the other nodes still counts itself as one.
      - alert: HighwaterNoController
        expr: |
          sum by (job) (highwater_metadata_is_leader) != 1
          or sum by (job) (highwater_ready) == 0
          or sum by (job) (up{job=~".*highwater.*"}) * 2 <= count by (job) (up{job=~".*highwater.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no controller"
          description: A majority of the metadata voters are down. Topics and nodes cannot be changed.

      # The same is true of the leader of a partition, so its replicas are counted, too.
      - alert: HighwaterPartitionWithoutLeader
        expr: |
          sum by (job, topic, partition) (highwater_partition_is_leader) == 0
          or count by (job, topic, partition) (highwater_partition_is_leader) * 2
            <= max_over_time((count by (job, topic, partition) (highwater_partition_is_leader))[6h:5m])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.topic }} in {{ $labels.job }} cannot be written"
          description: It has no leader. Bring back a majority of its nodes; `highwater cluster health` names them.

      - alert: HighwaterCommitsStalled
        expr: |
          max by (job, topic, partition) (highwater_partition_log_end_offset)
            > max by (job, topic, partition) (highwater_partition_high_watermark)
          and max by (job, topic, partition) (changes(highwater_partition_high_watermark[5m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.topic }} in {{ $labels.job }} commits no records"
          description: New records do not reach a majority. Most of the other replicas are down, slow or full.

      - alert: HighwaterReplicaBehind
        expr: |
          min by (job, topic, partition) (highwater_partition_log_end_offset)
            < max by (job, topic, partition) (highwater_partition_high_watermark offset 5m)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A replica of partition {{ $labels.partition }} of {{ $labels.topic }} in {{ $labels.job }} is behind"
          description: It is more than five minutes behind. A new replica of a large partition may need longer.

      - alert: HighwaterLeadersKeepChanging
        expr: max by (job, topic, partition) (changes(highwater_partition_leader_epoch[10m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.topic }} in {{ $labels.job }} keeps changing its leader"
          description: Nodes or their network are unstable.

      - alert: HighwaterDiskFull
        expr: highwater_data_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} refuses records: its disk is full"
          description: Add disk, delete topics, or shorten their retention (docs/operate/cluster.md, "A disk is full").

      - alert: HighwaterDiskNearlyFull
        expr: highwater_data_disk_free_bytes < 2 * highwater_data_disk_floor_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has {{ $value | humanize1024 }}B of disk left"
          description: It will soon refuse records (docs/operate/cluster.md, "A disk is full").

      # Five minutes, or what your service tolerates.
      - alert: HighwaterGroupLag
        expr: max by (job, group, topic) (highwater_group_lag_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }} ({{ $labels.job }})"
          description: It has too few or slow readers, or meets a record that it cannot process.

      # Dead-letter and retry queues need no workers. Nodes of earlier releases have no highwater_queue_info.
      - alert: HighwaterQueueWithoutWorkers
        expr: |
          sum by (job, topic, group) (
            (highwater_queue_messages_open - highwater_queue_messages_delayed) and highwater_queue_workers == 0
            unless on (job, topic, partition, group) highwater_queue_info{role!="work"}
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.topic }} wait in queue group {{ $labels.group }}, which has no workers ({{ $labels.job }})"
          description: Start a worker, or delete the queue group if it is no longer used.

      - alert: HighwaterQueueLag
        expr: |
          max by (job, topic, group, queue) (
            highwater_queue_oldest_message_age_seconds
            unless on (job, topic, partition, group) highwater_queue_info{role!="work"}
          ) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest message of queue {{ $labels.queue }} has been due for {{ $value | humanizeDuration }} ({{ $labels.job }})"
          description: >-
            The queue has too few or slow workers, or a message keeps failing.
            `highwater queue peek {{ $labels.topic }} --group {{ $labels.group }}` shows the oldest messages.

      - alert: HighwaterQueueConsumerStuck
        expr: max by (job, topic, group, queue) (highwater_queue_stuck) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A consumer of queue {{ $labels.queue }} holds messages and settles none ({{ $labels.job }})"
          description: >-
            `highwater queue stats {{ $labels.topic }} --group {{ $labels.group }}` names it. Restart it, or close its
            connection (docs/operate/queues.md, "Stuck consumers").

      # More than ten minutes ago. A partition's leader reports them, and another node may lead by now. The count includes
      # the messages in dead-letter queues. The first factor is 1, and adds the name of the queue if the node reports it.
      - alert: HighwaterDeadLetters
        expr: |
          (
            group by (job, topic, partition, group, queue) (highwater_queue_info)
            or on (job, topic, partition, group) group by (job, topic, partition, group) (highwater_queue_messages_dead)
          ) * on (job, topic, partition, group) group_left () (
            max by (job, topic, partition, group) (highwater_queue_messages_dead) > (
              max by (job, topic, partition, group) (last_over_time(highwater_queue_messages_dead[5m] offset 10m))
              or 0 * max by (job, topic, partition, group) (highwater_queue_messages_dead)
            )
          )
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ or $labels.queue $labels.group }} of topic {{ $labels.topic }} has new dead letters ({{ $labels.job }})"
          description: >-
            `highwater dlq list {{ $labels.topic }} --group {{ $labels.group }}` shows them and their reasons
            (docs/operate/queues.md, "Dead letters").

      - alert: HighwaterQueueMessagesDeleted
        expr: |
          max by (job, topic, partition, group) (highwater_queue_messages_trimmed_total) > (
            max by (job, topic, partition, group) (last_over_time(highwater_queue_messages_trimmed_total[5m] offset 10m))
            or 0 * max by (job, topic, partition, group) (highwater_queue_messages_trimmed_total)
          )
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.topic }} were deleted before queue group {{ $labels.group }} had finished them ({{ $labels.job }})"
          description: >-
            The metric highwater_queue_messages_deleted_total has the reason. Add workers, or raise the limit
            (docs/concepts/queues.md, "Retention").

      - alert: HighwaterQueuePaused
        expr: max by (job, topic, group) (highwater_queue_paused) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Queue group {{ $labels.group }} of {{ $labels.topic }} delivers nothing ({{ $labels.job }})"
          description: An operator has paused it, or nearly all its messages fail (docs/concepts/queues.md, "Breaker").

      - alert: HighwaterScheduleFailing
        expr: |
          sum by (job) (increase(highwater_schedule_occurrences_total{outcome="refused"}[10m])) > 0
          or sum by (job) (highwater_schedule_blocked_partitions) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A schedule of {{ $labels.job }} cannot store its messages"
          description: "`highwater cluster health` names the cause."

      - alert: HighwaterProducersHeldBack
        expr: highwater_produce_in_flight_bytes > 0.9 * highwater_produce_in_flight_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Producers wait for {{ $labels.instance }} of {{ $labels.job }}"
          description: Its disk or the other replicas are slower than the producers.

      - alert: HighwaterConnectionsRefused
        expr: increase(highwater_connections_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} refuses connections ({{ $labels.front }})"
          description: Clients open too many, or the open file limit is low (docs/operate/cluster.md, "Requirements").

      - alert: HighwaterSegmentDamaged
        expr: highwater_segments_damaged > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot repair a damaged segment"
          description: Run `highwater cluster health` for the reason (docs/operate/recovery.md, "The background check").

      - alert: HighwaterSegmentRepaired
        expr: increase(highwater_segments_repaired_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has repaired a damaged segment"
          description: Nothing was lost, but its disk may be failing. The node's log names the file.

      - alert: HighwaterBucketProblem
        expr: highwater_bucket_problems > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has a problem with its bucket"
          description: Records stay on its disk until they are uploaded. Run `highwater cluster health` for the reason.

      - alert: HighwaterMetricsMissing
        expr: highwater_metrics_source_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not report its {{ $labels.source }} in time"
          description: Alerts on these metrics cannot fire. The node is overloaded, or its disk does not respond.
