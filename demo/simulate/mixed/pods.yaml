# A training job with nodes of its own, servers, two notebooks that share one claim, and
# a pod that fits on no node.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
spec:
  parallelism: 2
  completions: 2
  ttlSecondsAfterFinished: 3600
  template:
    spec:
      restartPolicy: Never
      resourceClaims:
      - name: gpus
        resourceClaimTemplateName: eight-linked-gpus
      containers:
      - name: train
        image: example.com/train
        resources:
          requests: {cpu: "64"}
          claims: [{name: gpus}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: serve
spec:
  replicas: 5
  selector:
    matchLabels: {app: serve}
  template:
    metadata:
      labels: {app: serve}
    spec:
      resourceClaims:
      - name: gpu
        resourceClaimTemplateName: one-gpu
      containers:
      - name: serve
        image: example.com/serve
        resources:
          requests: {cpu: "8"}
          claims: [{name: gpu}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notebook
spec:
  replicas: 2
  serviceName: notebook
  selector:
    matchLabels: {app: notebook}
  template:
    metadata:
      labels: {app: notebook}
    spec:
      nodeSelector:
        topology.kubernetes.io/zone: zone-a
      resourceClaims:
      - name: gpu
        resourceClaimName: team-notebook
      containers:
      - name: notebook
        image: example.com/notebook
        resources:
          requests: {cpu: "2"}
          claims: [{name: gpu}]
---
apiVersion: v1
kind: Pod
metadata:
  name: too-large
spec:
  resourceClaims:
  - name: gpus
    resourceClaimTemplateName: sixteen-gpus
  containers:
  - name: main
    image: example.com/train
    resources:
      claims: [{name: gpus}]
