# share.yaml
apiVersion: v1
kind: Pod
metadata: {name: model}
spec:
  containers:
    - name: main
      image: ubuntu:24.04
      command: [sleep, "3600"]
      resources:
        limits:
          apportion.dev/gpu-memory: 20Gi
