# Alert rules for Prometheus. An ensemble is the servers with the same `job` and `namespace` labels.
#
# A server that is down exports nothing, so its target needs the label job="vivarium" or app="vivarium".
# Where Apache ZooKeeper or other programs export a metric too, `and ... vivarium_serving` leaves out their targets.
groups:
  - name: vivarium
    rules:
      - alert: VivariumServerDown
        expr: (up{job="vivarium"} or up{app="vivarium"}) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer: see whether its machine and its process run"
      - alert: VivariumServerRestarts
        expr: >-
          resets(uptime[15m]) > 2
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times within 15 minutes; its log says why it ended"
      - alert: VivariumServerDoesNotServe
        expr: vivarium_serving == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs and does not serve clients; its log says why"
      - alert: VivariumEnsembleDown
        # Pods that are pending or deleted are not targets, so the servers of the last hour count too.
        # A target with the label app="vivarium" that is up may be a sidecar. If it is a server, it has `vivarium_serving`.
        expr: >-
          sum by (job, namespace) (
            vivarium_serving
            or 0 * (up{job="vivarium"} or up{app="vivarium"} == 0 or last_over_time(vivarium_serving[1h]))
          ) == 0
          or absent(up{job="vivarium"}) unless on () (up{app="vivarium"} == 0 or last_over_time(vivarium_serving[1h]))
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "no server serves clients: a majority has to run, and the log of a running server says what it waits for"
      - alert: VivariumFollowerMissing
        expr: >-
          quorum_size - 1 - synced_followers > 0
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "voters that are lost or behind: {{ $value }}; `vivarium status` says which, and without a majority nobody is served"
      - alert: VivariumManyElections
        expr: >-
          increase(election_time_count[15m]) >= 4
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} took part in {{ printf `%.0f` $value }} elections within 15 minutes: see whether leaders restart, or have a slow disk or network"
      - alert: VivariumSlowDisk
        expr: histogram_quantile(0.99, rate(vivarium_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "syncs of the log take up to {{ humanizeDuration $value }} on {{ $labels.instance }}, and writes wait: find out what else uses its disk"
      - alert: VivariumDigestMismatch
        expr: >-
          (increase(digest_mismatches_count[1h]) > 0 or (digest_mismatches_count > 0 and uptime < 3600 * 1000))
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} saw servers with different data; its log says whether a majority has healed them"
      - alert: VivariumCorruptFile
        # A start counts before the first scrape, so a new series or a restarted server may show no increase.
        expr: >-
          increase(corrupt_files_count[1h]) > 0
          or (corrupt_files_count > 0 unless last_over_time(corrupt_files_count[1d] offset 1h))
          or (corrupt_files_count > 0 and uptime < 3600 * 1000)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found a corrupt file, which its log names; check the disk"
      - alert: VivariumRequestsPileUp
        expr: >-
          outstanding_requests > 500
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} requests wait for an answer on {{ $labels.instance }}: its disk or the leader is overloaded"
      - alert: VivariumFewDescriptorsLeft
        # A server keeps 200 for its log, and refuses clients that would need them.
        expr: >-
          open_file_descriptor_count > 0.85 * (max_file_descriptor_count - 200)
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} files and sockets open; raise LimitNOFILE"
      - alert: VivariumMemoryNearlyFull
        expr: memory_data_bytes / (memory_data_limit_bytes > 0) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "the data on {{ $labels.instance }} is at {{ humanizePercentage $value }} of its limit; delete znodes or raise vivarium.memoryLimit"
      - alert: VivariumMemoryFull
        expr: increase(memory_refused_writes[5m]) > 0 or increase(memory_refused_watches[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes or watches because its memory is full; delete znodes or raise vivarium.memoryLimit"
      - alert: VivariumCertificateExpiresSoon
        expr: vivarium_certificate_expiry_timestamp_seconds - time() < 14 * 86400 >= 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the certificate of the {{ $labels.port }} port on {{ $labels.instance }} expires within 14 days; replace the key store, and the server reloads it"
      - alert: VivariumCertificateExpires
        expr: vivarium_certificate_expiry_timestamp_seconds - time() < 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "the certificate of the {{ $labels.port }} port on {{ $labels.instance }} has expired or expires within a day; replace the key store, and check the log for a failed reload"
      - alert: VivariumDataGrows
        # The least of each day: what comes once, or every day, is no growth.
        expr: >-
          min_over_time(process_resident_memory_bytes[1d])
          > 1.1 * min_over_time(process_resident_memory_bytes[1d] offset 1d)
          and min_over_time(process_resident_memory_bytes[1d] offset 1d)
          > 1.1 * min_over_time(process_resident_memory_bytes[1d] offset 2d)
          and uptime > 3 * 86400 * 1000
          and on (job, namespace, instance) last_over_time(vivarium_serving[1h])
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "the memory of {{ $labels.instance }} grows by more than a tenth a day: look for clients that never delete"
