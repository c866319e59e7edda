# A Job that takes up to 16 GPUs, whether its team owns them or not.
apiVersion: batch/v1
kind: Job
metadata: {name: sweep}
spec:
  parallelism: 16
  completions: 100
  # Without these rules, the pods that Kueue evicts count against backoffLimit.
  podFailurePolicy:
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}, {type: TerminationTarget}]}]
  template:
    spec:
      restartPolicy: Never
      containers:
        - {name: main, image: "ubuntu:24.04", command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 1}}}
