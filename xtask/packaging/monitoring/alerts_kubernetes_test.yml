# As alerts_test.yml, for one job that scrapes all annotated pods.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: other programs are in trouble
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'up{job="pods", app="web", namespace="live", instance="b"}', values: "0x20" }
      - { series: 'up{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "1x20" }
      - { series: 'uptime{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "9 1 9 1 9 1 9x20" }
      - { series: 'quorum_size{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "3x20" }
      - { series: 'synced_followers{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "1x20" }
      - { series: 'election_time_count{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "0+1x20" }
      - { series: 'digest_mismatches_count{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "0+1x20" }
      - { series: 'outstanding_requests{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "900x20" }
      - { series: 'open_file_descriptor_count{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "950x20" }
      - { series: 'max_file_descriptor_count{job="pods", app="zookeeper", namespace="live", instance="c"}', values: "1000x20" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: a server is in the same trouble
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'uptime{job="pods", app="vivarium", namespace="live", instance="a"}', values: "9 1 9 1 9 1 9x20" }
      - { series: 'quorum_size{job="pods", app="vivarium", namespace="live", instance="a"}', values: "3x20" }
      - { series: 'synced_followers{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x20" }
      - { series: 'election_time_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "0+1x20" }
      - { series: 'digest_mismatches_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "0+1x20" }
      - { series: 'outstanding_requests{job="pods", app="vivarium", namespace="live", instance="a"}', values: "900x20" }
      - { series: 'open_file_descriptor_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "950x20" }
      - { series: 'max_file_descriptor_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1000x20" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="VivariumServerRestarts", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumFollowerMissing", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumManyElections", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumDigestMismatch", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumRequestsPileUp", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumFewDescriptorsLeft", namespace="live"}', value: 1 }

  - name: an ensemble never answers, beside a healthy one
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="staging", instance="b"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="staging", instance="b"}', values: "1x200" }
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "0x20" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="VivariumServerDown", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumEnsembleDown", namespace="live"}', value: 1 }

  - name: all pods of an ensemble vanish, beside a healthy one
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="staging", instance="b"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="staging", instance="b"}', values: "1x200" }
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="VivariumEnsembleDown", namespace="live"}', value: 1 }
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: []

  - name: a rollout replaces one pod
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="b"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="b"}', values: "1x200" }
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: no server is a target
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="web", namespace="live", instance="b"}', values: "1x20" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="VivariumEnsembleDown"}', value: 1 }

  - name: a new pod finds a corrupt file at its start, and a later scrape fails
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'corrupt_files_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x79 stale 1x100" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="VivariumCorruptFile", namespace="live"}', value: 1 }
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: []
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 140m
        exp_samples: []

  - name: a restarted server counts as many faults as before
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'corrupt_files_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'digest_mismatches_count{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x200" }
      - { series: 'uptime{job="pods", app="vivarium", namespace="live", instance="a"}', values: "0+60000x90 0+60000x100" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: []
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 95m
        exp_samples:
          - { labels: '{alertname="VivariumCorruptFile", namespace="live"}', value: 1 }
          - { labels: '{alertname="VivariumDigestMismatch", namespace="live"}', value: 1 }
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 160m
        exp_samples: []

  - name: a sidecar with the pods' label is no ensemble
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x20" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x20" }
      - { series: 'up{job="sidecars", app="vivarium", namespace="live", instance="b"}', values: "1x20" }
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: such a sidecar does not hide that no server is left
    interval: 1m
    input_series:
      - { series: 'up{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
      - { series: 'vivarium_serving{job="pods", app="vivarium", namespace="live", instance="a"}', values: "1x5 stale" }
      - { series: 'up{job="sidecars", app="vivarium", namespace="live", instance="b"}', values: "1x200" }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 180m
        exp_samples:
          - { labels: '{alertname="VivariumEnsembleDown", job="vivarium"}', value: 1 }
