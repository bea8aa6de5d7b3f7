# Prometheus recording rules for autoscaling workers. See docs/operations/monitoring.md.
groups:
  - name: lanemq-autoscaling
    interval: 15s
    rules:
      # Partitions that need a worker. The value only falls once the group has held no lease for five minutes.
      - record: lanemq:group_demand
        expr: >-
          max by (queue, group) (
            sum by (queue, group) (lanemq_group_lanes{state=~"ready|leased"})
            or label_replace(lanemq:group_demand, "held", "true", "", "")
              and on (queue, group) max_over_time(lanemq_group_lanes{state="leased"}[5m]) > 0
          )
