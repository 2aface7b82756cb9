# `promtool test rules *_test.yml`: each alert fires where it should, and none while all is well.
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a server that serves, with its followers
    interval: 15s
    input_series:
      - { series: 'up{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'synced_followers{job="vivarium", instance="zk1"}', values: "2x80" }
      - { series: 'quorum_size{job="vivarium", instance="zk1"}', values: "3x80" }
      - { series: 'election_time_count{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'vivarium_log_sync_seconds_bucket{job="vivarium", instance="zk1", le="0.01"}', values: "0+100x80" }
      - { series: 'vivarium_log_sync_seconds_bucket{job="vivarium", instance="zk1", le="+Inf"}', values: "0+100x80" }
      - { series: 'outstanding_requests{job="vivarium", instance="zk1"}', values: "20x80" }
      - { series: 'open_file_descriptor_count{job="vivarium", instance="zk1"}', values: "100x80" }
      - { series: 'max_file_descriptor_count{job="vivarium", instance="zk1"}', values: "1000x80" }
    alert_rule_test:
      - { eval_time: 20m, alertname: VivariumServerDown }
      - { eval_time: 20m, alertname: VivariumServerRestarts }
      - { eval_time: 20m, alertname: VivariumServerDoesNotServe }
      - { eval_time: 20m, alertname: VivariumEnsembleDown }
      - { eval_time: 20m, alertname: VivariumFollowerMissing }
      - { eval_time: 20m, alertname: VivariumManyElections }
      - { eval_time: 20m, alertname: VivariumSlowDisk }
      - { eval_time: 20m, alertname: VivariumRequestsPileUp }
      - { eval_time: 20m, alertname: VivariumFewDescriptorsLeft }

  - name: one server is gone, and the other has lost its quorum
    interval: 15s
    input_series:
      - { series: 'up{job="vivarium", instance="zk1"}', values: "1x8 0x40" }
      - { series: 'up{job="vivarium", instance="zk2"}', values: "1x48" }
      - { series: 'vivarium_serving{job="vivarium", instance="zk2"}', values: "1x8 0x40" }
      - { series: 'synced_followers{job="vivarium", instance="zk2"}', values: "1x48" }
      - { series: 'quorum_size{job="vivarium", instance="zk2"}', values: "3x48" }
    alert_rule_test:
      - eval_time: 10m
        alertname: VivariumServerDown
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "zk1 does not answer: see whether its machine and its process run" }
      - eval_time: 10m
        alertname: VivariumServerDoesNotServe
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk2 }
            exp_annotations: { summary: "zk2 runs and does not serve clients; its log says why" }
      - eval_time: 10m
        alertname: VivariumEnsembleDown
        exp_alerts:
          - exp_labels: { severity: critical, job: vivarium }
            exp_annotations: { summary: "no server serves clients: a majority has to run, and the log of a running server says what it waits for" }
      - eval_time: 10m
        alertname: VivariumFollowerMissing
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk2 }
            exp_annotations: { summary: "voters that are lost or behind: 1; `vivarium status` says which, and without a majority nobody is served" }

  - name: a slow disk, many clients and many elections
    interval: 15s
    input_series:
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'election_time_count{job="vivarium", instance="zk1"}', values: "0+1x80" }
      - { series: 'vivarium_log_sync_seconds_bucket{job="vivarium", instance="zk1", le="0.1"}', values: "0x80" }
      - { series: 'vivarium_log_sync_seconds_bucket{job="vivarium", instance="zk1", le="0.2"}', values: "0+100x80" }
      - { series: 'vivarium_log_sync_seconds_bucket{job="vivarium", instance="zk1", le="+Inf"}', values: "0+100x80" }
      - { series: 'outstanding_requests{job="vivarium", instance="zk1"}', values: "900x80" }
      - { series: 'open_file_descriptor_count{job="vivarium", instance="zk1"}', values: "950x80" }
      - { series: 'max_file_descriptor_count{job="vivarium", instance="zk1"}', values: "1000x80" }
    alert_rule_test:
      - eval_time: 20m
        alertname: VivariumManyElections
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "zk1 took part in 60 elections within 15 minutes: see whether leaders restart, or have a slow disk or network" }
      - eval_time: 20m
        alertname: VivariumSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "syncs of the log take up to 199ms on zk1, and writes wait: find out what else uses its disk" }
      - eval_time: 20m
        alertname: VivariumRequestsPileUp
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "900 requests wait for an answer on zk1: its disk or the leader is overloaded" }
      - eval_time: 20m
        alertname: VivariumFewDescriptorsLeft
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "zk1 has 950 files and sockets open; raise LimitNOFILE" }

  - name: the last server of an ensemble that is down dies, too
    interval: 15s
    input_series:
      - { series: 'up{job="vivarium", instance="zk1"}', values: "1x20 0x20" }
      - { series: 'up{job="vivarium", instance="zk2"}', values: "0x40" }
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "0x20 stale" }
    alert_rule_test:
      - eval_time: 5m15s
        alertname: VivariumEnsembleDown
        exp_alerts:
          - exp_labels: { severity: critical, job: vivarium }
            exp_annotations: { summary: "no server serves clients: a majority has to run, and the log of a running server says what it waits for" }

  - name: servers that a job with another name scrapes
    interval: 15s
    input_series:
      - { series: 'up{job="zookeeper", instance="zk1"}', values: "1x20 0x20" }
      - { series: 'vivarium_serving{job="zookeeper", instance="zk1"}', values: "1x20 stale" }
    alert_rule_test:
      - { eval_time: 5m, alertname: VivariumEnsembleDown }
      - eval_time: 10m
        alertname: VivariumEnsembleDown
        exp_alerts:
          - exp_labels: { severity: critical, job: zookeeper }
            exp_annotations: { summary: "no server serves clients: a majority has to run, and the log of a running server says what it waits for" }

  - name: three elections, as in a restart of all servers
    interval: 20s
    input_series:
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'election_time_count{job="vivarium", instance="zk1"}', values: "1x40 2x3 3x3 4x60" }
    alert_rule_test:
      - { eval_time: 20m15s, alertname: VivariumManyElections }

  - name: a server that ends every minute, and is started at once
    interval: 15s
    input_series:
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'up{job="vivarium", instance="zk1"}', values: "0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1" }
      - { series: 'uptime{job="vivarium", instance="zk1"}', values: "stale 9 24 39 stale 9 24 39 stale 9 24 39 stale 9 24 39 stale 9 24 39" }
    alert_rule_test:
      - eval_time: 4m30s
        alertname: VivariumServerRestarts
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "zk1 was started 4 times within 15 minutes; its log says why it ended" }

  - name: as many clients as a server takes with 1024 descriptors
    interval: 15s
    input_series:
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x80" }
      - { series: 'open_file_descriptor_count{job="vivarium", instance="zk1"}', values: "855x80" }
      - { series: 'max_file_descriptor_count{job="vivarium", instance="zk1"}', values: "1024x80" }
    alert_rule_test:
      - eval_time: 20m
        alertname: VivariumFewDescriptorsLeft
        exp_alerts:
          - exp_labels: { severity: warning, job: vivarium, instance: zk1 }
            exp_annotations: { summary: "zk1 has 855 files and sockets open; raise LimitNOFILE" }

  - name: a digest mismatch on one server and a corrupt file on another
    interval: 15s
    input_series:
      - { series: 'vivarium_serving{instance="zk1"}', values: "1x80" }
      - { series: 'digest_mismatches_count{instance="zk1"}', values: "0x20 1x60" }
      - { series: 'digest_mismatches_count{instance="zk2"}', values: "0x80" }
      - { series: 'corrupt_files_count{instance="zk1"}', values: "0x80" }
      - { series: 'corrupt_files_count{instance="zk2"}', values: "0x20 1x60" }
    alert_rule_test:
      - eval_time: 10m
        alertname: VivariumDigestMismatch
        exp_alerts:
          - exp_labels: { severity: critical, instance: zk1 }
            exp_annotations: { summary: "zk1 saw servers with different data; its log says whether a majority has healed them" }
      - eval_time: 10m
        alertname: VivariumCorruptFile
        exp_alerts:
          - exp_labels: { severity: warning, instance: zk2 }
            exp_annotations: { summary: "zk2 found a corrupt file, which its log names; check the disk" }

  - name: memory that is full, memory that is not, and no limit
    interval: 15s
    input_series:
      - { series: 'memory_data_bytes{instance="zk1"}', values: "900x40" }
      - { series: 'memory_data_limit_bytes{instance="zk1"}', values: "1000x40" }
      - { series: 'memory_refused_writes{instance="zk1"}', values: "0+1x40" }
      - { series: 'memory_data_bytes{instance="zk2"}', values: "790x40" }
      - { series: 'memory_data_limit_bytes{instance="zk2"}', values: "1000x40" }
      - { series: 'memory_refused_writes{instance="zk2"}', values: "7x40" }
      - { series: 'memory_data_bytes{instance="zk3"}', values: "900x40" }
      - { series: 'memory_data_limit_bytes{instance="zk3"}', values: "0x40" }
    alert_rule_test:
      - eval_time: 10m
        alertname: VivariumMemoryNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: zk1 }
            exp_annotations: { summary: "the data on zk1 is at 90% of its limit; delete znodes or raise vivarium.memoryLimit" }
      - eval_time: 10m
        alertname: VivariumMemoryFull
        exp_alerts:
          - exp_labels: { severity: critical, instance: zk1 }
            exp_annotations: { summary: "zk1 refuses writes or watches because its memory is full; delete znodes or raise vivarium.memoryLimit" }

  - name: certificates that expire in an hour, in a week and in a year
    interval: 15s
    input_series:
      - { series: 'vivarium_certificate_expiry_timestamp_seconds{instance="zk1", port="quorum"}', values: "3600x80" }
      - { series: 'vivarium_certificate_expiry_timestamp_seconds{instance="zk1", port="client"}', values: "604800x80" }
      - { series: 'vivarium_certificate_expiry_timestamp_seconds{instance="zk1", port="admin"}', values: "31536000x80" }
    alert_rule_test:
      - eval_time: 10m
        alertname: VivariumCertificateExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, instance: zk1, port: client }
            exp_annotations:
              summary: "the certificate of the client port on zk1 expires within 14 days; replace the key store, and the server reloads it"
      - eval_time: 10m
        alertname: VivariumCertificateExpires
        exp_alerts:
          - exp_labels: { severity: critical, instance: zk1, port: quorum }
            exp_annotations:
              summary: "the certificate of the quorum port on zk1 has expired or expires within a day; replace the key store, and check the log for a failed reload"
