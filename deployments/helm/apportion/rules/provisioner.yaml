# Alerts about the provisioner. A Prometheus without the operator reads this file as it is, if it
# gives the provisioner the job "apportion-provisioner"; the chart makes a PrometheusRule of it.
groups:
  - name: apportion-provisioner
    rules:
      # The longest pause is three hours, so seven hours have two machines while the cause lasts.
      - alert: ApportionMachinesLaunchedInVain
        expr: sum by (reason) (increase(apportion_provisioner_events_total{job="apportion-provisioner",reason=~"NodeNotReady|NodeNotUsed"}[7h])) > 1.5
        labels:
          severity: warning
        annotations:
          summary: New GPU nodes fail or go unused ({{ $labels.reason }}).
          description: >-
            About {{ $value | printf "%.0f" }} machines in seven hours were paid for and not used. See
            kubectl get events -A --field-selector reason={{ $labels.reason }}, or the provisioner's log.
      - alert: ApportionLaunchesFail
        expr: sum(increase(apportion_provisioner_events_total{job="apportion-provisioner",reason="LaunchFailed"}[10m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: NodeClaims for GPU pods get no machine.
          description: >-
            Launches have been failing for half an hour. See
            kubectl get events -A --field-selector reason=LaunchFailed for the cloud's answer.
      - alert: ApportionProvisionerDown
        expr: absent(up{job="apportion-provisioner"} == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No provisioner answers.
          description: >-
            Pods with claims get no new nodes, and nodes that were being launched take no pods and
            are not removed. See the provisioner's pods, and whether Prometheus selects its ServiceMonitor.
      - alert: ApportionProvisionerStuck
        expr: sum(increase(apportion_provisioner_rounds_total{job="apportion-provisioner"}[10m])) == 0 and on () max(up{job="apportion-provisioner"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The provisioner runs, but does not finish its work.
          description: >-
            No round has ended without an error for ten minutes, or none of its pods is the leader.
            See the log of the holder of the Lease apportion-provisioner.
