# Sample pods. Change a copy, and run it with "make try FILES=copy.yaml" in a checkout, or with
# "./apportion-try copy.yaml" in a release's archive.
---
# A whole GPU, as pods ask the device plugin for one.
apiVersion: v1
kind: Pod
metadata: {name: train}
spec:
  containers:
    - name: main
      image: example.com/train
      resources:
        limits: {nvidia.com/gpu: 1}
---
# Two shares of 19 GiB.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: serve}
spec:
  replicas: 2
  selector:
    matchLabels: {app: serve}
  template:
    metadata:
      labels: {app: serve}
    spec:
      containers:
        - name: main
          image: example.com/serve
          resources:
            limits: {apportion.dev/gpu-memory: 19Gi}
---
# A MIG partition, which is created for the pod.
apiVersion: v1
kind: Pod
metadata: {name: notebook}
spec:
  containers:
    - name: main
      image: example.com/notebook
      resources:
        limits: {apportion.dev/partition-memory: 9Gi}
---
# More GPUs than any node has.
apiVersion: v1
kind: Pod
metadata: {name: pretrain}
spec:
  containers:
    - name: main
      image: example.com/train
      resources:
        limits: {nvidia.com/gpu: 8}
