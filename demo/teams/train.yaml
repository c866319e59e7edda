# One pod with eight GPUs, which is all that research owns.
apiVersion: batch/v1
kind: Job
metadata: {name: train, namespace: research}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - {name: main, image: "ubuntu:24.04", command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 8}}}
