# What is worth waking or telling somebody. Load it with `rule_files` in prometheus.yml.
# Each node is a target of its own, at its [listen] http address; the name of the job does not matter.
groups:
  - name: underpin
    rules:
      # With several clusters in one Prometheus, UnderpinUnreachable tells which nodes are down.
      - alert: UnderpinAllNodesDown
        expr: absent(underpin_up == 1)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No Underpin node answers"
          description: "All nodes are down, or Prometheus cannot reach any of them."
      - alert: UnderpinUnreachable
        expr: up == 0 and on (job, instance) last_over_time(underpin_up[1d])
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape the node at {{ $labels.instance }}"
      - alert: UnderpinNoLeader
        expr: max by (shard, kind) (underpin_shard_leader) == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "Shard {{ $labels.shard }} ({{ $labels.kind }}) has no leader: its requests fail"
          description: "Too few nodes are up or reach each other. Start those that are down; `underpin status` shows them."
      - alert: UnderpinDiskFull
        expr: underpin_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.node }} is full"
          description: "Free some space, delete keys, or make the disk larger; the node notices by itself."
      - alert: UnderpinSegmentsDamaged
        expr: increase(underpin_damaged_segments_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has found damaged files of topics"
          description: "The node fetches them again from other replicas. Its log names the files; check its disk."
      - alert: UnderpinExpiryBehind
        expr: underpin_expiry_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} deletes expired keys more than a minute late"
          description: "Clients do not see these keys, but they take space, and their notifications are late. Check the node's processor and disk."
      - alert: UnderpinDiskLow
        expr: underpin_disk_free_bytes / underpin_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Less than 10 % of the disk of {{ $labels.node }} is free"
          description: "The node refuses writes when the disk is full. Delete keys or enlarge the disk."
      - alert: UnderpinNodeDown
        expr: max by (peer) (underpin_peer_live) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is down"
          description: "The cluster goes on without it. Start it again; if its disk is lost, `underpin node replace`."
      - alert: UnderpinLinkBroken
        expr: underpin_peers_tunneled > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} reaches a peer only through another node"
          description: "Repair the network between them. The node's /readyz?verbose names the link."
      - alert: UnderpinServiceDown
        expr: max by (service) (underpin_monitor_service_up) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The service {{ $labels.service }} works on no node"
          description: "`underpin status` shows why its probes fail."
      - alert: UnderpinFailures
        expr: sum(rate(underpin_failures_total[5m])) / sum(rate(underpin_answers_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail"
      - alert: UnderpinDiskSlow
        expr: >
          underpin_memtables_full == 1
          or histogram_quantile(0.99, sum by (node, le) (rate(underpin_log_sync_seconds_bucket[5m]))) > 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.node }} does not keep up"
          description: "Every write waits for a sync of the log on most nodes. Look for what else uses the disk."
      - alert: UnderpinBusy
        expr: sum by (node) (rate(underpin_turn_cpu_seconds_sum[5m])) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} uses its whole processor core"
          description: "Requests wait. Let clients connect to other nodes, or hand a leadership over (UNDERPIN.TRANSFER)."
      - alert: UnderpinBehind
        expr: underpin_shard_commit_index - underpin_shard_applied_index > 100000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} is behind in shard {{ $labels.shard }}"
      - alert: UnderpinClock
        expr: abs(underpin_peer_clock_offset_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of {{ $labels.node }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}"
          description: "Nothing is lost by that, but ids and ends of keys follow the clocks of most nodes. Look after NTP."
      - alert: UnderpinTimeAhead
        expr: max(underpin_time_ahead_seconds) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster's time is {{ $value | humanizeDuration }} ahead of its clocks"
          description: "Check the clocks. `underpin status` says how long it will last."
      - alert: UnderpinCertificateExpires
        expr: underpin_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate in {{ $labels.file }} on {{ $labels.node }} expires within two weeks"
          description: "Replace the file. The node loads it without a restart."
      - alert: UnderpinArchiveTroubled
        expr: max by (location) (underpin_archive_troubled) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archive {{ $labels.location }} is broken"
          description: "`underpin status` shows the reason."
      - alert: UnderpinConnectionsRefused
        expr: increase(underpin_listener_over_limit_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} turns clients away"
          description: "It has as many connections as [limits] connections_max and its open files allow."
      - alert: UnderpinRequestMemory
        expr: increase(underpin_request_memory_refusals_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has no memory for some requests"
          description: "Find the large ones with `underpin top`, or raise [limits] request_memory_bytes."
      - alert: UnderpinComputeBacklog
        expr: underpin_compute_threads > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has more long requests than its cores can finish"
          description: "Find them with `underpin top`."
      - alert: UnderpinAuditLogLosesLines
        expr: increase(underpin_audit_lost_lines_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The audit log of {{ $labels.node }} is incomplete"
          description: "Its disk is full, failing or too slow."
      - alert: UnderpinPanics
        expr: increase(underpin_panics_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has hit a bug"
          description: "The node goes on. Please report the panic in its log."
      - alert: UnderpinFilesDegraded
        expr: max(underpin_files_degraded_blobs) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} uploads lack some redundancy"
          description: "Repair needs enough live nodes with free space. The Files tab shows both."
      - alert: UnderpinFilesDiskFailed
        expr: underpin_files_failed_disks > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} cannot use a disk for files"
          description: "`underpin fs status` shows which, and why."
      - alert: UnderpinFilesUnavailable
        expr: max(underpin_files_unavailable_blobs) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} uploads may be unreadable"
          description: "Too few of their fragments are on live nodes. Start the nodes that are down, and remove none of them."
      - alert: UnderpinConsumerLag
        expr: max(underpin_topics_consumer_lag_max) > 100000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A consumer group is {{ $value }} records behind"
          description: "Find it with `underpin group list`. Start or add consumers, or delete a group that is no longer used."
      - alert: UnderpinTransactionsStuck
        expr: max(underpin_coordinator_stuck) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} global transactions are stuck"
          description: "A participant keeps failing. Run `underpin txn list --status stuck`, repair the participant, and retry. After a restore, see `underpin status`."
      - alert: UnderpinReplicaBehind
        expr: max(underpin_sql_replica_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The SQL replica is {{ $value | humanizeDuration }} behind its source"
      - alert: UnderpinReplicaBroken
        expr: max(underpin_sql_replica_broken) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The SQL replica cannot reach its source or apply its changes"
          description: "SHOW REPLICA STATUS has the error."
      - alert: UnderpinFormerSourceWritable
        expr: max(underpin_sql_former_source_writable) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The former source of the SQL replica still takes writes"
          description: "SHOW FORMER SOURCE has the error."
      - alert: UnderpinFormerSourceDiverged
        expr: max(underpin_sql_former_source_transactions) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The former source of the SQL replica has {{ $value }} transactions that the cluster lacks"
          description: "SHOW FORMER SOURCE says where they begin in its binlog."
      - alert: UnderpinChangefeedBroken
        expr: max(underpin_sql_changefeeds_broken) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} changefeeds cannot publish"
          description: "SHOW CHANGEFEEDS has the errors."
      - alert: UnderpinBinlogReaderAtRisk
        expr: max by (kind, name) (underpin_sql_binlog_reader_risk_percent) >= 50
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} is behind by {{ $value }} % of what the binlog keeps"
          description: "At 100 %, the binlog has dropped what it needs. See SHOW BINLOG READERS."
      - alert: UnderpinBinlogShortened
        expr: sum(increase(underpin_sql_binlog_dropped_bytes_total{reason="disk"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The binlog drops its oldest part, because a disk is about to be full"
          description: "`underpin usage` shows what takes the space."
      - alert: UnderpinSqlMessagesStuck
        expr: max(underpin_sql_message_queues_stuck) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} queues of messages that SQL has committed cannot be delivered"
          description: "The log of the transaction manager's node has the errors."
  # Each `underpin archive run --metrics ADDRESS` is a target of its own.
  - name: underpin-archive
    rules:
      # It looks a day back, so it goes on firing when the archiver has died.
      - alert: UnderpinArchiveBehind
        expr: time() - max by (location) (max_over_time(underpin_archive_point_timestamp_seconds[1d])) > 300
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The newest point of the archive {{ $labels.location }} is more than five minutes old"
          description: "The archiver is down, cannot write, or is copying large shards. Its log says which."
  # Only the nodes of a standby, and of a primary that one has replaced, have these metrics.
  - name: underpin-standby
    rules:
      - alert: UnderpinStandbyBehind
        expr: >
          max(underpin_standby_lag_seconds) > 300 or
          (max(underpin_cluster_closed{state="standby"} and underpin_cluster_closed offset 1h)
          unless max(last_over_time(underpin_standby_lag_seconds[1h])))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The standby is behind, or has no whole point"
          description: "Check the archiver and `underpin standby follow`. `underpin status` shows the lag."
      - alert: UnderpinFenced
        expr: max(underpin_cluster_closed{state="fenced"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A standby has taken this cluster's place, so it serves no clients"
          description: "Send the clients to the new primary, or run `underpin standby unfence`."
