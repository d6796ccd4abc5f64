# Tests of the alert rules, for `promtool test rules`.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: holdfast_alarm{instance="a", name="corrupt"}
        values: 1+0x20
      - series: holdfast_alarm{instance="a", name="quota-near"}
        values: 1+0x20
      - series: holdfast_alarm{instance="a", name="no-leader"}
        values: 0 1 0+0x18
      - series: holdfast_service_request_duration_seconds_count{job="holdfast", service="kv"}
        values: 0+100x20
      - series: holdfast_service_errors_total{job="holdfast", service="kv", side="server"}
        values: 0+6x20
      - series: holdfast_service_request_duration_seconds_count{job="holdfast", service="search"}
        values: 0+100x20
      - series: holdfast_service_errors_total{job="holdfast", service="search", side="server"}
        values: 0+4x20
      - series: holdfast_service_errors_total{job="holdfast", service="search", side="client"}
        values: 0+90x20
    promql_expr_test:
      - expr: sum by (alertname, name, service) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="HoldfastUnavailableOrCorrupt", name="corrupt"}', value: 1 }
          - { labels: '{alertname="HoldfastAlarm", name="quota-near"}', value: 1 }
          - { labels: '{alertname="HoldfastServerErrors", service="kv"}', value: 1 }
