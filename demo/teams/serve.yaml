# Three replicas with two GPUs each, which is all that production owns.
apiVersion: apps/v1
kind: Deployment
metadata: {name: serve, namespace: production}
spec:
  replicas: 3
  strategy: {rollingUpdate: {maxSurge: 0}} # The quota has no room for a fourth pod.
  selector: {matchLabels: {app: serve}}
  template:
    metadata: {labels: {app: serve}}
    spec:
      containers:
        - {name: main, image: "ubuntu:24.04", command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 2}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: serve, namespace: production}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: serve}
    # The policy would add this expression, and the budget would then differ from its manifest.
    matchExpressions: [{key: apportion.dev/borrowed, operator: DoesNotExist}]
