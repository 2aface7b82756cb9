# As alerts_test.yml, over days: a step of time is longer here.
rule_files: [alerts.yml]
evaluation_interval: 4m

tests:
  - name: memory that grows by a quarter of its first size a day, and memory that grew once
    interval: 4m
    input_series:
      - { series: 'process_resident_memory_bytes{job="vivarium", instance="zk1"}', values: "1000000+700x1440" }
      - { series: 'process_resident_memory_bytes{job="vivarium", instance="zk2"}', values: "1000000x1350 1500000x90" }
      - { series: 'uptime{job="vivarium", instance="zk1"}', values: "0+240000x1440" }
      - { series: 'uptime{job="vivarium", instance="zk2"}', values: "0+240000x1440" }
      - { series: 'vivarium_serving{job="vivarium", instance="zk1"}', values: "1x1440" }
      - { series: 'vivarium_serving{job="vivarium", instance="zk2"}', values: "1x1440" }
      # Another program grows too.
      - { series: 'process_resident_memory_bytes{job="other", instance="web"}', values: "1000000+700x1440" }
      - { series: 'uptime{job="other", instance="web"}', values: "0+240000x1440" }
    alert_rule_test:
      - eval_time: 95h
        alertname: VivariumDataGrows
        exp_alerts:
          - exp_labels: { severity: info, job: vivarium, instance: zk1 }
            exp_annotations:
              summary: "the memory of zk1 grows by more than a tenth a day: look for clients that never delete"
