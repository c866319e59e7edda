# A Job that borrows up to 16 GPUs.
apiVersion: batch/v1
kind: Job
metadata: {name: sweep, namespace: teaching}
spec:
  parallelism: 16
  completions: 100
  # Without this rule, the seventh eviction fails the Job, and all of its pods end.
  podFailurePolicy:
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]
  template:
    metadata: {labels: {app: sweep}}
    spec:
      priorityClassName: borrowed
      restartPolicy: Never
      containers:
        - {name: main, image: "ubuntu:24.04", command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 1}}}
