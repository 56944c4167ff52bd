# promtool test rules underpin.rules.test.yml
rule_files: [underpin.rules.yml]
evaluation_interval: 15s
tests:
  - name: one node goes down, then the other
    interval: 1m
    input_series:
      - { series: 'underpin_up{job="db", instance="db1:7480", node="n1"}', values: 1 1 stale }
      - { series: 'underpin_up{job="db", instance="db2:7480", node="n2"}', values: 1 1 1 1 stale }
      - { series: 'up{job="db", instance="db1:7480"}', values: 1 1 0x10 }
      - { series: 'up{job="db", instance="db2:7480"}', values: 1 1 1 1 0x8 }
      - { series: 'up{job="web", instance="web1:80"}', values: 0x12 }
    alert_rule_test:
      - { eval_time: 3m30s, alertname: UnderpinAllNodesDown, exp_alerts: [] }
      - eval_time: 3m30s
        alertname: UnderpinUnreachable
        exp_alerts:
          - exp_labels: { severity: warning, job: db, instance: "db1:7480" }
            exp_annotations: { summary: "Prometheus cannot scrape the node at db1:7480" }
      - eval_time: 5m
        alertname: UnderpinAllNodesDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No Underpin node answers"
              description: "All nodes are down, or Prometheus cannot reach any of them."
  - name: one disk is nearly full
    interval: 1m
    input_series:
      - { series: 'underpin_disk_free_bytes{node="n1"}', values: 5x10 }
      - { series: 'underpin_disk_size_bytes{node="n1"}', values: 100x10 }
      - { series: 'underpin_disk_free_bytes{node="n2"}', values: 50x10 }
      - { series: 'underpin_disk_size_bytes{node="n2"}', values: 100x10 }
    alert_rule_test:
      - eval_time: 6m
        alertname: UnderpinDiskLow
        exp_alerts:
          - exp_labels: { severity: warning, node: n1 }
            exp_annotations:
              summary: "Less than 10 % of the disk of n1 is free"
              description: "The node refuses writes when the disk is full. Delete keys or enlarge the disk."
  - name: one archiver has died, and another goes on
    interval: 1m
    input_series:
      - { series: 'underpin_archive_point_timestamp_seconds{location="a"}', values: 0+60x3 }
      - { series: 'underpin_archive_point_timestamp_seconds{location="b"}', values: 0+60x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: UnderpinArchiveBehind
        exp_alerts:
          - exp_labels: { severity: critical, location: a }
            exp_annotations:
              summary: "The newest point of the archive a is more than five minutes old"
              description: "The archiver is down, cannot write, or is copying large shards. Its log says which."
  - name: a standby's follower has died
    interval: 1m
    input_series:
      - { series: 'underpin_cluster_closed{node="n1",state="standby"}', values: 1x90 }
      - { series: 'underpin_standby_lag_seconds{node="n1",location="a"}', values: 5x70 60+60x19 }
    alert_rule_test:
      - { eval_time: 65m, alertname: UnderpinStandbyBehind, exp_alerts: [] }
      - eval_time: 85m
        alertname: UnderpinStandbyBehind
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "The standby is behind, or has no whole point"
              description: "Check the archiver and `underpin standby follow`. `underpin status` shows the lag."
  - name: one certificate has a week left, and another a year
    interval: 1m
    input_series:
      - { series: 'underpin_certificate_expiry_timestamp_seconds{node="n1",file="a"}', values: 604800x5 }
      - { series: 'underpin_certificate_expiry_timestamp_seconds{node="n1",file="b"}', values: 31536000x5 }
    alert_rule_test:
      - eval_time: 2m
        alertname: UnderpinCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, node: n1, file: a }
            exp_annotations:
              summary: "A certificate in a on n1 expires within two weeks"
              description: "Replace the file. The node loads it without a restart."
  - name: the binlog is shortened while a replica is away
    interval: 1m
    input_series:
      - { series: 'underpin_sql_binlog_reader_risk_percent{kind="replica", name="7", node="1"}', values: 10 40 60 80 }
      - { series: 'underpin_sql_binlog_dropped_bytes_total{reason="limit", node="1"}', values: 0 5 9 9 }
      - { series: 'underpin_sql_binlog_dropped_bytes_total{reason="disk", node="1"}', values: 0 0 0 9 }
    alert_rule_test:
      - { eval_time: 2m, alertname: UnderpinBinlogReaderAtRisk, exp_alerts: [] }
      - { eval_time: 2m, alertname: UnderpinBinlogShortened, exp_alerts: [] }
      - eval_time: 3m
        alertname: UnderpinBinlogReaderAtRisk
        exp_alerts:
          - exp_labels: { severity: warning, kind: replica, name: "7" }
            exp_annotations:
              summary: "The replica 7 is behind by 80 % of what the binlog keeps"
              description: "At 100 %, the binlog has dropped what it needs. See SHOW BINLOG READERS."
      - eval_time: 3m
        alertname: UnderpinBinlogShortened
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The binlog drops its oldest part, because a disk is about to be full"
              description: "`underpin usage` shows what takes the space."
