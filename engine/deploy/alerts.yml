# Prometheus alert rules. They expect one scrape job called `holdfast`, with every node as a target.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeDown
        expr: up{job="holdfast"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not respond."
      - alert: HoldfastUnavailableOrCorrupt
        expr: holdfast_alarm{name=~"no-leader|disk-full|quota|corrupt|diverged|lost-writes|other-cluster|service-stopped"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.name }}. `engine status` gives the remedy."
      - alert: HoldfastAlarm
        expr: holdfast_alarm{name!~"no-leader|disk-full|quota|corrupt|diverged|lost-writes|other-cluster|service-stopped"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.name }}. `engine status` gives the remedy."
      - alert: HoldfastServerErrors
        expr: >
          sum by (job, service) (rate(holdfast_service_errors_total{side="server"}[5m]))
          > 0.05 * sum by (job, service) (rate(holdfast_service_request_duration_seconds_count[5m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.service }} fail."
      - alert: HoldfastSlowCommits
        expr: histogram_quantile(0.99, rate(holdfast_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits of {{ $labels.group }} on {{ $labels.instance }} are slow. Check the members' disks and network."
      - alert: HoldfastFrequentElections
        expr: increase(holdfast_leader_changes_total[15m]) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.group }} changes often. Check the network, or raise raft.election_timeout."
      - alert: HoldfastRestarting
        expr: changes(process_start_time_seconds{job="holdfast"}[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarts repeatedly. See its log."
      - alert: HoldfastFileDescriptors
        expr: process_open_fds{job="holdfast"} > 0.8 * process_max_fds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses most of its file descriptors. Raise its limit."
      # A node forgets unscheduled backups when it restarts, so this looks back.
      - alert: HoldfastNoRecentBackup
        expr: time() - max by (job) (max_over_time(holdfast_last_backup_timestamp_seconds[2d])) > 2 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "No node has taken a backup for two days."
