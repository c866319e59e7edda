# A share and a partition that should come back after a reboot; see docs/guides/first-hour.md.
apiVersion: apps/v1
kind: Deployment
metadata: {name: share}
spec:
  selector: {matchLabels: {app: share}}
  template:
    metadata: {labels: {app: share}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: ubuntu:24.04
          command: [sleep, 1d]
          resources: {limits: {apportion.dev/gpu-memory: 4Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: partition}
spec:
  selector: {matchLabels: {app: partition}}
  template:
    metadata: {labels: {app: partition}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          image: ubuntu:24.04
          command: [sleep, 1d]
          resources: {limits: {apportion.dev/partition-memory: 4Gi}}
